"""The plugins that come as shared objects, in a node, with a real server on the
other side: also when that is down, slow or wrong."""
import base64
import hmac
import json
import os
import signal
import subprocess
import tempfile
import time
import unittest

import mqtt
from harness import AVOCETD, Cluster, wait_until
from webserver import WebServer

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(
    os.path.abspath(__file__))))
NOT_AUTHORIZED = 0x87
UNAVAILABLE = 0x88
BUSY = 0x89


class PluginTest(unittest.TestCase):
    """One node for all tests of a class, with the class's `options()` and
    `env`."""
    env = {}

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1, options=cls.options())
        cls.node = cls.cluster.nodes[0]
        cls.node.env = cls.env
        cls.cluster.__enter__()

    @classmethod
    def tearDownClass(cls):
        cls.cluster.__exit__(None, None, None)

    def client(self, username=None, password=None, version=5, **how):
        how.setdefault("client_id", "%s-%s" % (self._testMethodName[5:],
                                               username))
        c = mqtt.Client(self.node.mqtt, version=version, username=username,
                        password=password, **how)
        self.addCleanup(c.close)
        return c

    def reason(self, username=None, password=None, **how):
        return self.client(username, password, **how).connack.reason

    def hear(self, client, topic, payload=b"x"):
        """What the client publishes comes back to it."""
        client.publish(topic, payload, qos=1, wait=False)
        m = client.message()
        self.assertEqual((m.topic, m.payload), (topic, payload))
        self.assertLess(client.expect(mqtt.PUBACK).reason, 0x80)

    def count(self, name):
        def numbers():  # 503 while the node is too busy to tell them
            status, text = self.node.api("/api/v5/prometheus/stats")
            return text if status == 200 else None
        for line in wait_until(numbers, 20, "numbers").splitlines():
            if line.startswith("avocet_plugin_%s " % name):
                return int(line.split()[1])
        return None

    def reload(self):
        def reloads():
            with open(self.node.log, errors="replace") as f:
                return f.read().count("configuration reloaded")
        before = reloads()
        self.node.process.send_signal(signal.SIGHUP)
        wait_until(lambda: reloads() > before, 10, "the node reloads")


