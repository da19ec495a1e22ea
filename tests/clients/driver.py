"""Lets library_case.py call the Python library: driver.py [async]

A line of input is [id, method, arguments, options] in JSON. A line of output is the answer to
such a call, or an event of the handler. A job's data lists the handler's steps for each attempt."""
import asyncio
import concurrent.futures
import contextlib
import contextvars
import dataclasses
import datetime
import decimal
import inspect
import itertools
import json
import logging
import os
import pathlib
import socket
import ssl
import sys
import threading
import time
import uuid

from avocet_client import AsyncClient, AvocetError, Client, Job, PermanentError, RetryError

ASYNC = sys.argv[1:] == ["async"]
released = asyncio.Event() if ASYNC else threading.Event()
context = contextvars.ContextVar("context", default=None)
client = worker = None


@dataclasses.dataclass
class Typed:
    id: int = 2 ** 53 + 1
    at: object = datetime.datetime.fromtimestamp(0, datetime.timezone.utc)
    price: object = decimal.Decimal("0.10")
    token: object = uuid.UUID(int=1)


def report(**event):
    os.write(1, json.dumps(event).encode() + b"\n")


class LogHandler(logging.Handler):
    def __init__(self, action, topic=None):
        super().__init__()
        self.action, self.topic = action, topic
        self.loop = asyncio.get_running_loop() if ASYNC else None

    def emit(self, record):
        report(logged=record.getMessage(), is_error=record.levelno >= logging.ERROR,
               context=context.get())
        match self.action:
            case "raise":
                raise OSError("the log is full")
            case "exit":
                sys.exit("the log is full")
            case "block":
                while not released.is_set():
                    time.sleep(0.02)
            case "enqueue" if ASYNC:
                asyncio.run_coroutine_threadsafe(client.enqueue(self.topic, []), self.loop).result()
            case "enqueue":
                client.enqueue(self.topic, [])
            case "enqueue_many" if ASYNC:
                call = client.enqueue_many([{"topic": self.topic}])
                asyncio.run_coroutine_threadsafe(call, self.loop).result()
            case "enqueue_many":
                client.enqueue_many([{"topic": self.topic}])


def backoff(attempt, error):
    report(backoff=attempt)
    if "exit" in str(error):
        sys.exit()
    while "hang" in str(error) and not released.is_set():
        time.sleep(0.02)
    return float("inf") if "far" in str(error) else f"{attempt}h"


def use_hosts_file(path):
    def getaddrinfo(host, *more, **options):
        addresses = [address for address, name in hosts if name == host] or [host]
        return [row for address in addresses for row in original(address, *more, **options)]
    hosts = [line.split() for line in pathlib.Path(path).read_text().splitlines()]
    original, socket.getaddrinfo = socket.getaddrinfo, getaddrinfo


def items(method, topic, count, size=0, refused=-1):
    for number in range(count):
        if number % 10_000 == 0:
            report(read=number)
        item = {"topic": topic + "/none" * (number == refused), "data": [[], "x" * size],
                "dedup_id": f"{topic}-{number}"}
        yield item | ({"name": item["dedup_id"], "delay": "1h"} if "schedule" in method else {})


def runs_of(results):
    """[[result, how often in a row], ...]"""
    names = (each if isinstance(each, str) else type(each).__name__ for each in results)
    return [[name, len(list(run))] for name, run in itertools.groupby(names)]


async def ignore_cancellation():
    while not released.is_set():
        with contextlib.suppress(asyncio.CancelledError):
            await released.wait()


@contextlib.contextmanager
def around(job):
    if "forget" in job.properties:
        return
    context.set(job.properties.get("traceparent"))
    try:
        yield
        report(hook="returned")
    except Exception as error:
        report(hook=str(error))


def kept_data(argument):
    return argument.get("data", b"")


def result(topic, **options):
    def describe(found):
        return found and {"topic": found.topic, "data": found.data, "properties": found.properties,
                          "payload": found.payload.decode()}

    async def awaited():
        return describe(await client.result(topic, **options))

    return awaited() if ASYNC else describe(client.result(topic, **options))


def results(topics, **options):
    """The data of concurrent calls."""
    async def awaited():
        found = await asyncio.gather(*(client.result(topic, **options) for topic in topics))
        return [each and each.data for each in found]

    if ASYNC:
        return awaited()
    with concurrent.futures.ThreadPoolExecutor(len(topics)) as pool:
        return [each and each.data
                for each in pool.map(lambda topic: client.result(topic, **options), topics)]


