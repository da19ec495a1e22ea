"""A refusal names its cause, and a misspelt tenant does not pass silently."""
import unittest

import system_modules  # noqa: F401
import mqtt
from api_case import ApiCase
from testlib.teams import connect


class AnswerTest(ApiCase):
    def test_each_refusal_of_a_burst_names_the_tenant(self):
        self.call(200, "PUT", "/tenants/fleet", {"users": ["dev"], "max_sessions": 1})
        clients = [connect(self.node, "dev", connect=False) for _ in range(20)]
        # MQTT 5 with a user name, no keepalive, and a session expiry of 65,536 s.
        header = mqtt.text("MQTT") + b"\x05\x80\0\0\x05\x11\0\x01\0\0"
        for n, client in enumerate(clients):
            client.send(mqtt.packet(mqtt.CONNECT, 0, header + mqtt.text(str(n)) + mqtt.text("dev")))
        answers = [client.expect(mqtt.CONNACK).body for client in clients]
        self.assertEqual(sum(b'"fleet" is at its max_sessions' in a for a in answers), 19, answers)

    def test_a_misspelt_tenant_is_reported(self):
        self.call(200, "PUT", "/tenants/shop", {"users": ["till"]})
        group = "/shared_groups/%24queue%2Forders"
        for name, count in (("shop", 0), ("shpo", 1)):
            for answer in (self.call(200, "DELETE", f"/tenants/{name}/sessions"),
                           self.call(200, "DELETE", f"/tenants/{name}/groups?dry_run=true"),
                           self.call(200, "PUT", group, {"tenant": name})):
                self.assertEqual([name in text for text in answer.warnings], [True] * count)
        self.refused("declared tenant", "POST", "/api_key",
                     {"name": "k", "role": "viewer", "tenant": "shpo"})

    def test_patch_and_options_get_the_supported_methods(self):
        for method in ("PATCH", "OPTIONS"):
            self.refused("supports GET, PUT, DELETE", method, "/tenants/shop", {}, status=405)
            self.refused("no endpoint", method, "/nothing", {}, status=404)


if __name__ == "__main__":
    unittest.main()
