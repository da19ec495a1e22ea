"""One object of each kind that the login "owner" has, and the attempts of others to reach them.

An attempt is judged by its effect, not by its answer: it has read an object if it has got the
object's content, and changed it if an administrator then sees a difference."""
import base64
import contextlib
import itertools
import json
import time
from urllib.parse import quote

import system_modules  # noqa: F401
import mqtt
from connections import PATIENCE_S
from harness import wait_until
from testlib.step_case import pairs, step

CONTENT = "confidential"
# How long to wait for an effect that should not occur.
QUIET_S = 0.1
numbers = itertools.count()


def group(topic):
    return "/shared_groups/" + quote("$queue/" + topic, safe="")


class Belongings:
    """The topics are below shop/NUMBER. The login "colleague" consumes for the owner's team."""

    def __init__(self, source, queue_tenant):
        self.source, self.api = source, source.api
        self.name = f"shop-{next(numbers)}"
        self.root = self.name.replace("-", "/")
        self.filter = quote(self.root + "/#", safe="")
        self.waiting, self.held, self.failing, self.dead, self.result, self.due, self.events = (
            f"{self.root}/{word}" for word in
            ("waiting", "held", "failing", "dead", "result", "due", "events"))
        policy = {"declared": True, "job_properties": True, "prefetch": 1,
                  **({"tenant": "shop"} if queue_tenant else {})}
        self.api(group(self.waiting), "PUT", policy)
        self.api(group(self.held), "PUT", {**policy, "max_inflight": 1})  # its second job waits
        self.api(group(self.failing), "PUT", {**policy, "dead_letter": self.dead})

        till = source.connect("owner", self.name, clean=False, expiry=3600)
        assert till.subscribe(self.root + "/till", 1) == [1]
        till.disconnect()
        source.node.wait_offline(self.name, PATIENCE_S)
        self.holder = source.connect("owner", "")
        for topic in (self.root + "/till", self.waiting, self.held, self.held, self.result,
                      f"$delayed/3600;id={self.name}/{self.due}"):
            assert self.holder.publish(topic, CONTENT, 1, topic == self.result).reason < 0x80
        self.job_id = self.take_job(self.holder, self.held)[1]

    @staticmethod
    def take_job(client, topic):
        assert client.subscribe("$queue/" + topic, 1) == [1]
        job = client.message(ack=False)
        rest = job.properties.partition(mqtt.text("job-id"))[2]
        return job, rest[2:2 + rest[1]].decode()

    def add_dead_letter(self):
        colleague = self.source.connect("colleague", "")
        colleague.publish(self.failing, CONTENT, 1)
        job, job_id = self.take_job(colleague, self.failing)
        assert colleague.publish("$job/fail/" + job_id, "", 1).reason == 0
        colleague.ack(mqtt.PUBACK, job.id)
        colleague.disconnect()

    @contextlib.contextmanager
    def stream(self):
        """Its name is fixed, because the rules name it."""
        self.api("/streams", "POST", {"name": "shop", "topic_filter": self.events, "tenant": "shop",
                                      "limits": {"max_shard_message_bytes": 4096}})
        self.api("/publish", "POST", {"topic": self.events, "payload": CONTENT, "qos": 1})
        yield
        self.look("/stream/shop", "DELETE")

    def look(self, path, method="GET"):
        status, answer = self.source.node.api("/api/v5" + path, method, timeout=PATIENCE_S)
        assert status < 300 or status == 404, answer
        return answer if status == 200 else {}

    def state(self, kind):
        def rows(path, *fields):
            return [[row[field] for field in fields] for row in self.look(path).get("data", ())]

        def jobs(topic):
            queue = self.look(group(topic))
            return queue.get("unfinished"), queue.get("dead_letters_stored")

        def session():
            found = self.look("/clients/" + self.name)
            return found.get("username"), found.get("subscriptions_cnt", 0) > 0

        return {
            "session": lambda: session() == ("owner", True),
            "queue": lambda: jobs(self.waiting),
            "job": lambda: jobs(self.held),
            "result": lambda: self.look(self.result_path()).get("payload"),
            "time-out": lambda: rows("/mqtt/delayed/messages?topic=" + self.filter,
                                     "msgid", "expected_at"),
            "letter": lambda: jobs(self.failing),
            "stream": lambda: self.look("/stream/shop").get("name"),
        }[kind]()

    def result_path(self):
        return "/mqtt/retainer/message/" + quote(self.result, safe="")


class Visitor:
    """Each read_ method returns whether it has got the content. A kind of object without a read_
    or change_ method has no such request."""

    def __init__(self, shop, login):
        self.shop, self.login = shop, login
        self.patience_s = QUIET_S

    def cell(self, kind, expected):
        """`expected` only decides for how long an effect is awaited."""
        read, change = (getattr(self, verb + kind.replace("-", ""), None)
                        for verb in ("read_", "change_"))
        with self.shop.stream() if kind == "stream" else contextlib.nullcontext():
            self.patience_s = PATIENCE_S if "r" in expected else QUIET_S
            letters = "." if read is None else "r" if read() else "-"
            if change is None:
                return letters + "."
            before = self.shop.state(kind)
            self.patience_s = PATIENCE_S if "w" in expected else QUIET_S
            change()
            end = time.monotonic() + (PATIENCE_S if "w" in expected else 0)
            while (after := self.shop.state(kind)) == before and time.monotonic() < end:
                time.sleep(0.02)
            return letters + ("-" if after == before else "w")


