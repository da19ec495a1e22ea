"""A bridge to a second broker, which records in a stream what it gets, and sometimes refuses."""
import signal

from actions import action, nodes
from harness import Cluster
from model import Bridge
from world import AREAS
from testlib.admin_api import AdminApi
from testlib.ending import GROUP

NAME = "hub"


def configure(world, lines):
    """Replaces the bridge's lines in the configuration of every node."""
    nodes.heal(world)
    cluster = world.cluster
    cluster.options = [*world.base_options, *lines]
    world.log(f"the nodes reload with {lines}")
    for node in cluster.nodes:
        node.write_config(cluster.nodes)
        node.process.send_signal(signal.SIGHUP)


def connect(world, bridge, max_packet_size):
    remote = bridge.remote.nodes[0]
    configure(world, [
        "connection " + NAME, f"address {remote.host}:{remote.mqtt}", "remote_clientid site",
        f"topic {bridge.area}/# out 1", "bridge_protocol_version mqttv50", "notifications false",
        "restart_timeout 1", f"bridge_max_packet_size {max_packet_size}"])
    world.api.wait_until_none(
        lambda: not any(row["connected"] for row in world.api.rows("/bridges"))
        or not world.api.rows("/subscriptions", clientid="local.site"),
        "M9: the bridge does not connect")
    bridge.exists = True


def add_bridge(world):
    bridge = Bridge(world.model, f"$share/$bridge.{NAME}/#", world.pick(AREAS), True)
    bridge.remote = AdminApi(world.resources.enter_context(Cluster()).nodes, world.sleep)
    bridge.remote.call("POST /streams", body={"name": NAME, "topic_filter": "#"})
    connect(world, bridge, world.pick((5000, 100000)))


def accept_all(bridge):
    for row in bridge.remote.rows("/shared_groups"):
        bridge.remote.call("PUT " + GROUP, row["subscription"], body={"declared": True})


@action(5)
def change_remote(world):
    for bridge in world.receivers(Bridge):
        change = world.pick(("k1", "k2", "#", "accept", "accept", "kick"))
        world.log("the remote broker: " + change)
        if change == "accept":
            accept_all(bridge)
        elif change == "kick":
            bridge.remote.call("DELETE /clients/{clientid}", "site", allow=(404,))
        else:
            bridge.remote.call("PUT " + GROUP, f"$queue/{bridge.area}/{change}",
                               body={"max_messages": 1})


def remove(world, bridge, discard):
    configure(world, [])
    bridge.exists = False
    bridge.review()

    def remains():
        world.api.try_once("DELETE /bridges/{name}", NAME, discard="true")
        return [row["state"] for row in world.api.rows("/bridges")]
    if discard:
        bridge.excuse()
        world.api.wait_until_none(remains, "M9: the bridge is not deleted")
    else:
        world.api.wait_until_none(
            lambda: [row["state"] for row in world.api.rows("/bridges")
                     if row["state"] != "removed"], "M9: the bridge is not removed")


@action(1, "DELETE /bridges/{name}")
def remove_briefly(world):
    for bridge in world.receivers(Bridge):
        remove(world, bridge, discard=world.chance(0.5))
        connect(world, bridge, 100000)
