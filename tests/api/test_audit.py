"""The audit log names the object of a change, and routine entries do not displace it."""
import pathlib
import unittest

import system_modules  # noqa: F401
from api_case import RULES, USERS, ApiCase
from ctl import ctl

SECRET = "a password that stays secret"
ACCESS = (("/api_key", {"name": "ops", "role": "viewer"}, "name=ops role=viewer"),
          ("/users", {"username": "ann", "password": SECRET}, "username=ann"),
          ("/banned", {"as": "clientid", "who": "bad\n1"}, "as=clientid who=bad\n1"))


class AuditTest(ApiCase):
    def targets(self):
        return {entry.get("target") for entry in self.get("/audit?limit=10000")["data"]}

    def test_changes_are_named_and_kept(self):
        for path, body, _ in ACCESS:
            self.call(200, "POST", path, body)
        self.call(201, "POST", USERS, {"user_id": "alice", "password": SECRET})
        self.call(204, "POST", RULES + "/users", [{"username": n, "rules": []} for n in "ab"])
        self.call(204, "POST", "/clients/kickout/bulk", ["x", "y"])
        self.call(200, "PUT", "/configs", {"max_queued_messages": 99})
        self.assertIn("name=ops", ctl(self.node, "audit").stdout)
        for _ in range(510):
            self.call(200, "POST", "/login", {"username": "ann", "password": SECRET})
            self.call(403, "DELETE", "/clients/x", user=("ann", SECRET))
        self.node.terminate()
        self.node.start()
        self.node.wait_serving(60)
        access = {target for _, _, target in ACCESS}
        self.assertEqual(self.targets(), {*access, "user_id=alice", "username=a username=b", "x y",
                                          "max_queued_messages", None})
        log = pathlib.Path(self.node.log).read_text()
        self.assertIn('target="username=ann"', log)
        self.assertNotIn(SECRET, log + str(self.get("/audit?limit=10000")))

        for _ in range(510):
            self.call(204, "DELETE", "/alarms")
        self.assertEqual(self.targets(), {*access, None})


if __name__ == "__main__":
    unittest.main()