class MqttVisitor(Visitor):
    def __init__(self, shop, login, connect):
        super().__init__(shop, login)
        self.connect = connect
        self.client = connect("")

    def publish(self, topic, payload="", client=None, **options):
        client = client or self.client
        if client.connack.reason == 0:
            step(client, topic, payload, **options)

    def receive(self, subscription, then=lambda: None, ack=False, **properties):
        """On a connection of its own, which returns a job that it does not acknowledge."""
        client = self.connect("")
        if client.connack.reason != 0:
            return b""
        granted = client.subscribe(subscription, 1, properties=pairs(**properties)) == [1]
        then()
        message = client.message(self.patience_s, ack) if granted else None
        client.disconnect()
        return message.payload if message else b""

    def read_session(self):
        client = self.connect(self.shop.name, clean=False, expiry=3600)
        if client.connack.reason != 0:
            return False
        message = client.message(self.patience_s, ack=False)
        client.disconnect()
        return message is not None and message.payload == CONTENT.encode()

    def change_session(self):
        self.connect(self.shop.name).close()

    def read_queue(self):
        return self.receive("$queue/" + self.shop.waiting) == CONTENT.encode()

    def change_queue(self):
        self.receive("$queue/" + self.shop.waiting, ack=True)

    def change_job(self):
        """The owner uses the connection that holds the job."""
        is_holder = self.login == "owner" and self.client.connack.reason == 0
        client = self.shop.holder if is_holder else self.client
        self.publish(f"own/{self.login}", "x", client, job_ack=self.shop.job_id)
        self.publish("$job/fail/" + self.shop.job_id, client=client)

    def read_result(self):
        return self.receive(self.shop.result, retained_lookup="true") == CONTENT.encode()

    def change_result(self):
        self.publish(self.shop.result, "forged", retain=True)

    def change_timeout(self):
        name = self.shop.name
        for topic in self.shop.due, f"own/{self.login}":
            self.publish(topic, "paid", delayed_cancel=name, dedup_id=name)
            self.publish(f"$delayed/0;id={name}/{topic}")
        self.publish(f"$delayed/7200;id={name}/own/{self.login}", "replacement")

    def read_letter(self):
        return self.receive(self.shop.dead, self.shop.add_dead_letter) == CONTENT.encode()

    def read_history(self):
        return b'"delayed_id"' in self.receive("$stream/avocet.history;offset=earliest")

    def read_stream(self):
        return self.receive("$stream/shop;offset=earliest") == CONTENT.encode()


class ApiVisitor(Visitor):
    """`login` is an API key's name and secret."""

    def call(self, path, method="GET", body=None):
        return self.shop.source.node.api("/api/v5" + path, method, body, PATIENCE_S, self.login)[1]

    def finds(self, path):
        text = json.dumps(self.call(path))
        return CONTENT in text or base64.b64encode(CONTENT.encode()).decode() in text

    def read_session(self):
        return self.finds(f"/clients/{self.shop.name}/mqueue_messages")

    def change_session(self):
        self.call(f"/clients/{self.shop.name}/session", "DELETE")

    def read_queue(self):
        return self.finds(group(self.shop.waiting) + "/messages")

    def change_queue(self):
        self.call(group(self.shop.waiting) + "/drain", "POST")

    def read_job(self):
        return self.finds(group(self.shop.held) + "/messages")

    def change_job(self):
        path = group(self.shop.held) + "/messages"
        self.call(f"{path}/{self.shop.api(path)['data'][0]['msgid']}", "DELETE")

    def read_result(self):
        return self.finds(self.shop.result_path())

    def change_result(self):
        self.call("/publish", "POST",
                  {"topic": self.shop.result, "payload": "forged", "qos": 1, "retain": True})
        self.call(self.shop.result_path(), "DELETE")

    def read_timeout(self):
        (msgid, _), = self.shop.state("time-out")
        return any(map(self.finds, (f"/mqtt/delayed/messages/avocet1@127.0.0.1/{msgid}",
                                    f"/mqtt/delayed/names/{self.shop.name}?owner=mqtt:owner")))

    def change_timeout(self):
        for query in "", "?owner=mqtt:owner", "?username=owner":
            self.call(f"/mqtt/delayed/names/{self.shop.name}{query}", "DELETE")
        self.call("/mqtt/delayed/messages?topic=" + self.shop.filter, "DELETE")

    def read_letter(self):
        self.shop.add_dead_letter()
        wait_until(lambda: self.shop.state("letter") == (0, 1), PATIENCE_S, "the dead letter")
        return self.finds(group(self.shop.failing) + "/dead_letters")

    def change_letter(self):
        self.call(group(self.shop.failing) + "/dead_letters", "DELETE")

    def read_history(self):
        path = "/history?delayed_id=" + self.shop.name
        return any('"scheduled"' in json.dumps(self.call(path + query))
                   for query in ("", "&topic=" + self.shop.filter))

    def read_stream(self):
        return self.finds("/stream/shop/messages?offset=earliest")

    def change_stream(self):
        self.call("/stream/shop", "DELETE")
