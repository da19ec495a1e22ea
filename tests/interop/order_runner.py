"""Runs a program of order_programs.py, and records its transcript.

Many programs share a broker and one thread. Each has its own prefix for topics and client ids.
"""
import asyncio
import itertools
import re
import time

import system_modules  # noqa: F401
import mqtt
import order_model as model
from twin import connect_packet

LARGE_BYTES = 300_000
PREFIXES = (f"p{number}" for number in itertools.count())


class Client(mqtt.Client, asyncio.Protocol):
    """The packets of mqtt.Client on a connection that never blocks."""

    def __init__(self, run, version):
        self.run, self.version = run, version
        self.buffer = self.output = b""
        self.next_id = 0
        self.unanswered = {}  # by packet id, 0 for CONNECT: its record in the transcript
        self.transport = self.connection = self.will = self.reply_qos = None
        self.last_subscribe = model.NEVER
        self.writable = True

    def connection_made(self, transport):
        self.transport = transport

    def connection_lost(self, exc):
        self.writable = False
        if self.connection is None or self.connection.ended == model.NEVER:
            self.run.errors.append(("MQTT", f"the broker closed a connection: {exc}"))
        self.unanswered.clear()
        self.run.progress.set()

    def send(self, data):
        """Consecutive packets share a segment, as with mqtt.js."""
        if not self.output:
            asyncio.get_running_loop().call_soon(self.flush)
        self.output += data

    def flush(self):
        if self.writable:
            self.transport.write(self.output)
        self.output = b""

    def hang_up(self):
        """Reads on, because a reset could discard what the broker has not yet read."""
        self.flush()
        self.writable = False
        self.transport.write_eof()

    def note(self, text):
        return self.run.note(f"{self.connection.name} {text}")

    def expect_answer(self, packet_id, record):
        self.unanswered[packet_id] = record

    def send_message(self, topic, qos, retain=False, request=None, size=0):
        message = self.run.new_message(self.connection, topic, qos, retain, request=request)
        message.sent = self.note(f"sends {message}, QoS {qos}{', retain' * retain}")
        packet_id = self.publish(f"{self.run.prefix}/{topic}", str(message.number).ljust(size),
                                 qos, retain, wait=False)
        if qos:
            self.expect_answer(packet_id, message)

    def data_received(self, data):
        self.buffer += data
        while packet := self.take():
            if max(getattr(packet, "reasons", [packet.reason or 0])) >= 0x80:
                self.note(f"gets {packet}")
                if self.connection.replaced == model.NEVER:
                    self.run.errors.append(("MQTT", f"{self.connection.name} got {packet}"))
            elif packet.kind == mqtt.PUBLISH:
                self.on_message(packet)
            elif packet.kind in (mqtt.PUBREC, mqtt.PUBREL):
                self.ack(mqtt.PUBREL if packet.kind == mqtt.PUBREC else mqtt.PUBCOMP, packet.id)
            else:
                self.on_answer(getattr(packet, "id", 0))
        self.run.progress.set()

    def on_answer(self, packet_id):
        record = self.unanswered.pop(packet_id)
        record.acked = self.note(f"gets the answer to line {record.sent}")
        self.run.note_wait(record.sent)

    def on_message(self, packet):
        transcript = self.run.transcript
        if packet.qos:
            self.ack(mqtt.PUBACK if packet.qos == 1 else mqtt.PUBREC, packet.id)
        if packet.topic.startswith("$SYS/"):
            client_id, event = packet.topic.split("/")[-2:]
            if event.endswith("connected"):
                self.note(f"gets the event {event}")
                transcript.events[client_id.partition("-")[2]].append(event)
            return
        message = transcript.messages[int(packet.payload)]
        now = self.note(f"gets {message}, QoS {packet.qos}{', retained' * packet.retain}")
        self.connection.deliveries.append(model.Delivery(message, packet.qos, packet.retain, now))
        self.run.note_wait(self.last_subscribe if packet.retain else message.sent)
        if self.reply_qos is not None:
            self.send_message(message.topic.replace("ask/", "reply/"), self.reply_qos,
                              request=message)


