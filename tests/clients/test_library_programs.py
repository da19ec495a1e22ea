"""Whole programs: forks, signals, and the READMEs' examples with the installed packages."""
import os
import pathlib
import re
import shutil
import socket
import subprocess
import sys
import sysconfig
import tempfile
import textwrap
import time
import unittest
import unittest.mock

import system_modules  # noqa: F401
import harness
import mqtt
import tier
from certificates import Certificates
from testlib import libraries
from testlib.library_case import NODE, PATIENCE_S, LibraryCase

CLIENTS = libraries.ROOT / "clients"


def testing_example(language):
    page = (libraries.ROOT / "docs/guides/testing.md").read_text()
    return re.search(f"```{language}\n(.*?)```", page, re.S)[1]


class ProgramCase(LibraryCase):
    def setUp(self):
        super().setUp()
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.url, = libraries.urls(self.node)
        daemon = os.path.abspath(harness.AVOCETD)  # programs run in the folder
        path = f"{os.path.dirname(daemon)}:{os.environ['PATH']}"
        self.enterContext(unittest.mock.patch.dict(os.environ, PATH=path, AVOCETD=daemon))

    def own(self, process):
        self.enterContext(process)
        self.addCleanup(process.kill)
        return process

    def run_here(self, *words):
        result = subprocess.run(words, cwd=self.folder, capture_output=True, text=True, timeout=300)
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)

    def check_example(self, library, interpreter, name):
        readme = (CLIENTS / library / "README.md").read_text()
        code = re.search(r"```(?:java|js|python)\n(.*?)```", readme, re.S)[1]
        code = re.sub(r"mqtt://[\w.]+:\d+", self.url, code).replace("-42", "-" + library)
        (self.folder / name).write_text(code)
        process = self.own(subprocess.Popen([*interpreter, name], cwd=self.folder, text=True,
                                            stdout=subprocess.PIPE))
        output = "".join(process.stdout.readline() for _ in range(3))
        for text in "accepted", "orders/42/paid", "orders/42/mail":
            self.assertIn(text, output.lower())

    def dead_letter_errors(self, count):
        self.wait_for_group(dead_letters_stored=count)
        return [letter.get("error") for letter in self.group("/dead_letters")["data"]]


