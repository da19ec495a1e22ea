"""Compares the reference pages and the OpenAPI document with the product."""
import re
import subprocess
import sys
import unittest

import system_modules  # noqa: F401
from api_case import ApiCase, send
from manual import ROOT


def in_source(pattern, *globs):
    return {match for glob in globs for path in ROOT.glob(glob)
            for match in re.findall(pattern, path.read_text())}


class PageTest(unittest.TestCase):
    def assert_listed(self, page, names):
        self.assertGreater(len(names), 5)
        text = (ROOT / "docs/reference" / page).read_text()
        self.assertEqual([name for name in names if name not in text], [])

    def test_the_routes_are_up_to_date(self):
        subprocess.run([sys.executable, ROOT / "deploy/man/generate_http_routes.py", "--check"],
                       check=True, timeout=60)

    def test_the_options_and_keywords_are_up_to_date(self):
        subprocess.run([sys.executable, ROOT / "deploy/man/generate_reference.py", "--check"],
                       check=True, timeout=60)

    def test_each_option_of_a_bridge_is_listed(self):
        """The table of options has only the patterns bridge_* and local_*."""
        names = in_source(r'\{"([\w.]+)", \.', "broker/bridge/settings.c")
        text = (ROOT / "docs/reference/options.md").read_text()
        self.assertGreater(len(names), 5)
        self.assertEqual(names - set(re.findall(r"`([\w.]+)[` ]", text)), set())

    def test_each_reason_code_of_the_broker_is_listed(self):
        codes = dict(in_source(r"(REASON_\w+) = (0x\w\w)", "broker/mqtt/reason.h"))
        used = in_source(r"REASON_\w+", "broker/session/**/*.c", "broker/replica/*.c",
                         "broker/state/commands/*.c", "broker/state/backlog/*.c")
        never_sent = {"REASON_RE_AUTHENTICATE", "REASON_SERVER_MOVED"}
        self.assert_listed("reason-codes.md",
                           [codes[name] for name in used - never_sent if name in codes])

    def test_each_special_topic_is_listed(self):
        self.assert_listed("topics.md", in_source(r'"(\$job/\w+|\$\w+)', "broker/mqtt/*.[ch]",
                                                  "broker/session/**/*.[ch]"))

    def test_each_user_property_is_listed(self):
        self.assert_listed("topics.md", in_source(
            r'"((?:job|dedup|delayed|dead-letter|stream|timeout|origin)-[a-z-]+)"',
            "broker/**/*.[ch]"))


class StatusTest(ApiCase):
    def test_requests_for_unknown_objects_get_a_listed_status(self):
        for pattern, operations in self.get("/openapi.json")["paths"].items():
            path = pattern.replace("{subscription}", "%24queue%2Fmissing")
            path = re.sub(r"{\w+}", "42", path)
            for method, operation in operations.items():
                if path == pattern and method != "get":
                    continue
                with self.subTest(f"{method} {pattern}"):
                    body = {} if "requestBody" in operation else None
                    status = send(self.node, method.upper(), self.prefix + path, body).status
                    self.assertIn(str(status), list(operation["responses"]))

    def test_publish_lists_no_subscriber_and_conflict(self):
        message = {"topic": "orders/1/paid", "payload": "x", "qos": 1}
        self.call(202, "POST", "/publish", message)
        self.call(409, "POST", "/publish", {**message, "dedup_id": "1", "delayed_cancel": "none"})
        self.assertEqual(list(self.get("/openapi.json")["paths"]["/publish"]["post"]["responses"]),
                         "200 202 400 401 403 409 413 415 503 default".split())


if __name__ == "__main__":
    unittest.main(verbosity=2)
