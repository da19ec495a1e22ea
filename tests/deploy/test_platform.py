"""A system that cannot build or run Avocet is refused by name, before anything is installed."""
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

import system_modules  # noqa: F401
import tier

ROOT = pathlib.Path(__file__).resolve().parents[2]
BUILD = pathlib.Path(os.environ.get("AVOCET_BUILD", ROOT / "build/dev"))

# Wrappers that give the real libraft the one trait by which another version is recognized.
WRAPPERS = {
    "version 0.22.0 or older": """
int raft_init(struct raft *r, struct raft_io *io, struct raft_fsm *fsm, raft_id id, const char *a)
{
    int rc = ((typeof(raft_init) *)dlsym(RTLD_NEXT, "raft_init"))(r, io, fsm, id, a);
    r->snapshot._threshold = 1024;
    return rc;
}""",
    "a version after 0.22.1": """
int raft_step(struct raft *r, struct raft_event *event, struct raft_update *update)
{
    static struct raft_entry copy;
    int rc = ((typeof(raft_step) *)dlsym(RTLD_NEXT, "raft_step"))(r, event, update);
    update->entries.batch = &copy;
    return rc;
}""",
}


class PlatformTest(unittest.TestCase):
    def setUp(self):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def refusal(self, *words, status=1, **env):
        done = subprocess.run(words, env=os.environ | env, capture_output=True, text=True,
                              timeout=120)
        self.assertEqual(done.returncode, status, done.stderr)
        return " ".join(done.stderr.split())

    def install_commands(self, scripts, programs=()):
        for name, script in scripts.items():
            (self.dir / name).write_text("#!/bin/sh\n" + script)
            (self.dir / name).chmod(0o755)
        for name in ("bash", "awk", "dirname", "dpkg", "head", *programs):
            if not (self.dir / name).exists():
                (self.dir / name).symlink_to(shutil.which(name))

    def refusal_of_dependencies(self, scripts, mode="build"):
        """Runs dependencies.sh with these commands, and with none that installs anything."""
        self.install_commands({"getconf": "echo 64", "sed": "echo jammy", **scripts})
        return self.refusal(ROOT / "deploy/dependencies.sh", mode, PATH=str(self.dir))

    def test_an_old_runtime_is_refused_only_by_the_modes_that_need_it(self):
        new = {"python3": "echo Python 3.15.0", "node": "echo v26.1.0", "javac": "echo javac 25",
               "mvn": "echo Apache Maven 3.10.3", "go": "echo go version go1.27.5 linux/amd64",
               "sed": "echo trixie", "id": "echo 0", "dpkg-query": "exit 1", "grep": "exit 1",
               "apt-get": 'echo "apt-get $2" >&2; exit 1'}
        self.install_commands({}, ["env"])
        for program, old, needs, first_mode in (
                ("python3", "Python 3.9.2", "Python 3.15", "test"),
                ("node", "v18.20.4", "Node.js 26", "test"),
                ("javac", "javac 17.0.2", "Java 25", "release"),
                ("mvn", "Apache Maven 3.8.7", "Maven 3.10", "release"),
                ("go", "go version go1.19.8 linux/amd64", "Go 1.27", "ci")):
            modes = ["package", "test", "release", "ci"]
            for mode in modes:
                with self.subTest(program=program, mode=mode):
                    error = self.refusal_of_dependencies(new | {program: f"echo {old}"}, mode)
                    if modes.index(mode) < modes.index(first_mode):
                        self.assertIn("apt-get install", error)
                    else:
                        self.assertRegex(error, f"^dependencies: .*needs {needs} .*{old}")
        del new["node"]
        (self.dir / "node").unlink()
        self.assertRegex(self.refusal_of_dependencies(new, "test"), "Node.js 26 .*not found")

    def test_ubuntu_needs_a_new_compiler_or_a_package_of_one(self):
        for candidate, compiler, status in (("(none)", "exit 1", 1), ("(none)", "exit 0", 0),
                                            ("1:22.1.8-1", "exit 1", 0)):
            self.install_commands({"sed": "echo noble", "apt-get": "exit 9", "cc": compiler,
                                   "apt-cache": f"echo 'Candidate: {candidate}'"}, ["grep"])
            self.refusal(ROOT / "deploy/supported.sh", status=status, PATH=str(self.dir))

    def test_a_new_toolchain_is_used_and_an_old_one_is_not(self):
        script = ROOT / "deploy/toolchain.sh"

        def output(action):
            return subprocess.check_output([script, action], env={"PATH": self.dir}, text=True)

        self.install_commands({"cc": "exit 1", "cmake": "echo cmake version 3.31.6"})
        self.assertIn("GCC 16 or Clang 22", self.refusal(script, "compiler", PATH=str(self.dir)))
        self.assertEqual(output("path"), f"/usr/local/lib/avocet-cmake/bin:{self.dir}\n")
        self.install_commands({"gcc-16": "exit 0", "cmake": "echo cmake version 4.10.0"})
        self.assertEqual(output("compiler"), "gcc-16\n")
        self.assertEqual(output("path"), f"{self.dir}\n")
        self.assertEqual(output("install"), "")

    def test_the_quickstart_replaces_a_configuration_with_an_old_compiler(self):
        (self.dir / "deploy").mkdir()
        shutil.copy(ROOT / "deploy/quickstart.sh", self.dir / "deploy")
        self.install_commands({
            "deploy/supported.sh": "", "deploy/dependencies.sh": "",
            "deploy/toolchain.sh": f"echo {self.dir}:$PATH",
            "cmake": 'case $* in *--fresh) exit ;; --build*) echo compiling ;; esac; exit 1'})
        self.assertIn("compiling", self.refusal(self.dir / "deploy/quickstart.sh", "start",
                                                AVOCET_QUICKSTART_OFFSET="4700"))

    def test_the_scripts_refuse_an_older_ubuntu(self):
        (self.dir / "grep").symlink_to(shutil.which("grep"))
        self.assertRegex(self.refusal_of_dependencies({
            "apt-get": "exit 9", "apt-cache": "echo '  Candidate: 0.11.3-1'"}),
            "Ubuntu 24.04.*Docker or Podman.*deploy/archive.sh")

    @unittest.skipUnless(os.geteuid() == 0, "apt downloads as root")
    def test_a_wrong_source_of_libraft_is_refused_by_name(self):
        name = "raft_0.22.1.orig.tar.gz"
        for folder in ("deploy", "build/downloads", "debian/pool/main/r/raft"):
            (self.dir / folder).mkdir(parents=True)
        for script in ("apt.sh", "libraft.sh"):
            shutil.copy(ROOT / "deploy" / script, self.dir / "deploy")
        (self.dir / "apt-get").symlink_to(shutil.which("true"))  # no mirror of the system
        copy = self.dir / "build/downloads" / name
        for wrong, advice in ((self.dir / "debian/pool/main/r/raft" / name,
                               f"in the checkout as build/downloads/{name}"),
                              (copy, f"build/downloads/{name} does not have the SHA-256")):
            wrong.write_text("another file")
            self.assertIn(advice, self.refusal(
                self.dir / "deploy/libraft.sh", "source", self.dir,
                AVOCET_DEBIAN_MIRROR=f"copy:{self.dir}", PATH=f"{self.dir}:{os.environ['PATH']}"))
            self.assertFalse((self.dir / name).exists())

    def test_the_scripts_name_the_archive_without_apt(self):
        self.assertIn("deploy/archive.sh", self.refusal_of_dependencies({}))

    def test_the_scripts_refuse_32_bits(self):
        self.assertIn("needs a 64-bit system", self.refusal_of_dependencies({"getconf": "echo 32"}))

    def test_the_scripts_wait_for_another_apt_process(self):
        apt = f"""echo "$*" >>{self.dir}/calls
            [ "$2" = update ] || {{ echo "$*" >&2; exit 1; }}
            [ -e {self.dir}/slept ] || {{ echo 'E: Could not get lock' >&2; exit 100; }}"""
        (self.dir / "env").symlink_to(shutil.which("env"))
        self.assertIn("DPkg::Lock::Timeout", self.refusal_of_dependencies({
            "sed": "echo trixie", "id": "echo 0", "dpkg-query": "exit 1", "grep": "exit 1",
            "sleep": f": >{self.dir}/slept", "apt-get": apt}))
        self.assertEqual((self.dir / "calls").read_text().count("update"), 2)

    def test_a_broken_package_source_does_not_stop_the_installation(self):
        (self.dir / "env").symlink_to(shutil.which("env"))
        self.assertRegex(self.refusal_of_dependencies({
            "sed": "echo trixie", "id": "echo 0", "dpkg-query": "exit 1", "grep": "exit 1",
            "apt-get": 'echo "$2 fails" >&2; exit 1'}), "update fails.*install fails")

    def test_cmake_refuses_the_libraft_of_ubuntu(self):
        (self.dir / "raft.pc").write_text("Name: raft\nDescription: raft\nVersion: 0.22.0\n")
        self.assertRegex(
            self.refusal("cmake", "-S", ROOT, "-B", self.dir, PKG_CONFIG_PATH=str(self.dir)),
            "libraft 0.22.1 is required, found '0.22.0'.*deploy/archive.sh")

    @unittest.skipUnless(os.uname().machine == "x86_64", "needs the compiler option -m32")
    def test_cmake_refuses_32_bits(self):
        self.assertIn("needs a 64-bit system", self.refusal(
            "cmake", "-S", ROOT, "-B", self.dir, "-DCMAKE_TRY_COMPILE_TARGET_TYPE=STATIC_LIBRARY",
            CFLAGS="-m32"))

    @tier.deep_only
    def test_warnings_are_errors_only_with_a_tested_compiler(self):
        for version, setting, expected in (("16.1.0", "TESTED", True), ("17.1.0", "TESTED", False),
                                           ("17.1.0", "ON", True)):
            (self.dir / "version.cmake").write_text(
                f"set(CMAKE_C_COMPILER_ID GNU)\nset(CMAKE_C_COMPILER_VERSION {version})\n")
            subprocess.run(["cmake", "-S", ROOT, "-B", self.dir, "-DTESTS=OFF",
                            f"-DWERROR={setting}",
                            f"-DCMAKE_PROJECT_INCLUDE={self.dir}/version.cmake"],
                           check=True, stdout=subprocess.DEVNULL, timeout=120)
            commands = (self.dir / "compile_commands.json").read_text()
            self.assertEqual("-Werror" in commands, expected, (version, setting))

    def test_the_daemon_refuses_another_libraft(self):
        wrapper = str(self.dir / "wrapper.so")
        prefix = subprocess.check_output([ROOT / "deploy/libraft.sh", "prefix"], text=True).strip()
        for description, source in WRAPPERS.items():
            subprocess.run(["cc", "-shared", "-fPIC", "-D_GNU_SOURCE", "-include", "dlfcn.h",
                            f"-I{prefix}/include", "-include", "raft.h", "-o", wrapper, "-xc", "-"],
                           input=source, text=True, check=True, timeout=120)
            self.assertRegex(
                self.refusal(BUILD / "admin/avocetd", "--test-config", status=3,
                             LD_PRELOAD=wrapper, ASAN_OPTIONS="detect_leaks=0"),
                rf"libraft 0.22.1 is required, but /\S+ is {description}.*portable archive")

    @unittest.skipUnless(os.confstr("CS_GNU_LIBC_VERSION") == "glibc 2.36",
                         "the archive is built with the headers of Debian 12")
    def test_the_programs_use_only_the_glibc_of_the_archive(self):
        files = [BUILD / "admin/avocetd", BUILD / "admin/avocetctl", *BUILD.glob("lib/avocet/*.so")]
        symbols = subprocess.check_output(["nm", "-Du", *files], text=True, timeout=120)
        self.assertIn("@GLIBC_2.34", symbols)
        self.assertEqual(re.findall(r"\w+@GLIBC_2\.3[56]", symbols), [])


if __name__ == "__main__":
    unittest.main(verbosity=2)