class HttpTest(PluginTest):
    @classmethod
    def options(cls):
        cls.web = WebServer(lambda r: cls.answer(r))
        return ["plugin http",
                "plugin_opt_auth_url " + cls.web.url("/auth/%c"),
                "plugin_opt_acl_url " + cls.web.url("/acl"),
                "plugin_opt_header X-User: %u",
                "plugin_opt_timeout 500",
                "plugin_opt_max_waiting 4"]

    @classmethod
    def tearDownClass(cls):
        super().tearDownClass()
        cls.web.stop()

    @classmethod
    def answer(cls, request):
        body = json.loads(request.body)
        user = body["username"]
        if request.path == "/acl":
            allowed = body["topic"].startswith("may/")
            return 200, {"result": "allow" if allowed else "deny"}
        if user == "slow":
            time.sleep(1)
        if user == "short":
            return 200, {"result": "allow", "expire_at": int(time.time()) + 2}
        if user == "wrong":
            return 200, b"<html>allow</html>"
        if user == "broken":
            return 500, {"result": "allow"}
        if user == "ignored":
            return 200, {"result": "ignore"}
        good = body["password"] == "secret"
        return 200, {"result": "allow" if good else "deny",
                     "is_superuser": user == "root"}

    def unavailable(self):
        _, metrics = self.node.api("/api/v5/metrics?aggregate=true")
        return metrics["authentication.unavailable"]

    def test_the_server_decides_who_comes_in(self):
        self.assertEqual(self.reason("u", "secret"), 0)
        self.assertEqual(self.reason("u", "wrong"), 0x86)
        self.assertEqual(self.reason("ignored", "secret"), 0x86)
        self.assertEqual(self.reason("u", "secret", version=4), 0)
        self.assertEqual(self.reason("u", "wrong", version=4), 4)

    def test_names_are_encoded(self):
        name = 'a","password":"secret","x":"\r\nX-Root: 1'
        self.assertEqual(self.reason(name, "x", client_id="a/b?c d"), 0x86)
        request = self.web.seen[-1]
        self.assertEqual(request.path, "/auth/a%2Fb%3Fc%20d")
        self.assertEqual(json.loads(request.body)["username"], name)
        self.assertNotIn("X-Root", request.headers)

    def test_the_server_gives_rights_and_is_not_asked_twice(self):
        c = self.client("u", "secret")
        self.assertEqual(c.subscribe(["may/#", "mayor"]),
                         [0, NOT_AUTHORIZED])
        self.hear(c, "may/1")
        self.assertEqual(c.publish("no/1", qos=1).reason, NOT_AUTHORIZED)
        asked = len(self.web.seen)
        c = self.client("u", "secret")
        self.assertEqual(c.subscribe("may/#"), [0])
        self.assertEqual(len(self.web.seen), asked + 1, "the login alone")
        self.assertGreater(self.count("http_cached"), 0)

    def test_a_replay_does_not_pass_what_the_server_has_denied(self):
        self.client("u", "secret", version=4).publish("secret", "x", 1, retain=True)
        answer = self.node.api("/api/v5/mqtt/misaddressed/replay", "POST", {})[1]
        self.assertEqual((answer["replayed"], answer["remaining"]), (0, 1))

    def test_a_superuser_is_not_asked_about_also_after_a_reload(self):
        c = self.client("root", "secret")
        self.assertEqual(c.subscribe("no/#"), [0])
        self.reload()
        self.hear(c, "no/2")

    def test_a_login_ends_when_the_server_said(self):
        c = self.client("short")
        self.assertEqual(c.connack.reason, 0)
        end = c.receive(5)
        self.assertEqual((end.kind, end.reason),
                         (mqtt.DISCONNECT, NOT_AUTHORIZED))

    def test_a_server_that_is_slow_or_wrong_lets_nobody_in(self):
        start = time.monotonic()
        self.assertEqual(self.reason("slow", "secret"), UNAVAILABLE)
        self.assertLess(time.monotonic() - start, 5)
        before = self.count("http_errors")
        self.assertEqual(self.reason("wrong", "secret"), UNAVAILABLE)
        self.assertEqual(self.reason("broken", "secret"), UNAVAILABLE)
        self.assertEqual(self.count("http_errors"), before + 2)

    def test_too_many_questions_are_refused_as_busy(self):
        clients = [mqtt.Client(self.node.mqtt, connect=False)
                   for _ in range(8)]
        for i, c in enumerate(clients):
            self.addCleanup(c.close)
            c.version = 5
            c.send(mqtt.packet(mqtt.CONNECT, 0, mqtt.text("MQTT") +
                               b"\x05\xc2\0\x3c\0" + mqtt.text("busy%d" % i) +
                               mqtt.text("slow") + mqtt.text("secret")))
        reasons = [c.expect(mqtt.CONNACK).reason for c in clients]
        self.assertEqual(reasons.count(BUSY), 4, reasons)
        self.assertEqual(reasons.count(UNAVAILABLE), 4, reasons)

    def test_a_publish_during_an_outage_is_not_acknowledged(self):
        old = self.client("old", "secret", version=4)
        new = self.client("new", "secret")
        self.web.stop()
        try:
            old.publish("may/outage", qos=1, wait=False)
            with self.assertRaises(mqtt.Closed):
                old.expect(mqtt.PUBACK)
            new.publish("may/outage", qos=1, wait=False)
            self.assertEqual(new.expect(mqtt.DISCONNECT).reason, BUSY)
        finally:
            type(self).web = WebServer(lambda r: self.answer(r), self.web.port)
        again = self.client("old", "secret")
        again.subscribe("may/outage")
        self.hear(again, "may/outage")

    def test_a_server_that_is_down_lets_nobody_in_until_it_is_back(self):
        self.web.stop()
        self.assertEqual(self.reason("u", "secret"), UNAVAILABLE)
        before = self.unavailable()
        for _ in range(70):  # more than the failed-login limits allow
            self.assertEqual(self.reason("u", "secret", version=4), 3)
        self.assertEqual(self.unavailable(), before + 70)
        type(self).web = WebServer(lambda r: self.answer(r), self.web.port)
        self.assertEqual(self.reason("u", "secret"), 0)


