"""Follows the manual's procedures on a quickstart cluster, while a probe checks that no
acknowledged message is lost."""
import contextlib
import unittest

import system_modules  # noqa: F401
from audit import Audit
from harness import wait_until
from manual import ROOT, Quickstart, blocks, check_output, script_of

PROBE_RATE = 20  # messages a second
PATIENCE_S = 60

# Makes the shell look like one on a node that was installed from the Debian package.
PACKAGE = r"""
export AVOCET_URL=http://127.0.0.1:%(http)d
sudo() { if [ "$1" = -u ]; then shift 2; fi; "$@"; }
systemd-tmpfiles() { :; }
journalctl() { cat %(home)s/log; }
systemctl() {
    local pid
    pid=$(cat %(home)s/pid 2>/dev/null) || true
    case $1 in
    status) kill -0 "$pid" ;;
    start) deploy/quickstart.sh start %(node)d ;;
    kill) deploy/quickstart.sh kill %(node)d ;;
    stop) if kill "$pid" 2>/dev/null; then
              while grep -qsP '^State:\t[^ZX]' "/proc/$pid"/task/*/status; do sleep 0.1; done
          fi ;;
    restart) systemctl stop; systemctl start ;;
    reload) avocetd --config %(home)s/avocet.conf --test-config; kill -HUP "$pid" ;;
    *) return 2 ;;
    esac
}
avocetctl() {
    case " $* " in
    *" --config "*) command avocetctl "$@" ;;
    " compact "* | " restore "* | " salvage "* | " cluster recover "*)
        command avocetctl "$@" --config %(home)s/avocet.conf ;;
    *) command avocetctl "$@" ;;
    esac
}
"""


class Probe:
    """Publishes at QoS 1 and 2 to a persistent session, through any node that answers. Leaving
    the block fails unless the cluster serves it then, and every message has arrived in order."""

    def __init__(self, mqtt_ports):
        self.audit = Audit(mqtt_ports, qos1=1, qos2=1, subscribers=1, rate=PROBE_RATE,
                           name="probe")
        self.account = None

    def wait_for_progress(self):
        before = [(publisher, len(publisher.acked)) for publisher in self.audit.publishers]
        wait_until(lambda: all(p.error or len(p.acked) > count for p, count in before),
                   PATIENCE_S, "the probe's messages are acknowledged")

    def __enter__(self):
        self.audit.start()
        self.wait_for_progress()
        return self

    def __exit__(self, failure, *_):
        try:
            if failure is None:
                self.wait_for_progress()
                self.account = self.audit.finish(PATIENCE_S)
                for fault in ("lost", "doubled_qos2", "out_of_order", "unfinished"):
                    assert self.account[fault] == 0, self.account
        finally:
            self.audit.stopping.set()
            self.audit.drained.set()
            self.audit.deadline = 0


class RunbookCase(unittest.TestCase):
    """Gives each test a fresh quickstart cluster with a probe."""

    def setUp(self):
        stack = contextlib.ExitStack()
        self.addCleanup(stack.close)
        self.cluster = stack.enter_context(Quickstart())
        self.probe = stack.enter_context(Probe(self.cluster.mqtt_ports))

    def shell(self, commands, node=None):
        """Runs commands that must succeed, and returns their output. With a node, systemctl,
        /etc/avocet and /var/lib/avocet stand for that node and its files."""
        if node is not None:
            home = f"{self.cluster.home}/node{node}"
            commands = commands.replace("/var/lib/avocet", home + "/data")
            commands = commands.replace("/etc/avocet", home)
            commands = PACKAGE % {"home": home, "node": node, "http": 18082 + node} + commands
        status, output = self.cluster.run(commands)
        self.assertEqual(status, 0, output)
        return output

    def follow(self, page, heading=None, node=None, replace=None):
        """Runs the `sh` blocks of a page or section in one shell, and with a node also its `bash`
        blocks. `replace` maps placeholders to values. Returns the output."""
        pairs = blocks(ROOT / "docs" / page, "sh", *(["bash"] if node else []), heading=heading)
        self.assertTrue(pairs, f"no commands in {page}, {heading}")
        commands = script_of(pairs)
        for placeholder, value in (replace or {}).items():
            self.assertIn(placeholder, commands)
            commands = commands.replace(placeholder, value)
        output = self.shell(commands, node)
        check_output(pairs, output)
        return output
