"""The tables of docs/reference/performance.md, measured with the other programs of this folder.

Each function takes the options of `run`, and yields a table's head and then its rows. Avocet runs
at default settings, which include one worker for each core that a node may use, unless the page
names others."""
import contextlib
import json
import os
import pathlib
import platform
import re
import statistics
import subprocess
import tempfile
import time
import types

import system_modules  # noqa: F401
import backlog
import broadcast
import brokers
import bulk
import bullmq_server
import bystanders
import consumer_rate
import durable
import ended_names
import failover
import history_cost
import java_race
import job_set
import loads
import mosquitto
import node_worker
import orders
import pending
import queue_cost
import rabbitmq
import race
import reconnect_storm
import sinks
import steps
import streams
import usage
import zones
from testlib import page

DEFAULTS = types.SimpleNamespace(workers=0, option=[])
# One run of a durable load takes so many rounds' time. At 3 s that includes a checkpoint.
LONG_ROUNDS = 4
FULL_SPEED = 0
LEADER_FAILURES = 10
HANDSHAKES_AT_ONCE = 16
HANDSHAKES_PER_S_MAX = 4000  # so that a round needs at most 15,000 descriptors


def rounded(value, digits=2):
    value = float("%.*g" % (digits, value))
    return "{:,.0f}".format(value) if value >= 10 else "%g" % value


def with_unit(value, *units):
    """Each of the three units is a thousand times the one before."""
    value = float("%.2g" % value)
    power = (value >= 1e3) + (value >= 1e6)
    return "%s %s" % (rounded(value / 1000 ** power), units[power])


def duration(us):
    return with_unit(us, "µs", "ms", "s")


def size(count):
    return with_unit(count, "B", "kB", "MB")


def scaled(count, options):
    return max(1, round(count * options.scale))


def output_of(*command, **keywords):
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, **keywords).stdout


def processor():
    model = re.search(r"model name\s*: (.*)", pathlib.Path("/proc/cpuinfo").read_text())[1]
    return "%d cores (%s)" % (os.cpu_count(), model)


def on_other_machine():
    """For the head of a table that is measured again, but not on the machine of the page."""
    is_same = page.read(page.PAGE, "Performance")[1][0] == processor()
    return "" if is_same else ", on " + processor()


def machine(options):
    yield ["Machine", "Sync of 16 KiB", "Software", "Date"]
    versions = ["Linux " + re.match(r"\d+\.\d+", platform.release())[0],
                " ".join(output_of("openssl", "version").split()[:2]),
                "RabbitMQ " + rabbitmq.version(),
                "Mosquitto " + re.search(r"version (\S+)", output_of("mosquitto", "-h"))[1],
                *bullmq_server.versions()]
    yield [processor(), duration(1000 * durable.disk(options.seconds)[1]), ", ".join(versions),
           time.strftime("%Y-%m-%d")]


def stolen(result):
    """Pauses of a virtual machine show in every tail."""
    percent = round(result["steal"])
    return " (%d %% steal)" % percent if percent else ""


def order_timeouts(options):
    yield ["System", "In flight", "Scheduled/s", "CPU per time-out", "Written per time-out",
           "Paid/s", "CPU per payment", "Written per payment", "Median lateness", "p99"]
    for title, name, nodes in (("MQTT, three nodes", "mqtt", 3), ("HTTPS, three nodes", "https", 3),
                               ("HTTPS in bulk, three nodes", "bulk", 3),
                               ("MQTT, one node", "mqtt", 1)):
        load = orders.parse_options(
            ["--nodes", str(nodes), "--orders", str(scaled(100000, options))])
        result = brokers.medians([orders.measure(name, load) for _ in range(options.rounds)])
        cells = [show(result[step + key]) for step in ("schedule", "pay")
                 for key, show in (("_per_s", rounded), ("_cpu", duration), ("_bytes", size))]
        in_flight = {"mqtt": "1,600 calls", "https": f"{load.connections} calls",
                     "bulk": "16 calls of 100 messages"}[name]
        yield [title, in_flight, *cells, duration(1000 * result["late_p50"]),
               duration(1000 * result["late_p99"]) + stolen(result)]


