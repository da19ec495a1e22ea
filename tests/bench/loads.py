"""The loads of all tools here: what mqttload is told, and what of its answer
counts."""
import os
from collections import namedtuple

CPU = ("cpu_us_per_delivered", "µs/msg")
RATE = ("delivered_per_s", "msg/s")
P50 = ("p50", "µs p50")
P99 = ("p99", "µs p99")
CONNECT = ("cpu_us_per_connect", "µs/connect")
TLS = ["--tls", "--insecure", "--group", "X25519"]


def acl(broker):
    """1,000 lines; the one that allows the load is among the last."""
    os.chmod(broker.dir, 0o755)  # a broker may give up root's rights
    with open(broker.dir + "/acl", "w") as f:
        f.write("user bench\n")
        f.writelines("topic readwrite site/%d/+/state\n" % i
                     for i in range(998))
        f.write("topic readwrite bench/#\n")
    return ["acl_file %s/acl" % broker.dir]


def busy_poll(broker):
    return [] if broker.name == "mosquitto" else ["busy_poll 200"]


def no_gathering(broker):
    return ["gather_interval 0"] if broker.name in ("avocet", "released", "base") else []


def in_memory(broker):
    return [] if broker.name == "mosquitto" else ["shared_group $share durable=false"]


# `options`: returns the configuration lines that differ from the defaults.
# `bursts`: the load benefits from the same-topic fast path.
Load = namedtuple("Load", "title arguments figures options bursts",
                  defaults=[(CPU, RATE), None, False])

# 5,000 connections and 20,000 messages a second, each in a packet of its own.
FLEET = ["-t", "5000", "-s", "256", "-r", "20000", "-V", "5"]
TELEMETRY = FLEET + ["-P", "5000", "--filter", "all"]
COMMANDS = FLEET + ["-S", "5000", "-q", "1", "-w", "100"]
BUSY_FLEET = Load("5,000 to one, QoS 1", ["pub-sub", *TELEMETRY, "-q", "1"], [CPU, P50])
QUIET_FLEET = Load("5,000 to one at 5,000/s, QoS 1",
                   ["pub-sub", *TELEMETRY, "-q", "1", "-r", "5000"], [CPU, P50])
DEVICES = [
    QUIET_FLEET,
    BUSY_FLEET,
    Load("5,000 to one, QoS 1, gather_interval 0",
         ["pub-sub", *TELEMETRY, "-q", "1"], [CPU, P50], no_gathering),
    Load("5,000 to one, QoS 0", ["pub-sub", *TELEMETRY], [CPU, P50]),
    Load("5,000 to a group of 8 in memory, QoS 1",
         ["share", *TELEMETRY, "-q", "1", "-S", "8"], [CPU, P50], in_memory),
    Load("one to 5,000, QoS 1", ["pub-sub", *COMMANDS], [CPU, P50]),
    Load("5,000 to one, QoS 1, TLS 1.3 with X25519",
         ["pub-sub", *TELEMETRY, "-q", "1", *TLS], [CPU, P50]),
    Load("16 to 5,000 persistent sessions, QoS 1",
         ["pub-sub", *COMMANDS, "-P", "16", "--persistent"], [CPU, P50]),
]

