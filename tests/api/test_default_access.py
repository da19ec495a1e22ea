"""At default settings, no login reads, takes or destroys another one's session or queue."""
import pathlib
import signal
import ssl
import subprocess
import tempfile
import unittest
import urllib.parse

import system_modules  # noqa: F401
import mqtt
from api_case import RULES, USERS, ApiCase
from certificates import Certificates
from ctl import ctl
from harness import Cluster, wait_until
from ports import free_ports
from two_users import NOT_AUTHORIZED, TwoUsersCase
from webserver import WebServer

NAME = Certificates.CLIENT_NAME
TOPIC_NAME_INVALID = 0x90
NUMBERS = [str(i) for i in range(20)]
LOOKUP = b"\x26" + mqtt.text("retained-lookup") + mqtt.text("true")


def group_path(group):
    return "/shared_groups/" + urllib.parse.quote(group, safe="")


def logged(node, *parts):
    lines = pathlib.Path(node.log).read_text().splitlines()
    return any(all(part in line for part in parts) for line in lines)


class SessionTest(TwoUsersCase):
    def leave_backlog(self, user):
        client = self.resume(user, self.name)
        client.subscribe("common/" + self.name, 1)
        self.leave(client, self.name)
        for number in NUMBERS:
            self.post("common/" + self.name, number)

    def assert_refused(self, user):
        for clean in (True, False):
            client = self.connect(user, self.name, clean=clean)
            self.assertEqual(client.connack.reason, NOT_AUTHORIZED)

    def test_two_teams_use_one_client_id(self):
        self.leave_backlog("a")
        self.assert_refused("b")
        self.assert_refused(None)
        self.assertEqual(self.received(self.resume("a", self.name)), NUMBERS)
        self.assertTrue(logged(self.nodes[1 % len(self.nodes)], self.name,
                               "avocetctl clients end", "session_owner any"))

    def test_a_connection_is_not_displaced(self):
        for expiry in (0, 300):
            self.setUp()
            owner = self.connect("a", self.name, expiry=expiry)
            self.assert_refused("b")
            owner.ping()
            self.assertEqual(self.connect("a", self.name).connack.reason, 0)

    def test_an_empty_offline_session_may_be_taken(self):
        self.leave(self.resume("a", self.name), self.name)
        self.assertEqual(self.resume("b", self.name).connack.reason, 0)
        self.assert_refused("a")

    def test_an_anonymous_session_has_no_owner(self):
        self.resume(None, self.name)
        self.assertEqual(self.resume("b", self.name).connack.reason, 0)

    def test_session_owner_any_admits_a_new_user_name(self):
        self.leave_backlog("a")
        self.call(200, "PUT", "/configs", {"session_owner": "any"})
        self.addCleanup(self.call, 200, "POST", "/configs_reset/session_owner")

        def resume():
            client = self.resume("b", self.name)
            return client.connack.reason == 0 and client
        self.assertEqual(self.received(self.wait_for(resume, "any user")), NUMBERS)


class SessionThreeNodesTest(SessionTest):
    node_count = 3


class BridgeSessionTest(unittest.TestCase):
    def test_no_client_gets_the_session_of_a_bridge(self):
        closed, = free_ports(1)
        options = ["session_owner any", "connection hub", f"address 127.0.0.1:{closed}",
                   "remote_clientid site", "topic up/# out 1"]
        with Cluster(1, options=options) as cluster:
            node, = cluster.nodes
            path = "/api/v5/clients/local.site"
            wait_until(lambda: node.api(path)[1].get("is_bridge"), 20, "the bridge's session")
            publisher = mqtt.Client(node.mqtt, "publisher", version=5)
            for number in range(30):
                self.assertEqual(publisher.publish("up/x", str(number), 1).reason, 0)
            for user in (None, "other", "bridge"):
                for clean in (True, False):
                    connack = mqtt.Client(node.mqtt, "local.site", version=5, clean=clean,
                                          username=user).connack
                    self.assertEqual(connack.reason, NOT_AUTHORIZED)
                    self.assertIn(b"belongs to a bridge", connack.properties)
            session = node.api(path)[1]
            self.assertEqual(session["mqueue_len"] + session["inflight_cnt"], 30)