def pending_timeouts(options):
    yield ["Pending", "Scheduled/s", "Cancelled/s", "Memory", "Disk for each", "Median lateness",
           "p99", "Restart"]
    count = scaled(10000000, options)
    found = pending.measure(count, LONG_ROUNDS * options.seconds)
    yield [f"{count:,}", rounded(found["scheduled_per_s"]), rounded(found["cancelled_per_s"]),
           size(found["peak_bytes"]), size(found["disk_bytes"]),
           *(duration(found["late_us"][key]) for key in ("p50", "p99")),
           duration(1e6 * found["restart_s"])]


def ended_names_row(count, found):
    return [f"{count:,}", *(size(found[key]) for key in ("memory", "restarted", "disk")),
            *(duration(1e6 * found[key]) for key in ("restart_s", "cold_s", "join_s")),
            *(duration(1000 * found[key]) for key in ("median_ms", "longest_ms"))]


def names_on_disk(options):
    yield ["Names" + on_other_machine(), "Memory", "After a restart", "Disk", "Restart",
           "Cold restart", "Join", "Bystander's wait: median", "Longest"]
    for count in 800_000, 40_000_000:
        count = max(scaled(count, options), 2 * ended_names.WARM_UP)
        yield ended_names_row(count, ended_names.measure(count))


def durable_load(nodes, rate, options):
    os.sync()
    load = loads.paced(rate) if rate else loads.DURABLE + loads.FAST
    before = usage.totals([])
    found = brokers.load(load + rabbitmq.SAME_QUEUES, nodes, core="",
                         seconds=LONG_ROUNDS * options.seconds)
    return {"steal": usage.steal_percent(usage.totals([]) - before), **found["latency_us"],
            **{key: found[key] for key in ("delivered_per_s", "cpu_us_per_delivered")}}


def durable_loads(start, rates, distant, options):
    """Returns {rate: result} from one cluster. It leaves out a rate above the cluster's highest,
    if that is known by then."""
    results = {}
    with contextlib.ExitStack() as stack:
        world = stack.enter_context(zones.zones()) if distant else None
        nodes = stack.enter_context(start(env=world.env if distant else {}))
        if distant:
            world.separate(nodes)
        for rate in rates:
            if FULL_SPEED in results and rate > results[FULL_SPEED]["delivered_per_s"]:
                continue
            results[rate] = brokers.medians([durable_load(nodes, rate, options)
                                             for _ in range(options.rounds if rate else 1)])
            least_us = 1000 * (zones.ROUND_TRIP_MS + zones.SYNC_MS) * distant
            assert results[rate]["p50"] > least_us, "the delays have no effect"
    return results


def durable_cells(result, rate):
    if result is None:
        return ["-"] * 4
    # At full speed, latency only shows how many messages the generator keeps in flight.
    latency = [duration(result[key]) if rate else "-" for key in ("p50", "p99")]
    latency[1] += stolen(result) if rate else ""
    return [rounded(result["delivered_per_s"]), *latency, duration(result["cpu_us_per_delivered"])]


def durable_table(clusters, distant, options):
    yield ["Cluster and load", "Messages/s", "Median", "p99", "CPU",
           "RabbitMQ: messages/s", "Median", "p99", "CPU"]
    for title, count in clusters.items():
        ours = durable_loads(lambda env: brokers.cluster(count, env=env),
                             (500, 2000, 20000, FULL_SPEED), distant, options)
        theirs = durable_loads(lambda env: rabbitmq.cluster(count, env),
                               (500, 2000, FULL_SPEED, 20000), distant, options)
        for rate in ours:
            yield ["%s, %s" % (title, "{:,}/s".format(rate) if rate else "full speed"),
                   *durable_cells(ours[rate], rate), *durable_cells(theirs.get(rate), rate)]


