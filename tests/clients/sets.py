"""A program of test_library_sets.py, which has its output."""
import asyncio
import queue
import sys

from avocet_client import AsyncClient, Client, JobSet, NoGroupError, PermanentError, RefusedError

url, topic, *is_old = sys.argv[1:]
done = "done/" + topic
options = {"then": {"topic": done}, "deadline": "1h"}
items = [{"topic": topic, "data": number} for number in range(3000)]
ends, runs = queue.SimpleQueue(), []


def raises(kind, call):
    try:
        call()
    except kind:
        return "error"
    return "none"


def fails(kind, *arguments, **more):
    return raises(kind, lambda: client.enqueue_set(*arguments, **options | more))


def handle(job):
    runs.append(job.data)
    if job.data == 7:
        raise PermanentError("bad")


def show_follow_up():
    end = ends.get()
    print("follow-up:", end.state, end.size, end.done, end.failed, end.cancelled)


async def repeat():
    async with AsyncClient(url) as other:
        return await other.enqueue_set("one", iter(items), size=3000, **options)


with Client(url) as client:
    if is_old:
        print("read:", raises(RefusedError, lambda: client.job_set("one", done)))
        print("open:", fails(RefusedError, "one", [{"topic": topic, "dedup_id": "a"}]))
        sys.exit()
    client.work(done, lambda job: ends.put(JobSet.of(job)))
    print("bad item:", fails(ValueError, "one", [*items[:3], {"topic": "#"}, *items[4:]]))
    progress = client.job_set("one", done)
    print("progress:", progress.state, progress.added, progress.done)
    print("other order:", fails(RefusedError, "one", items[::-1]))
    print("repeat:", asyncio.run(repeat()))
    worker = client.worker(topic, handle, concurrency=20)
    show_follow_up()
    worker.stop()
    print("ran once:", len(set(runs)) == len(runs) and len(runs))
    print("after the end:", client.enqueue_set("one", items, **options),
          client.job_set("one", done).done)
    print("other size:", fails(RefusedError, "one", items[:9]))

    print("short:", fails(ValueError, "two", iter(items[:4]), size=5))
    print("cancel:", client.cancel("two", done))
    show_follow_up()
    print("after cancel:", client.enqueue_set("two", items[:5], **options))
    print("no group:", fails(NoGroupError, "three", [{"topic": "nowhere"}]))
    print("bad first item:", fails(TypeError, "four", [{"topic": topic, "delay": "1s"}]),
          client.job_set("four", done) or "none")

    print("short:", fails(ValueError, "five", iter([]), size=5, deadline="500ms"))
    show_follow_up()
    print("after the deadline:", fails(RefusedError, "five", items[:5]))
