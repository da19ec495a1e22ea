"""Kills, restarts, restores and changes of the membership."""
import os
import shutil
import subprocess

from actions import action
from actions.messages import start_burst
from ctl import AVOCETCTL, ctl
from testlib.admin_api import PATIENCE_S

MEMBER = "/cluster/members/{id}"


def stop(world, node, gracefully=False):
    world.log(f"node {node.number} {'stops' if gracefully else 'is killed'}")
    world.stopped.add(node)
    if gracefully:
        node.process.terminate()
        world.api.wait_until_none(node.alive, "M9: a node does not stop", 0.05)
        assert node.process.returncode == 0, f"M9: node {node.number} has failed:\n{node.tail()}"
    else:
        node.kill()


def start_stopped(world):
    while world.stopped:
        node = world.stopped.pop()
        world.log(f"node {node.number} starts")
        node.start()


def wait_for_members(world):
    def unready():
        return [node.number for node in world.api.running() if not node.serving()] or [
            member["id"] for member in world.api.get("/cluster")["members"]
            if not (member["live"] and member["voter"] and member["state"] == "active")]
    world.api.wait_until_none(unready, "M9: nodes do not serve", 0.1)


@action(6)
def heal(world):
    start_stopped(world)
    wait_for_members(world)


@action(2)
def kill(world):
    """With messages in flight. A minority stays down until the next heal()."""
    heal(world)
    nodes = world.cluster.nodes
    client = start_burst(world)
    world.sleep(world.random.uniform(0, 0.01))
    for node in nodes if world.chance(0.3) else [world.pick(nodes)]:
        stop(world, node, gracefully=not world.stopped and world.chance(0.25))
    if not world.api.running():
        heal(world)
    client.wait_for_answers()


@action(2, "POST /data/export", "POST /data/export/verified")
def back_up(world):
    """It also makes a checkpoint, which a later restart loads."""
    path = os.path.join(world.cluster.dir, "backup")

    def error():
        try:
            ctl(world.pick(world.api.running()), "backup", "--force", path)
        except AssertionError as failure:
            return str(failure)
        return None
    world.api.wait_until_none(error, "M9: no backup succeeds")
    world.api.succeeded.update(("POST /data/export", "POST /data/export/verified"))
    return path


def wipe(node):
    shutil.rmtree(os.path.join(node.dir, "data"))


@action(0.5, "POST /cluster/unfreeze", "POST /bridges/resume")
def restore(world):
    """No client is connected after the backup has begun, so all promises still hold."""
    heal(world)
    for client in list(world.connections.values()):
        client.close()
    path = back_up(world)
    for node in world.cluster.nodes:
        stop(world, node)
        wipe(node)
    flags = world.pick(([], ["--frozen", "--paused"], ["--paused"]))
    world.log(f"restore {flags}")
    subprocess.run([AVOCETCTL, "restore", *flags, "--config",
                    world.pick(world.cluster.nodes).config, path],
                   check=True, capture_output=True, timeout=PATIENCE_S)
    heal(world)
    world.api.call("POST /cluster/unfreeze")
    world.api.call("POST /bridges/resume")


def draw_member(world):
    heal(world)
    return world.pick(world.cluster.nodes) if world.cluster.clustered else None


def change_member(world, node, route, voter, **options):
    """Repeats the request until the node is a voter (True), a replica (False) or gone (None)."""
    other = world.pick(n for n in world.cluster.nodes if n is not node)

    def differs():
        members = world.api.get("/cluster", node=other)["members"]
        if {m["id"]: m["voter"] for m in members}.get(node.number) is voter:
            return None
        return world.api.try_once(route, node.number, node=other, **options)
    world.api.wait_until_none(differs, f"M9: {route} has no effect")


@action(1, "POST /cluster/transfer")
def transfer_leadership(world):
    if draw_member(world):
        world.api.try_once("POST /cluster/transfer", body={})


@action(0.5, f"POST {MEMBER}/demote", f"POST {MEMBER}/promote")
def demote_briefly(world):
    if node := draw_member(world):
        change_member(world, node, f"POST {MEMBER}/demote", False)
        start_burst(world).wait_for_answers()
        change_member(world, node, f"POST {MEMBER}/promote", True)


@action(0.5, "DELETE " + MEMBER, "POST /cluster/members")
def replace_node(world):
    """The new node gets the state as a snapshot."""
    if node := draw_member(world):
        change_member(world, node, "DELETE " + MEMBER, None)
        stop(world, node)
        wipe(node)
        node.write_config([], join=True)
        start_stopped(world)
        change_member(world, node, "POST /cluster/members", True,
                      body={"id": node.number, "address": f"{node.host}:{node.peer}"})
        node.write_config(world.cluster.nodes)
        wait_for_members(world)


@action(1, "POST /load_rebalance/{node}/evacuation/start",
        "POST /load_rebalance/{node}/evacuation/stop")
def evacuate_briefly(world):
    node = world.pick(world.api.running())
    name = f"avocet{node.number}@{node.host}"
    world.api.call("POST /load_rebalance/{node}/evacuation/start", name, node=node,
                   body={"conn_evict_rate": 20, "redirect_to": f"{node.host}:{node.mqtt}"})
    world.sleep(0.15)
    world.api.call("POST /load_rebalance/{node}/evacuation/stop", name, node=node)
