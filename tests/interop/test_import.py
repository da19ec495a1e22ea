"""avocetctl import, with files that Debian's Mosquitto writes during the test
and with files in EMQX's formats."""
import base64
import hashlib
import json
import os
import pathlib
import pty
import shutil
import struct
import subprocess
import sysconfig
import tempfile
import unittest

import system_modules  # noqa: F401
import mqtt
from ctl import ctl
from harness import Cluster
from twin import Broker

PLUGIN = "/usr/lib/%s/mosquitto_dynamic_security.so" % sysconfig.get_config_var("MULTIARCH")
USER_PROPERTY = b"\x26" + mqtt.text("k") + mqtt.text("v")
SUBSCRIPTION_ID = b"\x0b\x2a"
NO_LOCAL = 4


class Case(unittest.TestCase):
    def setUp(self):
        self.dir = pathlib.Path(tempfile.mkdtemp(prefix="avocet-import-"))
        self.addCleanup(shutil.rmtree, self.dir)

    def mosquitto(self, text):
        broker = Broker("mosquitto", self.dir, self.dir, "listener {port} 127.0.0.1\n" + text)
        self.addCleanup(broker.stop)
        broker.wait()
        return broker

    def write(self, name, text, encoding="utf-8"):
        (self.dir / name).write_bytes(text.encode(encoding))
        return self.dir / name

    def imported(self, node, *words):
        return json.loads(ctl(node, "import", *words, "--json").stdout)


class DatabaseTest(Case):
    def database(self):
        broker = self.mosquitto("allow_anonymous true\npersistence true\n"
                                "queue_qos0_messages true\nmax_queued_messages 0\n")
        port = broker.ports[0]
        sender = mqtt.Client(port, "sender", version=5)
        sender.publish("state/door", b"\x00\xffopen", 1, retain=True, properties=USER_PROPERTY)
        sender.publish("state/lease", "x", 1, retain=True,
                       properties=b"\x02" + struct.pack(">I", 3600))
        old = mqtt.Client(port, "old", clean=False, username="ann")
        old.subscribe(["jobs/#", "/leading"], 1)
        new = mqtt.Client(port, "new", clean=False, version=5, expiry=3600)
        new.subscribe("jobs/+", 2, options=NO_LOCAL, properties=SUBSCRIPTION_ID)
        lossy = mqtt.Client(port, "lossy", clean=False)
        lossy.subscribe("chatter", 0)
        for client in (old, new, lossy):
            client.disconnect()
        for i in range(600):  # more than one request holds
            sender.publish("jobs/%d" % i, str(i), 1 + (i == 0), properties=USER_PROPERTY)
        sender.publish("chatter", "x", 1)
        broker.stop()
        return pathlib.Path(broker.dir, "data/mosquitto.db")

    def test_clients_resume_on_a_cluster(self):
        file = self.database()
        counts = {"retained_messages": 2, "sessions": 3, "subscriptions": 4,
                  "queued_messages": 1200}
        with Cluster(3) as c:
            a, b = c.followers()
            live = mqtt.Client(a.mqtt, "live")
            live.subscribe("#", 1)
            preview = self.imported(a, "mosquitto-db", file, "--dry-run")
            self.assertEqual(preview["imported"], counts)
            ctl(a, "clients", "show", "old", code=1)

            terminal, end = pty.openpty()
            with os.fdopen(terminal, "rb", buffering=0) as screen:
                done = ctl(a, "import", "mosquitto-db", file, stderr=end)
                os.close(end)
                self.assertIn(b"Importing queued messages: 1000 of", screen.read(4000))
            self.assertRegex(done.stdout, r"queued_messages +1200\n")
            self.assertIn("QoS 0 messages queued for 'lossy' (1)", done.stdout)
            again = self.imported(b, "mosquitto-db", file)
            self.assertEqual(again["imported"]["queued_messages"], 0)

            mqtt.Client(b.mqtt).publish("jobs/live", "600", 1)
            self.assertEqual(live.message().topic, "jobs/live")  # and nothing before it
            a.kill()
            old = mqtt.Client(b.mqtt, "old", clean=False)
            self.assertTrue(old.connack.present)
            self.assertEqual([int(old.message().payload) for _ in range(601)], list(range(601)))
            mqtt.Client(b.mqtt).publish("/leading", "x", 1)
            self.assertEqual(old.message().topic, "/leading")

            new = mqtt.Client(b.mqtt, "new", clean=False, version=5, expiry=3600)
            first = new.message()
            self.assertEqual((first.topic, first.qos), ("jobs/0", 2))
            self.assertIn(USER_PROPERTY, first.body)
            self.assertIn(SUBSCRIPTION_ID, first.body)

            reader = mqtt.Client(b.mqtt, version=5)
            reader.subscribe("state/door", 1)
            door = reader.message()
            self.assertEqual((door.payload, door.retain), (b"\x00\xffopen", True))
            self.assertIn(USER_PROPERTY, door.body)
            reader.subscribe("state/lease", 1)
            expiry, = struct.unpack(">xI", reader.message().properties)
            self.assertTrue(3000 < expiry <= 3600, expiry)

    def test_a_rejected_import_changes_nothing(self):
        file = self.database()
        cut = self.dir / "cut.db"
        cut.write_bytes(file.read_bytes()[:-3])
        with Cluster(1, options=["max_retained_messages 1"]) as c:
            node = c.nodes[0]
            for path, message in ((cut, "truncated"), (__file__, "not a Mosquitto"),
                                  (file, "raise max_retained_messages")):
                done = ctl(node, "import", "mosquitto-db", path, code=1)
                self.assertIn(message, done.stderr)
                self.assertIn("nothing was imported", done.stderr)
            for noun in ("clients", "retained"):
                self.assertEqual(json.loads(ctl(node, noun, "list", "--json").stdout)["data"], [])