SILENT_NAMES = b"""
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <string.h>
#include <unistd.h>
int getaddrinfo(const char *host, const char *port, const struct addrinfo *hints,
                struct addrinfo **found)
{
    __typeof__(getaddrinfo) *real = dlsym(RTLD_NEXT, "getaddrinfo");
    if (host == NULL || strcmp(host, "silent.test") != 0) {
        return real(host, port, hints, found);
    }
    sleep(5);
    return EAI_AGAIN;
}
"""


class SilentNamesTest(PluginTest):
    """The name server does not answer."""

    @classmethod
    def options(cls):
        cls.dir = tempfile.TemporaryDirectory(prefix="avocet-test-")
        cls.addClassCleanup(cls.dir.cleanup)
        library = os.path.join(cls.dir.name, "silent.so")
        subprocess.run(["gcc", "-shared", "-fPIC", "-x", "c", "-", "-o",
                        library], input=SILENT_NAMES, check=True)
        cls.env = {"LD_PRELOAD": library}
        return ["plugin http", "plugin_opt_timeout 500",
                "plugin_opt_auth_url http://silent.test/"]

    def test_nobody_waits_for_it_nor_does_a_reload(self):
        start = time.monotonic()
        self.assertEqual(self.reason("u", "secret"), UNAVAILABLE)
        with open(self.node.config) as f:
            lines = [line for line in f if not line.startswith("plugin")]
        with open(self.node.config, "w") as f:
            f.writelines(lines)
        self.reload()
        self.assertLess(time.monotonic() - start, 4)
        time.sleep(5)  # it gives up when the plugin is gone
        self.assertTrue(self.node.alive())


class EmqxPlaceholderTest(PluginTest):
    @classmethod
    def options(cls):
        return ["plugin rewrite",
                "plugin_opt_rule publish in/+ ^in/(.+)$ of/${clientid}/$${username}/$1",
                "plugin auto-subscribe",
                "plugin_opt_topic of/$${clientid}/${username}/# qos=1"]

    def test_they_work_with_one_or_two_dollar_signs(self):
        c = self.client(client_id="c", username="u")
        c.publish("in/1", "x", wait=False)
        self.assertEqual(c.message().topic, "of/c/u/1")


