"""Hosts on a private network, each with its own systemd and file system. A host's root is a
copy-on-write view of this machine's, so nothing that it installs reaches this machine."""
import contextlib
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
import time

import harness

PROGRAMS = pathlib.Path(harness.AVOCETD).resolve().parent
AVAILABLE = os.geteuid() == 0 and all(map(shutil.which, ("systemd-nspawn", "ip")))
NAMES = ("a", "b", "c", "d", "e")
ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}

# $1 is an empty directory, $2 the content of /etc/hosts, and $3 the root to copy. The host boots
# to basic.target, without the services and timers that are enabled on this machine.
BOOT = r"""
mount --mkdir -t tmpfs tmpfs /run/systemd/nspawn
mount -t tmpfs tmpfs "$1"; cd "$1"; mkdir upper work root
mount -t overlay overlay -o lowerdir="$3",upperdir=upper,workdir=work root
rm -rf root/etc/{avocet,hosts,hostname,fstab,machine-id,systemd/system/*} root/var/lib/avocet \
    root/etc/resolv.conf root/usr/sbin/policy-rc.d
touch root/etc/machine-id
for unit in timers.target systemd-{tmpfiles-setup,binfmt,sysctl,modules-load}.service; do
    ln -s /dev/null "root/etc/systemd/system/$unit"
done
printf %s "$2" >root/etc/hosts
exec systemd-nspawn --quiet --register=no --console=pipe --link-journal=no --directory=root \
    --resolv-conf=off "${@:4}" --boot systemd.unit=basic.target
"""


def wait_until(condition, what):
    """For conditions that start a process, and so must not be polled quickly."""
    harness.wait_until(lambda: condition() or time.sleep(0.2), 90, what)


def address_of(name):
    return f"10.77.0.{NAMES.index(name) + 1}"


def ip(*words):
    subprocess.run(["ip", *words], check=True, timeout=60)


def remove_cgroup(path):
    for directory, _, _ in os.walk(path, topdown=False):
        os.rmdir(directory)


class Host:
    def __init__(self, name, pid):
        self.name, self.pid = name, pid

    def run(self, script, stdin=b"", status=0):
        """Runs a shell script as root, checks its exit status, and returns its output."""
        done = subprocess.run(["nsenter", f"--target={self.pid}", "--mount", "--uts", "--ipc",
                               "--net", "--pid", "bash", "-ec", script], input=stdin, timeout=300,
                              env=ENVIRONMENT, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        output = done.stdout.decode()
        assert status in (None, done.returncode), f"{self.name}: {script}\n{output}"
        return output


class Network(contextlib.ExitStack):
    def __enter__(self):
        self.prefix = f"avocet-{os.getpid()}-"
        self.switch = self.add_namespace("switch")
        ip("-n", self.switch, "link", "add", "switch", "up", "type", "bridge")
        return self

    def add_namespace(self, name):
        ip("netns", "add", self.prefix + name)
        self.callback(ip, "netns", "delete", self.prefix + name)
        return self.prefix + name

    def connect(self, name):
        namespace = self.add_namespace(name)
        ip("-n", self.switch, "link", "add", f"to-{name}", "up", "master", "switch", "type", "veth",
           "peer", "name", "eth0", "netns", namespace)
        ip("-n", namespace, "address", "add", address_of(name) + "/24", "dev", "eth0")
        for device in ("lo", "eth0"):
            ip("-n", namespace, "link", "set", device, "up")
        return namespace

    def boot(self, name, system="/"):
        namespace = self.connect(name)
        options = [f"--machine={namespace}", f"--hostname={name}",
                   f"--network-namespace-path=/run/netns/{namespace}"]
        script = BOOT
        if not os.path.isdir("/run/systemd/system"):  # which would give the host a cgroup
            options.append("--keep-unit")
            for hierarchy in ("", "systemd", "unified"):
                group = pathlib.Path("/sys/fs/cgroup", hierarchy, namespace)
                if (group.parent / "cgroup.procs").exists():
                    group.mkdir()
                    self.callback(remove_cgroup, group)
                    script = f"echo $$ >{group}/cgroup.procs\n{script}"
        names = "127.0.0.1 localhost\n" + "".join(f"{address_of(n)} {n}.test\n" for n in NAMES)
        directory = self.enter_context(tempfile.TemporaryDirectory(prefix=namespace))
        process = subprocess.Popen(["unshare", "--mount", "bash", "-ec", script, "boot", directory,
                                    names, system, *options], env=ENVIRONMENT,
                                   stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)
        self.callback(process.wait, 60)
        self.callback(process.terminate)

        def init():
            assert process.poll() is None, f"{name} does not boot"
            return subprocess.run(["pgrep", "-P", str(process.pid), "-x", "systemd"],
                                  capture_output=True, timeout=60).stdout
        wait_until(init, f"{name} boots")
        host = Host(name, int(init()))
        self.callback(os.kill, host.pid, signal.SIGKILL)
        wait_until(lambda: host.run("systemctl is-active basic.target", status=None) == "active\n",
                   f"{name} has booted")
        return host
