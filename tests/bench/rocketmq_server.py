"""RocketMQ's name server and one broker from Maven Central. It syncs each message as Avocet does.

The broker opens further ports on all addresses, so start it inside zones.private_network()."""
import contextlib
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
NAME_SERVER_PORT, BROKER_PORT = 9876, 10911  # the defaults; the namespace has no other RocketMQ
NAME_SERVER_FLAGS = ["-Xms256m", "-Xmx256m"]
BROKER_FLAGS = ["-Xms4g", "-Xmx4g", "-XX:+UseG1GC", "-XX:+AlwaysPreTouch"]
BROKER_SETTINGS = {
    "flushDiskType": "SYNC_FLUSH",
    "brokerName": "broker", "brokerIP1": "127.0.0.1", "brokerIP2": "127.0.0.1",
    "listenPort": BROKER_PORT, "namesrvAddr": f"127.0.0.1:{NAME_SERVER_PORT}",
    # By default it refuses a message that has waited for 200 ms, which would fail the run.
    "brokerFastFailureEnable": "false",
    "timerEnableDisruptor": "true"}  # faster queues between the threads of its timer


class Server(NamedTuple):
    port: int  # of the name server
    pids: list[int]
    client_flags: list[str]  # for a client's JVM


def version() -> str:
    return re.findall(r"<rocketmq.version>(.*)</", POM.read_text())[0]


def class_path() -> str:
    return str(jvm.dependencies(POM))


def start(stack: contextlib.ExitStack, flags: list[str], main: str, file: pathlib.Path,
          settings: Mapping[str, object]) -> int:
    """Returns the process id, once the server has reported its start."""
    file.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    log = file.with_suffix(".out")
    with log.open("w") as output:
        server = stack.enter_context(subprocess.Popen(
            ["java", *flags, "-cp", class_path(), "org.apache.rocketmq." + main, "-c", file],
            stdout=output, stderr=output))
    stack.callback(server.kill)

    def serves() -> bool:
        assert server.poll() is None, f"{main} has ended: {log.read_text()[-3000:]}"
        return "boot success" in log.read_text()
    brokers.wait_until(serves, 120, main + " serves")
    return server.pid


@contextlib.contextmanager
def rocketmq(settings: Mapping[str, object]) -> Iterator[Server]:
    """`settings` are added to the broker's. Call class_path() before entering the namespace."""
    assert [name for _, name in socket.if_nameindex()] == ["lo"], "it needs a private network"
    with contextlib.ExitStack() as stack:
        home = pathlib.Path(
            stack.enter_context(tempfile.TemporaryDirectory(prefix="avocet-bench-")))
        # Data and logs go below user.home. The host's name is resolved without a DNS server.
        (home / "hosts").write_text(f"127.0.0.1 localhost {socket.gethostname()}\n")
        flags = [f"-Duser.home={home}", f"-Drocketmq.home.dir={home}",
                 f"-Djdk.net.hosts.file={home}/hosts", "-Djava.net.preferIPv4Stack=true"]
        yield Server(NAME_SERVER_PORT, [
            start(stack, flags + NAME_SERVER_FLAGS, "namesrv.NamesrvStartup", home / "namesrv.conf",
                  {"bindAddress": "127.0.0.1", "listenPort": NAME_SERVER_PORT}),
            start(stack, flags + BROKER_FLAGS, "broker.BrokerStartup", home / "broker.conf",
                  {"bindAddress": "127.0.0.1", **BROKER_SETTINGS, **settings})], flags)
