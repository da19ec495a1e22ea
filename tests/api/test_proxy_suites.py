"""Other suites of the API, sent through nginx to three nodes in turn.

Before each test, a node is killed and started again.
"""
import importlib
import unittest

import system_modules  # noqa: F401
from api_case import ApiCase
from testlib.nginx import Nginx

SUITES = ("admin_requests", "admin_emqx", "admin_policies", "admin_queues", "admin_timeouts",
          "delayed_search")


class ThroughProxy:
    node_count = 3

    @classmethod
    def setUpClass(cls):
        cls.proxy = cls.enterClassContext(Nginx())
        cls.options = [*cls.proxy.options, *cls.options]
        super().setUpClass()
        cls.proxy.start(cls.nodes)

    def setUp(self):
        node = next(node for node in self.cluster.followers() if node is not self.node)
        node.kill()
        node.start()
        node.wait_serving(60)
        super().setUp()


def load_tests(loader, tests, pattern):
    for suite in SUITES:
        for name, case in vars(importlib.import_module("test_" + suite)).items():
            if isinstance(case, type) and issubclass(case, ApiCase):
                tests.addTests(loader.loadTestsFromTestCase(type(name, (ThroughProxy, case), {})))
    return tests


if __name__ == "__main__":
    unittest.main()
