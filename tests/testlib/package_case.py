"""A test case with hosts (hosts.py) that have the Debian package, and a user with sudo."""
import functools
import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import tempfile
import unittest

from testlib import hosts
from testlib.hosts import PROGRAMS, wait_until
from testlib.releases import ROOT

BUILD = pathlib.Path(os.environ.get("AVOCET_BUILD", ROOT / "build/dev"))
LOGIN = '-V 5 -p 8883 --cafile /etc/avocet/api-ca.crt -u app -P "$(cat /etc/avocet/mqtt-password)"'
MAIN_PID = "systemctl show avocet --property MainPID --value"
AWAIT_SERVING = "timeout 90 sh -c 'until avocetctl status; do sleep 0.2; done'"
ADD_USER = """useradd --create-home sam
echo 'sam ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/sam
echo "127.0.1.1 $(hostname)" >>/etc/hosts"""


@functools.cache
def package_from(*command):
    with tempfile.TemporaryDirectory() as made:
        subprocess.run(command, cwd=made, check=True, stdout=subprocess.DEVNULL, timeout=600)
        return next(pathlib.Path(made).glob("*.deb")).read_bytes()


def as_user(host, script, stdin=b"", status=0):
    """Runs a script in the home directory of a user who has sudo."""
    output = host.run(f"cd ~sam; runuser -u sam -- bash -eo pipefail -c {shlex.quote(script)}",
                      stdin, status)
    print(f"{host.name}$ {script.strip()}\n{output}", flush=True)
    return output


def manual(page, heading):
    """The bash blocks of a section, for the hosts a.test, b.test and c.test."""
    text = (ROOT / "docs" / page).read_text().split(f"# {heading}\n")[1].split("\n##")[0]
    for number, name in enumerate("abc", 1):
        text = text.replace(f"10.0.0.{number}", f"{name}.test")
    return [block.strip() for block in re.findall("```bash(.*?)```", text, re.S)]


@unittest.skipUnless(hosts.AVAILABLE, "needs root and systemd-nspawn")
class PackageCase(unittest.TestCase):
    def setUp(self):
        self.network = self.enterContext(hosts.Network())
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def boot_bare(self, name):
        host = self.network.boot(name)
        if not shutil.which("sudo"):
            host.run("cat >/tmp/sudo.deb; dpkg --no-triggers -i /tmp/sudo.deb",
                     package_from("apt-get", "download", "sudo"))
        host.run(ADD_USER)
        return host

    def install_package(self, host, status=0):
        package = package_from("cpack", "--config", BUILD / "CPackConfig.cmake", "-B", ".", "-D",
                               "CPACK_DEBIAN_COMPRESSION_TYPE=gzip")
        return host.run("cat >/tmp/avocet.deb\n"
                        "dpkg --no-triggers --force-confmiss -i /tmp/avocet.deb", package, status)

    def boot(self, name):
        host = self.boot_bare(name)
        self.install_package(host)
        host.run(AWAIT_SERVING)
        return host

    def deploy(self, names, *options):
        nodes = [self.boot(name) for name in names]
        self.init(*(f"{name}.test" for name in names), *options)
        for host in nodes:
            self.install(host)
        for host in nodes:
            host.run(AWAIT_SERVING)
        return nodes

    def init(self, *words):
        subprocess.run([PROGRAMS / "avocetctl", "cluster", "init", *words], cwd=self.dir,
                       check=True, capture_output=True, timeout=60)

    def install(self, host, options="", bundle=None, status=0):
        path = self.dir / f"{bundle or host.name + '.test'}.bundle"
        return as_user(host, f"sudo avocetctl cluster install - {options}", path.read_bytes(),
                       status)

    def store(self, host, value):
        self.assertEqual(host.run(f"mosquitto_pub {LOGIN} -q 1 -r -t kept -m {value}"), "")

    def stored(self, host):
        host.run(AWAIT_SERVING)
        return host.run(f"mosquitto_sub {LOGIN} -t kept -C 1 -W 60").strip()

    def assert_voters(self, host, *names):
        def voters():
            members = json.loads(host.run("avocetctl --json cluster status"))["members"]
            return {m["id"]: m["address"] for m in members if m["voter"] and m["live"]}
        wanted = {n: f"{name}:7880" for n, name in enumerate(names, 1)}
        wait_until(lambda: voters() == wanted, f"the voters are {wanted}")
