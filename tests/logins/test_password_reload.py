"""A reload of password_file ends the connections of removed users and of old passwords."""
import base64
import hashlib
import hmac
import os
import pathlib
import tempfile
import unittest

import system_modules  # noqa: F401
import mqtt
from connections import PATIENCE_S, Connections, reload
from harness import Cluster, wait_until
from test_resources import alarms

ALARM = "access_unenforced/password_file"
NAMES = "ann", "bob", "cat", "dan"


def b64(data):
    return base64.b64encode(data).decode()


def entry(password="secret"):
    salt = os.urandom(12)
    return f"$6${b64(salt)}${b64(hashlib.sha512(password.encode() + salt).digest())}"


class ReloadTest(Connections, unittest.TestCase):
    def setUp(self):
        self.file = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "passwd")
        self.users = {name: entry() for name in NAMES}
        self.write()
        self.node, = self.enterContext(Cluster(1, workers=2, options=[
            "user_database true", f"password_file {self.file}",
            "allow_anonymous true"])).nodes
        self.ann, self.bob, self.cat, self.dan = (self.client(name, "secret") for name in NAMES)

    def write(self, more=""):
        lines = [f"{name}:{text}\n" for name, text in self.users.items()]
        self.file.write_text("".join(lines) + more)

    def apply(self, more=""):
        self.write(more)
        reload(self.node)

    def await_alarm(self):
        wait_until(lambda: ALARM in alarms(self.node), PATIENCE_S, "the alarm")

    def test_only_the_revoked_logins_of_the_file_end(self):
        self.assertEqual(self.node.api(
            "/api/v5/authentication/password_based:built_in_database/users", "POST",
            {"user_id": "ann", "password": "from the database"})[0], 201)
        others = self.client("ann", "from the database", "ann-2"), self.client(client_id="nobody")
        del self.users["ann"]
        self.users["bob"] = entry("new")
        self.apply()
        self.assert_disconnected(self.ann)
        self.assert_disconnected(self.bob)
        bob = self.client("bob", "new")
        self.apply()
        self.assert_connected(bob, self.cat, self.dan, *others)
        self.assertEqual(self.node.log_count("disconnected;"), 0)

    def test_a_faulty_file_ends_nothing_until_it_is_corrected(self):
        self.file.write_text("")
        reload(self.node)
        self.assert_connected(self.ann, self.bob, self.cat, self.dan)
        self.assertNotEqual(self.client("cat", "secret", "cat-2").connack.reason, 0)
        self.await_alarm()
        del self.users["ann"]
        self.users["bob"] = entry("new")
        self.apply("no colon\n")
        bob = self.client("bob", "new", "bob-2")
        self.assert_connected(self.ann, self.bob)
        self.assertEqual(self.node.log_count("so no client is disconnected"), 2)
        self.apply()
        self.assert_disconnected(self.ann)
        self.assert_disconnected(self.bob)
        self.assert_connected(bob, self.cat, self.dan)

    def test_a_rehashed_file_ends_only_removed_users(self):
        self.users = {name: entry() for name in NAMES[1:]}
        self.apply()
        self.assert_disconnected(self.ann)
        self.await_alarm()
        rehashed = self.file.read_text()
        self.file.write_text("")
        reload(self.node)
        self.file.write_text(rehashed)
        reload(self.node)
        self.assert_connected(self.bob, self.cat, self.dan)
        self.users["bob"] = entry("new")
        self.apply()
        self.assert_disconnected(self.bob)
        self.assert_connected(self.cat, self.dan)

    def test_a_login_by_scram_ends_too(self):
        salted = hashlib.pbkdf2_hmac("sha256", b"secret", b"salt" * 4, 4096)
        key, server_key = (hmac.digest(salted, text, "sha256")
                           for text in (b"Client Key", b"Server Key"))
        stored = hashlib.sha256(key).digest()
        self.users["eve"] = "$scram-sha-256$4096$" + "$".join(
            map(b64, (b"salt" * 4, stored, server_key)))
        self.apply()

        def properties(data):
            both = b"\x15" + mqtt.text("SCRAM-SHA-256") + b"\x16" + mqtt.text(data)
            return mqtt.varint(len(both)) + both

        eve = self.client(client_id="eve", connect=False)
        eve.send(mqtt.packet(mqtt.CONNECT, 0, mqtt.text("MQTT") + bytes([5, 2, 0, 0])
                             + properties("n,,n=eve,r=abc") + mqtt.text("eve")))
        body = eve.expect(mqtt.AUTH).body
        challenge = body[body.index(b"r=abc"):body.index(b",i=4096") + 7].decode()
        final = "c=biws," + challenge.split(",")[0]
        signature = hmac.digest(stored, f"n=eve,r=abc,{challenge},{final}".encode(), "sha256")
        proof = bytes(a ^ b for a, b in zip(key, signature))
        eve.send(mqtt.packet(mqtt.AUTH, 0, b"\x18" + properties(f"{final},p={b64(proof)}")))
        self.assertEqual(eve.expect(mqtt.CONNACK).reason, 0)
        self.apply()
        self.assert_connected(eve)
        del self.users["eve"]
        self.apply()
        self.assert_disconnected(eve)


if __name__ == "__main__":
    unittest.main()
