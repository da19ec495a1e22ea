"""Three nodes with the package's configuration and the test clock."""
import contextlib
import itertools
import os
import pathlib
import subprocess

import system_modules  # noqa: F401
import harness
import mqtt
from testlib.clock import PATIENCE_S, Clock, preloaded
from testlib.shop_case import package_options
from testlib.stored_state import call, group_path


class Deployment(harness.Cluster):
    def __init__(self, program=None, options=()):
        super().__init__(3, workers=2, options=[*package_options(), *options])
        self.clock = Clock(self)
        self.turns = itertools.count()
        for node in self.nodes:
            self.install(node, program)

    @staticmethod
    def install(node, program=None):
        """The node starts `program` from now on, or by default this build."""
        node.program = program
        node.env["LD_PRELOAD"] = preloaded(program)

    def any_node(self):
        """What a load balancer would choose."""
        running = [node for node in self.nodes if node.alive()]
        return running[next(self.turns) % len(running)]

    def connect(self, client_id="", version=5, **options):
        client = mqtt.Client(self.any_node().mqtt, client_id, version=version, keepalive=0,
                             timeout=PATIENCE_S, **options)
        assert client.connack.reason == 0, client.connack
        return client

    @contextlib.contextmanager
    def connection(self, client_id="", **options):
        with contextlib.closing(self.connect(client_id, **options)) as client:
            yield client
            client.disconnect()

    def get(self, path):
        return call(self.any_node(), "GET", path)

    def group(self, subscription):
        """Empty if the group does not exist."""
        status, body = self.any_node().api("/api/v5/" + group_path(subscription))
        assert status in (200, 404), body
        return body if status == 200 else {}

    def alarms(self, active=True):
        """By name."""
        rows = self.get(f"alarms?limit=1000&activated={str(active).lower()}")["data"]
        # Of the nodes' rows for one alarm, a warning replaces a notice.
        rows.sort(key=lambda row: row["severity"] != "notice")
        return {row["name"]: row for row in rows}

    def shell(self, command, check=True):
        """Runs a command line as an operator who is logged in on one of the nodes."""
        node = self.any_node()
        programs = pathlib.Path(node.program or harness.AVOCETD).resolve().parent
        env = {"PATH": f"{programs}:{os.environ['PATH']}",
               "AVOCET_URL": f"http://{node.host}:{node.http}",
               "AVOCET_ADMIN_PASSWORD": harness.PASSWORD}
        done = subprocess.run(["bash", "-c", command], env=env, cwd=self.dir, text=True,
                              stdin=subprocess.DEVNULL, capture_output=True, timeout=PATIENCE_S)
        assert not check or done.returncode == 0, done
        return done
