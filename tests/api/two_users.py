"""A base class for tests with two ordinary MQTT users: "a" may use a/#, and "b" may use b/#.
Both may use common/#. On a cluster, each of them connects to a node of its own."""
import hashlib
import itertools

import system_modules  # noqa: F401
import mqtt
from api_case import RULES, USERS, ApiCase
from harness import wait_until

NOT_AUTHORIZED = 0x87
PASSWORD = "secret"
IMPORT_USERS = "/authentication/password_based:built_in_database/import_users?type=hash"

serial = itertools.count()


def allow(*filters):
    return [{"permission": "allow", "action": "all", "topic": f} for f in filters]


class TwoUsersCase(ApiCase):
    options = ("user_database true",)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        case = cls()
        for user in ("a", "b"):
            case.add_user(user)

    def setUp(self):
        self.name = f"t{next(serial)}"  # for client ids, topics and groups

    def add_user(self, user):
        """Imports a fast hash, because the tests log in hundreds of times."""
        digest = hashlib.sha256(("salt" + PASSWORD).encode()).hexdigest()
        self.call(200, "POST", IMPORT_USERS,
                  [{"user_id": user, "password_hash": digest, "salt": "salt"}])
        self.permit(user, user + "/#", "common/#")

    def permit(self, user, *filters):
        """Replaces the user's rules, and waits until every node has them."""
        path = f"{RULES}/users/{user}"
        self.call(204, "PUT", path, {"username": user, "rules": allow(*filters)})
        self.settle()

    def settle(self):
        """A read on a node waits until that node has applied what is committed."""
        for node in self.nodes:
            self.assertEqual(node.api(self.prefix + USERS)[0], 200)

    def connect(self, user, client_id=None, node=None, version=5, **options):
        node = node or self.nodes[{"a": 0, "b": 1}.get(user, 2) % len(self.nodes)]
        client = mqtt.Client(node.mqtt, client_id or f"c{next(serial)}", version=version,
                             username=user, password=user and PASSWORD, **options)
        self.addCleanup(client.close)
        return client

    def resume(self, user, client_id, **options):
        return self.connect(user, client_id, clean=False, expiry=300, **options)

    def leave(self, client, client_id):
        client.disconnect()
        self.node.wait_offline(client_id, 10)

    def post(self, topic, payload, qos=1, status=200, user=None, **fields):
        """Publishes through the HTTP API, which needs no MQTT permission."""
        body = dict(topic=topic, payload=payload, qos=qos, **fields)
        return self.call(status, "POST", "/publish", body, **({"user": user} if user else {}))

    def received(self, client):
        """The payloads that arrive before a marker, which takes the same way as they do."""
        marker = f"common/marker/{next(serial)}"
        self.assertEqual(client.subscribe(marker, 1), [1])
        self.post(marker, "marker")
        payloads = []
        while True:
            message = client.message()
            self.assertIsNotNone(message, f"no marker after {payloads}")
            if message.topic == marker:
                return payloads
            payloads.append(message.payload.decode())

    def wait_for(self, condition, what):
        return wait_until(condition, 15, what)
