"""A user with sudo follows docs/guides/archive.md on hosts that have only systemd (hosts.py)."""
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

import system_modules  # noqa: F401
import archives
from testlib import releases
from testlib.hosts import wait_until
from testlib.package_case import ADD_USER, MAIN_PID, PackageCase, as_user, manual

ARCHITECTURE = os.uname().machine.replace("aarch64", "arm64")
CLIENT = ("/opt/avocet/current/bin/mosquitto_%s -V 5 -q 1 -p 8883 --cafile /etc/avocet/api-ca.crt "
          '-u app -P "$(sudo cat /etc/avocet/mqtt-password)"')
PUBLISH, SUBSCRIBE = CLIENT % "pub", CLIENT % "sub" + " -W 60"
# As on a busy host, the node reads its files after 'systemctl reload' has returned.
SLOW_RELOAD = """install -D -m 644 /dev/stdin /etc/systemd/system/avocet.service.d/slow.conf <<'END'
[Service]
ExecReload=
ExecReload=/bin/sh -c '(sleep 1; kill -HUP "$MAINPID") &'
END
systemctl daemon-reload"""


def commands(heading):
    """A section's last commands, for a user whose files no other user can read."""
    return f"umask 077\n{manual('guides/archive.md', heading)[-1]}\n"


def upload(host, archive):
    as_user(host, "rm -rf avocet new; cat >avocet-0.tar.gz", archive)


def advice(output, word):
    """The printed commands that match `word`."""
    lines = re.findall(f"^  +(.*(?:{word}).*)", output, re.M)
    assert lines, f"no command with {word} in:\n{output}"
    return "\n".join(lines)


def running_version(host):
    return host.run(f"/proc/$({MAIN_PID})/exe --version").split()[1]


def previous_release():
    """An archive with the daemon and the plugins of the last release."""
    with tempfile.TemporaryDirectory() as scratch:
        tree = archives.unpack(ARCHITECTURE, pathlib.Path(scratch, "avocet"))
        daemon = pathlib.Path(releases.released_daemon())
        shutil.copy(daemon, tree / "bin")
        shutil.copytree(daemon.parents[1] / "lib/avocet", tree / "lib/avocet", dirs_exist_ok=True)
        return subprocess.check_output(["bash", "-ec", r"""
            strip bin/avocetd lib/avocet/*
            patchelf --force-rpath --set-rpath '$ORIGIN/../lib' bin/avocetd
            sed -i '1s/ [^ ]*/ 0.9.0/' VERSIONS
            sums=$(cut -c 67- SHA256SUMS | xargs sha256sum); echo "$sums" >SHA256SUMS
            tar -c -I "gzip -1" -C .. avocet"""], cwd=tree, timeout=300)