def on_loopback(options):
    return durable_table({"One node": 1, "Three nodes": 3}, False, options)


def across_zones(options):
    return durable_table({"Three zones": 3}, True, options)


def shared_group(options):
    yield ["System" + on_other_machine(), "Messages/s", "CPU",
           f"At {queue_cost.PACED_PER_S:,}/s: median", "CPU"]
    for servers, count in ("One node", 1), ("Three nodes", 3):
        found = queue_cost.measure(count, LONG_ROUNDS * options.seconds, options.rounds)
        for title, results in found.items():
            per_s, *times_us = brokers.medians(results).values()
            yield [f"{servers}: {title}", rounded(per_s), *map(duration, times_us)]


def devices(options):
    yield ["Traffic", "CPU", "Median latency", "Mosquitto: CPU", "Mosquitto: median latency"]
    for load in loads.DEVICES:
        found = mosquitto.measure(load, ["avocet", "mosquitto"], options)
        yield [load.title, *(duration(statistics.median(found[unit][broker]))
                             for broker in (0, 1) for _, unit in (loads.CPU, loads.P50))]


def consumer(options):
    yield ["Messages/s", *(distance.title for distance in consumer_rate.DISTANCES)]
    for kind in consumer_rate.CONSUMERS[0], consumer_rate.CONSUMERS[-1]:
        yield [kind.title, *(rounded(consumer_rate.measure(brokers.AVOCETD, kind, distance,
                                                           options.seconds))
                             for distance in consumer_rate.DISTANCES)]


def broadcasts(options):
    yield ["Messages × sessions", "Stored copies/s", "Bystander's wait: median", "p99", "Longest",
           "Elections", "Memory"]
    args = types.SimpleNamespace(sessions=scaled(10000, options), messages=300, memory=512,
                                 check_every=200, **vars(DEFAULTS))
    found = broadcast.measure(args)
    yield ["{:,} × {:,}".format(args.messages, args.sessions), rounded(found["copies_per_s"]),
           *(duration(1000 * ms) for ms in found["waits_ms"]), str(found["elections"]),
           size(found["peak_bytes"])]


def backlogs(options):
    def row(title, found, event):
        consumed = rounded(found["replay_per_s"]) if "replay_per_s" in found else "-"
        return [title, rounded(found["fill_per_s"]), consumed,
                size(found["peak_bytes"]), size(found["disk_bytes"]), event]

    def restart(found):
        return "restart: " + duration(1e6 * found["restart_s"])

    yield ["Backlog", "Filled/s", "Consumed/s", "Memory", "Disk per message", "Restart or join"]
    for messages in scaled(2000000, options), scaled(6000000, options):
        found = backlog.group(messages, DEFAULTS)
        yield row(f"One queue, {messages:,} × 128 B", found, restart(found))
    count = scaled(20000, options)
    found = backlog.sessions(count, DEFAULTS)
    yield row(f"{count:,} sessions, each {backlog.MESSAGES_PER_SESSION} × 128 B", found,
              restart(found))
    messages = scaled(1500000, options)  # so that the join lasts beyond a checkpoint
    found = backlog.join(1024 * messages, types.SimpleNamespace(rate=20000, **vars(DEFAULTS)),
                         drain=False)
    yield row(f"One queue, {messages:,} × 1 KiB, three nodes", found, "join: %s, p99 %s"
              % (duration(1e6 * found["join_s"]), duration(1000 * found["join_p99_ms"])))


def bystander_waits(options):
    return bystanders.table(None, options.scale)


def failover_waits(options):
    return failover.table(scaled(LEADER_FAILURES, options), with_rabbitmq=True)


def bridges(options):
    return map(page.cells_of, output_of(
        brokers.ROOT + "/tests/bench/bridge_backlog.py", "--rounds", str(options.rounds),
        check=True).splitlines())


