"""Other programs on a host, and what an operator changes after the installation."""
import concurrent.futures
import subprocess
import unittest

import system_modules  # noqa: F401
import chart
import tier
from chart_release import wait_until
from testlib.hosts import PROGRAMS
from testlib.package_case import AWAIT_SERVING, MAIN_PID, PackageCase, as_user, manual

PUBLIC_CERTIFICATE = """openssl req -x509 -newkey rsa:2048 -noenc -subj /CN=public \\
    -addext subjectAltName=DNS:$(hostname).test -keyout privkey.pem -out fullchain.pem 2>/dev/null
"""

# Puts the installed package's files beside the archive's script, in the layout of an archive.
ARCHIVE_FROM_PACKAGE = """mkdir -p /tmp/new/{bin,libexec/avocet}; cd /tmp/new
cat >libexec/avocet/install.sh
cp /var/lib/dpkg/info/avocet.preinst libexec/avocet/preinst
cp /usr/sbin/avocetd /usr/bin/avocetctl bin
(cd /usr; cp -r --parents lib/avocet ~-)
(cd /usr; cp --parents lib/{systemd/system,sysusers.d,tmpfiles.d}/avocet* share/man/*/avocet* ~-)
dpkg-query --show --showformat='Avocet ${Version}' avocet >VERSIONS
find . -type f ! -name SHA256SUMS -exec sha256sum {} + >SHA256SUMS
"""


def start_mosquitto(host, port):
    host.run(f"systemd-run --unit=other-{port} mosquitto -p {port}\n"
             f"timeout 60 sh -c 'until ss -ltn | grep :{port}; do sleep 0.2; done'")


