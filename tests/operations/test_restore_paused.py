"""A restored copy must not call the original's sinks and bridges unnoticed."""
import json
import os
import select
import shutil
import socket
import unittest

import system_modules  # noqa: F401
import mqtt
from ctl import ctl
from harness import Cluster, wait_until


class RestoreTest(unittest.TestCase):
    def listen(self):
        server = socket.create_server(("127.0.0.1", 0))
        self.addCleanup(server.close)
        return server

    def restore(self, node, backup, *options):
        shutil.rmtree(os.path.join(node.dir, "data"))
        return ctl(None, "restore", "--config", node.config, backup, *options)

    def test_restore_warns_of_sinks_and_bridges_and_can_pause_them(self):
        destination, remote = self.listen(), self.listen()

        def called(seconds):
            return select.select([destination, remote], [], [], seconds)[0]

        with Cluster(1) as cluster:
            node = cluster.nodes[0]
            backup = os.path.join(cluster.dir, "backup")
            ctl(node, "sinks", "set", "shop", "type=http", "filter=orders/#",
                "url=http://127.0.0.1:%d/" % destination.getsockname()[1])
            ctl(node, "backup", backup)
            node.terminate()
            cluster.options += ["connection north", "topic orders/# out 1",
                                "address 127.0.0.1:%d" % remote.getsockname()[1]]
            node.write_config(cluster.nodes)

            self.assertRegex(self.restore(node, backup).stderr,
                             r"(?s)warning.*unfreeze.*sink shop.*bridge north")
            paused = self.restore(node, backup, "--paused")
            self.assertEqual(paused.stderr, "")
            self.assertRegex(paused.stdout, r"(?s)sinks resume shop.*bridges resume")
            cluster.start()
            mqtt.Client(node.mqtt).publish("orders/1", "x", qos=1)
            wait_until(lambda: "bridges resume" in node.tail(), 30, "the bridge reports its pause")

            # The pause is part of the state, so the next backup has it too.
            ctl(node, "backup", "--force", backup)
            node.terminate()
            self.assertEqual(self.restore(node, backup).stderr, "")
            cluster.start()
            status = json.loads(ctl(node, "sinks", "show", "shop", "--json").stdout)["status"]
            self.assertEqual((status["state"], status["backlog"]), ("paused", 1))
            node.unfreeze()
            self.assertEqual(called(1), [])

            ctl(node, "bridges", "resume")
            self.assertEqual(called(30), [remote])
            ctl(node, "sinks", "resume", "shop")
            wait_until(lambda: destination in called(0), 30, "the sink delivers")
            destination.close()
            remote.close()


if __name__ == "__main__":
    unittest.main()