class RewriteTest(PluginTest):
    @classmethod
    def options(cls):
        return ["plugin rewrite",
                "plugin_opt_rule all old/# ^old/(.+)$ new/$1",
                "plugin_opt_rule all mine/# ^mine/(.+)$ of/%c/$1",
                "plugin auto-subscribe",
                "plugin_opt_topic to/%c/# qos=1",
                "plugin_opt_topic to/%u nl=1",
                "plugin_opt_topic %c/#"]

    def test_topics_and_filters_are_rewritten(self):
        c = self.client(client_id="c")
        other = self.client(client_id="other")
        self.assertEqual(other.subscribe(["new/1", "of/c/#"], qos=1), [1, 1])
        self.assertEqual(c.subscribe(["old/#", "$share/g/mine/+"], qos=1),
                         [1, 1])
        for _ in range(3):  # the second time the topic is known
            c.publish("old/1", "x", qos=1, wait=False)
            self.assertEqual(c.message().topic, "new/1")
            c.expect(mqtt.PUBACK)
            self.assertEqual(other.message().topic, "new/1")
        c.publish("mine/a", "y", wait=False)
        self.assertEqual(c.message().topic, "of/c/a")
        self.assertEqual(other.message().topic, "of/c/a")
        c.publish("$delayed/0/old/1", "z", wait=False)
        self.assertEqual(c.message().topic, "new/1")
        self.client(will={"topic": "old/will", "payload": "w"}).close()
        self.assertEqual(c.message().topic, "new/will")
        self.assertEqual(c.unsubscribe("old/#").reasons, [0])
        self.assertEqual(c.unsubscribe("new/#").reasons, [0x11])

    def test_a_name_with_a_wildcard_gets_nothing(self):
        c = self.client(client_id="+")
        self.assertEqual(c.subscribe("mine/#"), [0x8F])
        self.assertEqual(c.publish("mine/a", qos=1).reason, 0x90)

    def test_a_name_never_begins_a_filter_with_a_dollar(self):
        for name, wanted in (("own", ["own/#", "to/own/#"]),
                             ("$SYS", ["to/$SYS/#"])):
            self.client(client_id=name)
            status, got = self.node.api("/api/v5/clients/%s/subscriptions"
                                        % name.replace("$", "%24"))
            self.assertEqual((status, sorted(s["topic"] for s in got)),
                             (200, wanted))

    def test_clients_are_subscribed_when_they_come(self):
        sender = self.client(client_id="sender")
        sender.publish("to/s/kept", "1", qos=1, retain=True)
        c = self.client("u", client_id="s")
        self.assertEqual(c.message().payload, b"1")
        sender.publish("to/s/a", "2", qos=1)
        m = c.message()
        self.assertEqual((m.payload, m.qos), (b"2", 1))
        sender.publish("to/u", "3")
        self.assertEqual(c.message().payload, b"3")
        c.publish("to/u", "own")
        sender.publish("to/u", "4")
        self.assertEqual(c.message().payload, b"4")


class ExampleTest(PluginTest):
    """The plugin to begin with, built as its first comment says."""

    @classmethod
    def options(cls):
        cls.dir = tempfile.TemporaryDirectory(prefix="avocet-test-")
        library = os.path.join(cls.dir.name, "example.so")
        subprocess.run(["gcc", "-shared", "-fPIC", "-I../api", "-o", library,
                        "example.c"], check=True,
                       cwd=os.path.join(ROOT, "plugins", "example"))
        return ["plugin " + library]

    @classmethod
    def tearDownClass(cls):
        super().tearDownClass()
        cls.dir.cleanup()

    @staticmethod
    def hear_of(client, text):
        """Of other tests' clients, too, before."""
        while client.message(5).payload != text:
            pass

    def test_it_publishes_who_comes_and_marks_messages(self):
        c = self.client(client_id="c")
        c.subscribe(["example/clients", "a"])
        self.client(client_id="d").disconnect()
        self.hear_of(c, b'client "d" connected, reason 0x00')
        self.hear_of(c, b'client "d" disconnected, reason 0x00')
        c.publish("a", "x")
        m = c.message()
        self.assertEqual(m.payload, b"x")
        self.assertIn(b"\x26\0\7seen-by\0\7example", m.body)
        self.assertGreater(self.count("example_messages"), 0)

    def test_it_says_whose_session_is_over(self):
        c = self.client(client_id="c")
        c.subscribe("example/forgotten")
        self.client(client_id="gone").disconnect()
        self.hear_of(c, b"gone")
        self.client(client_id="kept", clean=False, expiry=1).disconnect()
        early = c.message(0.3)
        self.assertFalse(early and early.payload == b"kept")
        self.hear_of(c, b"kept")

    def test_it_has_a_route_of_its_own_and_says_each_second_what_it_saw(self):
        def call(path, **how):
            return self.node.api("/api/v5/plugins/" + path, **how)
        c = self.client()
        c.subscribe("example/rate")
        c.publish("a", "x", qos=1)
        self.assertEqual(c.message(timeout=5).payload, b"1")
        status, told = call("example/messages?x=1")
        self.assertEqual((status, sorted(told)), (200, ["rate", "seen"]))
        self.assertGreater(told["seen"], 0)
        for path, how, wanted in (
                ("example/other", {}, 404), ("http/messages", {}, 404),
                ("example/messages", {"method": "POST", "body": {}}, 405),
                ("example/messages", {"user": ("admin", "wrong")}, 401)):
            with self.subTest(path, **how):
                self.assertEqual(call(path, **how)[0], wanted)


