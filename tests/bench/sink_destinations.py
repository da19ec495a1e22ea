"""The destinations that sinks.py measures. Each class is a context manager, and has:

  settings       the destination's part of a sink's definition
  stop, start    an outage
  set_slow       a destination that confirms fewer messages than are published
  received       the (id, number) of every message that has arrived, with duplicates
  clear          forgets them
  select_topics  from now on, a message whose topic ends with "/no" fails for ever
  loaders        by name, functions that write a number of messages and return the seconds"""
import json
import pathlib
import signal
import subprocess
import sys
import tempfile
import time

import system_modules  # noqa: F401
import harness
from testlib import kafka, postgres

HERE = pathlib.Path(__file__).resolve().parent
TOPICS = 1000
UNKNOWN_TOPIC = 3  # an error code of Kafka
BATCH_SIZE = 500  # the default of a sink
SAMPLE_ID = "0123456789abcdef" * 2
SAMPLE_TIME = "2026-01-01T00:00:00.000Z"


def topic_of(number):
    return f"bench/{number % TOPICS:03}"


def payload_of(number):
    return f"{number:012}".ljust(128, "x")


def number_of(payload):
    return int(payload[:12])


def timed(*command):
    began = time.monotonic()
    # With its own time-out, subprocess polls for the end only every 50 ms.
    subprocess.run(["timeout", "600", *command], check=True, stdout=subprocess.DEVNULL)
    return time.monotonic() - began


class Http:
    HEADERS = ["-H", f"Avocet-Message-Id: {SAMPLE_ID}", "-H", "Avocet-Topic: bench/000"]

    def __enter__(self):
        self.loaders = {"curl": self.run_curl, "ab": self.run_ab}
        self.dir = tempfile.TemporaryDirectory(prefix="avocet-bench-")
        self.log = pathlib.Path(self.dir.name, "requests")
        self.port, = harness.free_ports(1)
        self.settings = {"type": "http", "url": f"http://127.0.0.1:{self.port}/"}
        self.start()
        return self

    def __exit__(self, *exception):
        self.stop()
        self.dir.cleanup()

    def start(self):
        self.server = subprocess.Popen(
            [sys.executable, HERE / "sink_http_server.py", str(self.port), self.log],
            stdout=subprocess.PIPE)
        with self.server.stdout as output:
            assert output.readline() == b"ready\n"

    def stop(self):
        self.server.kill()
        self.server.wait()

    def set_slow(self, slow):
        self.server.send_signal(signal.SIGUSR1 if slow else signal.SIGUSR2)

    def received(self):
        lines = filter(None, self.log.read_bytes().splitlines())
        return [(envelope["id"], number_of(envelope["payload"]))
                for envelope in map(json.loads, lines)]

    def clear(self):
        self.log.write_bytes(b"")

    def select_topics(self):
        pass  # the service always does

    def write_body(self):
        body = pathlib.Path(self.dir.name, "body")
        body.write_text(json.dumps(
            {"id": SAMPLE_ID, "topic": topic_of(0), "payload_encoding": "plain",
             "payload": payload_of(0), "qos": 1, "retain": False, "published_at": SAMPLE_TIME},
            separators=",:"))
        return body

    def run_curl(self, count):
        return timed("curl", "--disable", "--no-progress-meter", "--noproxy", "*", "--parallel",
                     "--parallel-immediate", "--parallel-max", "8", *self.HEADERS,
                     "--json", f"@{self.write_body()}", f"{self.settings['url']}?[1-{count}]")

    def run_ab(self, count):
        return timed("ab", "-q", "-k", "-c", "8", "-n", str(count), "-p", self.write_body(),
                     "-T", "application/json", *self.HEADERS, self.settings["url"])