def failover_under_load(options):
    count = scaled(LEADER_FAILURES, options)
    yield [f"Wait in {count} leader failures", "Median", "Longest"]
    with tempfile.TemporaryDirectory(prefix="avocet-bench-") as directory:
        subprocess.run([brokers.ROOT + "/tests/chaos/run", "--profile", "failover", "--heads", "0",
                        "--workloads", "W1,W2,W3", "--count", str(count),
                        "--dir", directory + "/run"],
                       env=dict(os.environ, AVOCETD=os.path.abspath(brokers.AVOCETD)), check=True)
        found, = json.loads(pathlib.Path(directory, "run/summary.json").read_text())["rounds"]
    for key, title in (("stay", "Publish acknowledged, client of another node"),
                       ("move", "Publish acknowledged, client of the killed node"),
                       ("resume", "Session resumed on another node")):
        waits_ms = found["waits_ms"][key]
        yield [title, *(rounded(pick(waits_ms), 3) + " ms" for pick in (statistics.median, max))]


def reconnects(options):
    count = scaled(36000, options)
    yield [f"Killed node, with {count // 3:,} devices", "All are back",
           "Handshakes alone: nodes; devices", "Failed attempts", "Other devices: p99", "Memory"]
    for title in "Leader", "Follower":
        found = reconnect_storm.measure(count, title == "Leader")
        yield [title, duration(1e6 * found["back_s"]),
               "; ".join(duration(1e6 * found[key])
                         for key in ("handshakes_cpu_s", "devices_cpu_s")),
               f"{found['failed_attempts']:,}", duration(found["latency_us"]["p99"]),
               size(found["peak_bytes"])]


def package_bytes():
    """The Debian package of the build that has the daemon, and its installed size."""
    build = pathlib.Path(brokers.AVOCETD).resolve().parents[1]
    with tempfile.TemporaryDirectory(prefix="avocet-bench-") as directory:
        output_of("cpack", "--config", build / "CPackConfig.cmake", "-G", "DEB", "-B", directory,
                  check=True)
        package, = pathlib.Path(directory).glob("avocet_*.deb")
        installed_kib = int(output_of("dpkg-deb", "-f", package, "Installed-Size", check=True))
        return package.stat().st_size, 1024 * installed_kib


def on_new_node(arguments):
    with brokers.Broker("avocet") as node:
        return brokers.load(arguments, [node])


def footprint(options):
    yield ["Item", "Size"]
    yield ["Debian package; installed", "%s; %s" % tuple(map(size, package_bytes()))]
    with backlog.Cluster(1, DEFAULTS) as cluster:
        time.sleep(options.seconds)
        yield ["Idle node: resident; anonymous memory", "%s; %s"
               % (size(1024 * cluster.nodes[0].rss_kb()), size(cluster.anonymous_bytes()))]
    idle = ["conn", "--hold", str(options.seconds), "-N"]
    count = scaled(15000, options)
    for title, more in (("Connection without TLS", []),
                        ("The same with a persistent session and a subscription",
                         ["--persistent", "--subscribe"])):
        yield [f"{title}, each of {count:,}",
               size(on_new_node([*idle, str(count), *more])["rss_per_conn"])]
    count = scaled(1000000, options)
    for title, load in (("Retained message of 16 B", ["retain"]),
                        ("Delayed message of 100 B", loads.FILL_DELAYED)):
        yield [f"{title}, each of {count:,}",
               size(on_new_node([*load, "-n", str(count)])["rss_per_stored"])]


def handshakes(arguments, per_s, options):
    """Opens connections for one round. `per_s` is an estimate."""
    def measure(count):
        load = ["conn", "--conn-par", str(HANDSHAKES_AT_ONCE), "--conn-rate",
                str(HANDSHAKES_PER_S_MAX), "--hold", "0.2", *arguments, "-N"]
        with brokers.Broker("avocet", tls=True) as node:
            # Memory that is needed only once is then not counted for the connections.
            brokers.load([*load, str(HANDSHAKES_AT_ONCE)], [node])
            result = brokers.load([*load, str(count)], [node])
        expected = count if "--resume" in arguments else 0
        assert result["tls_resumed"] == expected, "%d handshakes of %d were resumed" % (
            result["tls_resumed"], count)
        return result["connect_s"], result
    return brokers.lasting(options.seconds, per_s, measure)


