"""RocketMQ's name server and brokers from Maven Central. The master syncs each message.

A broker opens further ports on all addresses, so start it inside zones.private_network()."""
import contextlib
import itertools
import pathlib
import re
import socket
import subprocess
import tempfile
from collections.abc import Iterator, Mapping
from typing import NamedTuple

import system_modules  # noqa: F401
import brokers
from testlib import jvm

POM = pathlib.Path(brokers.HERE, "rocketmq/pom.xml")
# Below the ephemeral ports. A broker also takes the second port below its own.
FREE_PORTS = itertools.count(9000, 10)
NAME_SERVER_FLAGS = ["-Xms256m", "-Xmx256m"]
BROKER_FLAGS = ["-XX:+UseG1GC", "-XX:+AlwaysPreTouch"]
MASTER_HEAP, SLAVE_HEAP = ["-Xms4g", "-Xmx4g"], ["-Xms2g", "-Xmx2g"]
BROKER_SETTINGS = {
    "flushDiskType": "SYNC_FLUSH",
    "brokerName": "broker", "brokerIP1": "127.0.0.1", "brokerIP2": "127.0.0.1",
    # By default it refuses a message that has waited for 200 ms, which would fail the run.
    "brokerFastFailureEnable": "false",
    "timerEnableDisruptor": "true"}  # faster queues between the threads of its timer


class Server(NamedTuple):
    port: int  # of the name server
    pids: list[int]  # the name server, the master, and then its slaves
    client_flags: list[str]  # for a client's JVM


def version() -> str:
    return re.findall(r"<rocketmq.version>(.*)</", POM.read_text())[0]


def class_path() -> str:
    return str(jvm.dependencies(POM))


def make_home(stack: contextlib.ExitStack) -> tuple[pathlib.Path, list[str]]:
    """Returns a folder for data and logs, and the flags that make a JVM use it."""
    home = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="avocet-bench-")))
    # The host's name is resolved without a DNS server.
    (home / "hosts").write_text(f"127.0.0.1 localhost {socket.gethostname()}\n")
    return home, [f"-Duser.home={home}", f"-Drocketmq.home.dir={home}",
                  f"-Djdk.net.hosts.file={home}/hosts", "-Djava.net.preferIPv4Stack=true"]


def start(stack: contextlib.ExitStack, flags: list[str], main: str,
          settings: Mapping[str, object]) -> int:
    """Returns the process id, once the server has reported its start."""
    home, home_flags = make_home(stack)
    file, log = home / "conf", home / "out"
    file.write_text("".join(f"{key}={value}\n" for key, value in
                            {"bindAddress": "127.0.0.1", **settings}.items()))
    with log.open("w") as output:
        server = stack.enter_context(subprocess.Popen(
            ["java", *home_flags, *flags, "-cp", class_path(), "org.apache.rocketmq." + main,
             "-c", file], stdout=output, stderr=output))
    stack.callback(server.kill)

    def serves() -> bool:
        assert server.poll() is None, f"{main} has ended: {log.read_text()[-3000:]}"
        return "boot success" in log.read_text()
    brokers.wait_until(serves, 120, main + " serves")
    return server.pid


def replication(number: int, count: int) -> dict[str, object]:
    """The settings with which broker 0 waits for a majority of `count` brokers."""
    return {} if count == 1 else {
        "brokerId": number, "brokerRole": "SLAVE" if number else "SYNC_MASTER",
        "totalReplicas": count, "inSyncReplicas": count // 2 + 1}


@contextlib.contextmanager
def rocketmq(count: int, settings: Mapping[str, object]) -> Iterator[Server]:
    """`settings` are added to each broker's. Call class_path() before entering the namespace."""
    assert [name for _, name in socket.if_nameindex()] == ["lo"], "it needs a private network"
    with contextlib.ExitStack() as stack:
        name_port = next(FREE_PORTS)
        pids = [start(stack, NAME_SERVER_FLAGS, "namesrv.NamesrvStartup",
                      {"listenPort": name_port})]
        for number, port in zip(range(count), FREE_PORTS):
            pids.append(start(
                stack, BROKER_FLAGS + (SLAVE_HEAP if number else MASTER_HEAP),
                "broker.BrokerStartup",
                {"namesrvAddr": f"127.0.0.1:{name_port}", "listenPort": port,
                 "haListenPort": port + 1, **BROKER_SETTINGS, **replication(number, count),
                 **settings}))
        yield Server(name_port, pids, make_home(stack)[1])