class Postgresql(postgres.Postgres):
    """With `unique`, the table is the default one. Without, it keeps duplicates."""

    def __init__(self, unique):
        super().__init__()
        self.loaders = {"pgbench": self.run_pgbench}
        self.unique = unique
        self.settings = {"type": "postgresql", "connection": self.connection,
                         "password": postgres.PASSWORD, "table": "messages"}

    def __enter__(self):
        super().__enter__()
        self.sql(f"""
            CREATE TABLE messages (id text {"PRIMARY KEY" if self.unique else ""},
                topic text NOT NULL, payload bytea NOT NULL, qos smallint NOT NULL,
                retain boolean NOT NULL, published_at timestamptz NOT NULL, content_type text,
                user_properties jsonb NOT NULL);
            CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql
                AS 'BEGIN PERFORM pg_sleep(0.005); RETURN NEW; END'""")
        return self

    def stop(self):
        self.crash()

    def set_slow(self, slow):
        self.sql("CREATE TRIGGER slow BEFORE INSERT ON messages FOR EACH ROW"
                 " EXECUTE FUNCTION slow()" if slow else "DROP TRIGGER slow ON messages")

    def received(self):
        rows = self.sql("SELECT id, encode(substr(payload, 1, 12), 'escape') FROM messages")
        return [(name, int(number)) for name, number in (row.split("|") for row in rows)]

    def clear(self):
        self.sql("TRUNCATE messages; CHECKPOINT", user="admin")

    def select_topics(self):
        self.sql("""
            ALTER TABLE messages RENAME TO accepted;
            CREATE TABLE messages (LIKE accepted) PARTITION BY LIST (right(topic, 2));
            ALTER TABLE messages ATTACH PARTITION accepted FOR VALUES IN ('ok')""")

    def run_pgbench(self, count):
        script = pathlib.Path(self.dir, "batch.sql")
        insert = ("\\set id :id + 1\n"
                  "INSERT INTO messages VALUES (:id, :topic, :payload, :qos, :retain, :time, NULL,"
                  " :properties) ON CONFLICT DO NOTHING;\n")
        script.write_text("\\startpipeline\n" + insert * BATCH_SIZE + "\\endpipeline\n")
        values = {"id": 10**18, "topic": topic_of(0), "payload": payload_of(0), "qos": 1,
                  "retain": "f", "time": SAMPLE_TIME, "properties": "[]"}
        password = postgres.PASSWORD.replace("'", "\\'")
        return timed(postgres.program("pgbench"), "-n", "-M", "prepared", "-f", script,
                     "-t", str(count // BATCH_SIZE),
                     *(f"-D{name}={value}" for name, value in values.items()),
                     f"{self.connection} password='{password}'")


class Kafka(kafka.MockKafka):
    def __init__(self, count):
        super().__init__()
        self.partitions = max(32, count // 8000)  # each keeps only 5 MB
        self.loaders = {"kcat": self.run_kcat}
        self.topics = 0
        self.clear()

    def stop(self):
        self.set_running(False)

    def start(self):
        self.set_running(True)

    def set_slow(self, slow):
        self.set_delay(2000 if slow else 0)

    def select_topics(self):
        self.topic += "-ok"
        self.create_topic(self.topic, self.partitions)
        self.set_topic_error(self.settings["topic"] + "-no", UNKNOWN_TOPIC)
        self.settings["topic"] += "-${topic.3}"

    def received(self):
        offsets = set(self.consume(self.topic, "-f", "%p:%o\\n").decode().split())
        starts = {offset.split(":")[0] + ":0" for offset in offsets}
        assert starts <= offsets, "the mock cluster has dropped old records"
        lines = self.consume(self.topic, "-f", "%s,%h\\n").decode().splitlines()
        return [(line.split(",")[1].removeprefix("avocet-message-id="), number_of(line))
                for line in lines]

    def clear(self):
        self.topics += 1
        self.topic = f"bench-{self.topics}"
        self.settings = {"type": "kafka", "bootstrap_servers": self.servers, "topic": self.topic}
        self.create_topic(self.topic, self.partitions)

    def run_kcat(self, count):
        with tempfile.NamedTemporaryFile("w") as file:
            file.writelines(f"{topic_of(n)}:{payload_of(n)}\n" for n in range(count))
            file.flush()
            return timed("kcat", "-P", "-b", self.servers, "-t", self.settings["topic"], "-K:",
                         "-X", "enable.idempotence=true", "-X", "acks=all",
                         "-X", "partitioner=murmur2_random", "-H", f"avocet-message-id={SAMPLE_ID}",
                         "-H", f"avocet-topic={topic_of(0)}",
                         "-H", f"avocet-published-at={SAMPLE_TIME}", "-l", file.name)
