"""One library call of breadth.py for each of many items: URL COMMAND NAME COUNT

It prints "ready", runs the command after a line of input, and prints "done"."""
import asyncio
import sys
from collections.abc import Awaitable, Callable

from avocet_client import AsyncClient, Job

DATA, CALLS, CONCURRENCY, BATCH = "x" * 62, 1000, 100, 500

url, command, name, number = sys.argv[1:]
count, topic = int(number), "orders/" + name
names = [f"{name}-{key:08}" for key in range(count)]
items = [{"topic": topic, "data": DATA}] * count
client = AsyncClient(url, username="shop", password="shop-password")
handled = asyncio.Semaphore(0)


async def for_each(call: Callable[[str], Awaitable[object]], expected: object) -> None:
    for first in range(0, count, CALLS):
        assert set(await asyncio.gather(*map(call, names[first:first + CALLS]))) == {expected}


async def consume(started: Awaitable[object]) -> None:
    await started
    for _ in range(count):
        await handled.acquire()


async def handle(job: Job) -> None:
    if command == "keep":
        await job.akeep_result(DATA)
    handled.release()


async def handle_batch(jobs: list[Job]) -> None:
    for _ in jobs:
        handled.release()


async def reply(job: Job) -> None:
    await job.areply(DATA)


async def read_result(item: str) -> object:
    found = await client.result("results/" + item.replace("-", "/"))
    return found and found.data


COMMANDS: dict[str, Callable[[], Awaitable[object]]] = {
    "enqueue": lambda: client.enqueue_many(items),
    "set": lambda: client.enqueue_set(name, items, then={"topic": "done/" + name}, deadline="1h"),
    "work": lambda: consume(client.work(topic, handle, concurrency=CONCURRENCY)),
    "keep": lambda: COMMANDS["work"](),
    "batch": lambda: consume(client.work_batch(topic, handle_batch, size=BATCH)),
    "reply": lambda: client.work(topic, reply, concurrency=CONCURRENCY),
    "result": lambda: for_each(read_result, DATA),
    "schedule": lambda: client.schedule_many(
        {"name": item, "topic": topic, "data": DATA, "delay": "1h"} for item in names),
    "settle": lambda: for_each(lambda item: client.settle(item, topic, DATA, dedup_id=item),
                               "accepted"),
    "cancel": lambda: for_each(lambda item: client.cancel(item, topic), "cancelled"),
}


async def main() -> None:
    async with client:
        print("ready")
        await asyncio.to_thread(sys.stdin.readline)
        await COMMANDS[command]()
        print("done")
        await asyncio.to_thread(sys.stdin.readline)


asyncio.run(main())
