"""A base class for tests that send raw HTTP requests to a cluster."""
import base64
import collections
import http.client
import json
import unittest

from harness import Cluster, PASSWORD

USERS = "/authentication/password_based:built_in_database/users"
RULES = "/authorization/sources/built_in_database/rules"

Response = collections.namedtuple("Response", "status body warnings headers")


def send(node, method, path, body=None, user=("admin", PASSWORD),
         content_type="application/json", proxy=None):
    """Sends `body` as it is if it is bytes, otherwise as JSON."""
    headers = {}
    if user is not None:
        headers["Authorization"] = "Basic " + base64.b64encode(":".join(user).encode()).decode()
    if body is not None:
        headers["Content-Type"] = content_type
        body = body if isinstance(body, bytes) else json.dumps(body).encode()
    if proxy is None:
        connection = http.client.HTTPConnection(node.host, node.http, timeout=60)
    else:
        connection, path = proxy.connect(), proxy.prefix + path
    try:
        connection.request(method, path, body, headers)
        reply = connection.getresponse()
        text = reply.read()
    finally:
        connection.close()
    is_json = reply.headers["Content-Type"] == "application/json"
    return Response(reply.status, json.loads(text) if is_json else text.decode(),
                    reply.headers.get_all("Avocet-Warning", []), reply.headers)


class ApiCase(unittest.TestCase):
    """One cluster per class. Requests go to a follower, if there is one."""
    node_count = 1
    options = ()
    prefix = "/api/v5"
    proxy = None  # an nginx.Nginx that gets the requests instead

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(cls.node_count, options=cls.options).__enter__()
        cls.addClassCleanup(cls.cluster.__exit__, None, None, None)
        cls.nodes = cls.cluster.nodes
        cls.node = (cls.cluster.followers() or cls.nodes)[0]

    def run(self, result=None):
        """Prints the end of the nodes' logs if the test fails."""
        result = result or self.defaultTestResult()
        before = len(result.failures) + len(result.errors)
        super().run(result)
        if len(result.failures) + len(result.errors) > before and hasattr(self, "cluster"):
            self.cluster.print_logs()
        return result

    def call(self, status, method, path, body=None, **options):
        response = send(self.node, method, self.prefix + path, body, proxy=self.proxy, **options)
        self.assertEqual(response.status, status, f"{method} {path}: {response.body}")
        return response

    def get(self, path):
        return self.call(200, "GET", path).body

    def refused(self, text, method, path, body=None, status=400, **options):
        self.assertIn(text, self.call(status, method, path, body, **options).body["message"])
