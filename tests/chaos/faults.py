"""What is done to a cluster. A fault is a generator: it does harm up to its
`yield`, which says how long that lasts (least and most, in seconds), and then
takes it back. Nodes that are down after it are started by whoever runs it.

`c` is a Cluster (nodes.py), `r` the random source."""
import errno
import os
import resource
import signal

from history import now
from nodes import wait_until

FAULTS = {}  # name -> (number in README.md, function, nodes needed)


def fault(number, nodes=3):
    def enter(function):
        FAULTS[function.__name__] = (number, function, nodes)
        return function
    return enter


def hit(c, nodes):
    """How others fare meanwhile is told by itself."""
    c.hit.update(n.host for n in nodes)
    return nodes


def leader_or_any(c, r, leader=0.5):
    """There may be no leader: another fault may last."""
    leaders = [n for n in c.nodes if n.alive() and n.is_leader()]
    node = r.choice(leaders if leaders and r.random() < leader else c.nodes)
    return hit(c, [node])[0]


def some(c, r, least=1, most=None):
    """A minority of the voters, if not told otherwise, and any replicas."""
    voters = [n for n in c.nodes if not n.replica]
    replicas = [n for n in c.nodes if n.replica]
    most = min(most or (len(voters) - 1) // 2, len(voters))
    nodes = r.sample(voters, r.randint(least, most))
    if replicas:
        nodes += r.sample(replicas, r.randint(0, len(replicas)))
    return hit(c, nodes)


def part_all(c, side):
    for a in side:
        for b in c.nodes:
            if b not in side:
                c.wires.part(a.number, b.number)


# ---- the network between the nodes; clients reach all of them
@fault("N1")
def halves(c, r):
    part_all(c, some(c, r))
    yield 0.5, 5
    c.wires.heal()


@fault("N2")
def leader_alone(c, r):
    part_all(c, hit(c, [c.leader()]))
    yield 0.5, 5
    c.wires.heal()


@fault("N3")
def one_way(c, r):
    """Others do not hear a node, or it does not hear them."""
    node, out = leader_or_any(c, r), r.random() < 0.5
    for other in c.nodes:
        if other is not node and r.random() < 0.8:
            pair = (node.number, other.number)
            c.wires.cut(*(pair if out else pair[::-1]))
    yield 0.5, 5
    c.wires.heal()


@fault("N4", nodes=5)
def ring(c, r):
    """Each sees its neighbours only: majorities that overlap."""
    order = r.sample(c.nodes, len(c.nodes))
    for i, a in enumerate(order):
        for b in order[i + 2:len(order) - (i == 0)]:
            c.wires.part(a.number, b.number)
    yield 1, 6
    c.wires.heal()


@fault("N5")
def bridge(c, r):
    """Two sides that only one node joins."""
    order = r.sample(c.nodes, len(c.nodes))
    half = len(order) // 2
    for a in order[:half]:
        for b in order[half + 1:]:
            c.wires.part(a.number, b.number)
    yield 0.5, 6
    c.wires.heal()


@fault("N6")
def swizzle(c, r):
    """One is cut off link by link, and comes back in another order."""
    node = leader_or_any(c, r)
    others = [n for n in c.nodes if n is not node]
    for other in r.sample(others, len(others)):
        c.wires.part(node.number, other.number)
        yield 0.1, 1
    for other in r.sample(others, len(others)):
        c.wires.mend(node.number, other.number)
        c.wires.mend(other.number, node.number)
        yield 0.1, 1


@fault("N6")
def reset_links(c, r):
    """Some or all connections of a running node close, as if it had died. They
    may stay down."""
    node = leader_or_any(c, r, 0.8)
    others = [n for n in c.nodes if n is not node]
    stays_down = r.random() < 0.5
    for other in hit(c, r.sample(others, r.randint(1, len(others)))):
        if stays_down:  # the reset travels in the other direction
            c.wires.cut(other.number, node.number)
        c.wires.reset(node.number, other.number)
    yield 0.5, 3
    c.wires.heal()


@fault("N6")
def flapping_link(c, r):
    """One link is reset again and again."""
    node = leader_or_any(c, r, 0.8)
    other, = hit(c, [r.choice([n for n in c.nodes if n is not node])])
    for _ in range(r.randint(5, 20)):
        c.wires.reset(node.number, other.number)
        yield 0.02, 0.4


@fault("N16")
def narrow(c, r):
    """1 to 8 Mbit/s with short queues: what does not fit is lost."""
    nodes = some(c, r, most=len(c.nodes))
    for n in nodes:
        c.wires.narrow(n.number, "%dmbit" % r.choice((1, 2, 4, 8)))
    yield 1, 5
    for n in nodes:
        c.wires.widen(n.number)


@fault("N16")
def detour(c, r):
    """Packets take up to 400 ms, and overtake one another."""
    nodes = some(c, r, most=len(c.nodes))
    c.wires.detour([n.number for n in nodes], r.choice((20, 100, 400)))
    yield 1, 5
    c.wires.straighten()


@fault("N16")
def lossy(c, r):
    """5 to 30 % of the packets are lost."""
    nodes = some(c, r, most=len(c.nodes))
    c.wires.detour([n.number for n in nodes], 0, r.uniform(0.05, 0.3))
    yield 1, 5
    c.wires.straighten()


# ---- processes
@fault("N7")
def kill_leader(c, r):
    c.leader().kill()
    yield 0, 2


@fault("N7")
def lose_leader(c, r):
    """For so long that the others must go on without it."""
    c.leader().kill()
    yield 4, 5


@fault("N7")
def kill_some(c, r):
    for n in some(c, r):
        n.kill()
    yield 0, 3


@fault("N7")
def kill_all(c, r):
    for n in c.nodes:
        n.kill()
    yield 0, 0.5


@fault("N8")
def restart(c, r):
    node = leader_or_any(c, r)
    code = node.terminate(60)
    assert code == 0, "node %d ended with %d when asked to" % (node.number,
                                                               code)
    yield 0, 1


@fault("N9")
def pause_leader(c, r):
    yield from pause(c, r, [leader_or_any(c, r, 1)])


@fault("N9")
def long_pause(c, r):
    """The leader wakes up when its clients and its links are long gone."""
    node = leader_or_any(c, r, 1)
    node.pause()
    yield 6, 20
    node.resume()


@fault("N9")
def pause(c, r, nodes=None):
    nodes = nodes or some(c, r)
    for n in nodes:
        n.pause()
    yield r.choice(((0.2, 1.3), (1.5, 6)))  # its lease lasts, or does not
    for n in nodes:
        n.resume()


@fault("N20")
def few_files(c, r):
    """A node may open a few more descriptors and no others."""
    pid = leader_or_any(c, r).process.pid
    limits = resource.prlimit(pid, resource.RLIMIT_NOFILE)
    used = max(map(int, os.listdir("/proc/%d/fd" % pid)))
    resource.prlimit(pid, resource.RLIMIT_NOFILE,
                     (used + r.randint(1, 10), limits[1]))
    yield 1, 5
    resource.prlimit(pid, resource.RLIMIT_NOFILE, limits)


@fault("N20")
def little_memory(c, r):
    """A node gets a few more MB and no others: it lives with that, or ends."""
    node = leader_or_any(c, r)
    pid = node.process.pid
    limits = resource.prlimit(pid, resource.RLIMIT_DATA)
    bytes = (node.rss_kb("VmData") << 10) + r.randint(0, 8 << 20)
    resource.prlimit(pid, resource.RLIMIT_DATA, (bytes, limits[1]))
    yield 1, 5
    if node.alive():
        resource.prlimit(pid, resource.RLIMIT_DATA, limits)
        yield 0.5, 0.5  # it may be ending
    if not node.alive():
        assert "out of memory" in node.tail(), "I14: " + node.tail()


# ---- disks
@fault("N10")
def disk_full(c, r):
    disk = leader_or_any(c, r).disk
    disk.fill()
    yield 1, 4
    disk.empty()


@fault("N11")
def disk_error(c, r):
    """Writes and syncs fail: the node must stop, not try again."""
    node = leader_or_any(c, r)
    node.break_disk(error=errno.EIO)
    yield 0.5, 2
    wait_until(lambda: not node.alive(), 30,
               "node %d stops when its disk fails" % node.number)
    node.break_disk()


@fault("N12")
def disk_stall_of_follower(c, r):
    node = hit(c, [r.choice(c.followers())])[0]
    node.break_disk(delay_ms=5000)
    yield 4, 5
    node.break_disk()
    yield 1, 1  # its first sync is over


@fault("N12")
def disk_slow_of_follower(c, r):
    """A majority is as fast as ever."""
    yield from disk_slow(c, r, hit(c, [r.choice(c.followers())]))


@fault("N12")
def disk_slow(c, r, nodes=None):
    nodes = nodes or (hit(c, c.nodes) if r.random() < 0.3 else
                      [leader_or_any(c, r, 1)])
    for n in nodes:
        n.break_disk(delay_ms=r.choice((20, 100, 500, 2000)))
    yield 1, 5
    for n in nodes:
        n.break_disk()


@fault("N13")
def power_cut(c, r):
    c.cut_power(some(c, r))
    yield 0, 2


@fault("N13")
def power_cut_all(c, r):
    c.cut_power(c.nodes)
    yield 0, 0.5


@fault("N14")
def damage(c, r):
    """One bit of a stopped node's files is another, or their end is missing: it
    serves what is right, or refuses to start, or ends when it finds out. Then it
    gets a new disk."""
    node = r.choice(c.followers())
    node.kill()
    node.disk.damage(r)
    node.start()
    node.wait_decided()
    yield 0, 6
    c.remove(node)
    c.add_again(node)


@fault("N14")
def put_back(c, r):
    """A node's disk is put back to an old copy: it loses its vote until the
    leader has repaired it."""
    node = r.choice(c.followers())
    node.kill()
    node.disk.photograph()
    node.start()
    node.wait_serving(60)
    yield 0, 3
    node.kill()
    node.disk.return_to_photograph()
    node.start()
    node.wait_serving(60)


@fault("N15")
def clock_jump(c, r):
    """A node's wall clock is wrong, and jumps about."""
    node = leader_or_any(c, r)
    for _ in range(r.randint(1, 5)):
        node.wrong_clock(r.choice((-1, 1)) * r.choice((50, 5000, 3600000,
                                                       315360000000)))
        yield 0.2, 2
    node.wrong_clock(0)


def set_all_clocks(c, hours):
    for n in c.nodes:
        n.wrong_clock(hours * 3600000)


@fault("N15")
def all_clocks_jump(c, r):
    """All clocks are set wrong, and corrected."""
    set_all_clocks(c, r.choice((-1, 1)) * r.choice((1, 240, 8640)))
    yield 1, 3
    set_all_clocks(c, 0)
    yield 1, 2


@fault("N7 N15")
def start_with_wrong_clocks(c, r):
    """All nodes start an hour or a year behind, or a year ahead."""
    yield from kill_all(c, r)
    set_all_clocks(c, r.choice((-1, -8640, 8640)))
    for n in c.nodes:
        n.start()
    wait_until(lambda: any(n.serving() for n in c.nodes), 60, "a node serves")
    c.resumed = now()
    c.recover()
    yield 1, 3
    set_all_clocks(c, 0)
    yield 1, 2


# ---- rights
@fault("W9")
def revoke(c, r):
    """Nobody may have w9/# for a while."""
    for allowed in (False, True):
        c.allow(allowed)
        for n in c.nodes:
            n.process.send_signal(signal.SIGHUP)
        if not allowed:
            yield 3, 5


# ---- who belongs to the cluster
@fault("N17")
def replace(c, r):
    """A node's disk is lost: it is removed, and added blank (N18: it loads a
    snapshot under load)."""
    node = r.choice(c.followers())
    c.remove(node)
    yield 0, 1
    c.add_again(node)


@fault("N18")
def kill_at_snapshot(c, r):
    """The leader dies while a blank node loads its snapshot."""
    node = r.choice(c.followers())
    c.remove(node)
    c.add_again(node)
    yield 0, 0.3
    c.leader().kill()
    yield 0, 1


@fault("N18")
def backup(c, r):
    """A snapshot is made and read under load; its node may die meanwhile."""
    node = leader_or_any(c, r)
    reader = node.back_up()
    yield 0, 0.5
    if r.random() < 0.5:
        node.kill()
    else:
        assert reader.wait(60) == 0, "I14: a backup failed"
    reader.wait(60)


# ---- two at once
@fault("N1 N10")
def cut_and_full(c, r):
    """The nodes are in halves, and there is no room on a disk."""
    yield from both(c, r, halves, disk_full)


@fault("N9 N13")
def pause_and_power_cut(c, r):
    """While the leader stands still, power fails for others; it wakes up among
    nodes that went on, or began anew."""
    paused = leader_or_any(c, r, 1)
    paused.pause()
    yield 0.5, 4
    others = [n for n in c.nodes if n is not paused]
    c.cut_power(r.sample(others, r.randint(1, len(others))))
    yield 0, 1
    paused.resume()


@fault("N7 W6")
def kill_all_in_storm(c, r):
    """All nodes die while all clients take their own sessions over."""
    for _ in range(r.randint(1, 4)):
        c.storm()
        yield 0, 0.2
    yield from kill_all(c, r)


def both(c, r, first, second):
    """The second comes and goes while the first lasts."""
    first = first(c, r)
    lasts = next(first)
    yield from second(c, r)
    yield lasts
    yield from first


@fault("two")
def two(c, r):
    """Any of the network, and any of nodes or disks."""
    pairs = [(a, b) for a in (halves, one_way, ring, bridge, narrow, detour)
             for b in (pause, kill_some, kill_all, power_cut, power_cut_all,
                       disk_full, disk_slow, clock_jump, few_files)
             if FAULTS[a.__name__][2] <= len(c.nodes)]
    yield from both(c, r, *r.choice(pairs))
