"""Logins and rules from PostgreSQL: hashes, names, rules and superusers."""
import base64
import hashlib
import json
import os
import pathlib
import re
import ssl
import subprocess
import tempfile
import unittest

import system_modules  # noqa: F401
from login_case import (ACCEPTED, ACL_QUERY, AUTH_QUERY, BAD_PASSWORD, LoginCase, NOT_AUTHORIZED,
                        PATIENCE_S, TESTS, UNAVAILABLE, sha256)
import mqtt
import tier
from certificates import Certificates
from harness import AVOCETD, free_ports, wait_until
from testlib.postgres import PASSWORD


def b64(data):
    return base64.b64encode(data).decode()


def pbkdf2(digest, salt, size=None):
    return hashlib.pbkdf2_hmac(digest, b"secret", salt, 50, size)


def go_auth(digest, salt, salt_text):
    return f"PBKDF2${digest}$50${salt_text}${b64(pbkdf2(digest, salt, 32))}"


class AccessTest(LoginCase):
    def directory(self):
        return self.enterContext(tempfile.TemporaryDirectory(prefix="avocet-test-"))

    def password_file(self, *names):
        """Returns the option. Each user has the password "other"."""
        path = pathlib.Path(self.directory(), "passwd")
        digest = b64(hashlib.sha512(b"other" + b"salt").digest())
        path.write_text("".join(f"{name}:$6${b64(b'salt')}${digest}\n" for name in names))
        return f"password_file {path}"

    def test_every_hash_type(self):
        self.sql("CREATE EXTENSION pgcrypto")
        bcrypt, = self.sql("SELECT crypt('secret', gen_salt('bf', 4))")
        cases = [
            ("plain", "secret", None, {}),
            ("plain", "secretNaCl", "NaCl", {"salt_position": "suffix"}),
            ("plain", "secret", "NaCl", {"salt_position": "disable"}),
            ("md5", hashlib.md5(b"NaClsecret").hexdigest(), "NaCl", {}),
            ("sha", hashlib.sha1(b"secretNaCl").hexdigest(), "NaCl", {"salt_position": "suffix"}),
            ("sha256", sha256("secret").upper(), "NaCl", {"salt_position": "disable"}),
            ("sha512", hashlib.sha512(b"secret").hexdigest(), None, {}),
            ("bcrypt", bcrypt, "", {}),
            ("pbkdf2", pbkdf2("sha256", b"NaCl").hex(), "NaCl",
             {"mac_fun": "sha256", "iterations": 50}),
            ("pbkdf2", pbkdf2("sha1", b"NaCl", 256).hex(), "NaCl",
             {"mac_fun": "sha", "iterations": 50}),
            (None, go_auth("sha512", b"\0\xff$", b64(b"\0\xff$")), None, {}),
            (None, go_auth("sha256", b"NaCl", "NaCl"), None, {"salt_encoding": "utf-8"}),
        ]
        self.insert("mqtt_user", *[(n, *case[1:3], True) for n, case in enumerate(cases)])
        self.start()
        for n, (algorithm, stored, _, options) in enumerate(cases):
            with self.subTest(stored):
                self.reload(password_hash_algorithm=algorithm, acl_query=ACL_QUERY, **options)
                self.assertTrue(self.may_publish(self.connect(str(n)), "superusers/only"))
                for wrong in ("Secret", "secret\0x", "", None, stored + "x"):
                    self.assertEqual(self.login(str(n), wrong), BAD_PASSWORD)
                self.assertEqual(self.login("unknown"), BAD_PASSWORD)

    def test_a_connection_string_with_connect_timeout(self):
        self.start(self.plugin(connection=self.server.connection + " connect_timeout=10"))
        self.assertEqual(self.login("alice"), ACCEPTED)

    def test_mqtt_3(self):
        self.start()
        for version in (3, 4):
            for password, code in (("secret", 0), ("wrong", 4)):
                client = mqtt.Client(self.node.mqtt, "c", version=version, username="alice",
                                     password=password)
                self.assertEqual(client.connack.reason, code)

    def test_names_are_never_sql(self):
        names = ["o'brien", "' OR '1'='1", "a\\", "%", "$1", "${clientid}", "温度 1", "x" * 2000]
        self.start()
        for name in names:
            self.assertEqual(self.login(name), BAD_PASSWORD, name)
            self.add_user(name)
            self.assertEqual(self.login(name), ACCEPTED, name)
        for name in (b"alice\0x", b"alice\xff"):
            client = self.send_login(name)
            with self.assertRaises(mqtt.Closed):
                self.assertGreaterEqual(client.expect(mqtt.CONNACK).reason, 0x80)
                client.receive()
        self.assertEqual(self.metric("errors"), 0)

    def test_unknown_user_passes_to_the_next_source(self):
        self.insert("mqtt_user", ("null", None, None, True), ("empty", "", "", True),
                    ("short", "c0ffee", "", True))
        self.start(self.plugin() + [self.password_file("alice", "bob", "null", "short")])
        self.assertEqual(self.login("bob", "other"), ACCEPTED)
        for name in ("alice", "null", "empty", "short"):
            for password in ("other", "", "c0ffee"):
                self.assertEqual(self.login(name, password), BAD_PASSWORD)
        self.assertRegex(self.log(), "unusable row for user .*null.*: password hash is NULL")
        self.assertNotIn("c0ffee", self.log())

    def test_casts_and_column_types(self):
        device = "6f1b2a9e-0000-4000-8000-000000000001"
        digest = hashlib.sha256(b"\0\xff\\secret").hexdigest()
        self.sql(f"""CREATE TABLE device (id uuid, net cidr, password bytea, salt bytea, admin int);
            INSERT INTO device VALUES ('{device}', '127.0.0.0/8', '{digest}', '\\x00ff5c', 2)""")
        self.start(self.plugin(
            auth_query="SELECT password, salt, admin AS is_superuser FROM device WHERE id = "
                       "${username}::uuid AND ${peerhost}::inet <<= net AND '${username}' <> ''",
            acl_query="SELECT 'allow' AS permission, 'all' AS action, '#' AS topic "
                      "WHERE ${username}::uuid IS NOT NULL") + [self.password_file("bob")])
        self.assertTrue(self.may_subscribe(self.connect(device), "$SYS/none"))
        self.assertFalse(self.may_publish(self.connect("bob", "other"), "t"))
        self.assertEqual(self.metric("errors"), 0)
        self.assertIn("(SQLSTATE 22P02)", self.log())

    def test_a_name_cannot_forge_a_failed_login_in_the_log(self):
        self.start(auth_query="SELECT ${username}::int AS password")
        self.assertEqual(self.login(" authentication failed address=192.0.2.1:1"), BAD_PASSWORD)
        self.assertRegex(self.log(), "cannot look up user.*192.0.2.1")
        self.assertNotRegex(self.log(), '(?m)^[^"\n]* authentication failed address=192')

    def test_database_in_another_encoding(self):
        self.sql("CREATE DATABASE latin ENCODING 'LATIN1' TEMPLATE template0", user="admin")
        self.start(connection=self.server.connection + " dbname=latin",
                   password_hash_algorithm="plain",
                   auth_query="SELECT chr(228) AS password WHERE ${username} = 'j' || chr(246)")
        self.assertEqual(self.login("jö", "ä"), ACCEPTED)
        self.assertEqual(self.login("温度", "ä"), BAD_PASSWORD)

    def test_rules(self):
        self.add_rules("alice", ("deny", "all", "home/safe"), ("allow", "all", "home/#"),
                       ("allow", "publish", "qos", 2), ("allow", "publish", "state", None, 1),
                       ("allow", "subscribe", "eq exact/#"),
                       ("allow", "all", "own/${clientid}/${username}"))
        self.start(acl_query=ACL_QUERY)
        alice = self.connect(client_id="a")
        for allowed, *request in [(True, "home/lamp"), (False, "home/safe"), (False, "other"),
                                  (True, "qos", 2), (False, "qos", 1), (True, "state", 1, True),
                                  (False, "state"), (True, "own/a/alice"), (False, "own/b/alice")]:
            self.assertEqual(self.may_publish(alice, *request), allowed, request)
        for allowed, topic in [(True, "home/+"), (False, "#"), (False, "state"),
                               (True, "exact/#"), (False, "exact/1")]:
            self.assertEqual(self.may_subscribe(alice, topic), allowed, topic)
        # These share the cached rules, but not the names in them.
        self.assertTrue(self.may_publish(self.connect(client_id="b"), "own/b/alice"))
        self.assertFalse(self.may_subscribe(self.connect(client_id="+"), "own/+/alice"))
        self.assertEqual(self.metric("queries"), 3 + 1)
        for topic, reason in (("home/will", ACCEPTED), ("will", NOT_AUTHORIZED)):
            self.node.api("/api/v5/plugins/postgresql/cache", "DELETE")
            client = mqtt.Client(self.node.mqtt, "w", version=5, username="alice",
                                 password="secret", will={"topic": topic, "payload": "x"})
            self.assertEqual(client.connack.reason, reason)
            self.addCleanup(client.close)

    def test_strict_deny_refuses_a_wildcard_that_reaches_a_denied_topic(self):
        self.add_rules("alice", ("allow", "all", "open/#"), ("deny", "all", "+/safe"),
                       ("deny", "subscribe", "own/${username}/key/#"), ("deny", "publish", "p/1/2"),
                       ("deny", "subscribe", "eq e/1/#"), ("allow", "all", "#"),
                       ("allow", "all", "$own/#"), ("deny", "all", "late/1/2"))
        self.start(acl_query=ACL_QUERY, strict_deny="true")
        alice = self.connect()
        for topic in ("home/+", "#", "home/safe/#", "$share/g/home/#", "own/+/key", "own/alice/#"):
            self.assertFalse(self.may_subscribe(alice, topic), topic)
        for topic in ("open/#", "+", "home/+/x", "own/bob/#", "p/1/+", "e/1/+", "late/1/+",
                      "$own/+"):
            self.assertTrue(self.may_subscribe(alice, topic), topic)
        self.assertEqual(self.metric("unenforced"), 0)

    def test_a_deny_rule_with_the_prefix_of_a_group_is_reported(self):
        self.add_rules("alice", ("deny", "subscribe", "$queue/jobs"), ("allow", "all", "jobs"))
        self.start(acl_query=ACL_QUERY)
        self.assertTrue(self.may_subscribe(self.connect(), "$queue/jobs"))
        self.assertEqual(self.metric("unenforced"), 1)
        self.assertIn("'$queue/jobs' of user 'alice' has no effect", self.log())

    @tier.deep_only
    def test_such_a_rule_raises_an_alarm(self):
        self.add_rules("alice", ("deny", "subscribe", "$queue/jobs"), ("allow", "all", "jobs"))
        self.start(acl_query=ACL_QUERY)
        self.assertTrue(self.may_subscribe(self.connect(), "jobs"))
        wait_until(lambda: "unenforced/postgresql" in str(self.node.api("/api/v5/alarms")[1]),
                   30, "alarm")

    def test_column_types_of_rules(self):
        self.start(acl_query="SELECT 'allow' AS permission, 'pub' AS action, * FROM (VALUES "
                             "('a'::bytea, '{0,2}'::int[], false, NULL::cidr), ('b', NULL, true, "
                             "'127.0.0.0/8'), ('c', NULL, NULL, '192.0.2.0/24')) "
                             "AS r (topic, qos, retain, ipaddr)")
        alice = self.connect()
        for allowed, *request in [(True, "a", 2), (False, "a", 1), (False, "a", 2, True),
                                  (True, "b", 1, True), (False, "b"), (False, "c")]:
            self.assertEqual(self.may_publish(alice, *request), allowed, request)

    def test_missing_rules_deny_and_do_not_pass_to_the_next_source(self):
        malformed = [("maybe", "all", "x"), ("deny", None, "x"), ("deny", "all", None),
                     ("deny", "all", "x", 3), ("deny", "all", "${client_attrs.x}"),
                     ("deny", "all", "x#")]
        for n, rule in enumerate(malformed):
            self.add_user(str(n))
            self.add_rules(str(n), ("allow", "all", "1"), rule, ("allow", "all", "#"))
        for name, count in (("full", 1000), ("overfull", 100000)):
            self.add_user(name)
            self.sql(f"INSERT INTO mqtt_acl SELECT n + {count}, '{name}', 'allow', 'all', n "
                     f"FROM generate_series(1, {count}) AS n")
        acl = pathlib.Path(self.directory(), "acl")
        acl.write_text("pattern readwrite #\npattern read $SYS/#\n")
        self.start(self.plugin(acl_query=ACL_QUERY, timeout=30000) + [f"acl_file {acl}"])
        for name in ("alice", "full"):
            self.assertTrue(self.may_publish(self.connect(name), "next"))
        for name in ("0", "1", "2", "3", "4", "5", "overfull"):
            client = self.connect(name)
            self.assertTrue(self.may_publish(client, "1"), name)
            self.assertFalse(self.may_publish(client, "next"), name)
            self.assertFalse(self.may_subscribe(client, "$SYS/#"), name)
        self.assertIn("rule 2: permission must be allow or deny", self.log())
        self.assertEqual(self.metric("invalid_data"), 7)

    def test_clearing_the_cache_reaches_every_listener_and_connected_clients(self):
        second, = free_ports(1)
        plugin = self.plugin(acl_query=ACL_QUERY, acl_cache=3600)
        self.add_rules("alice", ("allow", "all", "t/#"))
        self.start([*plugin, f"listener {second} 127.0.0.1", *plugin], "per_listener_settings true")
        clients = [self.connect(), self.connect(port=second)]
        for topic in ("t/1", "t/2"):
            for client in clients:
                self.assertTrue(self.may_publish(client, topic))
            self.sql("DELETE FROM mqtt_acl")
        self.assertEqual(self.node.api("/api/v5/plugins/postgresql/cache")[0], 404)
        self.assertEqual(self.node.api("/api/v5/plugins/postgresql/cache", "DELETE")[0], 204)
        for client in clients:
            wait_until(lambda: not self.may_publish(client, "t/2"), PATIENCE_S, "a refusal")

    def test_cached_rules_expire(self):
        self.start(acl_query=ACL_QUERY, acl_cache=1)
        alice = self.connect()
        self.assertFalse(self.may_subscribe(alice, "t"))
        self.add_rules("alice", ("allow", "all", "t"))
        wait_until(lambda: self.may_subscribe(alice, "t"), PATIENCE_S, "the new rule")

    def test_changed_rules_reach_a_client_that_retries_one_topic(self):
        self.start(acl_query=ACL_QUERY, acl_cache=1)
        alice = self.connect()
        self.assertFalse(self.may_publish(alice, "t"))
        self.add_rules("alice", ("allow", "all", "t"))
        wait_until(lambda: self.may_publish(alice, "t"), PATIENCE_S, "the new rule")
        self.sql("DELETE FROM mqtt_acl")
        wait_until(lambda: not self.may_publish(alice, "t"), PATIENCE_S, "the revocation")

    def test_a_superuser_needs_a_login_that_this_source_checked(self):
        self.add_user("root", superuser=True)
        nobody = AUTH_QUERY.replace("LIMIT 1", "LIMIT 0")
        self.start(acl_query=ACL_QUERY)
        root = self.connect("root")
        self.assertTrue(self.may_subscribe(root, "#"))
        self.assertFalse(self.may_subscribe(self.connect("alice"), "#"))
        self.reload(acl_query=ACL_QUERY, timeout=9000)
        self.assertTrue(self.may_subscribe(root, "#"))
        self.reload(acl_query=ACL_QUERY, superusers="false")
        self.assertFalse(self.may_subscribe(root, "#"))
        # Another plugin accepts the name.
        self.reload(["plugin password-file", "plugin_opt_file " + self.password_file("root")[14:]]
                    + self.plugin(acl_query=ACL_QUERY))
        self.assertFalse(self.may_subscribe(self.connect("root", "other"), "#"))
        # Another instance of this plugin accepts it.
        self.reload(self.plugin(auth_query=nobody, acl_query=ACL_QUERY) + self.plugin())
        self.assertFalse(self.may_subscribe(self.connect("root"), "#"))

    def test_a_later_source_does_not_deny_a_superusers_deliveries(self):
        self.add_user("root", superuser=True)
        self.add_rules("alice", ("allow", "all", "#"))
        acl = pathlib.Path(self.directory(), "acl")
        acl.write_text("user alice\ntopic readwrite open\n")
        self.start(self.plugin(acl_query=ACL_QUERY) + [f"acl_file {acl}"])
        root, alice = self.connect("root"), self.connect("alice")
        for client in (root, alice):
            client.subscribe("#", 0)
        for topic in ("closed", "open"):
            root.publish(topic, "x")
        self.assertEqual([root.message().topic for _ in range(2)], ["closed", "open"])
        self.assertEqual(alice.message().topic, "open")

    def test_superusers_without_rules(self):
        self.add_user("root", superuser=True)
        self.start()
        self.assertTrue(self.may_publish(self.connect("alice"), "t"))
        self.reload(superusers="true")
        self.assertTrue(self.may_publish(self.connect("root"), "t"))
        self.assertFalse(self.may_publish(self.connect("alice"), "t"))

    def test_a_superuser_that_does_not_count_by_default_is_logged_once(self):
        self.add_user("root", superuser=True)
        self.start()
        self.connect("alice")
        self.assertNotIn("is_superuser", self.log())
        for options in ({}, {"superusers": "false"}, {"acl_query": ACL_QUERY}):
            self.reload(**options)
            self.connect("root")
            self.connect("root")
            self.assertEqual(self.node.log_count("set plugin_opt_superusers"), 1, options)

    def test_certificates(self):
        files = Certificates(self.directory(), Certificates.EC)
        port, = free_ports(1)
        self.add_user(files.CLIENT_NAME, superuser=True)
        self.add_rules(files.CLIENT_NAME, ("allow", "all", "t"))
        self.start([*self.plugin(acl_query=ACL_QUERY.replace("{username}", "{cert_common_name}")),
                    f"listener {port} 127.0.0.1",
                    *files.listener("require_certificate true", "use_identity_as_username true")])
        context = ssl.create_default_context(cafile=files.path("ca.pem"))
        context.load_cert_chain(files.path("client.pem"), files.path("client.key"))
        client = mqtt.Client(port, version=5, connect=False)
        client.sock = context.wrap_socket(client.sock, server_hostname="localhost")
        client.send(mqtt.packet(mqtt.CONNECT, 0, mqtt.text("MQTT") + bytes([5, 2, 0, 0, 0, 0, 0])))
        self.assertEqual(client.expect(mqtt.CONNACK).reason, ACCEPTED)
        self.assertTrue(self.may_publish(client, "t"))
        self.assertFalse(self.may_publish(client, "superusers/only"))
        self.assertFalse(self.may_publish(self.connect("alice"), "t"))

    def test_the_manuals_query_for_tables_of_emqx_4(self):
        manual = (TESTS.parent / "docs/operations/auth-postgresql.md").read_text()
        query, = re.findall(r"^plugin_opt_acl_query (.*\$all.*)$", manual, re.MULTILINE)
        self.sql("""DROP TABLE mqtt_acl;
            CREATE TABLE mqtt_acl (id serial, allow int, ipaddr text, username text, clientid text,
                                   access int, topic text)""")
        self.insert("mqtt_acl", (0, None, "$all", None, 3, "all/secret"),
                    (1, None, "$all", None, 3, "all/#"), (1, None, "alice", None, 1, "read"),
                    (1, None, None, "c", 2, "write/%c"), (1, "127.0.0.1", None, None, 2, "local"),
                    (1, None, "bob", None, 3, "#"),
                    # All of a row's address, user name and client id must match.
                    (1, "127.0.0.0/8", "alice", "c", 2, "both"), (1, "", "", "c", 2, "empty"),
                    (1, None, "bob", "c", 2, "user"), (1, None, "alice", "d", 2, "client"),
                    (1, "192.0.2.1", "alice", None, 2, "address"),
                    (1, "192.0.2.1", "$all", "d", 2, "everyone"))
        self.start(acl_query=query.replace("$${", "${"))
        alice = self.connect(client_id="c")
        for allowed, topic in [(False, "all/secret"), (True, "all/1"), (False, "read"),
                               (True, "write/c"), (True, "local"), (False, "other"),
                               (True, "both"), (True, "empty"), (False, "user"),
                               (False, "client"), (False, "address"), (True, "everyone")]:
            self.assertEqual(self.may_publish(alice, topic), allowed, topic)
        self.assertTrue(self.may_subscribe(alice, "read"))

    def test_a_wrong_query_is_an_outage(self):
        self.start()
        for query, message in [("SELECT * FROM missing", "(SQLSTATE 42P01)"),
                               ("SELECT 1 AS hash", "has no column password_hash"),
                               ("SELECT 1; SELECT 2", "(SQLSTATE 42601)"),
                               ("COPY mqtt_user TO STDOUT", "PGRES_COPY_OUT"),
                               # The error follows a row that would match.
                               ("SELECT password_hash, salt, 1 / (2 - generate_series(1, 2)) "
                                "FROM mqtt_user", "(SQLSTATE 22012)")]:
            self.reload(auth_query=query)
            self.assertEqual(self.login(), UNAVAILABLE, query)
            self.assertIn(message, self.log())

    def test_no_password_is_logged_or_shown(self):
        self.start(password=None, connection=self.server.connection + " password=wrong-4711")
        self.assertEqual(self.login("alice", "client-4711"), UNAVAILABLE)
        self.assertIn("password authentication failed", self.log())
        self.reload(self.plugin(password="option-4711") + ["log_type all"])
        self.assertEqual(self.login("alice", "client-4711"), UNAVAILABLE)
        shown = self.log()
        for route in ("configs", "listeners", "nodes", "alarms", "authentication"):
            shown += json.dumps(self.node.api("/api/v5/" + route)[1])
        self.assertNotIn("-4711", shown)

    def test_invalid_options(self):
        config = os.path.join(self.directory(), "avocet.conf")
        for options, message in [
                ({"connection": None}, "plugin_opt_connection is required"),
                ({"connection": f"postgresql://u:{PASSWORD}@127.0.0.1/d"}, "not a valid libpq"),
                ({"connection": "connect_timeout=soon"}, "whole number of seconds"),
                ({"auth_query": None}, "plugin_opt_acl_query is required"),
                ({"acl_query": "SELECT ${topic}"}, "acl_query: unknown placeholder ${topic}"),
                ({"auth_query": "SELECT '%u'"}, "placeholder of EMQX 4"),
                ({"password_hash_algorithm": "crc"}, "hash algorithm must be"),
                ({"password_hash_algorithm": "pbkdf2"}, "requires mac_fun"),
                ({"salt_encoding": "hex"}, "salt_encoding must be"),
                ({"max_connections": 65}, "from 1 to 64")]:
            pathlib.Path(config).write_text("\n".join(self.plugin(**options)) + "\n")
            result = subprocess.run([AVOCETD, "--config", config, "--test-config"],
                                    capture_output=True, text=True, timeout=PATIENCE_S)
            self.assertNotEqual(result.returncode, 0, options)
            self.assertIn(message, result.stderr)
            self.assertNotIn("pg secret", result.stderr)


if __name__ == "__main__":
    unittest.main()