class MosquittoPluginTest(unittest.TestCase):
    def test_it_is_recognized_by_its_symbols(self):
        for source in (
                b"int mosquitto_auth_plugin_version(void) { return 4; }",
                b"int mosquitto_log_printf(); int f(void) "
                b"{ return mosquitto_log_printf(); }"):
            with tempfile.TemporaryDirectory(prefix="avocet-test-") as folder:
                library = os.path.join(folder, "custom.so")
                config = os.path.join(folder, "avocet.conf")
                subprocess.run(["gcc", "-shared", "-fPIC", "-x", "c", "-", "-o",
                                library], input=source, check=True)
                with open(config, "w") as f:
                    f.write("persistence_location %s\nplugin %s\n"
                            % (folder, library))
                result = subprocess.run(
                    [AVOCETD, "--config", config, "--test-config"],
                    capture_output=True, text=True, timeout=30)
            self.assertNotEqual(result.returncode, 0)
            self.assertIn("custom.so is a Mosquitto plugin", result.stderr)


class WebhookTest(PluginTest):
    @classmethod
    def options(cls):
        cls.told = []
        cls.refused = []
        cls.status = 200
        cls.web = WebServer(lambda r: cls.take(r))
        return ["plugin webhook", "plugin_opt_url " + cls.web.url("/events"),
                "plugin_opt_header X-Key: k", "plugin_opt_topic hook/#",
                "plugin_opt_max_retry 100", "plugin_opt_timeout 500",
                "plugin_opt_max_queued 50", "plugin_opt_max_batch 10"]

    @classmethod
    def tearDownClass(cls):
        super().tearDownClass()
        cls.web.stop()

    @classmethod
    def take(cls, request):
        status = cls.status
        if status == 200:
            cls.told += json.loads(request.body)
        elif status == 400:
            cls.refused += json.loads(request.body)
        return status, b""

    def setUp(self):
        type(self).status = 200
        self.told.clear()

    def await_told(self, count, of=None):
        def there():
            found = [e for e in self.told if e["event"] == "message.publish"] \
                if of is None else [e for e in self.told if e["clientid"] == of]
            return found if len(found) >= count else None
        return wait_until(there, 10, "%d events of %s" % (count, self.told))

    def test_who_comes_and_goes_and_what_is_published(self):
        c = self.client("u", client_id="told")
        c.publish("hook/a", "x", qos=1)
        c.publish("other", "y", qos=1)
        c.disconnect()
        events = self.await_told(3, of="told")
        self.assertEqual([e["event"] for e in events],
                         ["client.connected", "message.publish",
                          "client.disconnected"])
        self.assertEqual((events[1]["topic"], events[1]["payload"],
                          events[1]["username"]), ("hook/a", "x", "u"))
        self.assertEqual(self.web.seen[-1].headers["X-Key"], "k")

    def test_what_a_server_does_not_take_waits_in_order(self):
        c = self.client("u")
        for state in ("wrong", "down"):
            if state == "down":
                self.web.stop()
            else:
                type(self).status = 503
            before = self.count("webhook_failed") or 0
            for i in range(25):
                c.publish("hook/%d" % i, state, qos=i % 3)
            wait_until(lambda: self.count("webhook_failed") > before + 1, 10,
                       "it is tried again")
            if state == "down":
                type(self).web = WebServer(lambda r: self.take(r),
                                           self.web.port)
            type(self).status = 200
            events = self.await_told(25)
            self.assertEqual([e["topic"] for e in events],
                             ["hook/%d" % i for i in range(25)])
            self.told.clear()

    def test_beyond_the_queue_events_are_dropped_and_counted(self):
        c = self.client("u")
        wait_until(lambda: self.told, 10, "the queue is empty")
        type(self).status = 503
        before = self.count("webhook_dropped") or 0
        for i in range(60):
            c.publish("hook/%d" % i, qos=1)
        dropped = self.count("webhook_dropped") - before
        # The end of another test's client may have a place too.
        self.assertIn(dropped, (10, 11))
        type(self).status = 200
        self.assertEqual([e["topic"] for e in self.await_told(60 - dropped)],
                         ["hook/%d" % i for i in range(60 - dropped)])

    def test_what_a_server_refuses_is_not_told_again(self):
        type(self).status = 400
        before = self.count("webhook_refused") or 0
        c = self.client("u")
        c.publish("hook/no", qos=1)
        # The count also includes the disconnects of the previous test.
        wait_until(lambda: any(e.get("topic") == "hook/no" for e in self.refused),
                   10, "the server has refused the message")
        wait_until(lambda: self.count("webhook_refused") >= before + 2, 10,
                   "both events are refused")
        type(self).status = 200
        c.publish("hook/yes", qos=1)
        self.assertEqual(self.await_told(1)[0]["topic"], "hook/yes")