def step(job, name, argument=None):
    complete = job.acomplete if ASYNC else job.complete
    match name:
        case "wait":
            return released.wait()
        case "stubborn":
            return ignore_cancellation() if ASYNC else released.wait()
        case "block":
            time.sleep(argument / 1000)
        case "context":
            return context.get()
        case "set_context":
            context.set(argument)
        case "circumstances":
            return [job.is_last_attempt, job.due and round(1000 * job.due.timestamp())]
        case "print_last":
            report(is_last=job.is_last_attempt)
        case "caused":
            try:
                raise TimeoutError(argument)
            except TimeoutError:
                raise PermanentError("no payment")
        case "throw":
            raise TimeoutError(argument)
        case "odd":
            sys.exit()
        case "fail":
            raise PermanentError(argument)
        case "retry":
            raise RetryError("later", delay=argument)
        case "complete":
            return complete(argument, [], properties=job.properties)
        case "keep":
            return complete(argument["topic"], kept_data(argument), keep=argument["keep"],
                            properties=job.properties)
        case "keep_result":
            return (job.akeep_result if ASYNC else job.keep_result)(argument)
        case "keep_unencodable":
            return step(job, "keep_result", {1})
        case "keep_nan":
            return step(job, "keep_result", {"mean": float("nan")})
        case "keep_large":
            return step(job, "keep_result", "x" * argument)
        case "expiring":
            return complete(argument, [], expiry="1s")
        case "progress":
            return (job.aprogress if ASYNC else job.progress)(
                argument["topic"], kept_data(argument), keep=argument["keep"])
        case "reply":
            return (job.areply if ASYNC else job.reply)(argument)
        case "reply_large":
            return step(job, "reply", "x" * argument)
        case "replies":
            return job.replies
        case "careless":
            with contextlib.suppress(AvocetError):
                complete(argument, [])
        case "enqueue":
            return client.enqueue(argument, [])
        case "abandoned":
            return bool(job.abandoned)
        case "until_abandoned":
            return asyncio.to_thread(job.abandoned.wait) if ASYNC else job.abandoned.wait()
        case "close":
            return client.close()
        case "stop":
            return worker.stop()
        case "text":
            return str(argument)


def steps(job):
    report(began=job.topic, attempt=job.attempt, properties=job.properties)
    return job.data[job.attempt - 1] if job.attempt <= len(job.data) else []


async def resolved(value):
    return await value if inspect.isawaitable(value) else value


def handle(job):
    report(ended=job.topic, results=[step(job, *words) for words in steps(job)])


async def handle_async(job):
    report(ended=job.topic, results=[await resolved(step(job, *words)) for words in steps(job)])


def batch_steps(jobs):
    report(batch=[job.topic for job in jobs])
    return [(job, words) for job in jobs for words in steps(job)]


def handle_batch(jobs):
    for job, words in batch_steps(jobs):
        step(job, *words)


async def handle_batch_async(jobs):
    for job, words in batch_steps(jobs):
        await resolved(step(job, *words))


async def unit_test(job):
    await resolved((handle_async if ASYNC else handle)(job))
    return job.result


def call(method, arguments, options):
    global client
    if "at" in options:
        options["at"] = datetime.datetime.fromisoformat(options["at"])
    if isinstance(files := options.get("tls"), dict):
        options["tls"] = ssl.create_default_context(cafile=files["ca"])
        options["tls"].load_cert_chain(files["cert"], files["key"])
    if "around" in options:
        options["around"] = around
    if "encode" in options:
        options.update(encode=lambda data: "v2" + json.dumps(data),
                       decode=lambda payload: json.loads(payload.split(b"v2")[1]))
    if token := options.get("credentials"):
        def login():
            return "shop", pathlib.Path(token).read_text()
        options["credentials"] = (lambda: asyncio.to_thread(login)) if ASYNC else login
    if options.get("backoff") == "function":
        options["backoff"] = backoff
    if method == "log":
        logging.getLogger("avocet_client").setLevel(logging.INFO)
        return logging.getLogger("avocet_client").addHandler(LogHandler(*arguments))
    if method == "hosts_file":
        return use_hosts_file(*arguments)
    if method == "break":
        return client._core._loop.call_soon_threadsafe(lambda: 1 / 0) and None
    if method == "client_status":
        return dataclasses.asdict(client.status())
    if method.endswith("_many"):
        return getattr(client, method)(items(method, *arguments, **options))
    if method == "unit_test":
        test = unit_test(Job(*arguments, **options))
        return test if ASYNC else asyncio.run(test)
    if method == "connect":
        background = options.pop("background", False)
        client = (AsyncClient if ASYNC else Client)(*arguments, **options)
        return None if background else client.connect()
    if method in ("result", "results"):
        return (result if method == "result" else results)(*arguments, **options)
    if method == "release":
        return released.set()
    if method == "enqueue_typed":
        return client.enqueue(*arguments, Typed())
    if method == "status":
        return dataclasses.asdict(worker.status())
    if method in ("ready", "stop"):
        return getattr(worker, method)(*arguments)
    if method == "work_batch":
        arguments.append(handle_batch_async if ASYNC else handle_batch)
    if method in ("work", "worker"):
        context.set("of work()")
        arguments.append(handle_async if ASYNC else handle)
    return getattr(client, method)(*arguments, **options)


async def answer(number, *request):
    global worker
    try:
        on_main_thread = ASYNC or request[0] == "run"
        value = await (resolved(call(*request)) if on_main_thread
                       else asyncio.to_thread(call, *request))
        if request[0] == "worker":
            worker, value = value, None
        report(id=number, value=runs_of(value) if request[0].endswith("_many") else value)
    except Exception as error:
        report(id=number, error=type(error).__name__, message=str(error),
               reason=getattr(error, "reason", None), code=getattr(error, "code", None),
               dedup_id=getattr(error, "dedup_id", None))


async def main():
    asyncio.get_running_loop().set_default_executor(concurrent.futures.ThreadPoolExecutor(500))
    tasks = []
    while line := await asyncio.to_thread(sys.stdin.readline):
        tasks.append(asyncio.create_task(answer(*json.loads(line))))
    await asyncio.gather(*tasks)


asyncio.run(main())