class RemovalCase(TwoUsersCase):
    def setUp(self):
        super().setUp()
        self.user, self.topic = "kim" + self.name, f"kim{self.name}/x"
        self.add_user(self.user)
        self.rules = f"{RULES}/users/{self.user}"

    def leave_session(self, messages):
        client = self.resume(self.user, self.name)
        self.assertEqual(client.subscribe(self.topic, 1), [1])
        self.leave(client, self.name)
        for number in range(messages):
            self.post(self.topic, str(number))

    def remove(self, *options, code=0):
        return ctl(self.node, "logins", "remove", self.user, *options, code=code,
                   stderr=subprocess.STDOUT).stdout

    def assert_rest_is_kept(self):
        self.call(404, "GET", f"{USERS}/{self.user}")
        self.call(200, "GET", self.rules)
        self.assertEqual(self.get("/clients/" + self.name)["mqueue_len"], 5)

    def assert_nothing_is_inherited(self):
        self.call(201, "POST", USERS, {"user_id": self.user, "password": "secret"})
        self.settle()
        client = self.resume(self.user, self.name)
        self.assertEqual((client.connack.reason, client.connack.present), (0, False))
        self.assertEqual(client.subscribe(self.topic, 1), [NOT_AUTHORIZED])


class RemovalTest(RemovalCase):
    def test_waiting_messages_need_discard(self):
        self.leave_session(5)
        self.assertRegex(self.remove(code=1), "sessions: 5;.*--discard")
        self.call(200, "GET", f"{USERS}/{self.user}")
        self.remove("--discard")
        self.assert_nothing_is_inherited()

    def test_online_sessions_end_too_and_those_of_others_stay(self):
        self.call(200, "PUT", "/tenants/" + self.name, {"users": [self.user, "x" + self.user]})
        self.add_user("x" + self.user)
        other = self.resume("x" + self.user, "other" + self.name)
        online = self.resume(self.user, self.name)
        online.subscribe(self.topic, 1)
        self.remove()
        online.expect(mqtt.DISCONNECT)
        self.assert_nothing_is_inherited()
        other.ping()

    def test_the_route_of_emqx_keeps_the_rest_until_a_purge(self):
        self.leave_session(5)
        self.call(204, "DELETE", f"{USERS}/{self.user}")
        self.assert_rest_is_kept()
        self.remove("--discard")
        self.assertIn("not found", self.remove(code=1))
        self.assert_nothing_is_inherited()

    def test_an_accepted_time_out_fires(self):
        topic = "common/" + self.name
        watcher = self.connect("a")
        watcher.subscribe(topic, 1)
        client = self.connect(self.user)
        self.assertEqual(client.publish(f"$delayed/900;id=t/{topic}", "due", 1).reason, 0)
        self.remove()
        self.assert_nothing_is_inherited()
        ctl(self.node, "timeouts", "move", "t", "+1s", "--username", self.user)
        self.assertEqual(watcher.message().payload, b"due")

    def test_a_new_user_does_not_reach_the_time_outs_of_the_old_one(self):
        schedule = f"$delayed/900;id=t/common/{self.name}"
        self.assertEqual(self.connect(self.user).publish(schedule, "old", 1).reason, 0)
        self.remove()
        self.add_user(self.user)
        client = self.connect(self.user)
        self.assertEqual(client.publish(schedule, "new", 1).reason, 0)
        self.assertEqual(client.publish(schedule, "", 1).reason, 0)
        self.assertNotEqual(client.publish(schedule, "", 1).reason, 0)
        path = "/mqtt/delayed/names/t?owner=mqtt:" + self.user
        self.assertEqual(self.get(path)["payload"], "b2xk")
        self.call(204, "DELETE", path)

    def test_a_new_user_cannot_duplicate_an_order_of_the_old_one(self):
        """Its payment would cancel only the duplicate, and the original would close the order."""
        schedule = f"$delayed/900;id=t;once/common/{self.name}"
        self.assertEqual(self.connect(self.user).publish(schedule, "old", 1).reason, 0)
        self.remove()
        self.add_user(self.user)
        client = self.connect(self.user)
        self.assertEqual(client.publish(schedule, "new", 1).reason, TOPIC_NAME_INVALID)
        self.assertEqual(client.publish(schedule + "/other", "new", 1).reason, 0)

    def test_the_user_leaves_its_tenant_unless_that_opens_the_queues(self):
        tenant = "/tenants/" + self.name
        self.call(200, "PUT", tenant, {"users": [self.user, "x" + self.user]})
        self.remove()
        self.assertEqual(self.get(tenant)["users"], ["x" + self.user])
        self.add_user(self.user)
        self.call(200, "PUT", tenant, {"users": [self.user]})
        self.assertIn("still lists", self.remove())
        self.assertEqual(self.get(tenant)["users"], [self.user])

    def test_a_new_password_disconnects_only_on_request(self):
        client = self.resume(self.user, self.name)
        client.subscribe(self.topic, 1)
        other = self.connect("a")
        command = self.node, "logins", "passwd", self.user
        self.assertIn("--disconnect", ctl(*command, stdin="secret\n").stderr)
        client.ping()
        ctl(*command, "--disconnect", stdin="secret\n")
        client.expect(mqtt.DISCONNECT)
        other.ping()
        self.post(self.topic, "kept")
        self.assertEqual(self.resume(self.user, self.name).message().payload, b"kept")


