"""From the Debian package to a secure cluster, with `avocetctl cluster init` and `cluster install`
on hosts that have their own network, file system and systemd (hosts.py)."""
import concurrent.futures
import re
import unittest

import system_modules  # noqa: F401
import chart
import tier
from chart_release import wait_until
from testlib import hosts
from testlib.package_case import LOGIN, MAIN_PID, PackageCase

BALANCER = """
listen mqtt
    bind 127.0.0.1:8884
    option httpchk GET /status
    server node %s.test:8883 check port 18083 check-ssl ca-file /etc/avocet/api-ca.crt
listen stats
    bind 127.0.0.1:8404
    mode http
    stats uri /
"""

# Publishes 1 to 40 through whichever node answers, and kills the local node half-way.
PUBLISH_THROUGH_A_CRASH = f"""
for n in $(seq 40); do
    [ $n != 20 ] || {{ systemctl kill --signal=KILL avocet; systemctl stop avocet; }}
    for host in $(yes a.test b.test c.test | head -n 200); do
        said=$(mosquitto_pub -h $host {LOGIN} -q 1 -t jobs/1 -m $n \\
            -D publish user-property dedup-id $n 2>&1) && [ -z "$said" ] && continue 2
        sleep 0.05
    done
    exit 1
done"""


@tier.deep_only
class InstallTest(PackageCase):
    def assert_is_secure(self, host, other):
        self.assertEqual(host.run(f"ps -o user= -p $({MAIN_PID})"), "avocet\n")
        self.assertEqual(host.run("grep -rl 'PRIVATE KEY' /etc/avocet"),
                         "/etc/avocet/tls/node.key\n")
        for secret in ("tls/node.key", "admin-password", "mqtt-password"):
            host.run(f"runuser -u nobody -- cat /etc/avocet/{secret}", status=1)
        host.run("runuser -u nobody -- avocetctl status")
        for listener in ("-p 1883", "-p 8883 --cafile /etc/avocet/api-ca.crt"):
            self.assertIn("not authorised", host.run(f"mosquitto_pub {listener} -t a -n", status=5))
        curl = f"curl -fsS --cacert /etc/avocet/api-ca.crt https://{host.name}.test:18083"
        other.run(curl + "/status")
        other.run("cat >/tmp/lb; haproxy -D -f /tmp/lb", (BALANCER % host.name).encode())
        wait_until(lambda: "L7OK" in other.run("curl -s 'http://127.0.0.1:8404/;csv'"),
                   "HAProxy's health check passes")
        self.assertIn("401", other.run(curl + "/api/v5/clients", status=22))

    def test_the_backup_timer_as_the_manual_sets_it_up(self):
        a, b, c = map(self.boot, "abc")
        self.init("a.test", "b.test", "c.test")
        for host in (c, b, a):
            self.install(host)
        manual = (chart.ROOT / "docs/operations/backup.md").read_text()
        recipe = re.search("## Schedule backups.*?```bash(.*?)```", manual, re.S)[1]
        for host in (a, b):
            host.run("timeout 90 sh -c 'until avocetctl status; do sleep 0.2; done'")
            host.run(recipe.replace("sudo ", "") + "ls /var/lib/avocet-backup/*.backup")
        a.run("systemctl is-active avocet-backup.timer; echo KEEP=2 >>/etc/avocet/backup.env\n"
              "systemctl start avocet-backup; systemctl start avocet-backup")
        self.assertEqual(a.run("stat -c '%U %a' /var/lib/avocet-backup/*"), "avocet 600\n" * 2)

    def test_deploy_survive_a_crash_and_replace_the_node(self):
        a, b, c = map(self.boot, "abc")
        self.init("a.test", "b.test", "c.test")
        self.assertRegex(self.install(a), "node 2 is missing: b.test.*\nnode 3 is missing")
        self.assertNotIn("node 1 is missing", self.install(b))
        self.assertEqual(c.run(re.search("mosquitto_pub .*", self.install(c))[0]), "")
        self.assert_voters(a, "a.test", "b.test", "c.test")
        self.assert_is_secure(a, b)
        a.run("avocetctl backup /tmp/backup")

        worker = f"mosquitto_sub {LOGIN} -q 1 -t '$queue/jobs/#' -W 60"
        b.run(worker + " -h a.test -E")
        self.assertEqual(b.run(f"mosquitto_pub {LOGIN} -q 1 -t '$delayed/1h;id=x/later' -m x"), "")
        a.run("avocetctl cluster transfer 1 || avocetctl cluster status | grep 'leader avocet@a'")
        d = self.boot("d")
        self.init("d.test", "b.test", "c.test")
        self.assertIn("node 1 is still running at a.test", self.install(d, status=1))
        a.run(PUBLISH_THROUGH_A_CRASH)
        wait_until(lambda: "node_down" in b.run("avocetctl alarms"), "node 1 is down")
        self.assertIn("Node 1 serves", self.install(d))
        self.assert_voters(b, "d.test", "b.test", "c.test")

        # The replaced host returns, as after a reboot.
        replacement = d.run(MAIN_PID)
        a.run("systemctl start --no-block avocet")
        for host in (b, c):
            wait_until(lambda: "is refused, because node 1" in host.run("journalctl -u avocet"),
                       "the old host is refused")
        self.assertEqual(d.run(f"for n in $(seq 30); do mosquitto_pub -h d.test {LOGIN} -q 1 "
                               "-t probe -r -m $n; sleep 0.2; done"), "")
        self.assert_voters(b, "d.test", "b.test", "c.test")
        a.run("systemctl stop avocet")
        self.assertEqual(d.run(MAIN_PID), replacement)

        # A repeat keeps the process and the operator's changes, and repairs the key's owner.
        pid = b.run("echo 'max_keepalive 99' >>/etc/avocet/conf.d/cluster.conf; " + MAIN_PID)
        self.install(b)
        self.assertIn("node.key", b.run("chgrp root /etc/avocet/tls/node.key\n"
                                        "avocetd -c /etc/avocet/avocet.conf --test-config",
                                        status=3))
        self.assertNotIn("writing", self.install(b))
        self.assertEqual(b.run(MAIN_PID), pid)
        self.assertRegex(b.run("cat /etc/avocet/conf.d/cluster.conf"), "99\ncluster_node 1 d.test")

        c.run("systemctl stop avocet")
        self.assert_voters(b, "d.test", "b.test")
        self.assertEqual(d.run(worker + " -h d.test -C 40").split(), [*map(str, range(1, 41))])

    def test_grow_from_a_single_node_with_data_to_five(self):
        a, b, c = map(self.boot, "abc")
        for host in (a, b):
            host.run(f"mosquitto_pub -q 1 -r -t kept -m {host.name}")
        b.run("systemctl kill --signal=KILL avocet; systemctl stop avocet")  # before a checkpoint
        self.init("a.test", "b.test", "c.test")
        self.assertIn("install b.test.bundle here", self.install(b, bundle="c.test", status=1))
        self.assertIn("holds messages", self.install(b, status=1))
        self.assertEqual(b.run("systemctl start avocet; ls /etc/avocet/conf.d\n"
                               "mosquitto_sub -t kept -C 1 -W 60"), "b\n")

        a.run("echo 'listener 8883' >/etc/avocet/conf.d/mine.conf")
        self.assertRegex(self.install(a, status=1), "(?s)duplicate listener.*were restored")
        self.assertEqual(a.run("rm /etc/avocet/conf.d/mine.conf; ls /etc/avocet/conf.d\n"
                               "systemctl is-active avocet"), "active\n")
        self.assertIn("keeping the data", self.install(a))
        self.install(b, "--force")
        b.run("grep -rq kept /var/lib/avocet/before-install-*")
        self.install(c)

        names = ["a.test", "b.test", "c.test", *map(hosts.address_of, "de")]
        self.init(*names)
        d, e = map(self.boot, "de")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(lambda host, name: self.install(host, bundle=name), (d, e), names[3:]))
        self.assert_voters(a, *names)
        self.assertEqual(a.run(f"mosquitto_sub -h {names[4]} {LOGIN} -t kept -C 1 -W 60"), "a\n")

    def test_a_failed_install_returns_the_data_that_it_moved_aside(self):
        a = self.boot("a")
        a.run("mosquitto_pub -q 1 -r -t kept -m a\n"
              "echo 'listener 8883' >/etc/avocet/conf.d/mine.conf")
        self.init("b.test", "a.test", "c.test")
        self.assertIn("were restored", self.install(a, "--force", status=1))
        self.assertEqual(a.run("mosquitto_sub -t kept -C 1 -W 20"), "a\n")
        self.assertNotIn("before-install", a.run("ls /var/lib/avocet"))

    def test_the_wait_names_what_is_missing(self):
        a = self.boot("a")
        self.init("a.test", "b.test", "typo.test")
        self.assertRegex(self.install(a, "--timeout 1s", status=1),
                         "port 7880 of b.test is unreachable.*\n.*typo.test does not resolve")
        b, c = map(self.boot, "bc")
        self.init("a.test", "b.test", "c.test")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(self.install, (a, b, c)))
        self.assert_voters(a, "a.test", "b.test", "c.test")
        self.assertIn("app", a.run("avocetctl logins list"))

        self.dir /= "another"
        self.dir.mkdir()
        self.init("a.test")
        self.assertIn("belongs to another cluster", self.install(a, status=1))
        self.assertEqual(a.run(re.search("mosquitto_pub .*", self.install(a, "--force"))[0]), "")


if __name__ == "__main__":
    unittest.main(verbosity=2)