def tls(options):
    yield ["Version and key exchange group", "CPU, full handshake", "CPU, resumed",
           "Memory of an idle connection"]
    for version, group, full_per_s, resumed_per_s in (
            ("1.3", "X25519", 1500, 2000), ("1.3", "P-256", 1500, 2000),
            ("1.3", "P-384", 300, 300), ("1.2", "X25519", 1500, HANDSHAKES_PER_S_MAX)):
        # In TLS 1.2, the list must also have the curve of the certificate.
        arguments = loads.TLS + (["--tls12", "--group", group + ":P-256"] if version == "1.2" else
                                 ["--group", group])
        full = handshakes(arguments, full_per_s, options)
        resumed = handshakes(arguments + ["--resume"], resumed_per_s, options)
        yield [f"TLS {version}, {group}", duration(full["cpu_us_per_connect"]),
               duration(resumed["cpu_us_per_connect"]), size(full["rss_per_conn"])]


def with_and_without(title, measure, options):
    """`measure(is_on)` returns the rate first."""
    rounds = [(measure(False)[0], measure(True)[0]) for _ in range(options.rounds)]
    without, with_it = map(statistics.median, zip(*rounds))
    return [title, "%.0f %% of the rate without it" % (100 * with_it / without)]


def sink_rate(kind, per_s, options):
    def measure(count):
        with (sinks.open_destination(kind, count, unique=True) as destination,
              sinks.Cluster(1, workers=0) as cluster):
            seconds = sinks.drain(cluster, destination, count)
            sinks.check(destination, count)
        return seconds, count / seconds
    return brokers.lasting(options.seconds, per_s, measure)


def race_row(language, calls, note, *both):
    return [f"{language}, {calls:,} in flight{note}",
            *(rounded(one[key]) for key in ("schedule_per_s", "orders_per_s") for one in both),
            *(f"{duration(one['orders_library'])}; {duration(one['orders_servers'])}"
              for one in both)]


def library_race(options):
    yield ["Library and calls" + on_other_machine(), "Scheduled/s", "BullMQ: scheduled/s",
           "Orders/s", "BullMQ: orders/s", "CPU: library; servers", "BullMQ: library; Redis"]
    for language in race.DRIVERS:
        for calls in race.CALLS:
            sizes = (3, 1) if calls < max(race.CALLS) else (3,)
            # One call at a time builds up no backlog, so a shorter round is enough.
            *clusters, theirs = race.measure(language, calls, min(calls, 2) * options.seconds,
                                             options.rounds, *sizes)
            for note, ours in zip(("", ", one node"), clusters):
                yield race_row(language, calls, note, ours, theirs)
    seconds = scaled(race.BEYOND_DUPLICATE_WINDOW_S, options)
    yield race_row("Node.js", max(race.CALLS), f", orders for {seconds} s",
                   *race.measure("Node.js", max(race.CALLS), seconds, 1, 3))


def java_library_race(options):
    yield ["System" + on_other_machine(), "Scheduled/s", "CPU: library; servers", "Burst",
           "Fastest; slowest", "CPU: library; servers", "Other load"]
    found = java_race.measure(java_race.parse_options(
        ["--timeouts", str(scaled(java_race.TIMEOUTS, options)), "--rounds", str(options.rounds)]))
    for title, results in found.items():
        median = brokers.medians(results)
        bursts_us = [1e6 * result["burst_s"] for result in results]
        schedule_cpu, burst_cpu = (
            f"{duration(median[phase + '_library'])}; {duration(median[phase + '_servers'])}"
            for phase in ("schedule", "burst"))
        yield [title, rounded(median["schedule_per_s"]), schedule_cpu,
               duration(statistics.median(bursts_us)),
               f"{duration(min(bursts_us))}; {duration(max(bursts_us))}", burst_cpu,
               "%.0f %%" % median["others_percent"]]