class Run:
    """One program on one broker. A message that has not come after `patience_s` is lost."""

    def __init__(self, ports, is_avocet, patience_s):
        self.ports, self.is_avocet, self.patience_s = ports, is_avocet, patience_s
        self.prefix = next(PREFIXES)
        self.transcript = model.Transcript()
        self.clients = {}  # the latest of each name
        self.transports = []
        self.errors = []
        self.progress = asyncio.Event()
        self.times = [time.monotonic()]  # of the start, and of each line of the transcript
        self.longest_wait_s = 0  # for an answer or a message that did come

    async def execute(self, program):
        """Returns the violations, as (rule, text)."""
        try:
            for step in program.split(";"):
                verb, name, *words = step.split()
                await getattr(self, verb)(name, *(w for w in words if w != "nowait"))
                if verb in ("connect", "sub", "pub", "events") and "nowait" not in words:
                    await self.until(lambda: not self.clients[name].unanswered)
            await self.until(lambda: self.is_answered() and not any(model.missing(self.transcript)))
            if not self.is_answered():
                self.errors.append(("MQTT", "a packet was not answered"))
            return self.errors + list(model.violations(self.transcript))
        finally:
            for client in self.clients.values():
                client.send(mqtt.packet(mqtt.DISCONNECT, 0, b""))
                client.flush()
            for transport in self.transports:
                transport.close()

    def is_answered(self):
        return not any(client.unanswered for client in self.clients.values())

    async def until(self, condition):
        deadline = time.monotonic() + self.patience_s
        timer = asyncio.get_running_loop().call_later(self.patience_s + 0.01, self.progress.set)
        while not condition() and time.monotonic() < deadline:
            self.progress.clear()
            await self.progress.wait()
        timer.cancel()

    def note(self, text):
        self.times.append(time.monotonic())
        return self.transcript.note(f"{(self.times[-1] - self.times[0]) * 1000:7.1f} ms  {text}")

    def note_wait(self, since):
        if since < model.NEVER:
            self.longest_wait_s = max(self.longest_wait_s, self.times[-1] - self.times[since])

    def new_message(self, *fields, **more):
        messages = self.transcript.messages
        messages.append(model.Message(len(messages), *fields, sent=model.NEVER, **more))
        return messages[-1]

    def end(self, client, now):
        client.connection.ended = min(client.connection.ended, now)
        if client.will:
            client.will.sent = min(client.will.sent, now)

    async def connect(self, name, *words):
        options = dict(word.partition("=")[::2] for word in words)
        node = int(options.get("node", 0)) % len(self.ports)
        old = self.clients.get(name)
        if old:  # otherwise either connection could win
            await self.until(lambda: 0 not in old.unanswered)
        transport, client = await asyncio.get_running_loop().create_connection(
            lambda: Client(self, int(options.get("v", 4))), "127.0.0.1", self.ports[node])
        self.transports.append(transport)
        self.clients[name] = client
        now = self.note(f"{name} connects: {' '.join(words)}")
        client.connection = model.Connection(name, "keep" in options, now, old and old.connection)
        self.transcript.connections.append(client.connection)
        if old:
            client.next_id = old.next_id  # the session may still hold ids of QoS 2
            old.connection.replaced = now
            self.end(old, now)
        will_number = len(self.transcript.messages)
        if "will" in options:
            topic, qos, *retain = options["will"].split(":")
            client.will = self.new_message(client.connection, topic, int(qos), bool(retain),
                                           is_will=True)
            options["will"] = f"{self.prefix}/{options['will']}"
        client.send(connect_packet(f"{self.prefix}-{name}", client.version,
                                   dict(options, keepalive=0), str(will_number)))
        client.expect_answer(0, client.connection)

    async def sub(self, name, full_filter, qos):
        client = self.clients[name]
        group, topic_filter = re.fullmatch(r"(\$queue/|\$share/\w+/|)(.*)", full_filter).groups()
        if group and not self.is_avocet:
            group = "$share/g/"
        now = client.last_subscribe = client.note(f"subscribes to {full_filter}, QoS {qos}")
        record = model.Subscription(client.connection, topic_filter, int(qos), bool(group), now)
        self.transcript.subscriptions.append(record)
        client.expect_answer(
            client.subscribe(f"{group}{self.prefix}/{topic_filter}", int(qos), wait=False), record)

    async def events(self, name, watched):
        if not self.is_avocet or len(self.ports) > 1:
            return
        client = self.clients[name]
        self.transcript.events[watched] = []
        topic_filter = f"$SYS/brokers/+/clients/{self.prefix}-{watched}/+"
        now = client.note(f"subscribes to the events of {watched}")
        client.expect_answer(client.subscribe(topic_filter, wait=False),
                             model.Subscription(client.connection, topic_filter, 0, False, now))

    async def pub(self, name, topic, qos, *flags):
        self.clients[name].send_message(topic, int(qos), "retain" in flags,
                                        size=LARGE_BYTES if "large" in flags else 0)

    async def serve(self, name, qos):
        self.clients[name].reply_qos = int(qos)

    async def wait(self, seconds):
        await asyncio.sleep(float(seconds))

    async def kill(self, name):
        client = self.clients[name]
        await self.until(lambda: 0 not in client.unanswered)
        self.end(client, client.note("closes its connection"))
        client.hang_up()

    async def bye(self, name):
        client = self.clients[name]
        await self.until(lambda: 0 not in client.unanswered)
        client.connection.ended = client.note("sends DISCONNECT")
        client.send(mqtt.packet(mqtt.DISCONNECT, 0, b""))
        client.hang_up()
