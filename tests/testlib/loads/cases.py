"""Programs that release 0.8.0 breaks, as loads, and how to recognize each among generated ones."""
import collections

from testlib.loads.generator import (
    DISCONNECTS, FAR, GROUP, NEAR, PLAIN, QUEUED, RETAINED, SLOW, SLOW_DISK, STEP, SUBSCRIBE,
    TIMEOUT, TRANSIENT, Item, Load, Subscriber, generate)

# `rule` is the one that 0.8.0 breaks. `resembles` tells whether a load does what this one does.
Case = collections.namedtuple("Case", "load rule resembles")
REMOTE = (Subscriber(PLAIN, 2),)
SUBSCRIPTION = Item(SUBSCRIBE, 1)


def consists_of(load, *kinds):
    return sorted(item.kind for item in load.pattern) == sorted(kinds)


def alternates(load):
    """Whether the pattern is a stored message and transient ones."""
    return any(consists_of(load, kind, TRANSIENT) for kind in (RETAINED, QUEUED, STEP))


def transient(load):
    return next(item for item in load.pattern if item.kind == TRANSIENT)


def has_group(load):
    return any(subscriber.kind == GROUP for subscriber in load.subscribers)


def has_one_qos(load):
    return len({item.qos for item in load.pattern}) == 1


def is_burst_of_pairs(load):
    return (consists_of(load, SUBSCRIBE, TRANSIENT) and load.repetitions <= 300
            and not load.rate and not load.prefetch)


CASES = {case.load.name: case for case in (
    Case(Load(SLOW_DISK, (Item(TRANSIENT, 1, 20, 30_000), Item(RETAINED, 1)), 50,
              (Subscriber(SLOW),), name="import"), "backpressure",
         lambda load: load.is_paced_by_subscriber and alternates(load)
         and transient(load).qos > 0),
    Case(Load(NEAR, (Item(TRANSIENT, 1, 20, 100_000), Item(RETAINED, 1)), 25,
              (Subscriber(SLOW, 1),), name="remote-import"), "backpressure",
         lambda load: load.is_paced_across_nodes and transient(load).qos > 0),
    Case(Load(NEAR, (Item(TRANSIENT, size=1000),), 600, REMOTE, ending=DISCONNECTS, place=1,
              opening=(Item(RETAINED, 1), Item(RETAINED, 0)), name="upload"), "lost",
         lambda load: load.ending == DISCONNECTS and load.bytes > 500_000
         and any(item.qos for item in load.opening)
         and any((item.kind, item.qos) == (RETAINED, 0) for item in load.opening + load.pattern)),
    Case(Load(NEAR, (SUBSCRIPTION, Item(TRANSIENT)), 150, REMOTE, rate=200, awaits_suback=True,
              replies=True, name="requests"), "cost",
         lambda load: load.awaits_suback and consists_of(load, SUBSCRIBE, TRANSIENT)
         and not load.aliases and not load.dollar_topics),
    Case(Load(NEAR, (Item(RETAINED), Item(TRANSIENT)), 150,
              (*REMOTE, Subscriber(GROUP, 1, reads_all=False)), rate=200, name="gateway"), "cost",
         lambda load: load.rate and has_group(load) and not load.has(SUBSCRIBE)
         and {(RETAINED, 0), (TRANSIENT, 0)} <= {(item.kind, item.qos) for item in load.pattern}
         and transient(load).topics <= 16),
    Case(Load(NEAR, (Item(QUEUED, 1), Item(TRANSIENT, 1)), 120, REMOTE, prefetch=1,
              name="consumer"), "cost",
         lambda load: load.prefetch == 1 and alternates(load) and has_one_qos(load)),
    Case(Load(NEAR, (SUBSCRIPTION, Item(TRANSIENT)), 300, REMOTE, aliases=True,
              name="alias-pairs"), "cost",
         lambda load: is_burst_of_pairs(load) and load.aliases),
    Case(Load(NEAR, (SUBSCRIPTION, Item(TRANSIENT)), 300, REMOTE, dollar_topics=True,
              name="aws-pairs"), "cost",
         lambda load: is_burst_of_pairs(load) and load.dollar_topics),
    Case(Load(FAR, (SUBSCRIPTION, Item(TIMEOUT, 1)), 120, REMOTE, rate=150, name="time-outs"),
         "cost", lambda load: load.rate and (consists_of(load, SUBSCRIBE, TIMEOUT)
                                             or consists_of(load, SUBSCRIBE, TIMEOUT, TRANSIENT))),
    Case(Load(FAR, (Item(TRANSIENT, 0, 20, topics=20), Item(QUEUED, 1)), 100, REMOTE,
              name="many-topics"), "cost",
         lambda load: alternates(load) and not has_one_qos(load) and transient(load).qos == 0
         and transient(load).topics > 16 and load.setting.nodes > 1),
)}


def find(name):
    """The load with that seed or name."""
    return CASES[name].load if name in CASES else generate(int(name))