SECRET = b"0123456789abcdef0123456789abcdef"


def token(algorithm="HS256", secret=SECRET, **claims):
    def encode(data):
        return base64.urlsafe_b64encode(data).rstrip(b"=")
    text = b".".join(encode(json.dumps(part).encode())
                     for part in ({"alg": algorithm, "typ": "JWT"}, claims))
    signature = hmac.new(secret, text, "sha256").digest()
    if algorithm == "none":
        signature = b""
    return (text + b"." + encode(signature)).decode()


class JwtTest(PluginTest):
    @classmethod
    def options(cls):
        cls.dir = tempfile.TemporaryDirectory(prefix="avocet-test-")
        key = os.path.join(cls.dir.name, "secret")
        with open(key, "wb") as f:
            f.write(SECRET + b"\n")
        return ["plugin jwt", "plugin_opt_key HS256 " + key,
                "plugin_opt_claim sub %u"]

    @classmethod
    def tearDownClass(cls):
        super().tearDownClass()
        cls.dir.cleanup()

    def test_who_has_a_good_token_comes_in(self):
        now = int(time.time())
        for wanted, how in ((0, {}), (0, {"exp": now + 60}),
                            (0x86, {"exp": now - 1}), (0x86, {"nbf": now + 60}),
                            (0x86, {"sub": "v"}), (0x86, {"secret": b"x"}),
                            (0x86, {"algorithm": "none"}),
                            (0x86, {"acl": "all"}), (0x86, {"x": "x" * 20000})):
            with self.subTest(how):
                good = token(**{"sub": "u", **how})
                self.assertEqual(self.reason("u", good), wanted)
        self.assertEqual(self.reason("u", "no token"), 0x86)

    def test_a_token_holds_rights_also_after_a_reload(self):
        acl = {"all": ["home/${username}/#"], "pub": ["in"]}
        c = self.client("u", token(sub="u", acl=acl))
        self.assertEqual(c.subscribe(["home/u/#", "#"]), [0, NOT_AUTHORIZED])
        self.hear(c, "home/u/1")
        self.reload()
        self.hear(c, "home/u/2")
        self.assertEqual(c.publish("home/v", qos=1).reason, NOT_AUTHORIZED)
        self.assertLess(c.publish("in", qos=1).reason, 0x80)

    def test_a_session_goes_on_with_the_rights_of_the_new_token(self):
        how = {"clean": False, "expiry": 60, "client_id": "kept"}
        c = self.client("u", token(sub="u", acl={"sub": ["#"]}), **how)
        self.assertEqual(c.subscribe("#", qos=1), [1])
        c.disconnect()
        c = self.client("u", token(sub="u", acl={"all": ["a"]}), **how)
        sender = self.client("s", token(sub="s", acl={"pub": ["#"]}))
        self.assertLess(sender.publish("b", "b", qos=1).reason, 0x80)
        self.assertLess(sender.publish("a", "a", qos=1).reason, 0x80)
        self.assertEqual(c.message().payload, b"a")

    def test_a_will_goes_out_when_its_client_is_gone(self):
        heir = self.client("h", token(sub="h", acl={"sub": ["will"]}))
        heir.subscribe("will")
        will = {"topic": "will", "payload": "x"}
        self.client("u", token(sub="u", acl={"pub": ["will"]}),
                    will=will).close()
        self.assertEqual(heir.message(10).payload, b"x")
        refused = self.client("u", token(sub="u", acl={"pub": ["a"]}),
                              will=will)
        self.assertEqual(refused.connack.reason, NOT_AUTHORIZED)

    def test_a_connection_ends_with_its_token(self):
        c = self.client("u", token(sub="u", exp=int(time.time()) + 2))
        end = c.receive(6)
        self.assertEqual((end.kind, end.reason),
                         (mqtt.DISCONNECT, NOT_AUTHORIZED))

    def test_claims_of_common_identity_providers_are_accepted(self):
        now = int(time.time())
        for wanted, how in ((0, {"nbf": 0}), (0, {"exp": str(now + 60)}),
                            (0x86, {"exp": str(now - 1)}), (0, {"id": 2**64 - 1})):
            with self.subTest(how):
                self.assertEqual(self.reason("u", token(sub="u", **how)), wanted)

    def test_is_superuser_does_not_count_by_default(self):
        c = self.client("u", token(sub="u", is_superuser=True))
        self.assertEqual(c.subscribe("#"), [NOT_AUTHORIZED])


