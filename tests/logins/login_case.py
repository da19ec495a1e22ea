"""A base class for tests of the plugin "postgresql" against a real server."""
import hashlib
import pathlib
import signal
import subprocess
import unittest

import system_modules  # noqa: F401
import mqtt
from harness import Cluster, wait_until
from testlib.postgres import PASSWORD, Postgres

TESTS = pathlib.Path(__file__).resolve().parents[1]
ACCEPTED, BAD_PASSWORD, NOT_AUTHORIZED, UNAVAILABLE, BUSY = 0, 0x86, 0x87, 0x88, 0x89
PATIENCE_S = 30

# The tables have the columns that EMQX 5 documents.
SCHEMA = """
DROP SCHEMA public CASCADE; CREATE SCHEMA public;
CREATE TABLE mqtt_user (id serial PRIMARY KEY, username text NOT NULL UNIQUE, password_hash text,
                        salt text, is_superuser boolean DEFAULT false);
CREATE TABLE mqtt_acl (id serial PRIMARY KEY, username text NOT NULL, permission text,
                       action text, topic text, qos smallint, retain smallint);
"""
AUTH_QUERY = ("SELECT password_hash, salt, is_superuser FROM mqtt_user"
              " WHERE username = ${username} LIMIT 1")
ACL_QUERY = "SELECT * FROM mqtt_acl WHERE username = ${username} ORDER BY id"


def literal(value):
    return "NULL" if value is None else "'" + str(value).replace("'", "''") + "'"


def sha256(text):
    return hashlib.sha256(text.encode()).hexdigest()


class LoginCase(unittest.TestCase):
    """One server for each class. The user "alice" has the password "secret"."""

    @classmethod
    def setUpClass(cls):
        cls.server = cls.enterClassContext(Postgres("fsync=off"))
        cls.sql = cls.server.sql

    def setUp(self):
        self.sql(SCHEMA)
        self.add_user("alice")

    def insert(self, table, *rows):
        values = ", ".join("(DEFAULT, %s)" % ", ".join(map(literal, row)) for row in rows)
        self.sql(f"INSERT INTO {table} VALUES {values}")

    def add_user(self, name, password="secret", superuser=False):
        self.insert("mqtt_user", (name, sha256("salt" + password), "salt", superuser))

    def add_rules(self, name, *rules):
        self.insert("mqtt_acl", *[(name, *rule, None, None)[:6] for rule in rules])

    def plugin(self, **options):
        """The lines of one instance. None removes a default."""
        options = {"connection": self.server.connection, "password": PASSWORD,
                   "auth_query": AUTH_QUERY, **options}
        return ["plugin postgresql"] + [
            f"plugin_opt_{name} " + str(value).replace("${", "$${")
            for name, value in options.items() if value is not None]

    def start(self, lines=None, first_line="", **options):
        self.cluster = Cluster(workers=2, options=lines or self.plugin(**options))
        self.node, = self.cluster.nodes
        config = pathlib.Path(self.node.config)
        config.write_text(f"{first_line}\n{config.read_text()}")
        self.enterContext(self.cluster)

    def log(self):
        return pathlib.Path(self.node.log).read_text(errors="replace")

    def reload(self, lines=None, **options):
        before = self.node.log_count("configuration reloaded")
        self.cluster.options = lines or self.plugin(**options)
        self.node.write_config(self.cluster.nodes)
        self.node.process.send_signal(signal.SIGHUP)
        wait_until(lambda: self.node.log_count("configuration reloaded") > before, PATIENCE_S,
                   "the reload")

    def metric(self, name):
        text = self.node.api("/api/v5/prometheus/stats")[1]
        prefix = "avocet_plugin_postgresql_" + name
        return sum(int(line.split()[-1]) for line in text.splitlines() if line.startswith(prefix))

    def send_login(self, name="alice", password="secret", client_id="", port=None):
        """Does not wait for CONNACK."""
        client = mqtt.Client(port or self.node.mqtt, version=5, connect=False, timeout=PATIENCE_S)
        self.addCleanup(client.close)
        flags = 2 | (0x80 if name is not None else 0) | (0x40 if password is not None else 0)
        fields = [mqtt.text(field) for field in (client_id, name, password) if field is not None]
        client.send(mqtt.packet(
            mqtt.CONNECT, 0, mqtt.text("MQTT") + bytes([5, flags, 0, 0, 0]) + b"".join(fields)))
        return client

    def login(self, *arguments, **options):
        """Returns the reason code."""
        return self.send_login(*arguments, **options).expect(mqtt.CONNACK).reason

    def connect(self, *arguments, **options):
        client = self.send_login(*arguments, **options)
        self.assertEqual(client.expect(mqtt.CONNACK).reason, ACCEPTED)
        return client

    def may_publish(self, client, topic, qos=1, retain=False):
        reason = client.publish(topic, "", qos, retain).reason
        self.assertIn(reason, (0, 0x10, NOT_AUTHORIZED))
        return reason != NOT_AUTHORIZED

    def may_subscribe(self, client, topic, qos=0):
        reason, = client.subscribe(topic, qos)
        self.assertIn(reason, (qos, NOT_AUTHORIZED))
        if reason == qos:
            client.unsubscribe(topic)
        return reason == qos

    def lock(self, table):
        """Returns a function that releases the lock."""
        holder = self.enterContext(subprocess.Popen(
            self.server.psql(), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        print(f"BEGIN; LOCK {table}; SELECT 'locked';", file=holder.stdin, flush=True)
        self.assertEqual(holder.stdout.readline(), "locked\n")
        return holder.communicate

    def wait_for_blocked(self, count):
        query = "SELECT count(*) FROM pg_locks WHERE NOT granted"
        wait_until(lambda: self.sql(query) == [str(count)], PATIENCE_S, f"{count} blocked")
