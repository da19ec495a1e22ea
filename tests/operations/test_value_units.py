"""Groups, sinks and plugins read durations, sizes and switches as other options do."""
import pathlib
import subprocess
import unittest

import system_modules  # noqa: F401
from api_case import ApiCase
from ctl import ctl
from harness import AVOCETD, wait_until

URL = "http://127.0.0.1:1/"  # no message matches, so it is never requested


class UnitsTest(ApiCase):
    options = ("shared_group $queue/jobs ack_timeout_s=1m max_bytes=64MB fair=True",
               "sink file", "sink_opt_type http", "sink_opt_filter none", "sink_opt_url " + URL,
               "sink_opt_timeout_s 1m", "sink_opt_retry_max_ms 20s")

    def stored(self, path):
        wait_until(lambda: self.node.api(self.prefix + path)[0] == 200, 30, path)
        return self.get(path)

    def test_a_group_line(self):
        policy = self.stored("/shared_groups/%24queue%2Fjobs")["policy"]
        self.assertEqual([policy[name] for name in ("ack_timeout_s", "max_bytes", "fair")],
                         [60, 64_000_000, True])

    def test_a_plugin_option_is_converted_before_its_range_is_checked(self):
        file = pathlib.Path(self.cluster.dir, "plugin.conf")
        for timeout, status in ("1m", 0), ("60000", 0), ("61s", 3):
            file.write_text(f"plugin webhook\nplugin_opt_url {URL}\n"
                            f"plugin_opt_timeout {timeout}\nplugin_opt_max_queued_bytes 1MB\n")
            done = subprocess.run([AVOCETD, "--config", file, "--test-config"],
                                  capture_output=True, text=True, check=False, timeout=60)
            self.assertEqual(done.returncode, status, done.stderr)
        self.assertIn("from 10 to 60000 milliseconds", done.stderr)

    def test_a_sink_from_the_file_the_command_line_and_the_api(self):
        sink = {"type": "http", "filter": "none", "url": URL,
                "timeout_s": "1m", "retry_max_ms": "20s"}
        self.call(200, "PUT", "/sinks/api", sink)
        ctl(self.node, "sinks", "set", "ctl", *map("=".join, sink.items()))
        self.refused("timeout_s", "PUT", "/sinks/api", dict(sink, timeout_s="1500ms"))
        for name in "file", "ctl", "api":
            shown = self.stored("/sinks/" + name)
            self.assertEqual((shown["timeout_s"], shown["retry_max_ms"]), (60, 20_000))
            warnings = self.call(204, "DELETE", "/sinks/" + name).warnings
            self.assertEqual("a reload creates it again" in str(warnings), name == "file")


if __name__ == "__main__":
    unittest.main(verbosity=2)