LOADS = [
    Load("point to point, QoS 1, 500 outstanding",
         ["pub-sub", "-q", "1", "-w", "64", "--credit", "500"]),
    Load("point to point, QoS 2 (5.0), 500 outstanding",
         ["pub-sub", "-q", "2", "-w", "64", "-V", "5", "--credit", "500"]),
    Load("fan-in 100 to 1, QoS 1, window 16",
         ["pub-sub", "-P", "100", "-t", "1", "-q", "1", "-w", "16", "--credit",
          "1000"]),
    Load("1,000 topics, QoS 1 (5.0), 256 B",
         ["pub-sub", "-t", "1000", "-s", "256", "--filter", "all", "-q", "1",
          "-V", "5", "--credit", "500"]),
    Load("point to point, QoS 1, 64 KiB",
         ["pub-sub", "-s", "65536", "-q", "1", "-w", "8", "--credit", "16"]),
    Load("request-response, QoS 1",
         ["pub-sub", "-q", "1", "-w", "1", "--credit", "1"], [CPU, P50]),
    Load("point to point, QoS 0", ["pub-sub", "--credit", "4000"], bursts=True),
    Load("point to point, QoS 1, window 64",
         ["pub-sub", "-q", "1", "--credit", "64"]),
    Load("point to point, QoS 2 (5.0), window 64",
         ["pub-sub", "-q", "2", "-V", "5", "--credit", "64"]),
    Load("fan-out 1 to 100, QoS 0",
         ["pub-sub", "-S", "100", "-t", "1", "--credit", "200"], bursts=True),
    Load("fan-out 1 to 1,000, QoS 0",
         ["pub-sub", "-S", "1000", "-t", "1", "--credit", "200"], bursts=True),
    Load("fan-in 100 to 1, QoS 1",
         ["pub-sub", "-P", "100", "-t", "1", "-q", "1", "--credit", "1000"]),
    Load("50 pairs, QoS 0",
         ["pub-sub", "-P", "50", "-S", "50", "--credit", "4000"], bursts=True),
    Load("50 pairs, QoS 1, 256 B",
         ["pub-sub", "-P", "50", "-S", "50", "-q", "1", "-s", "256",
          "--credit", "3200"]),
    Load("1 million subscriptions (exact, +, #)",
         ["pub-sub", "-S", "1000", "-K", "1000", "-t", "1000000", "--filter",
          "mix", "--random-topics", "--credit", "4000"],
         [CPU, ("rss_per_subscription", "B each")]),
    Load("shared group of 10 in memory, QoS 1",
         ["share", "-S", "10", "-q", "1", "--credit", "640"], options=in_memory),
    Load("TLS 1.3, point to point, QoS 1",
         ["pub-sub", "-q", "1", "--credit", "64"] + TLS),
    Load("ACL of 1,000 lines, point to point, QoS 0",
         ["pub-sub", "--credit", "4000", "--user", "bench", "--prefix",
          "bench"], [CPU], acl, bursts=True),
    Load("100,000 retained messages, one wildcard subscribes",
         ["retain", "-n", "100000"],
         [("cpu_us_per_replayed", "µs/msg"), ("replay_per_s", "msg/s")]),
    Load("1,000 offline sessions, 100 messages each",
         ["persist", "-S", "1000", "-P", "10", "-n", "100000", "-q", "1"],
         [("fill_per_s", "filled/s"), ("replay_per_s", "drained/s")]),
    Load("15,000 connections", ["conn", "-N", "15000", "--hold", "2"],
         [("rss_per_conn", "B each"), CONNECT,
          ("connects_per_s", "connects/s")]),
    Load("2,000 TLS connections", ["conn", "-N", "2000", "--hold", "2"] + TLS,
         [("rss_per_conn", "B each"), CONNECT,
          ("connects_per_s", "connects/s")]),
    Load("one publisher without limit, QoS 0",
         ["pub-sub", "--sndbuf", "65536", "--drain", "2"],
         [("delivered_share", "% delivered"), RATE], bursts=True),
    Load("10,000 msg/s, QoS 1", ["pub-sub", "-q", "1", "-r", "10000"],
         [P50, P99]),
    Load("10,000 msg/s, QoS 1, busy_poll 200",
         ["pub-sub", "-q", "1", "-r", "10000"], [P50, P99], busy_poll),
]
BY_TITLE = {load.title: load for load in LOADS}


def label(load):
    """Its title in a table: a dagger marks the same-topic fast path."""
    return load.title + " †" * load.bursts


# Title, messages in the smaller of two runs, receivers of each, and how many
# instructions a delivery may take: a test.
INSTRUCTIONS = [
    ("point to point, QoS 0", 40000, 1, 150),
    ("point to point, QoS 1, window 64", 30000, 1, 1150),
    ("point to point, QoS 2 (5.0), window 64", 5000, 1, 2300),
    ("fan-out 1 to 100, QoS 0", 20000, 100, 15),
    ("fan-in 100 to 1, QoS 1", 30000, 1, 1200),
    ("shared group of 10 in memory, QoS 1", 30000, 1, 2300),
]

# `few`: messages in the smaller of two runs under callgrind, to which `lighter`
# is added. `alone`: on a node of its own, which still writes to the disk what the
# load left behind when the next one begins. `relay`: its mode, and its load where
# it cannot take that of a broker.
Profile = namedtuple("Profile", "title few receivers relay lighter alone",
                     defaults=[1, None, [], False])
