"""The README's commands on a system that needs a container.

No container engine runs here. A script in its place records the calls, and runs the commands of
"exec" in a directory and a network namespace. tests/containers uses Podman, in the deep tier.
"""
import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
BUILD = pathlib.Path(os.environ.get("AVOCET_BUILD", ROOT / "build/dev")).resolve()
ENGINE = r"""#!/bin/bash
echo "$*" >>"$BOX/calls"
case $1 in
--version) echo "${0##*/} version" ;;
container) cat "$BOX/running" ;;
create | stop) echo false >"$BOX/running" ;;
start) echo true >"$BOX/running" ;;
exec)
    while shift; [[ $1 != avocet-* ]]; do [[ $1 != *=* ]] || export "$1"; done
    shift
    case $1 in dpkg | install) exit ;; esac
    set -- "${@/#\/files/$BOX/files}"
    cd "$BOX/src" || exit
    PATH=$BOX_PATH AVOCET_QUICKSTART_BIN=$BOX/src/build/release/admin exec "${@/#\/src/$BOX/src}"
esac
"""


class ContainerTest(unittest.TestCase):
    def setUp(self):
        self.box = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.checkout = self.box / "Sam's checkout"
        for script in (*ROOT.glob("deploy/*.sh"), ROOT / "tests/run.sh"):
            (self.checkout / script.parent.name).mkdir(parents=True, exist_ok=True)
            shutil.copy(script, self.checkout / script.parent.name)
        shutil.copytree(ROOT / "deploy/docker/tests", self.checkout / "deploy/docker/tests")
        (self.box / "src/build").mkdir(parents=True)
        (self.box / "src/build/release").symlink_to(BUILD)
        (self.box / "bin").mkdir()
        for name in "bash cat chmod cksum cut dirname find grep mkdir rm sed sleep tar".split():
            (self.box / "bin" / name).symlink_to(shutil.which(name))

    def install(self, name, script):
        (self.box / "bin" / name).write_text(script)
        (self.box / "bin" / name).chmod(0o755)

    def shell(self, commands, status=0, prefix=()):
        done = subprocess.run(
            [*prefix, "bash", "-ec", commands], cwd=self.checkout, text=True, timeout=300,
            env={"PATH": f"{self.box}/bin", "BOX": self.box, "BOX_PATH": os.environ["PATH"]},
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout

    def test_without_an_engine_both_commands_name_both_ways(self):
        for command in ("deploy/quickstart.sh", "tests/run.sh"):
            self.assertRegex(self.shell(command, 1),
                             r"\Aavocet: .*Install Docker or Podman.*deploy/archive.sh.*\n\Z")
        self.assertIn("usage:", self.shell("deploy/quickstart.sh --help", 1))
        self.install("docker", "#!/bin/sh\necho denied >&2; exit 1")
        self.assertIn("(denied); start docker", self.shell("tests/run.sh", 1))
        self.shell("mkdir -p build/quickstart; echo docker avocet-1 0 >build/quickstart/container")
        self.assertIn("start docker", self.shell("deploy/quickstart.sh stop", 1))

    def test_the_tests_get_their_arguments_and_return_their_status(self):
        self.install("docker", "#!/bin/sh\nexit 1")
        self.install("podman", ENGINE)
        self.assertIn("first tier has no stage 'a b'",
                      self.shell("http_proxy=http://proxy.test tests/run.sh 'a b'", 2))
        self.assertIn("-e http_proxy", (self.box / "calls").read_text())
        self.assertEqual((self.box / "running").read_text(), "false\n")
        self.assertNotIn("network", (self.box / "calls").read_text())
        self.assertRegex((self.box / "calls").read_text(),
                         r"build --tag (\S+) .*/deploy/docker/tests\n(.*\n)*create .* \1 sleep")
        self.assertIn("run it on Debian", self.shell("tests/run.sh deep", 1))

    @unittest.skipUnless(os.geteuid() == 0 and shutil.which("ip"), "needs root and iproute2")
    def test_stop_finds_nodes_that_were_started_through_a_link(self):
        (self.box / "link").symlink_to(self.checkout)
        output = self.shell(f"""export PATH=$BOX_PATH AVOCET_QUICKSTART_BIN='{BUILD}/admin'
            ip link set lo up
            trap '../link/deploy/quickstart.sh stop >/dev/null' EXIT
            ../link/deploy/quickstart.sh start
            deploy/quickstart.sh stop""", prefix=(shutil.which("unshare"), "--net"))
        self.assertIn("Node 3 stopped", output)

    def test_an_incomplete_copy_of_the_sources_is_an_error(self):
        self.install("docker", ENGINE)
        (self.box / "bin/tar").unlink()
        self.install("tar", f'#!/bin/sh\n{shutil.which("tar")} "$@"; exit 2')
        self.assertIn("cannot copy", self.shell("tests/run.sh", 1))

    @unittest.skipUnless(os.geteuid() == 0 and shutil.which("ip"), "needs root and iproute2")
    def test_the_quickstart_has_its_usual_ports_and_files(self):
        self.install("docker", ENGINE)
        output = self.shell(f"""{shutil.which("ip")} link set lo up
            trap 'deploy/quickstart.sh stop' EXIT
            deploy/quickstart.sh start
            eval "$(deploy/quickstart.sh env)"
            AVOCET_URL=http://127.0.0.2:18084 avocetctl cluster status
            cat "$(deploy/quickstart.sh cafile)"
            deploy/quickstart.sh kill 2""", prefix=(shutil.which("unshare"), "--net"))
        self.assertRegex(output, "(?s)avocet3@.*BEGIN CERTIFICATE.*Killed node 2.*Node 3 stopped")
        password = self.checkout / "build/quickstart/admin-password"
        self.assertEqual(password.stat().st_mode & 0o777, 0o600)
        calls = (self.box / "calls").read_text()
        self.assertEqual([rest.split()[0] for rest in calls.split("--publish")[1:]],
                         [f"127.0.0.1:{p}-{p + 2}:{p}-{p + 2}" for p in (1883, 8883, 8083, 18083)])
        self.assertEqual(self.shell("deploy/quickstart.sh status"), "No node is running.\n")

    @unittest.skipUnless(os.geteuid() == 0 and shutil.which("ip"), "needs root and iproute2")
    def test_the_clients_and_the_data_behave_as_without_a_container(self):
        self.install("docker", ENGINE)
        output = self.shell(f"""{shutil.which("ip")} link set lo up
            trap 'deploy/quickstart.sh stop' EXIT
            AVOCET_QUICKSTART_OFFSET=100 deploy/quickstart.sh start
            deploy/quickstart.sh start && exit 1
            eval "$(deploy/quickstart.sh env)"
            echo job | mosquitto_pub -p 1983 -q 1 -r -t kept -l
            mosquitto_sub -p 1984 -t kept -W 60 >got &
            while [ ! -s got ]; do kill -0 $!; sleep 0.1; done
            read -r subscriber </tmp/avocet-client-$!.pid
            kill $!
            for _ in {{1..100}}; do [ ! -e /proc/$subscriber/exe ] || sleep 0.1; done
            [ ! -e /proc/$subscriber/exe ]
            deploy/quickstart.sh stop
            cat build/quickstart/admin-password >old
            rm -r build/quickstart
            unset AVOCET_ADMIN_PASSWORD
            deploy/quickstart.sh start""", prefix=(shutil.which("unshare"), "--net"))
        self.assertRegex(output, "(?s)runs with AVOCET_QUICKSTART_OFFSET=100.*Node 3 stopped.*"
                                 "cluster is ready")
        self.assertEqual((self.checkout / "got").read_text(), "job\n")
        self.assertNotEqual((self.checkout / "old").read_text(),
                            (self.checkout / "build/quickstart/admin-password").read_text())
        self.assertRegex((self.box / "calls").read_text(), r"exec -w .* mosquitto_sub ")


if __name__ == "__main__":
    unittest.main(verbosity=2)
