"""Calls each route of the OpenAPI document, and compares requests and responses with it."""
import json
import subprocess
import unittest

import jsonschema

import system_modules  # noqa: F401
from api_case import ApiCase
from ctl import AVOCETCTL
from harness import PASSWORD
from webserver import WebServer
from testlib.route_samples import Samples

QUERIES = {"GET /mqtt/delayed/density": "?due_from=now&due_to=%2B2h"}


class RouteCase(ApiCase):
    def setUp(self):
        web = WebServer(lambda request: (200, b""))
        self.addCleanup(web.stop)
        self.samples = Samples(self.node, web.url("/"))
        self.addCleanup(self.samples.close)
        self.document = self.get("/openapi.json")
        self.operations = {f"{method.upper()} {pattern}": operation
                           for pattern, methods in self.document["paths"].items()
                           for method, operation in methods.items()}

    def request_of(self, route):
        method, pattern = route.split()
        needs_body = self.operations[route].get("requestBody", {}).get("required")
        return (method, self.samples.path(pattern) + QUERIES.get(route, ""),
                self.samples.bodies.get(route, {} if needs_body else None))


class AvocetctlTest(RouteCase):
    def validate(self, value, content):
        schema = {**content["application/json"]["schema"],
                  "components": self.document["components"]}
        jsonschema.Draft202012Validator(schema).validate(value)

    def check(self, route, query=""):
        """Returns whether the request has succeeded."""
        operation = self.operations[route]
        method, path, body = self.request_of(route)
        if route in self.samples.bodies:
            self.validate(body, operation["requestBody"]["content"])
        done = subprocess.run(
            [AVOCETCTL, "--url", f"http://127.0.0.1:{self.node.http}", "call", method, path + query,
             *([] if body is None else [json.dumps(body)])],
            env={"AVOCET_ADMIN_PASSWORD": PASSWORD}, capture_output=True, timeout=60)
        if done.returncode != 0:
            self.assertEqual(done.returncode, 1)
            self.assertRegex(done.stderr.decode(),
                             rf"\(HTTP ({'|'.join(operation['responses'])})\)")
            self.assertNotRegex(done.stderr, b"request rejected|no endpoint at")
            return False
        content = operation["responses"][min(operation["responses"])].get("content", {})
        if list(content) == ["application/json"]:
            self.validate(json.loads(done.stdout), content)
        elif "/download" not in route:  # The trace may still be empty.
            self.assertEqual(bool(done.stdout), bool(content))
        return True

    def test_call(self):
        succeeded = set()
        for route in {**self.samples.creations, **self.operations}:
            with self.subTest(route):
                if any(p["name"] == "dry_run" for p in self.operations[route]["parameters"]):
                    self.check(route, "?dry_run=true")
                if self.check(route):
                    succeeded.add(route)
            if route.startswith("DELETE") or route.endswith(("/drain", "/stop")):
                self.samples.create()
        self.assertEqual(self.samples.creations.keys() - succeeded, set())
        self.assertGreater(len(succeeded), 0.8 * len(self.operations))


class UnknownFieldTest(RouteCase):
    def test_no_change_ignores_a_delay_or_a_dry_run(self):
        self.samples.create()
        for route in self.operations:
            method, path, body = self.request_of(route)
            if method == "GET" or "/plugins/" in path:
                continue
            for name, value in (("delaySeconds", 60), ("dryRun", True)):
                with self.subTest(route, field=name):
                    self.refused(name, method, f"{path}?{name}={value}", body)
                    if not isinstance(body, list):
                        reply = self.call(400, method, path, {**(body or {}), name: value})
                        self.assertRegex(reply.body["message"], f"{name}|takes no request body")

    def test_a_time_out_is_not_published_at_once(self):
        self.call(200, "PUT", "/shared_groups/%24queue%2Fclose", {})
        order = {"topic": "close", "payload": "42"}
        for name, value in (("delay", 900), ("run_at", "+15m"), ("schedule", "0 3 * * *")):
            message = {**order, "qos": 1, name: value}
            self.refused(f'"{name}"', "POST", "/publish", message)
            self.refused("PUT /mqtt/delayed/names/", "POST", "/publish/bulk", [message])
            _, answer = self.node.api("/api/v4/mqtt/publish", "POST", message)
            self.assertIn(name, answer["message"])
        self.refused("did you mean qos?", "POST", "/publish", {**order, "qoss": 1})
        self.call(200, "POST", "/publish", {**order, "qos": 1, "source": "shop", "delay_s": 0})
        self.assertEqual(self.get("/shared_groups/%24queue%2Fclose")["depth"], 1)

    def test_a_listed_message_can_be_sent_back(self):
        self.samples.create()
        for path in ("/mqtt/retainer/message/jobs", "/mqtt/delayed/names/sample"):
            self.call(200, "POST", "/publish", self.get(path))
        self.call(200, "PUT", path, self.get(path))


if __name__ == "__main__":
    unittest.main()