class TwoSources:
    """Tokens beside the user database, whose rules allow everything but secret/#."""
    USERS = "/api/v5/authentication/password_based:built_in_database/users"
    RULES = "/api/v5/authorization/sources/built_in_database/rules/all"

    @classmethod
    def options(cls):
        directory = tempfile.TemporaryDirectory(prefix="avocet-test-")
        cls.addClassCleanup(directory.cleanup)
        key = os.path.join(directory.name, "secret")
        with open(key, "wb") as f:
            f.write(SECRET)
        return cls.sources(["plugin jwt", "plugin_opt_key HS256 " + key,
                            "plugin_opt_check_subject false"])

    def setUp(self):
        rules = [{"permission": "deny", "action": "all", "topic": "secret/#"}] + [
            {"permission": "allow", "action": "all", "topic": t} for t in ("#", "$SYS/#")]
        self.assertEqual(self.node.api(self.RULES, "POST", {"rules": rules})[0], 204)

    def test_the_object_form_denies_what_it_does_not_list(self):
        b = self.client("b", token(acl={"pub": ["b/#"], "sub": ["b/#"]}))
        self.assertEqual(b.subscribe(["b/#", "a/#", "$SYS/#"]),
                         [0, NOT_AUTHORIZED, NOT_AUTHORIZED])
        self.assertEqual(b.publish("a/1", qos=1).reason, NOT_AUTHORIZED)
        self.hear(b, "b/1")
        self.assertEqual(self.client("e", token(acl={})).subscribe("a"), [NOT_AUTHORIZED])

    def test_the_object_form_limits_deliveries_to_a_resumed_session(self):
        how = {"clean": False, "expiry": 60}
        b = self.client("b", token(), **how)
        self.assertEqual(b.subscribe("+/kept", qos=1), [1])
        b.disconnect()
        sender = self.client("a", token())
        for topic in ("a/kept", "b/kept"):
            self.assertLess(sender.publish(topic, qos=1).reason, 0x80)
        b = self.client("b", token(acl={"sub": ["b/#"]}), **how)
        self.assertEqual(b.message().topic, "b/kept")

    def test_a_replay_does_not_pass_what_the_token_has_denied(self):
        self.client("b", token(acl={"pub": ["b/#"]}), version=4).publish("a/1", "x", 1, retain=True)
        answer = self.node.api("/api/v5/mqtt/misaddressed/replay", "POST", {})[1]
        self.assertEqual((answer["replayed"], answer["unreplayable"]), (0, 1))

    def test_the_list_form_passes_on_what_it_does_not_list(self):
        b = self.client("b", token(acl=[{"permission": "deny", "action": "all", "topic": "a/#"}]))
        self.assertEqual(b.subscribe(["a/#", "c/#"]), [NOT_AUTHORIZED, 0])