@tier.deep_only
class HostTest(PackageCase):
    def test_backups_resume_when_the_package_is_installed_again(self):
        a = self.boot("a")
        a.run("systemctl is-active avocet-backup.timer", status=3)
        a.run("systemctl enable --now avocet-backup.timer; dpkg --no-triggers --remove avocet")
        self.install_package(a)
        a.run("systemctl is-active avocet-backup.timer")

    def test_an_upgrade_from_the_archive_keeps_the_quorum(self):
        a, b = self.boot("a"), self.boot("b")
        a.run("cd /tmp; avocetctl cluster init a.test b.test c.test")
        c = self.boot("c")
        for host in (a, b, c):
            host.run("avocetctl cluster install -",
                     a.run(f"cat /tmp/{host.name}.test.bundle").encode())
        install = "/tmp/new/bin/avocetctl cluster install"
        rebuild = "cd /tmp/new; echo >>other; sha256sum other >>SHA256SUMS"
        a.run(ARCHIVE_FROM_PACKAGE, (chart.ROOT / "deploy/archive/install.sh").read_bytes())
        a.run("chmod +x /tmp/new/libexec/avocet/*; dpkg --no-triggers --remove avocet; " + install)
        self.assert_voters(a, "a.test", "b.test", "c.test")
        c.run("systemctl stop avocet")
        a.run(install)  # restarts nothing
        a.run(rebuild)
        a.run("sed -i '/^cluster_node/s/ /  /' /etc/avocet/conf.d/cluster.conf")  # unlike a bundle
        state = f"{MAIN_PID}; readlink /opt/avocet/current; cat /etc/avocet/conf.d/cluster.conf"
        before = a.run(state)
        for bundle in ("", "/tmp/a.test.bundle"):
            self.assertIn("would end the quorum", a.run(f"{install} {bundle}", status=1))
        self.assertEqual(a.run(state), before)
        self.assertIn("restarting the node", a.run(f"{install} --yes"))

        # A voter stops while preinst pauses for the operator.
        c.run("systemctl start avocet")
        self.assert_voters(a, "a.test", "b.test", "c.test")
        a.run("cd /tmp/new; echo 'touch /tmp/paused; until [ -e /tmp/go ]; do sleep 0.1; done' "
              ">libexec/avocet/preinst; sed -i /preinst/d SHA256SUMS; "
              "sha256sum libexec/avocet/preinst >>SHA256SUMS")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            upgrade = pool.submit(a.run, install, status=1)
            a.run("until [ -e /tmp/paused ]; do sleep 0.1; done")
            c.run("systemctl stop avocet")
            a.run("touch /tmp/go")
            self.assertIn("would end the quorum", upgrade.result())

    def test_the_archive_takes_over_from_a_removed_package(self):
        a = self.boot("a")
        a.run(ARCHIVE_FROM_PACKAGE, (chart.ROOT / "deploy/archive/install.sh").read_bytes())
        a.run("systemctl enable --now avocet-backup.timer; dpkg --no-triggers --remove avocet")

        def install_after(version, status=0):
            return a.run(f"sed -i '/^Package: avocet$/,/^$/s/Version: .*/Version: {version}/' "
                         "/var/lib/dpkg/status; bash /tmp/new/libexec/avocet/install.sh install 90",
                         status=status)

        self.assertIn("this host has Avocet 99.0.0", install_after("99.0.0", status=1))
        self.assertIn("0.9.0 can then no longer open the data", install_after("0.9.0"))
        a.run("systemctl is-active avocet-backup.timer")
        a.run("systemctl disable --now avocet-backup.timer")
        self.assertNotIn("Warning", install_after("0.9.0"))
        a.run("systemctl is-active avocet-backup.timer", status=3)

    def test_beside_mosquitto(self):
        a = self.boot_bare("a")
        start_mosquitto(a, 1883)
        a.run("mosquitto_pub -q 1 -r -t who -m other")
        self.assertRegex(self.install_package(a), "(?s)1883.*in use.*cluster install")
        self.install_package(a)  # an upgrade
        self.assertIn("install ok installed", a.run("dpkg -s avocet"))
        self.assertEqual(a.run("systemctl is-enabled avocet", status=1), "disabled\n")
        self.assertNotEqual(a.run("systemctl is-active avocet", status=3), "activating\n")

        self.init("a.test")
        start_mosquitto(a, 8883)
        self.assertIn("listens on port 8883", self.install(a, status=1))
        self.assertEqual(a.run("systemctl stop other-8883; ls /etc/avocet/conf.d"), "")
        self.assertIn("port 1883", self.install(a))
        self.store(a, "saved")
        self.assertEqual(a.run("systemctl is-enabled avocet; mosquitto_sub -t who -C 1 -W 60"),
                         "enabled\nother\n")

        a.run("echo nonsense >/etc/avocet/conf.d/mine.conf")
        self.assertIn("does not start after the upgrade", self.install_package(a, status=1))
        self.assertIn("does not start after the upgrade",
                      a.run("dpkg --no-triggers --configure avocet", status=1))
        a.run("rm /etc/avocet/conf.d/mine.conf; dpkg --no-triggers --configure avocet")
        self.assertEqual(self.stored(a), "saved")

        pid = a.run(MAIN_PID)  # after Ctrl-C at the warning of the next version's preinst
        a.run("DPKG_MAINTSCRIPT_PACKAGE=avocet /var/lib/dpkg/info/avocet.postinst abort-upgrade 9")
        self.assertEqual(a.run(MAIN_PID), pid)

    def test_the_node_starts_when_its_port_becomes_free(self):
        a = self.boot("a")
        a.run("systemctl stop avocet")
        start_mosquitto(a, 1883)
        a.run("systemctl start --no-block avocet")
        wait_until(lambda: int(a.run("sleep 1; systemctl show avocet -p NRestarts --value")) > 12,
                   "systemd keeps trying")
        a.run("systemctl stop other-1883; " + AWAIT_SERVING)

    def test_a_removed_user_stays_removed(self):
        a, b = map(self.boot, "ab")
        self.init("a.test", "b.test")
        self.install(a, "--timeout 1s", status=1)
        self.assertIn("created the MQTT user", self.install(b))
        as_user(b, "sudo avocetctl logins remove app")
        for host in (a, b):
            self.assertIn("stores no MQTT user", self.install(host))
        self.init("a.test", "b.test", "c.test")  # renews the certificates
        for host in (self.boot("c"), a, b):
            self.assertIn("stores no MQTT user", self.install(host))
        self.assertNotIn("app", a.run("avocetctl logins list"))

    def test_a_repeat_completes_an_interrupted_founding(self):
        a, b = map(self.boot, "ab")
        self.init("a.test", "b.test")
        self.install(a)
        a.run("systemctl stop avocet")
        self.install(b, "--timeout 1s", status=1)
        a.run("systemctl start avocet; " + AWAIT_SERVING)
        self.assertIn("created the MQTT user", self.install(b))
        self.store(b, "saved")

    def test_a_public_certificate_for_clients_and_the_dashboard(self):
        a, b = self.deploy("ab")
        recipe, = manual("guides/install.md", "Use a public certificate")
        for host in (a, b):
            as_user(host, PUBLIC_CERTIFICATE + recipe)
            as_user(host, "curl -fsS --retry 5 --retry-all-errors --cacert fullchain.pem "
                          "https://$(hostname).test:18083/status")
            as_user(host, "mosquitto_pub -h $(hostname).test -p 8883 --cafile fullchain.pem -u app "
                          '-P "$(sudo cat /etc/avocet/mqtt-password)" -q 1 -t hello -n')
        as_user(a, "avocetctl --url https://a.test:18083 --cafile fullchain.pem status\n"
                   "cat fullchain.pem /etc/avocet/api-ca.crt >both.pem\n"
                   "avocetctl --url https://a.test:18083 --cafile both.pem status")
        as_user(a, "avocetctl --url https://b.test:18083 --cafile fullchain.pem status", status=3)
        as_user(a, *manual("operations/backup.md", "Schedule backups"))
        self.init("a.test", "b.test", "--name", "mqtt.test")
        self.assertIn("Node 1 serves", self.install(a))
        b.run("systemctl stop avocet")
        a.run("avocetctl cluster restore --yes /var/lib/avocet-backup/*.backup")
        as_user(b, "sudo avocetctl cluster rejoin --yes a.test")

    def test_certificates_are_renewed_with_bundles(self):
        nodes = self.deploy("abc", "--name", "mqtt.test")
        issue, install = manual("operations/rotation.md", "Renew with bundles")
        subprocess.run(["bash", "-ec", f"PATH={PROGRAMS}:$PATH\n{issue}"], cwd=self.dir, check=True,
                       timeout=60)
        serial = ("openssl s_client -connect 127.0.0.1:8883 -CAfile /etc/avocet/api-ca.crt "
                  "-verify_hostname mqtt.test -verify_return_error 2>/dev/null | "
                  "openssl x509 -noout -serial")
        for host in nodes:
            pid, before = host.run(MAIN_PID), host.run(serial)
            bundle = (self.dir / f"{host.name}.test.bundle").read_bytes()
            self.assertIn("notAfter=", as_user(host, "cat >HOST.bundle\n" + install, bundle))
            wait_until(lambda: host.run(serial) != before, "the node has a new certificate")
            self.assertEqual(host.run(MAIN_PID), pid)

    def test_a_device_logs_in_with_a_certificate_until_it_is_banned(self):
        a, b = self.deploy("ab")
        page = "operations/client-certificates.md"
        as_user(b, *manual(page, "Issue certificates"))
        as_user(a, "cat >devices.crt", as_user(b, "cat devices.crt").encode())
        for host in (a, b):
            as_user(host, *manual(page, "Add the listener"))
        connect, = manual(page, "Connect a device")
        self.assertNotIn("Not authorized", as_user(b, connect))
        self.assertIn("Not authorized", as_user(b, connect.replace("sensor-7/", "sensor-8/")))
        as_user(a, *manual(page, "Revoke a certificate"))
        self.assertIn("Banned", as_user(b, connect, status=0x8A))
        self.store(b, "saved")  # with a password


if __name__ == "__main__":
    unittest.main(verbosity=2)
