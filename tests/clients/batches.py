"""A program of test_library_batches.py, which describes the arguments and the output."""
import asyncio
import json
import logging
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from avocet_client import AsyncClient, Client

url, topic, call, scenario, count = sys.argv[1:]
has_begun = threading.Event()


def items():
    for number in range(int(count)):
        if scenario == "slow":
            time.sleep(0.032)
        item = {"topic": topic, "data": number}
        yield item if call == "enqueue" else item | {"name": f"{topic}-{number}", "delay": "1ms"}


def encode(data):
    has_begun.set()
    if scenario == "deadline":
        time.sleep(0.032)
    if scenario == "signal" and data == 100:
        signal.raise_signal(signal.SIGTERM)
    return json.dumps(data)


async def with_asyncio():
    client = AsyncClient(url, encode=encode, timeout="3s" if scenario == "slow" else "30s")
    many = getattr(client, call + "_many")
    if scenario == "slow":
        task, iterations = asyncio.create_task(many(items())), 0
        while not task.done():
            iterations += 1
            began = time.monotonic()
            await asyncio.sleep(0)
            assert time.monotonic() - began < 3, f"iteration {iterations} of the loop was blocked"
        return task.result()
    if scenario == "deadline":
        await client.work(topic + "/idle", print, stop_timeout="1s")
    if scenario == "late":
        await client.close()
    return (await asyncio.gather(many(list(items())), client.close()))[0]


def on_a_thread():
    with ThreadPoolExecutor() as pool, Client(url, encode=encode) as client:
        results = pool.submit(client.enqueue_many, list(items()))
        has_begun.wait()
    return results.result()


def with_a_signal():
    client = Client(url, encode=encode, timeout="60s")
    signal.signal(signal.SIGTERM, lambda *_: client.close())
    return client.enqueue_many(list(items()))


def on_a_stopped_loop():
    client, loop = AsyncClient(url, timeout="3s"), asyncio.new_event_loop()
    task = loop.create_task(client.enqueue_many(list(items())))
    loop.run_until_complete(asyncio.sleep(0))
    asyncio.run(client.close())
    return loop.run_until_complete(task)


logging.disable(logging.WARNING)
special = {"thread": on_a_thread, "signal": with_a_signal, "stopped": on_a_stopped_loop}
outcomes = special[scenario]() if scenario in special else asyncio.run(with_asyncio())
print(outcomes.count("accepted"))