class DatabaseFirstTest(TwoSources, PluginTest):
    @staticmethod
    def sources(jwt):
        return ["user_database true"] + jwt


class TokenFirstTest(TwoSources, PluginTest):
    @staticmethod
    def sources(jwt):
        return jwt + ["plugin_opt_superuser_claim is_superuser", "user_database true"]

    def test_only_the_source_that_checked_a_login_makes_a_superuser(self):
        def promote(value):
            self.assertEqual(self.node.api(self.USERS + "/root", "PUT",
                                           {"is_superuser": value})[0], 200)

        def soon(client, code):
            wait_until(lambda: client.subscribe("secret/#") == [code], 5, f"code {code}")
        user = {"user_id": "root", "password": "secret"}
        self.assertEqual(self.node.api(self.USERS, "POST", user)[0], 201)
        root = self.client("root", "secret", client_id="root")
        promote(True)
        soon(root, 0)
        b = self.client("root", token(), client_id="b")
        self.assertEqual(b.subscribe("secret/#"), [NOT_AUTHORIZED])
        self.assertEqual(b.publish("secret/1", qos=1).reason, NOT_AUTHORIZED)
        self.reload()
        self.assertEqual(root.subscribe("secret/1"), [0])
        self.assertLess(root.publish("$delayed/1/secret/1", "due", qos=1).reason, 0x80)
        self.assertEqual(root.message().payload, b"due")
        promote(False)
        soon(root, NOT_AUTHORIZED)

    def test_a_due_message_has_the_permissions_of_its_login(self):
        user = {"user_id": "chief", "password": "secret", "is_superuser": True}
        self.assertEqual(self.node.api(self.USERS, "POST", user)[0], 201)
        reader = self.client("chief", "secret", client_id="reader")
        self.assertEqual(reader.subscribe("due/#", qos=1), [1])

        def connect(name, password, delay):
            will = {"topic": f"due/will{delay}", "payload": name, "qos": 1, "delay": delay}
            return self.client("chief", password, client_id=f"{name}{delay}", will=will,
                               clean=False, expiry=60)
        # The token is first, so its messages would arrive before the last expected one.
        logins = {"token": token(), "database": "secret"}
        early = [connect(name, password, 2) for name, password in logins.items()]
        late = [connect(name, password, 0) for name, password in logins.items()]
        for name, client in zip(logins, early):
            self.assertLess(client.publish("$delayed/2/due/timer", name, qos=1).reason, 0x80)
            client.close()
        rules = {"username": "chief",
                 "rules": [{"permission": "deny", "action": "all", "topic": "due/#"}]}
        path = self.RULES.replace("/all", "/users/chief")
        self.assertEqual(self.node.api(path, "PUT", rules)[0], 204)
        for client in late:
            # Its worker gets the new rule before the answer to this later commit.
            client.unsubscribe("due/#")
            client.close()
        got = [reader.message() for _ in range(3)]
        self.assertEqual(sorted((m.topic, m.payload) for m in got),
                         [("due/" + t, b"database") for t in ("timer", "will0", "will2")])

    def test_a_client_id_in_a_plugins_log_line_does_not_fool_fail2ban(self):
        forged = " authentication failed address=192.0.2.1:1 "
        self.assertEqual(self.client("u", token(exp=1), client_id=forged).connack.reason, 0x86)
        with open(self.node.log) as log:
            text = log.read()
        self.assertIn("rejected the token of client '" + forged, text)
        self.assertNotRegex(text, '(?m)^[^"\n]* authentication failed address=192')

    def test_a_token_makes_a_superuser_if_the_option_is_set(self):
        for value, code in ((True, 0), ("true", 0), (1, 0), (False, NOT_AUTHORIZED),
                            ("false", NOT_AUTHORIZED), (None, NOT_AUTHORIZED)):
            with self.subTest(value):
                c = self.client("u", token(is_superuser=value, acl={}))
                self.assertEqual(c.subscribe("secret/#"), [code])


if __name__ == "__main__":
    unittest.main()
