"""A list in a plugin's options takes effect, or its line gets a warning."""
import subprocess
import tempfile
import unittest

import system_modules  # noqa: F401
import mqtt
from harness import AVOCETD, Cluster


def warnings(plugin, *options):
    with tempfile.NamedTemporaryFile("w") as file:
        print(f"plugin {plugin}", *options, sep="\nplugin_opt_", file=file, flush=True)
        done = subprocess.run([AVOCETD, "--config", file.name, "--test-config"],
                              capture_output=True, text=True, timeout=60)
    return [line for line in done.stderr.splitlines() if "warning: plugin_opt_" in line]


class PluginListTest(unittest.TestCase):
    def test_a_line_that_does_not_take_effect_as_written_is_named(self):
        for plugin, good, bad, text in [
                ("webhook", "topic a/#", "topic a/#,b/#", "repeat the line"),
                ("webhook", "topic a/#", "topic a/b c/d", "repeat the line"),
                ("webhook", "topic a/#", 'topic ["a/b"]', "repeat the line"),
                ("webhook", "topic a/#", "topic a#", "invalid topic filter"),
                ("webhook", "header A: b, c", "header Authorization=s3cret", "NAME: VALUE"),
                ("http", "header A: %u", 'header {"A": "s3cret"}', "NAME: VALUE"),
                ("auto-subscribe", "topic a/%c qos=1", "topic a,b qos=1", "repeat the line"),
                ("auto-subscribe", "topic $queue/a", "topic a/#/b", "invalid topic filter"),
                ("rewrite", "rule all a/# a{1,2} b", "rule all a/#,b/# a b", "repeat the line"),
                ("http", "header A: %c", "header A: $${clientid}", "write %c or %u"),
                ("jwt", "claim sub %u", "claim sub $${username}", "write %c or %u"),
                ("jwt", "claim aud a", 'claim aud ["a", "b"]', "repeat the line")]:
            with self.subTest(bad):
                warning, = warnings(plugin, good, good, bad)
                self.assertRegex(warning, f":4: warning: plugin_opt_{bad.split()[0]} .*{text}")
                self.assertNotIn("s3cret", warning)

    def test_a_repeated_option_that_is_not_a_list(self):
        warning, = warnings("acl-file", "file a", "file b")
        self.assertIn("the last value is used", warning)
        self.assertEqual(warnings("/nonexistent/own.so", "file a", "file b"), [])

    def test_flags_of_an_automatic_subscription(self):
        with Cluster(options=["plugin auto-subscribe", "plugin_opt_topic tab\tqos=1",
                              "plugin_opt_topic twice qos=2 qos=1"]) as cluster:
            reader, writer = (mqtt.Client(cluster.nodes[0].mqtt, name) for name in "rw")
            self.addCleanup(reader.close)
            self.addCleanup(writer.close)
            reader.subscribe("ready")
            for topic in "tab", "twice":
                with self.subTest(topic):
                    writer.publish(topic, "x", 1, wait=False)
                    message = reader.message()
                    self.assertEqual((message.topic, message.qos), (topic, 1))


if __name__ == "__main__":
    unittest.main()
