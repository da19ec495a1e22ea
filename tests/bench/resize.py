#!/usr/bin/env python3
"""Resizes a cluster under a fixed rate of durable messages: from 1 to 3 to 5 to 3 voters, then six
replicas are added. Half of the messages are QoS 1 and half QoS 2. Clients move to the new nodes.

Exits with 1 if an acknowledged message is lost or out of order, or if QoS 2 arrives twice.
AVOCETD names the program (default: preset release)."""
import argparse
import contextlib
import os
import socket
import subprocess
import sys
import time

import brokers
import harness
from audit import Audit


class Cluster(harness.Cluster):
    node = brokers.Node
    workers = 1

    def __init__(self):
        super().__init__(1)
        self.clustered = True
        self.members = list(self.nodes)
        self.nodes[0].write_config(self.members)

    def grow(self, count, replica=False):
        """Extends the member list and starts the new nodes."""
        for _ in range(count):
            node = self.node(self, len(self.nodes) + 1, harness.free_ports(3))
            node.replica = replica
            self.nodes.append(node)
            self.members.append(node)
        for node in self.members:
            node.write_config(self.members)
        for node in self.members[-count:]:
            node.start()
        for node in self.members[-count:]:
            node.wait_serving(120)

    def shrink(self, count):
        """Removes the oldest nodes, one of which leads unless there was an election."""
        for _ in range(count):
            node = self.members.pop(0)
            env = dict(os.environ, AVOCET_ADMIN_PASSWORD=harness.PASSWORD,
                       AVOCET_URL="http://127.0.0.1:%d" % self.members[0].http)
            subprocess.run([os.path.join(os.path.dirname(brokers.AVOCETD), "avocetctl"),
                            "cluster", "leave", str(node.number)],
                           env=env, check=True, timeout=60, stdout=subprocess.DEVNULL)
            node.terminate()

    def is_complete(self):
        """Whether the cluster consists of the listed nodes, all live and in their roles."""
        status = self.members[0].api("/api/v5/cluster", timeout=30)[1]
        return {(m["id"], m["voter"], m["live"]) for m in status["members"]} == {
            (node.number, not node.replica, True) for node in self.members}


def acknowledged(audit):
    return sum(len(publisher.acked) for publisher in audit.publishers)


def redistribute(audit, nodes):
    """Drops every connection; each client reconnects to one of these nodes."""
    audit.ports = [node.mqtt for node in nodes]
    for thread in audit.publishers + audit.subscribers:
        with contextlib.suppress(OSError):
            thread.client.sock.shutdown(socket.SHUT_RDWR)


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rate", type=int, default=2000, help="messages/s (default: %(default)s)")
    parser.add_argument("--seconds", type=int, default=10,
                        help="of load at each size (default: %(default)s)")
    args = parser.parse_args()

    with Cluster() as cluster:
        audit = Audit([cluster.nodes[0].mqtt], qos1=8, qos2=8, subscribers=1, rate=args.rate,
                      window=32)
        audit.start()
        time.sleep(args.seconds)
        print("| nodes | seconds to resize | acknowledged msg/s |\n|---|---|---|")
        for title, change in [("1 to 3", lambda: cluster.grow(2)),
                              ("3 to 5", lambda: cluster.grow(2)),
                              ("5 to 3", lambda: cluster.shrink(2)),
                              ("3 to 3 + 6", lambda: cluster.grow(6, replica=True))]:
            began, before = time.monotonic(), acknowledged(audit)
            change()
            harness.wait_until(cluster.is_complete, 60, "all nodes are live after " + title)
            took = time.monotonic() - began
            redistribute(audit, cluster.members)
            time.sleep(args.seconds)
            rate = (acknowledged(audit) - before) / (time.monotonic() - began)
            print("| %s | %.1f | %.0f |" % (title, took, rate), flush=True)
        account = audit.finish(180)
    print(", ".join("%s %s" % item for item in account.items()))
    return any(account[what] for what in ("lost", "unfinished", "doubled_qos2", "out_of_order"))


if __name__ == "__main__":
    sys.exit(main())
