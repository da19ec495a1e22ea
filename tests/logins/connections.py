"""What the tests of revoked logins and permissions share."""
import signal

import system_modules  # noqa: F401
import mqtt
from harness import wait_until

NOT_AUTHORIZED = 0x87
PATIENCE_S = 30


def reload(node):
    before = node.log_count("configuration reloaded")
    node.process.send_signal(signal.SIGHUP)
    wait_until(lambda: node.log_count("configuration reloaded") > before, PATIENCE_S, "the reload")


class Connections:
    """For a TestCase with a `node`."""

    def client(self, name=None, password=None, client_id=None, **options):
        client = mqtt.Client(self.node.mqtt, client_id or name, version=5, username=name,
                             password=password, timeout=PATIENCE_S, keepalive=0, **options)
        self.addCleanup(client.close)
        return client

    def assert_disconnected(self, client):
        self.assertEqual(client.expect(mqtt.DISCONNECT).reason, NOT_AUTHORIZED)

    def assert_connected(self, *clients):
        """A disconnect can follow the answer of the same iteration, but not the next one."""
        for client in clients * 2:
            client.ping()