class RemovalThreeNodesTest(RemovalTest):
    node_count = 3


class RemovalBesideAnotherSourceTest(RemovalCase):
    @classmethod
    def setUpClass(cls):
        path = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()), "passwd")
        ctl(None, "passwd", "--create", str(path), "other", stdin="secret\n")
        cls.options = ("user_database true", f"password_file {path}")
        super().setUpClass()

    def test_the_rules_and_sessions_are_listed(self):
        self.leave_session(5)
        output = self.remove("--discard")
        self.assertIn(f'the rules of "{self.user}" are kept', output)
        self.assertIn(f'the session "{self.name}" is kept', output)
        self.assert_rest_is_kept()
        output = ctl(self.node, "logins", "add", self.user, stdin="secret\n").stderr
        self.assertRegex(output, "rules.*\n.*sessions.*: 1")

    def test_force_deletes_them(self):
        self.leave_session(5)
        self.assertIn("--force", self.remove())
        self.assertIn("--discard", self.remove("--force", code=1))
        self.remove("--force", "--discard")
        self.assert_nothing_is_inherited()


class TenantQueueTest(TwoUsersCase):
    """User "a" is in the tenant, and "b" may read the queue's topic too."""

    def setUp(self):
        super().setUp()
        self.topic = "common/" + self.name
        self.queue = "$queue/" + self.topic
        self.call(200, "PUT", "/tenants/shop", {"users": ["a", "dev-*"]})
        self.call(200, "PUT", group_path(self.queue), {"tenant": "shop"})
        self.permit("b", "common/#")

    def join(self, user, queue=None):
        return self.connect(user).subscribe(queue or self.queue, 1)[0]

    def test_another_tenant_consumes_nothing(self):
        other = self.connect("b")
        for spelling in (self.queue, "$share/" + self.queue):
            self.assertEqual(other.subscribe(spelling, 1), [NOT_AUTHORIZED])
        self.assertTrue(logged(self.nodes[1 % len(self.nodes)], self.queue, "names the queue"))
        for number in NUMBERS:
            self.post(self.topic, number)
        self.assertEqual(self.received(other), [])
        worker = self.connect("a")
        self.assertEqual(worker.subscribe(self.queue, 1), [1])
        self.assertEqual([worker.message().payload.decode() for _ in NUMBERS], NUMBERS)
        self.assertEqual(other.subscribe([self.topic, "$share/own/" + self.topic], 1), [1, 1])

    def test_a_rule_must_name_the_queue(self):
        for rule, code in (("$queue/#", NOT_AUTHORIZED), ("$queue/common/other", NOT_AUTHORIZED),
                           ("$queue/common/#", 1), (self.queue, 1)):
            self.permit("b", "common/#", rule)
            self.assertEqual(self.join("b"), code, rule)

    def test_a_member_gets_jobs_only_while_it_is_admitted(self):
        member = self.connect("b")
        self.permit("b", "common/#", self.queue)
        self.assertEqual(member.subscribe(self.queue, 1), [1])
        self.post(self.topic, "named")
        self.assertEqual(member.message().payload, b"named")
        self.permit("b", "common/#")
        self.post(self.topic, "kept")
        self.assertIsNone(member.message(0.5))

        self.call(200, "PUT", "/tenants/shop", {"users": ["a", "b"]})

        def is_served():
            self.post(self.topic, "probe")
            return member.message(0.5) is not None
        self.wait_for(is_served, "it is in the tenant")
        self.call(200, "PUT", "/tenants/shop", {"users": ["a"]})
        self.wait_for(lambda: not is_served(), "it has left the tenant")

    def test_a_superuser_and_a_prefix_are_admitted(self):
        self.add_user("dev-1")
        self.call(201, "POST", USERS,
                  {"user_id": "root", "password": "secret", "is_superuser": True})
        self.settle()
        self.assertEqual([self.join("root"), self.join("dev-1")], [1, 1])

    def test_a_tenant_without_mqtt_users_keeps_its_queue_open(self):
        self.call(200, "PUT", "/tenants/shop", {"users": []})
        self.settle()
        self.assertEqual(self.join("b"), 1)

    def test_an_inherited_policy_counts_before_the_group_exists(self):
        self.call(200, "PUT", group_path("$share/" + self.name), {"tenant": "shop"})
        self.settle()
        group = f"$share/{self.name}/{self.topic}"
        self.assertEqual([self.join("b", group), self.join("a", group)], [NOT_AUTHORIZED, 1])


