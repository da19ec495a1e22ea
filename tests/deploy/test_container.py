"""The README's commands on a system that needs a container.

No container engine runs here. A script in its place records the calls, and runs the commands of
"exec" in a directory and a network namespace. The workflow systems.yml uses the real engines.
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
container) cat "$BOX/running" ;;
create | stop) echo false >"$BOX/running" ;;
start) echo true >"$BOX/running" ;;
exec)
    while shift; [[ $1 != avocet-* ]]; do [[ $1 != *=* ]] || export "$1"; done
    shift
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
        (self.box / "src/build").mkdir(parents=True)
        (self.box / "src/build/release").symlink_to(BUILD)
        (self.box / "bin").mkdir()
        for name in "bash cat chmod cksum cut dirname find mkdir sed tar".split():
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
        self.install("docker", "#!/bin/sh\nexit 1")
        self.assertIn("start docker", self.shell("tests/run.sh", 1))

    def test_the_tests_get_their_arguments_and_return_their_status(self):
        self.install("docker", "#!/bin/sh\nexit 1")
        self.install("podman", ENGINE)
        self.assertIn("deep tier has no stage 'a b'", self.shell("tests/run.sh deep 'a b'", 2))
        self.assertEqual((self.box / "running").read_text(), "false\n")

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
        self.check_that_only_a_foreground_client_gets_the_terminal()

    def check_that_only_a_foreground_client_gets_the_terminal(self):
        self.install("docker", '#!/bin/sh\necho "$2" >>"$BOX/options"')
        (self.box / "bin/ps").symlink_to(shutil.which("ps"))
        self.shell(f"""export SHELL=$BASH sub=build/quickstart/bin/mosquitto_sub
            {shutil.which("script")} -qec 'set -m; $sub; $sub | cat; : | $sub; $sub & wait' \
                /dev/null </dev/null""")
        self.assertEqual((self.box / "options").read_text().split(), ["-it", "-i", "-i", "-w"])


if __name__ == "__main__":
    unittest.main(verbosity=2)