class NodeTest(ProgramCase):
    library = NODE

    def test_packets_are_decoded_wherever_they_are_split(self):
        libraries.build_for_node()
        self.run_here("node", libraries.ROOT / "tests/clients/input_check.js")

    def test_messages_are_encoded_as_by_mqtt_packet(self):
        libraries.build_for_node()
        self.run_here("node", libraries.ROOT / "tests/clients/output_check.js")

    def test_a_worker_that_stops_before_the_network_thread_starts_causes_no_warning(self):
        libraries.build_for_node()
        self.run_here("node", "-e", """
            const [library, url] = process.argv.slice(1);
            process.on('warning', (warning) => { throw warning; });
            require(library).connect(url).then(async (client) => {
              const stopped = client.worker('early', () => {});
              await new Promise(setImmediate);
              await stopped.stop();
              await client.work('later', () => {});
              await client.close();
            });
            """, CLIENTS / "node", self.url)

    def test_a_worker_trusts_the_default_cas_of_the_application(self):
        certificates = Certificates(self.folder, Certificates.EC)
        port, = harness.free_ports(1)
        self.enterContext(harness.Cluster(1, options=[
            f"listener {port} 127.0.0.1", *certificates.listener()]))
        libraries.build_for_node()
        program = """
            const [library, url] = process.argv.slice(1);
            require('tls').setDefaultCACertificates([require('fs').readFileSync('ca.pem', 'utf8')]);
            require(library).connect(url, { onError() {} }).then(async (client) => {
              await client.work('jobs', (job) => client.close(console.log(job.data)));
              await client.enqueue('jobs', 'done');
            });
            """
        output = subprocess.check_output(
            ["node", "-e", program, CLIENTS / "node", f"mqtts://localhost:{port}"],
            cwd=self.folder, text=True, stderr=subprocess.STDOUT, timeout=PATIENCE_S)
        self.assertEqual(output, "done\n")

    def test_messages_that_arrive_with_the_connack_are_neither_misread_nor_acknowledged(self):
        self.node, = self.enterContext(harness.Cluster(1, options=[
            "plugin auto-subscribe", f"plugin_opt_topic $queue/{self.topic} qos=1"])).nodes
        self.group(max_deliveries=10)
        libraries.build_for_node()
        for count, size in enumerate((1, 200_000), 1):
            self.node.api("/api/v5/publish", "POST",
                          {"topic": self.topic, "qos": 1, "payload": "x" * size})
            self.run_here("node", "-e", """
                const [library, url] = process.argv.slice(1);
                // While the event loop is blocked, the packets gather for one read.
                const never = new Int32Array(new SharedArrayBuffer(4));
                const blocker = setInterval(() => Atomics.wait(never, 0, 0, 200));
                require(library).connect(url, { onError(e) { throw e; } }).then(async (client) => {
                  clearInterval(blocker);
                  await client.schedule('name', 'topic', 1, { delay: '1h' });
                  await client.close();
                });
                """, CLIENTS / "node", *libraries.urls(self.node))
            self.wait_for_group(member_count=0)
            self.assertEqual(self.group()["unfinished"], count)

    @tier.deep_only
    def test_the_shortest_keep_alive_of_a_node_keeps_the_connection(self):
        self.node, = self.enterContext(harness.Cluster(1, options=["max_keepalive 1"])).nodes
        client = self.connect()
        time.sleep(4)
        self.assertEqual(client.errors(), "")

    @tier.deep_only
    def test_jobs_over_websocket(self):
        port, = harness.free_ports(1)
        self.node, = self.enterContext(harness.Cluster(1, options=[
            f"listener {port} 127.0.0.1", "protocol websockets"])).nodes
        client = self.driver()
        client.call("connect", f"ws://127.0.0.1:{port}/mqtt")
        client.call("work", self.topic)
        for size in 1, 300_000:
            client.call("enqueue", self.topic, [[], "x" * size])
        client.expect(2, ended=self.topic)
        client.call("close")
        self.wait_for_group(unfinished=0, member_count=0)
        self.assertEqual(client.errors(), "")

    def test_a_dead_letter_names_the_causes_of_its_error(self):
        self.group(max_deliveries=1)
        program = self.folder / "program.js"
        program.write_text("""
            const [library, url, topic] = process.argv.slice(2);
            const loop = new Error('loop');
            loop.cause = loop;
            const errors = [
              new TypeError('fetch failed', { cause: new AggregateError([new Error('down')]) }),
              loop,
              Object.assign(new Error(), { message: Object.create(null) }),
            ];
            require(library).connect(url, { onError() {} }).then(async (client) => {
              await client.work(topic, (job) => { throw errors[job.data]; });
              for (const index of errors.keys()) await client.enqueue(topic, index);
            });
            """)
        self.own(libraries.start(program, CLIENTS / "node", self.url, self.topic))
        self.assertCountEqual(self.dead_letter_errors(3), [
            "TypeError: fetch failed; caused by AggregateError; caused by Error: down",
            "; caused by ".join(["Error: loop"] * 5), "unprintable error"])

    def start(self, code, library=CLIENTS / "node"):
        program = self.folder / "program.js"
        program.write_text(f"""
            const topic = {self.topic!r};
            const block = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
            require({str(library)!r}).connect({self.url!r}, {{ keepAlive: '5s', onError() {{}} }})
              .then(async (client) => {{ {code} }});""")
        return self.own(libraries.start(program, stderr=subprocess.STDOUT))

    @tier.deep_only
    def test_a_retry_error_needs_no_message_and_mistakes_are_named(self):
        libraries.build_for_node()
        process = self.start(f"const {{ RetryError }} = require({str(CLIENTS / 'node')!r});" + """
            const attempt = async (call) => console.log(String(await (async () => call())()
              .catch((error) => error.message)));
            await attempt(() => new RetryError({ delay: '3s' }).delay);
            await attempt(() => new RetryError('busy'));
            await attempt(() => client.enqueueMany(['junk']));
            await attempt(() => client.scheduleMany([null]));
            await attempt(() => client.work(topic, () => {}, { attempts: '2' }));
            await attempt(() => client.work(topic, () => {}, { backoff: async () => 1 }));
            await client.close();""")
        self.assertRegex(process.communicate(timeout=PATIENCE_S)[0],
                         "^3000\ndelay must be .*\n.*item must be an object.*'junk'\n"
                         ".*item must be an object.*null\n.*not '2'\n.*must not be async\n$")

    @tier.deep_only
    def test_sixteen_blocking_jobs_run_once_and_are_acknowledged_one_by_one(self):
        self.group(declared=True)
        process = self.start("""
            for (let n = 0; n < 16; n++) await client.enqueue(topic, n);
            process.once('SIGTERM', () => client.close());
            await client.work(topic, (job) => console.log(job.data, block(7000)),
              { concurrency: 8, timeLimit: '10s' });""")
        for number in range(16):
            self.assertEqual(process.stdout.readline(), f"{number} timed-out\n")
            self.wait_for_group(unfinished=15 - number)
        process.terminate()
        self.assertEqual(process.communicate(timeout=PATIENCE_S)[0], "")

    @tier.deep_only
    def test_a_process_that_is_blocked_for_ever_gives_up_its_job(self):
        self.group(declared=True)
        self.start("""
            await client.enqueue(topic);
            await client.work(topic, () => block(Infinity), { timeLimit: '1s' });""")
        self.wait_for_group(inflight=1)
        self.wait_for_group(inflight=0, member_count=0, unfinished=1)

    @tier.deep_only
    def test_a_bundle_without_the_network_thread_works_and_warns(self):
        libraries.build_for_node()
        (self.folder / "node_modules").symlink_to(CLIENTS / "node/node_modules")
        bundle = shutil.copytree(CLIENTS / "node/dist", self.folder / "bundle",
                                 ignore=shutil.ignore_patterns("network-thread.*"))
        process = self.start(
            "await client.work(topic, () => client.close()); await client.enqueue(topic);", bundle)
        self.assertIn("cannot use its network thread", process.communicate(timeout=PATIENCE_S)[0])
        self.wait_for_group(unfinished=0)