class TenantQueueThreeNodesTest(TenantQueueTest):
    node_count = 3


class OtherSourcesTest(unittest.TestCase):
    def join_as(self, options, *users):
        with Cluster(1, options=options) as cluster:
            node, = cluster.nodes
            ctl(node, "tenants", "set", "shop", "users=a")
            ctl(node, "queues", "set", "$queue/jobs", "tenant=shop")
            return [mqtt.Client(node.mqtt, user, version=5, username=user, password="x")
                    .subscribe("$queue/jobs", 1)[0] for user in users]

    def test_without_permissions_a_tenants_queue_is_open(self):
        self.assertEqual(self.join_as([], "b"), [1])

    def test_a_line_of_the_acl_file_names_the_queue(self):
        acl = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "acl")
        acl.write_text("pattern read jobs\nuser named\ntopic read $queue/jobs\n")
        self.assertEqual(self.join_as([f"acl_file {acl}"], "a", "b", "named"),
                         [1, NOT_AUTHORIZED, 1])

    def test_a_superuser_of_the_http_server_is_admitted(self):
        server = WebServer(lambda request: (200, {"result": "allow",
                                                  "is_superuser": b'"root"' in request.body}))
        self.addCleanup(server.stop)
        options = ["plugin http", "plugin_opt_auth_url " + server.url("/auth"),
                   "plugin_opt_acl_url " + server.url("/acl")]
        self.assertEqual(self.join_as(options, "a", "b", "root"), [1, NOT_AUTHORIZED, 1])


class AclFileTest(ApiCase):
    @classmethod
    def setUpClass(cls):
        cls.acl = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()), "acl")
        cls.rules = ("topic readwrite #\nuser audit\ntopic read #\ntopic deny $queue/#\n"
                     "user guest\ntopic read public/#\nuser late\ntopic read #\n")
        cls.acl.write_text(cls.rules)
        cls.options = (f"acl_file {cls.acl}",)
        super().setUpClass()

    def connect(self, user=None):
        client = mqtt.Client(self.node.mqtt, version=5, username=user)
        self.addCleanup(client.close)
        return client

    def test_a_deny_line_with_a_prefix_applies(self):
        filters = ["$queue/a", "$share/$queue/a", "a", "$share/g/a"]
        self.assertEqual(self.connect("audit").subscribe(filters, 1),
                         [NOT_AUTHORIZED, NOT_AUTHORIZED, 1, 1])

    def test_a_new_deny_line_keeps_jobs_from_a_member(self):
        self.call(200, "PUT", group_path("$queue/late"), {})
        late, worker = self.connect("late"), self.connect()
        for client in (late, worker):
            self.assertEqual(client.subscribe("$queue/late", 1), [1])
        self.acl.write_text(self.rules + "topic deny $queue/late\n")
        self.node.process.send_signal(signal.SIGHUP)
        wait_until(lambda: late.subscribe("$queue/late", 1) == [NOT_AUTHORIZED], 15, "the reload")
        publisher = self.connect()
        for number in NUMBERS:
            publisher.publish("late", number, 1)
        self.assertCountEqual([worker.message().payload.decode() for _ in NUMBERS], NUMBERS)

    def test_a_shared_subscription_must_be_able_to_deliver(self):
        filters = ["$queue/jobs", "$share/g/jobs/#", "$queue/+/news", "jobs"]
        self.assertEqual(self.connect("guest").subscribe(filters, 1),
                         [NOT_AUTHORIZED, NOT_AUTHORIZED, 1, 1])
        self.call(404, "GET", group_path("$queue/jobs"))

    def test_a_denied_look_up_does_not_tell_whether_there_is_a_value(self):
        self.call(202, "POST", "/publish", {"topic": "kept", "payload": "x", "retain": True})
        for topic, code in (("kept", NOT_AUTHORIZED), ("none", NOT_AUTHORIZED), ("public/x", 1)):
            self.assertEqual(self.connect("guest").subscribe(topic, 1, properties=LOOKUP), [code])


