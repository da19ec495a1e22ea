"""Third-party tools that read the OpenAPI document: a TypeScript generator, and Schemathesis."""
import json
import os
import pathlib
import shutil
import subprocess
import unittest

import system_modules  # noqa: F401
import pypi
import tier
from harness import Cluster, PASSWORD, free_ports, wait_until
from webserver import WebServer
from testlib.jvm import ROOT, outdated, run
from testlib.nginx import Nginx
from testlib.route_samples import Samples

SOURCES = pathlib.Path(__file__).resolve().with_name("openapi")
CHECKS = "status_code_conformance,content_type_conformance,response_schema_conformance"


class OpenApiTest(unittest.TestCase):
    def setUp(self):
        self.web = WebServer(lambda request: (200, b""))
        self.addCleanup(self.web.stop)

    def test_a_generated_typescript_client_runs_the_guides(self):
        folder = ROOT / "build/generated-client"
        with outdated(folder, SOURCES / "package-lock.json") as stale:
            shutil.copytree(SOURCES, folder, dirs_exist_ok=True)
            if stale:
                run("npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund", cwd=folder)
        proxy = self.enterContext(Nginx())
        proxy.start(self.enterContext(Cluster(3, options=proxy.options)).nodes)
        env = {"PATH": f"{folder}/node_modules/.bin:{os.environ['PATH']}", **proxy.env,
               "NODE_EXTRA_CA_CERTS": proxy.ca, "AVOCET_ADMIN_PASSWORD": PASSWORD,
               "SINK_URL": self.web.url("/")}
        for command in (f"openapi-typescript {proxy.url}/api/v5/openapi.json --output avocet.d.ts",
                        "tsc --strict --module nodenext --target es2022 guides.ts",
                        "node guides.js"):
            run(*command.split(), cwd=folder, env=env)
        wait_until(lambda: self.web.seen, 60, "the sink delivers")

    def test_schemathesis(self):
        program = pypi.program("schemathesis", SOURCES / "requirements.txt", "schemathesis")
        node, = self.enterContext(Cluster()).nodes
        samples = Samples(node, self.web.url("/"))
        self.addCleanup(samples.close)
        samples.create()
        _, document = node.api("/api/v5/openapi.json")
        for methods in document["paths"].values():
            for operation in methods.values():
                del operation["responses"]["default"]  # It would permit any status.
        pathlib.Path(node.dir, "openapi.json").write_text(json.dumps(document))
        pathlib.Path(node.dir, "schemathesis.toml").write_text(
            "[phases.coverage]\nunexpected-methods = []\n")
        sink = document["components"]["schemas"]["SinkDefinition"]
        setup = {"seed": tier.SEED, "values": samples.values, "url": self.web.url("/"),
                 "address": f"127.0.0.1:{free_ports(1)[0]}",
                 "sink_fields": list(sink["properties"])}
        env = {"PYTHONPATH": str(SOURCES), "SCHEMATHESIS_HOOKS": "hooks",
               "AVOCET_SAMPLES": json.dumps(setup)}
        # Unlike a password, a token outlasts the failed logins that Schemathesis causes.
        _, login = node.api("/api/v5/login", "POST", {"username": "admin", "password": PASSWORD})
        for method in ("GET", "PUT", "POST", "DELETE"):
            done = subprocess.run(
                [program, "run", "openapi.json", "--url", f"http://127.0.0.1:{node.http}/api/v5",
                 "--header", f"Authorization: Bearer {login['token']}", "--checks", CHECKS,
                 "--include-method", method, "--exclude-path", "/logout", "--seed", str(tier.SEED),
                 "--phases", "examples,coverage,fuzzing", "--max-examples", "20", "--no-shrink",
                 "--suppress-health-check", "all", "--request-timeout", "60", "--warnings", "off"],
                cwd=node.dir, env=env, timeout=1500)
            with self.subTest(method):
                self.assertEqual(done.returncode, 0)
        succeeded = set(pathlib.Path(node.dir, "succeeded").read_text().splitlines())
        self.assertIn("GET /shared_groups/{subscription}/messages", succeeded)
        self.assertGreater(len(succeeded), 100, "most requests must get past validation")
        self.assertEqual(node.terminate(), 0)


if __name__ == "__main__":
    unittest.main()