PROFILES = [
    Profile("point to point, QoS 0", 40000, 1, ["pair"]),
    Profile("point to point, QoS 1, window 64", 10000, 1, ["pair"]),
    Profile("point to point, QoS 2 (5.0), window 64", 5000, 1, ["pair"]),
    Profile("fan-out 1 to 100, QoS 0", 2000, 100, ["all"]),
    Profile("fan-out 1 to 1,000, QoS 0", 1000, 1000, ["all"]),
    Profile("fan-in 100 to 1, QoS 1", 10000, 1,
            ["pair", "pub-sub", "-P", "100", "-t", "1", "--credit", "1000"]),
    Profile("50 pairs, QoS 0", 40000, 1, ["pair"]),
    Profile("50 pairs, QoS 1, 256 B", 20000, 1, ["pair"]),
    Profile("1 million subscriptions (exact, +, #)", 20000, 1,
            ["deal", "share", "-S", "1000", "--credit", "4000"],
            ["-S", "10", "-K", "100", "-t", "1000"]),
    Profile("shared group of 10 in memory, QoS 1", 10000, 1, ["deal"]),
    Profile("TLS 1.3, point to point, QoS 1", 10000, 1, ["pair"]),
    Profile("ACL of 1,000 lines, point to point, QoS 0", 40000, 1, ["pair"]),
    Profile("100,000 retained messages, one wildcard subscribes", 5000,
            alone=True),
    Profile("1,000 offline sessions, 100 messages each", 10000,
            lighter=["-S", "100"], alone=True),
    Profile("15,000 connections", 300, 1, ["pair"], ["--hold", "0.1"], True),
    Profile("2,000 TLS connections", 30, lighter=["--hold", "0.1"],
            alone=True),
    Profile("one publisher without limit, QoS 0", 40000, 1, ["pair"]),
    Profile("10,000 msg/s, QoS 1", 5000, 1, ["pair"]),
]

# Title, messages in the smaller of two runs: from worker to worker.
WORKERS = [("50 pairs, QoS 0", 40000), ("50 pairs, QoS 1, 256 B", 20000)]

# To persistent subscribers: on disk at a majority before PUBACK. What nodes
# publishers are at (None: all).
DURABLE = ["pub-sub", "-q", "1", "-s", "128", "--persistent", "-V", "5",
           "--recv-max", "1000"]
Durable = namedtuple("Durable", "title arguments nodes publishers")
PAIRS = ["-P", "16", "-S", "16"]
FULL_SPEED = ["-w", "256", "--credit", "4096"]
FAST = PAIRS + FULL_SPEED
# Clean sessions. A later option replaces an earlier one.
GROUP = ["share", "-q", "1", "-s", "128", "-V", "5", "-P", "6", "-S", "6", "-t", "1"]
ALONE = ["-w", "1", "--credit", "1"]
DURABLES = [
    Durable("as fast as it goes, 16 pairs", FAST, 1, None),
    Durable("20,000 msg/s, 16 pairs", PAIRS + ["-r", "20000"], 1, None),
    Durable("stop and wait", ALONE, 1, None),
    Durable("as fast as it goes, 16 pairs", FAST, 3, None),
    Durable("20,000 msg/s, 16 pairs", PAIRS + ["-r", "20000"], 3, None),
    Durable("stop and wait, publisher at node 1", ALONE, 3, 1),
    Durable("stop and wait, publisher at node 2", ALONE, 3, 2),
    Durable("stop and wait, publisher at node 3", ALONE, 3, 3),
]


def paced(rate):
    return DURABLE + PAIRS + ["-r", str(rate)]


FILL_DELAYED = ["delayed", "--fill", "-S", "0", "-q", "1", "--delay", "86400",
                "-s", "100", "-w", "1000"]
# Name, what grows, the figure's unit and name, (how much, load).
GROWTH = [
    ("subscriptions", "subscriptions in the node", "µs per delivered message",
     "cpu_us_per_delivered",
     [(n, ["pub-sub", "-S", str(max(1, n // 1000)), "-K", "1000", "-t",
           str(n), "--filter", "mix", "--random-topics", "--credit", "1000"])
      for n in (1000, 10000, 100000, 1000000)]),
    ("matches", "subscriptions that match †", "µs per delivered message",
     "cpu_us_per_delivered",
     [(n, ["pub-sub", "-S", str(n), "-t", "1", "--credit", "200"])
      for n in (1, 10, 100, 1000)]),
    ("connections", "connections", "resident bytes each", "rss_per_conn",
     [(n, ["conn", "-N", str(n), "--hold", "1"])
      for n in (5000, 10000, 19000)]),
    ("retained", "retained messages", "resident bytes each", "rss_per_stored",
     [(n, ["retain", "-n", str(n)]) for n in (10000, 100000, 1000000)]),
    ("delayed", "delayed messages of 100 B", "resident bytes each",
     "rss_per_stored",
     [(n, FILL_DELAYED + ["-n", str(n)])
      for n in (100000, 1000000, 10000000)]),
]