def bulk_row(title, both):
    return [title, *(rounded(one["jobs_per_s"]) for one in both),
            *(f"{duration(one['library'])}; {duration(one['servers'])}" for one in both)]


def bulk_calls(options):
    yield ["Library" + on_other_machine(), "Jobs/s", "BullMQ: jobs/s", "CPU: library; servers",
           "BullMQ: library; Redis"]
    jobs = scaled(100_000, options)
    for language in race.DRIVERS:
        yield bulk_row(language, bulk.measure(language, jobs, options.rounds))
    yield bulk_row("Node.js, a job set or flow", job_set.measure(jobs, options.rounds))


def worker_library(options):
    yield ["Concurrency" + on_other_machine(), "Avocet: jobs/s", "BullMQ: jobs/s"]
    load = types.SimpleNamespace(jobs=round(30000 * options.scale), nodes=3, rounds=options.rounds)
    for concurrency in (8, 100):
        yield [str(concurrency), *map(rounded, node_worker.measure(concurrency, load))]


def features(options):
    yield ["Feature", "Result"]
    seconds = 2 * options.seconds  # so that keys expire, too
    yield with_and_without(
        "A [deduplication key](../guides/exactly-once.md) on every message, three nodes",
        lambda is_on: steps.measure(3, "avocet", ["--dedup"] * is_on, seconds), options)
    yield with_and_without(
        "A [history](../guides/history.md) record for every job, three nodes",
        lambda is_on: history_cost.measure(3, brokers.AVOCETD, history_cost.RECORDED * is_on,
                                           seconds, workers=0), options)

    def replay(count):
        result = streams.replay(count, DEFAULTS)
        return min(result["fill_s"], result["replay_s"]), result
    found = brokers.lasting(options.seconds, 500000, replay)
    yield ["[Stream](../guides/streams.md) with one reader", "stores %s/s, replays %s/s"
           % (rounded(found["fill_per_s"]), rounded(found["replay_per_s"]))]
    for kind, title, per_s in (("http", "HTTP, one message in each request", 25000),
                               ("postgresql", "PostgreSQL", 35000),
                               ("kafka", "Kafka (librdkafka's mock cluster)", 200000)):
        yield ["[Sink](../guides/sinks.md) to " + title,
               rounded(sink_rate(kind, per_s, options)) + "/s"]


# Name: the heading above the table, and the function that measures it.
TABLES = {
    "machine": ("Performance", machine),
    "orders": ("Order time-outs", order_timeouts),
    "pending": ("Many pending time-outs", pending_timeouts),
    "names": ("Ended names", names_on_disk),
    "race": ("The libraries beside BullMQ", library_race),
    "bulk": ("Calls for many jobs", bulk_calls),
    "worker": ("A Node.js consumer", worker_library),
    "rocketmq": ("Time-outs beside RocketMQ", java_library_race),
    "durable": ("Durable messages", on_loopback),
    "zones": ("Across three zones", across_zones),
    "group": (page.GROUP, shared_group),
    "devices": ("Device traffic", devices),
    "consumer": ("One consumer at a distance", consumer),
    "broadcast": ("Broadcast", broadcasts),
    "bystanders": (bystanders.HEADING, bystander_waits),
    "backlogs": ("Backlogs", backlogs),
    "bridges": ("Bridges", bridges),
    "failover": ("Failover", failover_waits),
    "campaign": ("Failover under load", failover_under_load),
    "reconnects": ("Failover of TLS devices", reconnects),
    "footprint": ("Footprint", footprint),
    "tls": ("TLS", tls),
    "features": ("Deduplication, history, streams and sinks", features),
}
