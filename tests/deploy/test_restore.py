"""`avocetctl cluster restore` and `cluster rejoin`, run from the manual by a user with sudo."""
import concurrent.futures
import pathlib
import subprocess
import unittest

import system_modules  # noqa: F401
import tier
from chart_release import PROGRAMS
from ctl import ctl
from harness import Cluster
from testlib.hosts import address_of
from testlib.package_case import AWAIT_SERVING, MAIN_PID, PackageCase, as_user, manual

RESTORE, REJOIN = manual("operations/backup.md", "Restore")
BACK_UP = "sudo avocetctl backup BACKUP_FILE"
DATA = "/var/lib/avocet"
HELD = "/etc/avocet/conf.d/held.conf"
# Starts a restore in its own process group, $pid. It waits for its backup until fd 3 is closed.
STALLED_RESTORE = f"""cd $(mktemp -d); mkfifo backup
setsid env --default-signal avocetctl cluster restore --yes - <backup & pid=$!
exec 3>backup
timeout 60 sh -c 'until [ -d {DATA}/prepared/new ]; do sleep 0.1; done'
"""


class InterruptionTest(unittest.TestCase):
    def test_a_node_starts_with_the_old_data_or_the_new_after_each_rename(self):
        renames = [("prepared", "replacing"), ("log", "replacing/log"),
                   ("state", "replacing/state"), ("replacing/new/log", "log"),
                   ("replacing/new/state", "state")]
        node = self.enterContext(Cluster(1)).nodes[0]
        data, backup = pathlib.Path(node.dir, "data"), f"{node.dir}/backup"
        ctl(node, "publish", "--retain", "--qos", "1", "earlier", "x")
        ctl(node, "backup", backup)
        for done in range(len(renames) + 1):
            subprocess.run([PROGRAMS / "avocetd", "-c", node.config, "--prepare", "--restore",
                            backup, "--paused"], check=True, stdout=subprocess.DEVNULL, timeout=60)
            ctl(node, "publish", "--retain", "--qos", "1", "later", "x")
            node.kill()
            for source, target in renames[:done]:
                (data / source).rename(data / target)
            node.start()
            node.wait_serving(60)
            topics = ctl(node, "retained", "list").stdout
            self.assertIn("earlier", topics)
            self.assertEqual("later" in topics, done == 0)
            for store in ("log", "state"):
                self.assertEqual(len(list(data.glob(f"replaced-*/{store}/data.mdb"))), done)


