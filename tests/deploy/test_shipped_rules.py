"""Each way to install Avocet gives the same permissions, once it serves other hosts."""
import pathlib
import re
import unittest

import system_modules  # noqa: F401
import mqtt
from ctl import ctl
from harness import Cluster

ROOT = pathlib.Path(__file__).resolve().parents[2]
# The manifests' password file is empty at first.
ACCESS = r'(?m)^[ "]*((?:\w*allow_anonymous|user_database|acl_file|plugin\w*) [^\\\n]+)'
DENIED = 0x87


def read(*paths):
    return "".join((ROOT / path).read_text() for path in paths)


def compose():
    old, new = re.search(r"For remote clients, replace `(.*?)` with `(.*?)`",
                         read("docs/guides/install.md")).groups()
    return read("deploy/docker/cluster.conf").replace(old, new)


def container():
    default, = re.findall(r"AVOCET_ALLOW_ANONYMOUS=(\w+)", read("deploy/docker/Dockerfile"))
    text = read("deploy/docker/single.conf", "deploy/docker/conf.d/users.conf")
    return text.replace("${AVOCET_ALLOW_ANONYMOUS}", default)


class RulesTest(unittest.TestCase):
    def check(self, text):
        # The first line undoes that of the harness.
        options = ["allow_anonymous false", *re.findall(ACCESS, text)]
        node, = self.enterContext(Cluster(1, options=options)).nodes

        def connect(**login):
            client = mqtt.Client(node.mqtt, version=5, **login)
            self.addCleanup(client.close)
            return client
        ctl(node, "logins", "add", "alice", stdin="secret\n")
        ctl(node, "rules", "set", "username=alice", "allow all home/#")
        for login in {}, {"username": "bob", "password": "secret"}:
            self.assertNotEqual(connect(**login).connack.reason, 0)
        alice = connect(username="alice", password="secret")
        filters = ["home/#", "#", "$queue/jobs", "$SYS/#", "$stream/avocet.history"]
        self.assertEqual(alice.subscribe(filters), [0] + [DENIED] * 4)

    def test_cluster_init(self):
        self.check(read("admin/avocetctl/deploy/layout.c"))

    def test_kubernetes(self):
        self.check(read("deploy/kubernetes/avocet.yaml"))

    def test_compose(self):
        self.check(compose())

    def test_a_single_container(self):
        self.check(container())


if __name__ == "__main__":
    unittest.main()