class HostsTest(PackageCase):
    def setUp(self):
        super().setUp()
        self.archive = archives.path(ARCHITECTURE).read_bytes()

    def boot_with(self, name, archive):
        host = self.network.boot(name, archives.HOME / "host")
        host.run(ADD_USER)
        upload(host, archive)
        return host

    def start_services(self, cluster):
        """Runs a sink's destination on each host's loopback. Returns the file of their output."""
        log = self.enterContext(tempfile.NamedTemporaryFile("a"))
        for host in cluster:
            service = self.enterContext(subprocess.Popen(
                ["nsenter", f"--target={host.pid}", "--net", sys.executable, "-u",
                 archives.ROOT / "deploy/examples/order_service.py", "--port=1900"], stdout=log))
            self.addCleanup(service.kill)
        return pathlib.Path(log.name)

    def assert_sink_delivers(self, host, log, text):
        self.assertEqual(as_user(host, f"{PUBLISH} -h b.test -t orders/1/close -m {text}"), "")
        wait_until(lambda: text in log.read_text(), f"the sink delivers {text}")

    def assert_loads_only_glibc_from(self, host):
        loaded = re.findall(r" /usr/\S+/(\S+?)\.so", host.run(f"cat /proc/$({MAIN_PID})/maps"))
        self.assertIn("libc", loaded)
        for library in loaded:
            self.assertRegex(library, "^(ld-linux.*|libc|libm|libresolv|libpthread)$")

    def test_from_the_archive_to_a_sink_an_upgrade_and_a_restore(self):
        old = previous_release()
        cluster = a, b, c = [self.boot_with(name, old) for name in "abc"]
        as_user(a, "mkdir init; cd init; tar -xf ../avocet-0.tar.gz -C /tmp\n"
                   "/tmp/avocet/bin/avocetctl cluster init a.test b.test c.test")
        for host in cluster:
            bundle = a.run(f"cat ~sam/init/{host.name}.test.bundle").encode()
            as_user(host, "cat >a.test.bundle", bundle)
            as_user(host, commands("Install a cluster") + "rm -r avocet")
        log = self.start_services(cluster)
        as_user(a, "sudo avocetctl sinks set orders type=http 'filter=orders/+/close' "
                   f"url=http://localhost:1900/close; {SUBSCRIBE} -t '$queue/jobs' -E")
        self.assert_sink_delivers(c, log, "first")

        for host in cluster:
            self.assertEqual(running_version(host), "0.9.0")
            upload(host, self.archive)
            self.assertIn("raises the feature level", as_user(host, commands("Upgrade")))
            self.assertEqual(running_version(host), archives.VERSION)
            self.assertEqual(as_user(host, f"{PUBLISH} -t jobs -m {host.name}"), "")
        self.assert_sink_delivers(c, log, "upgraded")
        for host in cluster:
            self.assert_loads_only_glibc_from(host)
        pid = b.run(MAIN_PID)
        as_user(b, "sudo avocetctl cluster install a.test.bundle")
        self.assertEqual(b.run(MAIN_PID), pid)

        as_user(a, "sudo avocetctl backup saved")
        consume = f"{SUBSCRIBE} -t '$queue/jobs' -C 3"
        self.assertEqual(as_user(c, consume), "a\nb\nc\n")
        for host in (b, c):
            as_user(host, "sudo systemctl stop avocet")
        as_user(a, "sudo avocetctl cluster restore --yes saved")
        for host in (b, c):
            as_user(host, "sudo avocetctl cluster rejoin --yes a.test")
        as_user(a, "sudo avocetctl cluster unfreeze")
        self.assertEqual(as_user(c, consume), "a\nb\nc\n")
        self.assert_sink_delivers(c, log, "restored")
        self.assert_voters(c, "a.test", "b.test", "c.test")

    def test_the_printed_commands_work_on_a_bare_host(self):
        host = self.boot_with("a", self.archive)
        planned = as_user(host, """mkdir 'my tools'; tar -xf avocet-0.tar.gz -C 'my tools'
            my*/*/bin/avocetctl cluster init a.test; mv a.test.bundle HOST.bundle""")
        installed = as_user(host, advice(planned, "tar -xf|bin/avocetctl") + "; rm -r avocet")
        for output in (planned, installed):
            self.assertEqual(as_user(host, advice(output, "mosquitto_pub")), "")
        self.assertIn("sudo", as_user(host, "avocetctl cluster status", status=1))
        as_user(host, "sudo systemctl reload avocet")
        as_user(host, manual("operations/backup.md", "Schedule backups")[0])
        host.run("ls /var/lib/avocet-backup/*.backup")

    def test_a_dead_node_is_replaced_after_the_ca_is_lost(self):
        a, b, c, d = [self.boot_with(name, self.archive) for name in "abcd"]
        init, install = manual("guides/archive.md", "Install a cluster")

        def send_bundle(host):
            bundle = a.run(f"cat ~sam/cluster/{host.name}.test.bundle").encode()
            as_user(host, "cat >a.test.bundle", bundle)

        as_user(a, init)
        for host in (a, b, c):
            send_bundle(host)
            as_user(host, install)
        self.assertEqual(as_user(c, f"{PUBLISH} -r -t kept -m yes"), "")
        c.run("systemctl stop avocet")
        as_user(a, """cd cluster; rm -r ./*; sudo avocetctl cluster export >cluster.json
            avocetctl cluster init a.test b.test d.test""")
        for host in (a, b, d):
            send_bundle(host)
        b.run(SLOW_RELOAD)
        for step in ("trust", "install", "trust --prune"):
            for host in (a, b):
                self.assertNotIn("c.test does not answer",
                                 as_user(host, f"sudo avocetctl cluster {step} a.test.bundle"))
        as_user(d, install)
        self.assert_voters(d, "a.test", "b.test", "d.test")
        self.assertEqual(as_user(d, f"{SUBSCRIBE} -t kept -C 1"), "yes\n")

    def test_a_failed_installation_leaves_the_node_running(self):
        host = self.boot_with("a", self.archive)
        install = "new/bin/avocetctl cluster install"
        as_user(host, commands("Upgrade"))
        as_user(host, "new/bin/mosquitto_pub -q 1 -r -t kept -m yes; systemctl is-enabled avocet")
        self.assertEqual(host.run(f"stat -c %U /proc/$({MAIN_PID})"), "avocet\n")
        pid = host.run(MAIN_PID)
        as_user(host, "sudo " + install)
        self.assertIn("with sudo", as_user(host, install, status=1))

        upload(host, previous_release())
        self.assertIn("has the older 0.9.0", as_user(host, commands("Upgrade"), status=1))
        downgrade = f"sudo {install} --force"
        self.assertIn("unpack the archive again",
                      as_user(host, f"mv new/lib/libpq.so.5 .; {downgrade}", status=1))
        host.run("echo nonsense >/etc/avocet/conf.d/wrong.conf")
        self.assertIn("does not accept the configuration",
                      as_user(host, f"mv libpq.so.5 new/lib; {downgrade}", status=1))
        self.assertEqual(host.run(MAIN_PID), pid)

        # The older version cannot open the data.
        host.run("rm /etc/avocet/conf.d/wrong.conf")
        self.assertIn(f"runs {archives.VERSION} again", as_user(host, downgrade, status=1))
        self.assertEqual(running_version(host), archives.VERSION)

        as_user(host, commands("Remove it"))
        self.assertEqual(host.run("find /usr /opt -name '*avocet*'"), "")
        upload(host, self.archive)
        as_user(host, commands("Upgrade"))
        self.assertEqual(as_user(host, "new/bin/mosquitto_sub -t kept -C 1 -W 60"), "yes\n")
        host.run("systemctl disable --now avocet")
        self.assertIn("is disabled", as_user(host, "sudo " + install))
        self.assertEqual(host.run(MAIN_PID), "0\n")

    def test_a_host_moves_from_the_package_to_the_archive(self):
        host = self.boot("a")
        host.run("mosquitto_pub -q 1 -r -t kept -m yes")
        self.assertIn("BUNDLE is missing", host.run("avocetctl cluster install", status=2))
        host.run("mkdir /tmp/new; tar -xz --strip-components=1 -C /tmp/new", self.archive)
        install = "/tmp/new/bin/avocetctl cluster install"
        self.assertIn("apt remove avocet", host.run(install, status=1))
        host.run(f"dpkg --no-triggers --remove avocet; {install}; systemctl is-enabled avocet")
        self.assertEqual(host.run("mosquitto_sub -t kept -C 1 -W 60"), "yes\n")

    def test_a_node_with_a_plugin_gets_its_bundle_from_a_private_directory(self):
        host = self.boot_with("a", self.archive)
        as_user(host, commands("Upgrade") + "new/bin/avocetctl cluster init a.test")
        host.run("printf 'plugin webhook\\nplugin_opt_url http://127.0.0.1:1900/\\n' "
                 ">/etc/avocet/conf.d/webhook.conf")
        as_user(host, "sudo new/bin/avocetctl cluster install a.test.bundle")
        host.run(f"grep /opt/avocet/.*/webhook.so /proc/$({MAIN_PID})/maps")

    def test_the_quickstart_needs_no_package(self):
        host = self.boot_with("a", self.archive)
        output = as_user(host, commands("Try it") + """
            avocetctl cluster status
            mosquitto_pub -p 8884 --cafile "$(avocet/deploy/quickstart.sh cafile)" -q 1 -t a -n
            """)
        self.assertIn("20 distinct", output)
        self.assertIn("Node 3 stopped", as_user(host, advice(output, "sh env|sh stop")))


if __name__ == "__main__":
    unittest.main(verbosity=2)
