"""Programs that a release has broken, as loads."""
from testlib.loads.generator import (
    DISCONNECTS, FAR, GROUP, NEAR, PLAIN, QUEUED, RETAINED, SLOW, SLOW_DISK, SUBSCRIBE,
    TIMEOUT, TRANSIENT, Item, Load, Subscriber, generate)

REMOTE = (Subscriber(PLAIN, 2),)
SUBSCRIPTION = Item(SUBSCRIBE, 1)

CASES = {load.name: load for load in (
    Load(SLOW_DISK, (Item(TRANSIENT, 1, 20, 30_000), Item(RETAINED, 1)), 50,
         (Subscriber(SLOW),), name="import"),
    Load(NEAR, (Item(TRANSIENT, 1, 20, 100_000), Item(RETAINED, 1)), 25,
         (Subscriber(SLOW, 1),), name="remote-import"),
    Load(NEAR, (Item(TRANSIENT, size=1000),), 600, REMOTE, ending=DISCONNECTS, place=1,
         opening=(Item(RETAINED, 1), Item(RETAINED, 0)), name="upload"),
    Load(NEAR, (SUBSCRIPTION, Item(TRANSIENT)), 150, REMOTE, rate=200, awaits_suback=True,
         replies=True, name="requests"),
    Load(NEAR, (Item(RETAINED), Item(TRANSIENT)), 150,
         (*REMOTE, Subscriber(GROUP, 1, reads_all=False)), rate=200, name="gateway"),
    Load(NEAR, (Item(QUEUED, 1), Item(TRANSIENT, 1)), 120, REMOTE, prefetch=1,
         name="consumer"),
    Load(NEAR, (SUBSCRIPTION, Item(TRANSIENT)), 300, REMOTE, aliases=True,
         name="alias-pairs"),
    Load(NEAR, (SUBSCRIPTION, Item(TRANSIENT)), 300, REMOTE, dollar_topics=True,
         name="aws-pairs"),
    Load(FAR, (SUBSCRIPTION, Item(TIMEOUT, 1)), 120, REMOTE, rate=150, name="time-outs"),
    Load(FAR, (Item(TRANSIENT, 0, 20, topics=20), Item(QUEUED, 1)), 100, REMOTE,
         name="many-topics"),
)}


def find(name):
    """The load with that seed or name."""
    return CASES[name] if name in CASES else generate(int(name))
