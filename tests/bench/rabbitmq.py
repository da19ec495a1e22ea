"""RabbitMQ nodes with quorum queues, and its load generator PerfTest from Maven Central.

RABBITMQ_SERVER names RabbitMQ's start script; the default is rabbitmq-server in PATH. Every
listener, including epmd and the Erlang distribution, is bound to loopback.
"""
import contextlib
import itertools
import math
import os
import pathlib
import re
import secrets
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time
import types

import system_modules  # noqa: F401
import brokers
import usage
from testlib import jvm

START_TIMEOUT_S = 180
PERFTEST_POM = pathlib.Path(brokers.HERE, "perftest/pom.xml")
PERFTEST_WARM_UP_S = 6  # for its JVM
PERFTEST_SECOND = re.compile(r".*sent: (\d+) .*nacked: (\d+) .*received: (\d+) "
                             r".*?consumer latency: \d+/(\d+)/")
# For mqttload. A fixed client id prefix and topic reuse the queues, so idle ones do not pile up.
SAME_QUEUES = ["--id", "bench", "--prefix", "bench", "--warmup", "1"]
CONFIG = """\
listeners.tcp.1 = 127.0.0.1:%d
distribution.listener.interface = 127.0.0.1
mqtt.listeners.tcp.1 = 127.0.0.1:%d
mqtt.allow_anonymous = true
mqtt.durable_queue_type = quorum
mqtt.prefetch = 1000
cluster_formation.peer_discovery_backend = classic_config
"""


def find_server():
    return shutil.which(os.environ.get("RABBITMQ_SERVER", "rabbitmq-server")) or sys.exit(
        "rabbitmq-server is not in PATH, and RABBITMQ_SERVER does not name it; see README.md")


def version():
    """From the name of the folder of the server's module."""
    prefix = pathlib.Path(find_server()).resolve().parents[1]
    for pattern in ("plugins", "lib/*/plugins"):  # as installed by conda-forge, and by Debian
        for module in prefix.glob(pattern + "/rabbit-[0-9]*"):
            return re.match(r"rabbit-(\d+(\.\d+)*)", module.name)[1]
    sys.exit("cannot find RabbitMQ's modules below %s" % prefix)


def node_name(number):
    return "bench%d@localhost" % number


def accepts(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def write(path, text):
    with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o600), "w") as file:
        file.write(text)


@contextlib.contextmanager
def process_group(command, environment, log):
    """Runs a command, and kills it and its children on exit."""
    with open(log, "ab") as output:
        process = subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL,
                                   stdout=output, stderr=output, process_group=0)
    try:
        yield process
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


@contextlib.contextmanager
def node(server, number, environment):
    """Yields a running node, with the attributes that brokers.load() needs."""
    home = "%s/%d" % (environment["HOME"], number)
    os.mkdir(home)
    amqp, port, distribution = brokers.free_ports(3)
    write(home + "/plugins", "[rabbitmq_mqtt].\n")
    write(home + "/rabbitmq.conf", CONFIG % (amqp, port) + "".join(
        "cluster_formation.classic_config.nodes.%d = %s\n" % (n, node_name(n))
        for n in range(1, number + 1)))
    own = {"NODENAME": node_name(number), "DIST_PORT": str(distribution),
           "CONFIG_FILE": home + "/rabbitmq.conf", "CONF_ENV_FILE": home + "/env",
           "ADVANCED_CONFIG_FILE": home + "/advanced.config",
           "ENABLED_PLUGINS_FILE": home + "/plugins", "MNESIA_BASE": home + "/data",
           "LOG_BASE": home + "/log", "PID_FILE": home + "/pid"}
    environment = {**environment, **{"RABBITMQ_" + key: value for key, value in own.items()}}
    with process_group([server], environment, home + "/output") as script:
        def serves():
            if script.poll() is not None:
                with open(home + "/output") as output:
                    sys.exit("RabbitMQ exited:\n" + output.read())
            return accepts(port)

        brokers.wait_until(serves, START_TIMEOUT_S, "RabbitMQ node %d serves" % number)
        with open(home + "/pid") as file:
            emulator = types.SimpleNamespace(pid=int(file.read()))
        yield types.SimpleNamespace(name="rabbitmq", port=port, amqp=amqp, peer=distribution,
                                    process=emulator)


@contextlib.contextmanager
def cluster(count, env):
    """`env` is added to the environment of the nodes."""
    server = find_server()
    with contextlib.ExitStack() as stack:
        home = stack.enter_context(tempfile.TemporaryDirectory(prefix="avocet-bench-"))
        write(home + "/.erlang.cookie", secrets.token_hex(16))
        epmd_port, = brokers.free_ports(1)
        environment = {"HOME": home, "LANG": "C.UTF-8",
                       "PATH": os.path.dirname(server) + os.pathsep + os.environ["PATH"],
                       "ERL_EPMD_ADDRESS": "127.0.0.1", "ERL_EPMD_PORT": str(epmd_port),
                       "ERL_FLAGS": "-kernel inet_dist_use_interface {127,0,0,1}"}
        # Otherwise the first node would start an epmd that outlives it.
        stack.enter_context(process_group(["epmd"], environment, home + "/epmd"))
        brokers.wait_until(lambda: accepts(epmd_port), START_TIMEOUT_S, "epmd serves")
        yield [stack.enter_context(node(server, number, {**environment, **env}))
               for number in range(1, count + 1)]


def perftest(arguments, nodes, seconds):
    """Persistent messages through one quorum queue over AMQP 0-9-1, with a replica on each node.

    Returns the messages per second, the nodes' CPU time for each, and the median latency, in µs."""
    def cpu_s():
        return sum(usage.cpu_s(node.process.pid) for node in nodes)

    seconds = math.ceil(seconds)
    command = ["java", *jvm.SHORT_LIVED, "-cp", jvm.dependencies(PERFTEST_POM),
               "com.rabbitmq.perf.PerfTest", "--quorum-queue", "--queue", "jobs",
               "--queue-args", f"x-quorum-initial-group-size={len(nodes)}",
               "--uris", ",".join(f"amqp://127.0.0.1:{node.amqp}" for node in nodes),
               "--time", str(PERFTEST_WARM_UP_S + seconds + 2), *arguments]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as generator:
        reports = (list(map(int, found.groups()))
                   for found in map(PERFTEST_SECOND.match, generator.stdout) if found)
        list(itertools.islice(reports, PERFTEST_WARM_UP_S))
        before_s, began = cpu_s(), time.monotonic()
        measured = list(itertools.islice(reports, seconds))
        load = (cpu_s() - before_s) / (time.monotonic() - began)
        generator.communicate()
    assert generator.returncode == 0 and len(measured) == seconds, "PerfTest has failed"
    sent, refused, received, median_us = zip(*measured)
    assert not any(refused), "RabbitMQ has refused messages"
    per_s = statistics.mean(received)
    return per_s, 1e6 * load / per_s, statistics.median(median_us)
