"""Mistakes of operators and platforms with disks. The conventions are those of faults.py."""
import os
import pathlib
import re
import shutil

from faults import (both, fault, hit, leader_or_any, put_back, set_all_clocks, some,
                    start_with_wrong_clocks)
from nodes import harness, wait_until
from world import command

import mqtt

STORES = ("log", "state")
MARK = b"a retained message that rots on the disk"


def voters(c):
    return [n for n in c.nodes if not n.replica]


def data_of(c, node):
    """What the leader knows about the node's data."""
    members = c.leader().api("/api/v5/cluster")[1]["members"]
    return next(m["data"] for m in members if m["id"] == node.number)


def move_stores(source, target):
    os.makedirs(target, exist_ok=True)
    for store in STORES:
        shutil.move(os.path.join(source, store), os.path.join(target, store))


@fault("N19")
def empty_disks(c, r):
    """A minority restarts without its volumes, and nobody tells the cluster."""
    for node in some(c, r):
        node.kill()
        node.disk.wipe()
    yield 0, 2


@fault("N19")
def deleted_directory(c, r):
    node = leader_or_any(c, r)
    for store in STORES:
        shutil.rmtree(os.path.join(node.disk.point, store))
    wait_until(lambda: not node.serving(), 30, "I15: a node without its data stops serving")
    yield 0, 3
    node.kill()


@fault("N19")
def swapped_disks(c, r):
    a, b = hit(c, r.sample(c.nodes, 2))

    def swap():
        spare = os.path.join(c.disks, "spare")
        move_stores(a.disk.point, spare)
        move_stores(b.disk.point, a.disk.point)
        move_stores(spare, b.disk.point)
        os.sync()

    for node in (a, b):
        node.kill()
    swap()
    for node in (a, b):
        node.start()
        node.wait_refusing("the data directory belongs to node")
    yield 0, 1
    swap()


@fault("N19")
def foreign_disk(c, r):
    """A voter gets the volume of another cluster with the same name, and is then rejoined."""
    node, = hit(c, [r.choice(voters(c))])
    with harness.Cluster(len(voters(c))) as other:
        other.stop()
        node.kill()
        node.disk.wipe()
        move_stores(os.path.join(other.nodes[node.number - 1].dir, "data"), node.disk.point)
    node.start()
    wait_until(lambda: data_of(c, node) == "foreign", 60, "I15: the conflict is reported")
    yield 1, 4
    assert not node.serving(), "I15: node %d serves with a foreign disk" % node.number
    node.kill()
    node.rejoin()


@fault("N19")
def old_copy_restarts(c, r):
    """An old copy is recognized while a minority is down. Then it restarts, and only that
    minority runs beside it."""
    node, *others = hit(c, r.sample(voters(c), len(voters(c))))
    absent, witnesses = others[:len(others) // 2], others[len(others) // 2:]
    for n in (*absent, node):
        n.kill()
    node.disk.photograph()
    node.start()
    node.wait_serving(60)
    yield 1, 3
    node.kill()
    node.disk.return_to_photograph()
    node.start()
    wait_until(pathlib.Path(node.disk.point, "state", "stale").exists, 60,
               "I15: an old copy is recognized")
    for n in (*witnesses, node):
        n.kill()
    for n in (*absent, node):
        n.start()
    yield 3, 5
    assert not node.serving(), "I15: node %d serves with an old copy" % node.number


def flip_bits(node):
    """In a retained message that it first stores."""
    client = mqtt.Client(node.mqtt, "rot", timeout=30, host=node.host)
    client.publish("rot", MARK, 1, retain=True)
    client.disconnect()
    assert node.back_up().wait(60) == 0, "I14: a backup failed"  # it takes a checkpoint
    node.pause()
    node.wait_paused()
    with open(os.path.join(node.disk.point, "state", "data.mdb"), "r+b", buffering=0) as file:
        places = [m.start() for m in re.finditer(MARK, file.read())]
        for at in places:
            os.pwrite(file.fileno(), b"A", at)
    node.resume()


def damage_and_repair(node):
    def repairs():
        return pathlib.Path(node.log).read_bytes().count(b"data is repaired")

    before = repairs()
    flip_bits(node)
    yield 0, 2
    wait_until(lambda: repairs() > before, 300, "I15: the damage is repaired")


@fault("N19")
def latent_damage(c, r):
    yield from damage_and_repair(leader_or_any(c, r))


@fault("N19")
def damage_and_empty_disk(c, r):
    """The leader has to send a snapshot of damaged data."""
    node, = hit(c, [r.choice(c.followers())])
    for lasts in damage_and_repair(leader_or_any(c, r, 1)):
        node.kill()
        node.disk.wipe()
        node.start()
        yield lasts


def silence_mqtt(c, verb):
    """Adds or deletes a rule that drops what the nodes send to their clients."""
    for n in c.nodes:
        command("ip", "-n", "n%d" % n.number, "rule", verb, "ipproto", "tcp",
                "sport", str(n.mqtt), "blackhole")


@fault("N18")
def restore_cluster(c, r):
    """All disks are lost, and a backup is restored. No client has heard from a node since the
    backup began, so every promise still holds."""
    silence_mqtt(c, "add")
    assert leader_or_any(c, r).back_up().wait(60) == 0, "I14: a backup failed"
    for n in c.nodes:
        n.kill()
    for n in c.nodes:
        n.disk.wipe()
        n.write_config(c.nodes)
        # The kernel would still send what the dead process had written.
        command("ss", "-N", "n%d" % n.number, "--kill", "--tcp", "sport", "=", ":%d" % n.mqtt)
    silence_mqtt(c, "del")
    command(*r.choice(voters(c)).command(), "--paused", "--restore",
            os.path.join(c.disks, "backup"))
    yield 0, 1


@fault("N15 N19")
def wrong_clocks_and_disk(c, r):
    """A mistake with a disk is made and repaired while all clocks are wrong."""
    set_all_clocks(c, r.choice((-1, 1)) * r.choice((1, 240, 8640)))
    yield 0, 1
    yield from r.choice((empty_disks, deleted_directory, swapped_disks, foreign_disk, put_back,
                         latent_damage))(c, r)
    c.recover()
    set_all_clocks(c, 0)
    yield 1, 2


@fault("N7 N15 N19")
def start_with_wrong_clocks_and_empty_disks(c, r):
    yield from both(c, r, start_with_wrong_clocks, empty_disks)


@fault("N19")
def damaged_log(c, r):
    """A node restarts with a zeroed sector in each journal file."""
    node = leader_or_any(c, r)
    node.kill()
    aside = pathlib.Path(node.disk.point, "only-copy")
    shutil.rmtree(aside, ignore_errors=True)
    for journal in pathlib.Path(node.disk.point, "log").glob("journal*"):
        with journal.open("r+b") as file:
            file.write(bytes(512))
    yield 0, 2
    c.recover()
    shutil.rmtree(aside)