class PythonTest(ProgramCase):
    def start(self, code):
        program = self.folder / "program.py"
        program.write_text(
            "import asyncio, os, sys, warnings, avocet_client\n"
            "warnings.filterwarnings('ignore', '.*multi-threaded.*')\n"
            f"client, topic = avocet_client.Client({self.url!r}), {self.topic!r}\n"
            + textwrap.dedent(code))
        return self.own(libraries.start(program, stderr=subprocess.STDOUT))

    def test_a_dead_letter_names_the_causes_of_its_error(self):
        self.group(max_deliveries=1)
        self.start("""
            class StatusError(Exception):
                def __str__(self):
                    return 503
            errors = [RuntimeError(), ValueError("loop"), StatusError()]
            errors[0].__cause__ = ExceptionGroup("tasks", [OSError("down")])
            errors[1].__cause__ = errors[1]
            def handle(job):
                raise errors[job.data]
            client.work(topic, handle)
            for index in range(3):
                client.enqueue(topic, index)
            client.run()
            """)
        self.assertCountEqual(self.dead_letter_errors(3), [
            "RuntimeError; caused by ExceptionGroup: tasks (1 sub-exception); "
            "caused by OSError: down",
            "; caused by ".join(["ValueError: loop"] * 5), "StatusError"])

    def test_a_typed_job_has_an_object_as_its_data(self):
        process = self.start("""
            import dataclasses, datetime, decimal, enum, functools, typing, uuid
            from avocet_client import Job
            State = enum.Enum("State", "OPEN PAID")
            @dataclasses.dataclass
            class Line:
                price: decimal.Decimal
                token: uuid.UUID | None = None
            @dataclasses.dataclass
            class Order:
                lines: list[Line]
                days: dict[int, tuple[datetime.date, State]]
                at: "datetime.datetime | None"
                note: typing.TypedDict("Note", {"text": str})
            order = Order([Line(decimal.Decimal("0.10"), uuid.uuid4()), Line(decimal.Decimal(1))],
                          {7: (datetime.date.today(), State.PAID)},
                          datetime.datetime.now(datetime.timezone.utc), {"text": "gift"})
            async def handle(database: "Unknown", job: "Job[Order]"):
                print(job.data == order == Job[Order](topic, order).data)
            client.work(topic, functools.partial(handle, None))
            client.enqueue_many({"topic": topic, "data": data} for data in (order, {"lines": []}))
            client.run()
            """)
        self.assertEqual(process.stdout.readline(), "True\n")
        self.assertRegex(self.dead_letter_errors(1)[0], "cannot be decoded: Order.*missing")

    def test_a_field_whose_annotation_cannot_be_read_is_left_as_it_is_decoded(self):
        process = self.start("""
            import dataclasses, datetime
            @dataclasses.dataclass
            class Line:
                price: "money.Price"
                day: "datetime.date"
                parts: "list[Line]"
            @dataclasses.dataclass
            class Order:
                lines: list[Line]
            def handle(job: avocet_client.Job[Order]):
                print(job.data.lines[0].price, job.data.lines[0].day.year, client.close())
            client.work(topic, handle)
            client.enqueue(topic, Order([Line(5, datetime.date(2030, 1, 1), [])]))
            client.run()
            """)
        output = process.communicate(timeout=20)[0]
        self.assertRegex(output, "leaves Line.price as it is decoded.*'money' is not defined")
        self.assertIn("5 2030 None", output)

    @tier.deep_only
    def test_an_address_that_drops_packets_does_not_delay_a_reconnect(self):
        self.group(declared=True)
        off = self.enterContext(socket.create_server(("127.0.0.2", 0), backlog=0))
        self.enterContext(socket.create_connection(off.getsockname()))  # so it drops further SYNs
        proxy = self.proxy()
        process = self.start(f"""
            import socket
            socket.getaddrinfo = lambda *_, **__: [
                (socket.AF_INET, socket.SOCK_STREAM, 0, "", address)
                for address in [("127.0.0.1", {proxy.mqtt}), {off.getsockname()}]]
            client = avocet_client.Client("mqtt://nodes.test", timeout=4)
            for _ in sys.stdin:
                print(client.enqueue(topic))
            """)
        for _ in range(3):
            print(file=process.stdin)
            self.assertIn("accepted\n", iter(process.stdout.readline, ""))
            proxy.cut()

    @tier.deep_only
    def test_a_message_with_very_many_properties_does_not_stall_the_client(self):
        process = self.start("""
            import time
            client.work(topic, lambda job: print(len(job.properties), time.process_time() < 20))
            print("ready")
            client.run()
            """)
        self.assertEqual(process.stdout.readline(), "ready\n")
        count = 380_000
        mqtt.Client(self.node.mqtt, version=5).publish(self.topic, "1", qos=0, properties=b"".join(
            b"\x26" + mqtt.text(f"{number:x}") + mqtt.text("") for number in range(count)))
        self.assertEqual(process.stdout.readline(), f"{count} True\n")

    @tier.deep_only
    def test_a_retry_error_needs_no_message_and_mistakes_are_named(self):
        process = self.start("""
            import logging
            logging.disable(logging.WARNING)
            async def backoff(attempt, error):
                return 1
            for call in (lambda: avocet_client.RetryError(delay="3s").delay_ms,
                         lambda: client.enqueue_many(["junk"]),
                         lambda: client.work(topic, print, backoff=[None]),
                         lambda: client.work(topic, print, backoff=backoff)):
                try:
                    print(call())
                except TypeError as error:
                    print(error)
            """)
        self.assertRegex(process.communicate(timeout=PATIENCE_S)[0],
                         "^3000\n.*item must be a dict.*not str.*\n"
                         "backoff must be seconds.*not None\n.*must not be async\n$")

    def output_with_a_slow_log(self, seconds_per_record):
        process = self.start(f"""
            import logging, time
            class Slow(logging.Handler):
                def emit(self, record):
                    time.sleep({seconds_per_record})
                    print("written")
            logging.getLogger().addHandler(Slow())
            for _ in range(12):
                client.enqueue_many([{{"topic": "#"}}])
            """)
        return process.communicate(timeout=20)[0]

    @tier.deep_only
    def test_a_slow_log_is_written_at_exit(self):
        self.assertEqual(self.output_with_a_slow_log(0.5), "written\n" * 12)

    @tier.deep_only
    def test_a_blocked_log_does_not_prevent_the_exit_and_its_records_are_counted(self):
        self.assertRegex(self.output_with_a_slow_log(3600), "^.* 12 log records .*too slow\n$")

    @tier.deep_only
    def test_a_failure_during_a_close_at_exit_is_logged_without_a_new_thread(self):
        self.group(max_deliveries=1)
        process = self.start("""
            import atexit, threading, time
            began, exiting = threading.Event(), threading.Event()
            async def handle(job):
                began.set()
                while not exiting.is_set():
                    await asyncio.sleep(0.01)
                raise ValueError("too late")
            def refuse(thread):
                raise RuntimeError("can't start new thread")
            @atexit.register
            def close():
                threading.Thread.start = refuse
                exiting.set()
                started = time.monotonic()
                client.close()
                print("prompt:", time.monotonic() - started < 4)
            client.work(topic, handle)
            client.enqueue(topic)
            began.wait()
            """)
        self.assertRegex(process.communicate(timeout=PATIENCE_S)[0],
                         "(?s)^prompt: True\n.*failed\n.*ValueError: too late\n$")
        self.assertEqual(self.dead_letter_errors(1), ["ValueError: too late"])

    def test_a_failure_is_logged_if_the_record_factory_sets_a_job_id(self):
        process = self.start("""
            import logging
            def make_record(*arguments):
                record = logging.LogRecord(*arguments)
                record.job_id = "own"
                return record
            logging.setLogRecordFactory(make_record)
            logging.basicConfig(format="%(job_id)s %(job_attempt)s %(levelname)s")
            client.work(topic, lambda job: 1 / 0)
            client.enqueue(topic, 1)
            client.run()
            """)
        self.assertEqual(process.stdout.readline(), "own 1 ERROR\n")
        self.assertIn("Traceback", process.stdout.readline())

    def test_a_finished_job_is_freed_without_the_cycle_collector(self):
        process = self.start("""
            import gc, queue, weakref
            gc.disable()
            freed = queue.SimpleQueue()
            def handle(job):
                weakref.finalize(job, freed.put, 1)
            async def handle_async(job):
                handle(job)
            for name, handler in (topic, handle), (topic + "/async", handle_async):
                client.work(name, handler)
                client.enqueue_many([{"topic": name}] * 20)
                print(sum(freed.get(timeout=20) for _ in range(15)))
            """)
        self.assertEqual(process.stdout.read(), "15\n15\n")

    def test_unit_tests_can_patch_data_and_a_dataclass_can_have_a_model_dump(self):
        process = self.start("""
            import dataclasses, unittest.mock
            @dataclasses.dataclass
            class Order:
                id: int
                def model_dump(self):
                    return "not for the library"
            job = avocet_client.Job(topic, Order(1))
            with unittest.mock.patch.object(job, "data", 2):
                print(job.data, end=" ")
            print(job.data)
            """)
        self.assertEqual(process.stdout.read(), "2 {'id': 1}\n")

    def test_an_exit_in_a_task_of_a_handler_or_in_credentials_ends_nothing_else(self):
        self.group(max_deliveries=1)
        self.start(f"""
            calls = []
            async def leave():
                sys.exit("leaving")
            async def credentials():
                calls.append(1)
                return ("shop", "") if len(calls) > 1 else await leave()
            async def handle(job):
                await asyncio.gather(leave())
            client = avocet_client.Client({self.url!r}, credentials=credentials)
            client.work(topic, handle)
            client.enqueue_many([{{"topic": topic}}] * 2)
            client.run()
            """)
        self.assertEqual(self.dead_letter_errors(2), ["SystemExit: leaving"] * 2)

    def test_parent_and_children_publish_after_a_fork(self):
        self.group(declared=True)
        process = self.start("""
            with client:
                client.enqueue(topic)
                for _ in range(3):
                    if os.fork() == 0:
                        sys.exit(client.enqueue(topic) != "accepted")
                print([os.wait()[1] for _ in range(3)], client.enqueue(topic))
            """)
        self.assertEqual(process.communicate(timeout=PATIENCE_S)[0], "[0, 0, 0] accepted\n")
        self.assertEqual(self.group()["depth"], 5)

    def test_a_closed_client_can_be_opened_again(self):
        self.group(declared=True)
        process = self.start("""
            async def lifespan():
                client.enqueue(topic)
                client.close()
            for _ in range(2):
                with client:
                    client.enqueue(topic)
            client.connect()
            for _ in range(2):
                asyncio.run(lifespan())
            """)
        self.assertEqual(process.communicate(timeout=PATIENCE_S)[0], "")
        self.assertEqual(self.group()["depth"], 4)

    def test_handlers_that_never_end_stop_a_worker_only_for_a_while(self):
        self.group(max_deliveries=1)
        self.start("""
            import threading
            avocet_client._worker.HUNG_AFTER_S = 1
            client.work(topic, lambda job: threading.Event().wait(), time_limit="100ms")
            for _ in range(4):
                client.enqueue(topic)
            client.run()
            """)
        self.assertEqual(set(self.dead_letter_errors(4)),
                         {"AvocetError: the job exceeded its time limit of 100 ms"})

    def test_a_child_does_not_keep_the_connection_of_its_dead_parent(self):
        process = self.start(f"""
            avocet_client.Client({self.url!r}, keep_alive="1h").work(topic, print)
            if os.fork() == 0:
                sys.stdin.read()
            """)
        self.assertEqual(process.wait(PATIENCE_S), 0)
        self.wait_for_group(member_count=0)

    def test_sigterm_lets_a_coroutine_behind_a_lambda_finish(self):
        process = self.start("""
            import signal
            async def handle(payload):
                while not callable(signal.getsignal(signal.SIGTERM)):
                    await asyncio.sleep(0.01)
                os.kill(os.getpid(), signal.SIGTERM)
                await asyncio.sleep(0.1)
                print(payload)
            client.work(topic, lambda job: handle(job.payload))
            client.enqueue(topic, b"raw")
            client.run()
            """)
        self.assertEqual(process.communicate(timeout=PATIENCE_S)[0], "b'raw'\n")
        self.assertEqual(process.returncode, 0)
        self.wait_for_group(unfinished=0)