class UncheckedNameTest(unittest.TestCase):
    """The certificate has the name NAME. The harness's own listener is anonymous."""

    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.certificates = Certificates(str(self.directory), Certificates.EC)
        self.tls, self.plain = free_ports(2)
        self.listener = [f"listener {self.tls} 127.0.0.1", *self.certificates.listener(
            "require_certificate true", "use_identity_as_username true")]

    def acl_file(self, name):
        path = self.directory / name
        path.write_text(f"topic readwrite public/#\nuser {NAME}\ntopic readwrite door/#\n"
                        "pattern readwrite own/%u\n")
        return f"acl_file {path}"

    def start(self, *options, first_line=""):
        cluster = Cluster(1, options=options)
        self.node, = cluster.nodes
        config = pathlib.Path(self.node.config)
        config.write_text(f"{first_line}\n{config.read_text()}")
        self.enterContext(cluster)

    def door(self):
        context = ssl.create_default_context(cafile=self.certificates.path("ca.pem"))
        context.load_cert_chain(self.certificates.path("client.pem"),
                                self.certificates.path("client.key"))
        client = mqtt.Client(self.tls, connect=False, version=5)
        client.sock = context.wrap_socket(client.sock, server_hostname="localhost")
        client.send(mqtt.packet(mqtt.CONNECT, 0, mqtt.text("MQTT") + b"\x05\x02\x00\x3c\x00"
                                + mqtt.text("door")))
        self.assertEqual(client.expect(mqtt.CONNACK).reason, 0)
        self.addCleanup(client.close)
        return client

    def claim(self, client_id="claim", port=None, **options):
        client = mqtt.Client(port or self.node.mqtt, client_id, version=5, username=NAME, **options)
        self.addCleanup(client.close)
        return client

    def may_publish(self, client):
        return [client.publish(topic, "x", 1).reason != NOT_AUTHORIZED
                for topic in ("door/open", "own/" + NAME, "public/x")]

    def test_it_counts_as_anonymous(self):
        self.start(self.acl_file("acl"), *self.listener)
        door = self.door()
        self.assertEqual(self.may_publish(door), [True, True, False])
        door.publish("$delayed/900;id=lock/door/lock", "x", 1)
        self.assertEqual(self.claim("door").connack.reason, NOT_AUTHORIZED)
        claim = self.claim(will={"topic": "public/will", "payload": "x", "delay": 1}, expiry=60)
        self.assertEqual(self.may_publish(claim), [False, False, True])
        claim.publish("$delayed/0;id=lock/public/x", "", 1)
        self.assertEqual(len(self.node.api("/api/v5/mqtt/delayed/messages")[1]["data"]), 1)
        self.assertTrue(logged(self.node, "user name ignored", "per_listener_settings"))
        watcher = mqtt.Client(self.node.mqtt, version=5)
        watcher.subscribe("public/will")
        claim.close()
        self.assertEqual(watcher.message().topic, "public/will")

    def test_only_a_listener_with_rules_of_its_own_keeps_it(self):
        own, = free_ports(1)
        self.start(*self.listener, self.acl_file("acl"),
                   f"listener {self.plain} 127.0.0.1", "allow_anonymous true", self.acl_file("acl"),
                   f"listener {own} 127.0.0.1", "allow_anonymous true", self.acl_file("copy"),
                   first_line="per_listener_settings true")
        self.assertEqual(self.may_publish(self.claim(port=self.plain)), [False, False, True])
        self.assertEqual(self.may_publish(self.claim(port=own)), [True, True, False])


if __name__ == "__main__":
    unittest.main()