def may(port, user, action, topic, client_id="probe", password="secret"):
    client = mqtt.Client(port, client_id, version=5, username=user, password=user and password)
    if client.connack.reason != 0:
        return None
    reason = client.publish(topic, "x", 1).reason if action == "pub" \
        else client.subscribe(topic, 1)[0]
    client.disconnect()
    return reason < 0x80


class AccessTest(Case):
    def node(self):
        return self.enterContext(Cluster(1, options=["user_database true"])).nodes[0]

    def test_dynamic_security_decides_as_in_mosquitto(self):
        file = self.dir / "dynamic-security.json"
        subprocess.run(["mosquitto_ctrl", "dynsec", "init", file, "admin", "secret"],
                       check=True, capture_output=True)
        broker = self.mosquitto("allow_anonymous true\nplugin %s\nplugin_opt_config_file %s\n"
                                % (PLUGIN, file))
        commands = [
            {"command": "createRole", "rolename": "sensors", "acls": [
                {"acltype": "publishClientSend", "topic": "data/#", "allow": True},
                {"acltype": "publishClientSend", "topic": "data/locked", "allow": False,
                 "priority": 5},
                {"acltype": "subscribeLiteral", "topic": "cmd/+", "allow": True}]},
            {"command": "createRole", "rolename": "readers", "acls": [
                {"acltype": "subscribePattern", "topic": "data/#", "allow": True}]},
            {"command": "createGroup", "groupname": "guests", "roles": [{"rolename": "readers"}]},
            {"command": "setAnonymousGroup", "groupname": "guests"},
            {"command": "createClient", "username": "meter", "password": "secret",
             "roles": [{"rolename": "sensors"}]},
            {"command": "createClient", "username": "ann", "password": "secret",
             "groups": [{"groupname": "guests"}]},
            {"command": "createClient", "username": "gone", "password": "secret"},
            {"command": "disableClient", "username": "gone"}]
        admin = mqtt.Client(broker.ports[0], username="admin", password="secret")
        admin.subscribe("$CONTROL/dynamic-security/v1/response")
        admin.publish("$CONTROL/dynamic-security/v1", json.dumps({"commands": commands}))
        self.assertNotIn(b'"error"', admin.message().payload)

        node = self.node()
        result = self.imported(node, "dynamic-security", file)
        self.assertEqual(result["imported"]["users"], 3)
        self.assertIn("client 'gone': it is disabled", result["skipped"])
        probes = [("pub", "data/1"), ("pub", "data/locked"), ("sub", "cmd/+"), ("sub", "cmd/1"),
                  ("sub", "data/+"), ("sub", "#"), ("sub", "$SYS/#")]
        for user in ("admin", "meter", "ann", None):
            with self.subTest(user):
                expected = [may(broker.ports[0], user, *probe) for probe in probes]
                self.assertEqual(set(expected), {True, False})
                self.assertEqual([may(node.mqtt, user, *probe) for probe in probes], expected)
        self.assertIsNone(may(node.mqtt, "meter", "pub", "data/1", password="wrong"))
        ctl(node, "import", "dynamic-security", file)  # the same again is no conflict
        ctl(node, "logins", "passwd", "meter", stdin="changed\n")
        self.assertIn("--force", ctl(node, "import", "dynamic-security", file, code=1).stderr)
        self.assertTrue(may(node.mqtt, "meter", "pub", "data/1", password="changed"))
        ctl(node, "import", "dynamic-security", file, "--force")
        self.assertTrue(may(node.mqtt, "meter", "pub", "data/1"))

    def test_only_a_file_with_hashes_gets_the_note_about_them(self):
        node = self.node()
        for column, noted in ("password", False), ("password_hash", True):
            users = self.write("users.csv", f"user_id,{column}\n{column},{'a' * 64}\n")
            for dry_run in ["--dry-run"], []:
                report = ctl(node, "import", "emqx-users", users, *dry_run).stdout
                self.assertEqual("hashes" in report, noted, report)

    def test_emqx_users_and_rules_as_windows_saves_them(self):
        digest = hashlib.sha256(b"secret" + b"abc123").hexdigest()
        users = self.write("users.csv", "user_id;password_hash;salt;is_superuser\r\n"
                           "meter1;%s;abc123;FALSE\r\n;;;\r\n" % digest, "utf-16")
        rules = self.write("acl.conf", '{allow, {ipaddr, "192.0.2.1"}, all, ["#"]}.\r\n'
                           '{allow, {zone, "inner"}, all, ["#"]}.\r\n'
                           '{allow, {clientid, {re, "^meter-"}}, publish, ["m/${clientid}"]}.\r\n'
                           '{deny, all}.\r\n', "utf-8-sig")
        node = self.node()
        for dry_run, rows in ((["--dry-run"], 0), ([], 1)):
            ctl(node, "import", "emqx-users", users, "--salt-position", "suffix", *dry_run)
            self.assertIn("line 2, allow rule: unsupported client condition 'zone'",
                          ctl(node, "import", "emqx-acl", rules, *dry_run).stdout)
            self.assertEqual(ctl(node, "logins", "list").stdout.count("meter1"), rows)
            self.assertEqual(ctl(node, "rules", "list", "all").stdout.count("clientid_re=^meter-"),
                             rows)
        self.assertTrue(may(node.mqtt, "meter1", "pub", "m/meter-1", "meter-1"))
        self.assertIs(may(node.mqtt, "meter1", "pub", "m/other", "other"), False)
        self.assertIsNone(may(node.mqtt, "meter1", "pub", "m/meter-1", "meter-1", "wrong"))

        other = self.write("other.conf", "{allow, all}.")
        self.assertIn("--force", ctl(node, "import", "emqx-acl", other, code=1).stderr)
        self.assertIs(may(node.mqtt, "meter1", "pub", "m/other", "other"), False)

    def test_more_users_than_the_database_holds_are_rejected_before_any_request(self):
        rules = "".join('{allow, {user, "u%d"}, all, ["t"]}.\n' % i for i in range(100001))
        done = ctl(None, "import", "emqx-acl", "-", stdin=rules, code=1)
        self.assertIn("at most 100000", done.stderr)

    def test_rules_that_nothing_enforces_cause_a_warning(self):
        with Cluster(1) as c:
            for words in (("import", "emqx-acl", "-"), ("rules", "set", "all", "deny all #"),
                          ("logins", "add", "ann")):
                done = ctl(c.nodes[0], *words, stdin="{deny, all}.\n")
                self.assertEqual(done.stderr.count("user_database"), 1, done.stderr)