@tier.deep_only
class RestoreTest(PackageCase):
    def test_five_hosts_twice_while_the_old_majority_runs(self):
        a, b, *others = nodes = self.deploy("abcde")
        self.store(a, "saved")
        as_user(a, BACK_UP)
        self.store(a, "newer")
        as_user(a, RESTORE + " --yes --force")
        as_user(a, "sudo avocetctl cluster rejoin b.test --yes")  # undoes it
        self.assertEqual(self.stored(a), "newer")

        for _ in range(2):
            self.assertIn("On e.test, run: " + REJOIN, as_user(a, RESTORE + " --yes --force"))
            self.assertIn(REJOIN, as_user(b, RESTORE + " --yes", status=1))
            self.assertIn("on the other hosts", as_user(a, REJOIN + " --yes", status=1))
            as_user(b, REJOIN + " --yes")
            self.assertIn("before a restore", as_user(
                others[0], "sudo avocetctl cluster rejoin d.test --yes", status=1))
            others[-1].run("systemctl stop avocet")
            with concurrent.futures.ThreadPoolExecutor() as pool:
                list(pool.map(lambda host: as_user(host, REJOIN + " --yes"), others))
            self.assert_voters(a, *(f"{name}.test" for name in "abcde"))
            pid = b.run(MAIN_PID)
            self.assertRegex(as_user(b, REJOIN + " --yes"), "(?s)already belongs.*unfreeze")
            self.assertEqual(b.run(MAIN_PID), pid)
            as_user(b, "sudo avocetctl cluster unfreeze; sudo systemctl restart avocet")
            self.assertEqual([self.stored(host) for host in nodes], ["saved"] * 5)
            self.store(b, "newer")
        self.assertEqual(b.run(f"cd {DATA}; echo repl*; find log state repl* ! -user avocet"),
                         "replaced-1 replaced-2\n")

    def test_no_other_node_acknowledges_messages_after_a_restore(self):
        a, b, c = nodes = self.deploy("abc")
        self.store(a, "saved")
        as_user(a, BACK_UP)
        self.store(a, "newer")
        before = a.run(f"{MAIN_PID}; echo {DATA}/*rep*")
        for host, running in ((b, "b.test, c.test"), (c, "c.test")):
            self.assertRegex(as_user(a, RESTORE + " --yes", status=1),
                             f"(?s)complete and usable.*running on {running};.*systemctl stop")
            self.assertEqual(a.run(f"{MAIN_PID}; echo {DATA}/*rep*"), before)
            host.run("systemctl stop avocet")
        as_user(a, RESTORE + " --yes")

        b.run(f"echo cluster_feature_level 9 >{HELD}")
        self.assertIn("offers only 9", as_user(b, REJOIN + " --yes", status=1))
        self.assertEqual(b.run(f"rm {HELD}; find {DATA} -name '*rep*' -type d"), "")
        for host in (b, c):
            as_user(host, REJOIN + " --yes")
        as_user(a, "sudo avocetctl cluster unfreeze")
        self.assertEqual([self.stored(host) for host in nodes], ["saved"] * 3)

    def test_a_repeated_rejoin_keeps_the_data_that_the_quorum_needs(self):
        a, b = self.deploy("ab")
        self.store(a, "saved")
        # Without an API on loopback, the node cannot tell avocetctl that it is a member.
        b.run(f"sed -i s/0.0.0.0/{address_of('b')}/ /etc/avocet/conf.d/api.conf\n"
              "systemctl restart avocet")
        # Until b is back, a answers from its old lease, which it may yet lose.
        b.run("curl -fsS --retry 60 --retry-delay 1 --retry-all-errors "
              "--cacert /etc/avocet/api-ca.crt https://b.test:18083/status")
        self.assert_voters(a, "a.test", "b.test")
        a.run(AWAIT_SERVING)
        self.assertIn("no quorum without", as_user(b, REJOIN + " --yes --timeout 20s", status=1))
        self.assertEqual(self.stored(a), "saved")

    def test_an_interrupted_restore(self):
        a, = self.deploy("a")
        as_user(a, BACK_UP)
        before = a.run(f"{MAIN_PID}; echo {DATA}/*rep*")
        for name in ("INT", "HUP"):
            with self.subTest(name):
                a.run(STALLED_RESTORE + f"kill -{name} -$pid; wait $pid", status=None)
                self.assertEqual(a.run(f"{MAIN_PID}; echo {DATA}/*rep*"), before)
            a.run(f"rm -rf {DATA}/prepared")
        # Its avocetd survives, and would write into the directory of the second restore.
        self.assertIn("is changing this host", a.run(
            STALLED_RESTORE + f"kill -KILL $pid; wait; cd ~sam; {RESTORE} --yes", status=1))

    def test_root_does_not_follow_links_in_the_data_directory(self):
        a = self.boot("a")
        self.init("a.test")
        a.run("systemctl stop avocet; mkdir -p /srv/own/log; echo kept >/srv/own/file")
        with self.subTest("a store"):
            a.run(f"runuser -u avocet -- ln -sf /srv/own/file {DATA}/log/lock.mdb")
            self.install(a, status=1)
            self.assertEqual(a.run("wc -c </srv/own/file"), "5\n")
        a.run(f"systemctl stop avocet; cd {DATA}\n"
              "runuser -u avocet -- sh -c 'mkdir replacing; ln -s /srv/own replacing/new'")
        a.run("avocetctl cluster export", status=None)
        self.assertEqual(a.run("ls /srv/own"), "file\nlog\n")

    def test_a_refusal_stops_nothing(self):
        a = self.boot("a")
        a.run(f"systemctl stop avocet; mount -t tmpfs -o size=200m,uid=avocet,mode=700 disk {DATA}")
        self.init("a.test")
        self.install(a)
        self.store(a, "saved")
        as_user(a, BACK_UP + "; sudo head -c -9 BACKUP_FILE >short; echo no backup at all >text")
        self.store(a, "newer")
        before = a.run(f"{MAIN_PID}; echo {DATA}/*rep*")
        for fault, repair, command, reason in (
                (":", ":", "avocetctl cluster restore --yes BACKUP_FILE", "with sudo"),
                (":", ":", RESTORE, "(?s)moved aside.*add --yes"),
                (":", ":", "sudo avocetctl cluster restore --yes missing", "cannot be read"),
                (":", ":", "sudo avocetctl cluster restore --yes short", "truncated"),
                (":", ":", "sudo avocetctl cluster restore --yes text", "cannot be used"),
                ("chmod g-r /etc/avocet/tls/node.key", "chmod g+r /etc/avocet/tls/node.key",
                 RESTORE + " --yes", "node.key"),
                (f"fallocate -l $(($(df -B1 --output=avail {DATA} | tail -1) - 2**25)) {DATA}/x",
                 f"rm {DATA}/x", RESTORE + " --yes", "free up disk space"),
                (f"echo cluster_feature_level 9 >{HELD}", f"rm {HELD}",
                 RESTORE + " --yes", "offers only 9"),
                (f"mount --bind {DATA}/log {DATA}/log", f"umount {DATA}/log",
                 RESTORE + " --yes", "mount point")):
            a.run(fault)
            self.assertRegex(as_user(a, command, status=1), reason)
            a.run(repair)
            self.assertEqual(a.run(f"{MAIN_PID}; echo {DATA}/*rep*"), before)
        self.assertEqual(self.stored(a), "newer")

        a.run(f"systemctl stop avocet; echo damaged >{DATA}/state/data.mdb")
        as_user(a, "sudo cat BACKUP_FILE | sudo avocetctl cluster restore --yes -")
        as_user(a, "sudo avocetctl cluster unfreeze")
        self.assertEqual(self.stored(a), "saved")

    def test_the_salvage_procedure_twice(self):
        a, = self.deploy("a")
        for value in ("first", "second"):
            self.store(a, value)
            as_user(a, *manual("operations/recovery.md", "Salvage a single node"))
            self.assertEqual(self.stored(a), value)


if __name__ == "__main__":
    unittest.main(verbosity=2)
