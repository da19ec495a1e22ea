"""A QoS 1 consumer at its library's default settings, except for gmqtt_session.

Arguments: LIBRARY PORT SUBSCRIPTION SECONDS_PER_JOB
"""
import asyncio
import sys

LIBRARY, PORT, SUBSCRIPTION, SECONDS = sys.argv[1:]


async def work(payload):
    print("began", payload.decode(), flush=True)
    await asyncio.sleep(float(SECONDS))
    print("done", payload.decode(), flush=True)


async def with_aiomqtt():
    import aiomqtt
    async with aiomqtt.Client("127.0.0.1", int(PORT), identifier=LIBRARY) as client:
        await client.subscribe(SUBSCRIPTION, qos=1)
        async for message in client.messages:
            if message.topic.matches(SUBSCRIPTION):
                await work(message.payload)


async def with_gmqtt(raise_exc=True, **options):
    import gmqtt

    async def on_message(client, topic, payload, qos, properties):
        await work(payload)
        return 0

    client = gmqtt.Client(LIBRARY, **options)
    client.on_connect = lambda *_: client.subscribe(SUBSCRIPTION, qos=1)
    client.on_message = on_message
    await client.connect("127.0.0.1", int(PORT), raise_exc=raise_exc)
    await asyncio.Event().wait()


async def with_gmqtt_session():
    await with_gmqtt(raise_exc=False, clean_session=False, session_expiry_interval=3600)


async def with_faststream():
    from faststream import FastStream
    from faststream.mqtt import MQTTBroker, MQTTMessage, QoS
    broker = MQTTBroker(f"mqtt://127.0.0.1:{PORT}", client_id=LIBRARY, logger=None)
    _, group, topic = SUBSCRIPTION.split("/", 2)

    @broker.subscriber(topic, qos=QoS.AT_LEAST_ONCE, shared=group)
    async def handle(message: MQTTMessage):
        await work(message.body)

    await FastStream(broker, logger=None).run()


asyncio.run(globals()["with_" + LIBRARY]())