@tier.deep_only
class PackageTest(ProgramCase):
    def test_node(self):
        libraries.build_for_node()
        self.run_here("npm", "pack", "--ignore-scripts", CLIENTS / "node")
        self.run_here("npm", "install", "--prefix", ".", "--prefer-offline", "--no-audit",
                      *self.folder.glob("*.tgz"))
        self.check_example("node", ["node"], "shop.mjs")
        # As under Jest, whose require() loads no ES modules.
        self.run_here("node", "--no-require-module", "-e", "require('avocet-client')")
        self.run_here(CLIENTS / "node/node_modules/.bin/tsc", "--strict", "--checkJs", "--noEmit",
                      "--module", "node16", "--lib", "es2020", "--types", "node", "shop.mjs")
        (self.folder / "typed.mts").write_text("""
            import { type Client, connect, type Job } from 'avocet-client';
            const client = await connect('mqtt://localhost');
            await client.enqueueMany<{ id: number }>([{ topic: 'a', data: { id: 1 } }]);
            // @ts-expect-error
            await client.enqueue<{ id: number }>('a', { id: '1' });
            // @ts-expect-error
            await client.schedule<{ id: number }>('n', 'a', { id: '1' }, { delay: 1 });
            await client.work('a', (job) => job.reply(1));
            await client.work('a', (job) => job.progress('b', 1, { keep: '1m' }));
            await client.work('a', (job) => job.complete('c', 1, { keep: '1h' }));
            const id: number | undefined = (await client.result<{ id: number }>('c'))?.data.id;
            await client.work('a', (job: Job<number>): Promise<boolean> => job.reply(job.data));

            // Applications write their own mocks, so every new member of Job must be optional.
            const mock: Job<never> = {
              topic: 'a', payload: Buffer.from('1'), data: 1 as never, properties: {}, attempt: 1,
              signal: new AbortController().signal, complete: async () => true,
            };
            const fake: Pick<Client, 'work'> = { async work(_, handler) { await handler(mock); } };
            """)
        self.run_here(CLIENTS / "node/node_modules/.bin/tsc", "--strict", "--noEmit",
                      "--module", "node16", "--lib", "es2022", "typed.mts")
        (self.folder / "shop.test.mjs").write_text(testing_example("js"))
        self.run_here("node", "--test", "shop.test.mjs")

    def test_python(self):
        shutil.copytree(CLIENTS / "python", self.folder / "source")
        self.run_here(sys.executable, "-m", "venv", "--without-pip", "v")
        # pip, setuptools and Paho come from the environment of the tests.
        packages = sysconfig.get_path("purelib", vars={"base": self.folder / "v"})
        pathlib.Path(packages, "tests.pth").write_text(sysconfig.get_path("purelib"))
        self.run_here("v/bin/python", "-m", "pip", "install", "--no-index", "--no-build-isolation",
                      "./source")
        self.check_example("python", ["v/bin/python", "-u"], "shop.py")
        with open(self.folder / "shop.py", "a") as file:  # --strict reports an unused comment
            file.write("avocet.settle('no topic')  # type: ignore[call-arg]\n")
        self.run_here("mypy", "--strict", "--python-executable", "v/bin/python", "shop.py")


if __name__ == "__main__":
    unittest.main()