class Emqx4Test(Case):
    def test_users_keep_their_passwords_and_rules(self):
        def login(name, algorithm, salt):
            digest = hashlib.new(algorithm, salt + b"secret").hexdigest().encode()
            return {"login": name, "type": "username", "created_at": 1,
                    "password": base64.b64encode(salt + digest).decode()}

        def connect(name, password):
            client = mqtt.Client(node.mqtt, name, version=5, username=name, password=password)
            self.addCleanup(client.close)
            return client
        logins = [login("ann", "sha256", b"\0\xff$\n"), login("unsalted", "sha256", b""),
                  *(login(name, name, b"salt") for name in ("md5", "sha1", "sha512"))]
        rules = [{"type": "username", "type_value": "ann", "topic": topic, "action": "sub",
                  "access": access, "created_at": at}
                 for topic, access, at in (("a/#", "allow", 1), ("a/secret", "deny", 2))]
        file = self.write("export.json", json.dumps(
            {"version": "4.4", "auth_mnesia": logins, "acl_mnesia": rules}))
        with Cluster(1, options=["user_database true"]) as cluster:
            node, = cluster.nodes
            self.assertIn("import emqx4-data",
                          ctl(node, "import", "emqx-users", file, code=1).stderr)
            self.imported(node, "emqx4-data", file, "--dry-run")
            self.assertEqual(connect("ann", "secret").connack.reason, 0x86)
            self.imported(node, "emqx4-data", file)
            for entry in logins:
                self.assertEqual([connect(entry["login"], password).connack.reason
                                  for password in ("secret", "wrong")], [0, 0x86], entry["login"])
            self.assertEqual(connect("ann", "secret").subscribe(["a/1", "a/secret", "b"]),
                             [0, 0x87, 0x87])


if __name__ == "__main__":
    unittest.main()
