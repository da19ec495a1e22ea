"""Mosquitto and Avocet as the site that runs a bridge, with one interface."""
from harness import Cluster
from test_bridge import Mosquitto


def mosquitto(*lines):
    """Its queues have no limit, so that the comparison is not about those."""
    broker = Mosquitto()
    broker.stop()
    with open(broker.config, "a") as file:
        file.write("\n".join(["max_queued_messages 0", "set_tcp_nodelay true", *lines, ""]))
    broker.start()
    return broker


class Avocet:
    def __init__(self, *lines, program=None):
        self.cluster = Cluster(1, options=lines)
        self.node = self.cluster.nodes[0]
        self.node.program = program
        self.port = self.node.mqtt
        self.cluster.__enter__()

    def close(self):
        self.cluster.__exit__(None, None, None)
