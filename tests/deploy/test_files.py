"""What operators get: the package and what is in it, manuals and completion
that know every option and command, and files for other programs, read by those
programs where they are installed."""
import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import textwrap
import unittest

import yaml

import chart
import jwt_choices

ROOT = pathlib.Path(__file__).resolve().parents[2]
DEPLOY = ROOT / "deploy"
BUILD = pathlib.Path(os.environ.get("AVOCET_BUILD", ROOT / "build/dev"))


def run(*words, **options):
    return subprocess.run([str(w) for w in words], capture_output=True,
                          text=True, timeout=300, **options)


def table(path, row):
    """What the rows of a table in the program's source say."""
    found = re.findall(row, (ROOT / path).read_text())
    assert found, path
    return found


def avocetctl_names(kind):
    tables = json.loads(run(BUILD / "admin/avocetctl", "help", "--json").stdout)
    return [row["name"] for row in tables[kind]]


def long_options(program):
    names = avocetctl_names("options") if program == "avocetctl" else table(
        "admin/avocetd/avocetd.c", r'\{"([a-z0-9-]+)", (?:no|required)_argument')
    return ["--" + name for name in names]


def commands():
    """For example "cluster join", "publish"."""
    return ["help", *avocetctl_names("commands")]


class Files(unittest.TestCase):
    def succeeds(self, *words, **options):
        r = run(*words, **options)
        self.assertEqual(r.returncode, 0, "%s\n%s%s"
                         % (words, r.stdout[-4000:], r.stderr[-4000:]))
        return r.stdout

    def scratch(self):
        path = tempfile.mkdtemp(prefix="avocet-deploy-")
        self.addCleanup(shutil.rmtree, path)
        return pathlib.Path(path)


class PackageTest(Files):
    @classmethod
    def setUpClass(cls):
        cls.dir = pathlib.Path(tempfile.mkdtemp(prefix="avocet-package-"))
        r = run("cpack", "--config", BUILD / "CPackConfig.cmake", "-B",
                cls.dir / "made", cwd=cls.dir)
        made = list(cls.dir.glob("made/avocet_*.deb"))
        assert r.returncode == 0 and len(made) == 1, r.stdout + r.stderr
        cls.deb = made[0]
        cls.root = cls.dir / "root"
        r = run("dpkg-deb", "-R", cls.deb, cls.root)
        assert r.returncode == 0, r.stderr

    @classmethod
    def tearDownClass(cls):
        shutil.rmtree(cls.dir)

    def text(self, name):
        return (self.root / name).read_text()

    def test_it_holds_what_a_service_needs(self):
        modes = {
            "etc/avocet/avocet.conf": 0o644,
            "usr/sbin/avocetd": 0o755,
            "usr/bin/avocetctl": 0o755,
            "usr/lib/avocet/bridge.so": 0o644,
            "usr/lib/avocet/http.so": 0o644,
            "usr/lib/avocet/jwt.so": 0o644,
            "usr/lib/avocet/postgresql.so": 0o644,
            "usr/lib/avocet/rewrite.so": 0o644,
            "usr/lib/avocet/sink_http.so": 0o644,
            "usr/lib/avocet/sink_kafka.so": 0o644,
            "usr/lib/avocet/sink_otlp.so": 0o644,
            "usr/lib/avocet/sink_postgresql.so": 0o644,
            "usr/lib/avocet/webhook.so": 0o644,
            "usr/lib/systemd/system/avocet.service": 0o644,
            "usr/lib/sysusers.d/avocet.conf": 0o644,
            "usr/lib/tmpfiles.d/avocet.conf": 0o644,
            "usr/share/man/man1/avocetctl.1.gz": 0o644,
            "usr/share/man/man5/avocet.conf.5.gz": 0o644,
            "usr/share/man/man8/avocetd.8.gz": 0o644,
            "usr/share/bash-completion/completions/avocetctl": 0o644,
            "usr/share/zsh/vendor-completions/_avocetctl": 0o644,
            "usr/share/doc/avocet/copyright": 0o644,
            "usr/share/doc/avocet/guides/plugins.md": 0o644,
            "DEBIAN/postinst": 0o755, "DEBIAN/prerm": 0o755,
            "DEBIAN/preinst": 0o755, "DEBIAN/postrm": 0o755,
        }
        for name, mode in modes.items():
            with self.subTest(name):
                self.assertEqual((self.root / name).stat().st_mode & 0o7777,
                                 mode)
        places = {p.name for p in self.root.iterdir()}
        self.assertEqual(places, {"DEBIAN", "etc", "usr"})
        self.assertFalse((self.root / "usr/local").exists())

    def test_it_has_the_files_for_prometheus_and_grafana(self):
        for name in "avocet-alerts.yml", "grafana.json", "prometheus.yml":
            self.assertEqual(self.text("usr/share/doc/avocet/monitoring/" + name),
                             (DEPLOY / "monitoring" / name).read_text())

    def test_the_links_of_its_manual_lead_to_its_files_and_headings(self):
        def anchors(page):
            text = page.read_text()
            return {*re.findall(r'<a id="([\w-]+)">', text),
                    *(re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")
                      for heading in re.findall(r"^#+ (.*)$", text, re.M))}

        manual = (self.root / "usr/share/doc/avocet").resolve()
        links = [(page, name, anchor) for page in manual.rglob("*.md") for name, anchor
                 in re.findall(r"\]\((?!https?:)([^)#]*)#?([^)]*)\)", page.read_text())]
        self.assertIn((manual / "operations/monitoring.md", "../monitoring/grafana.json", ""),
                      links)
        dead = []
        for page, name, anchor in links:
            target = (page.parent / name).resolve() if name else page
            if not (target.is_relative_to(manual) and target.is_file() and
                    (not anchor or anchor in anchors(target))):
                dead.append(f"{page.relative_to(manual)}: {name}#{anchor}")
        self.assertEqual(dead, [])

    def test_its_manual_differs_from_the_source_only_in_its_links(self):
        def prose(text):
            return re.sub(r"\]\([^)]*\)| \(`[^`]*` in the source\)|\[", "", text)

        for page in (ROOT / "docs").rglob("*.md"):
            installed = self.text(f"usr/share/doc/avocet/{page.relative_to(ROOT / 'docs')}")
            self.assertEqual(prose(installed), prose(page.read_text()), page)

    def test_it_brings_what_a_plugin_is_built_with(self):
        command = re.search(r"^(gcc .* -I/usr/include/avocet .*)$",
                            (ROOT / "docs/contributing/writing-plugins.md").read_text(),
                            re.M)
        words = command.group(1).replace("/usr/", "%s/usr/" % self.root)
        r = run(*words.split(), "-Werror", cwd=self.scratch())
        self.assertEqual(r.returncode, 0, r.stderr)

    def test_its_files_name_the_places_of_a_package(self):
        self.assertIn("ExecStart=/usr/sbin/avocetd --config "
                      "/etc/avocet/avocet.conf",
                      self.text("usr/lib/systemd/system/avocet.service"))
        self.assertEqual(self.text("DEBIAN/conffiles"),
                         "/etc/avocet/avocet.conf\n")

    def test_it_carries_its_own_libraft(self):
        depends = re.search("^Depends: (.*)$", self.text("DEBIAN/control"),
                            re.M).group(1)
        self.assertNotIn("libraft", depends)
        self.assertIn(f"{self.root}/usr/sbin/../lib/avocet/libraft.so.0",
                      self.succeeds("ldd", self.root / "usr/sbin/avocetd"))
        self.assertIn("libc6", depends)

    def test_it_needs_nothing_from_the_directory_of_the_compiler(self):
        for path in (self.root / "usr/sbin/avocetd", self.root / "usr/bin/avocetctl",
                     *self.root.glob("usr/lib/avocet/*")):
            with self.subTest(path.name):
                dynamic = self.succeeds("readelf", "--dynamic", path)
                self.assertIn(re.findall(r"PATH\).*\[(.*)]", dynamic),
                              ([], ["$ORIGIN/../lib/avocet"]))
                self.assertNotRegex(dynamic, r"NEEDED.*\[(/|libgcc_s|libatomic|libssp|libstdc)")

    def test_it_only_suggests_the_libraries_of_sinks(self):
        fields = dict(re.findall(r"^(\w+): (.*)$", self.text("DEBIAN/control"), re.M))
        self.assertNotRegex(fields["Depends"], "libpq|librdkafka")
        self.assertIn("libpq5, librdkafka1", fields["Suggests"])
        needed = run("ldd", self.root / "usr/sbin/avocetd").stdout
        self.assertIn("libc.so", needed)
        self.assertNotRegex(needed, "libpq|librdkafka|libcurl")

    def test_the_first_configuration_is_for_this_machine_only(self):
        lines = self.text("etc/avocet/avocet.conf").splitlines()
        for line in lines:
            if re.match("(admin_)?listener ", line):
                self.assertIn("127.0.0.1", line)
        self.assertFalse([w for w in lines if w.startswith("allow_anonymous")])

    def test_systemd_understands_the_unit(self):
        unit = self.scratch() / "avocet.service"
        text = self.text("usr/lib/systemd/system/avocet.service")
        unit.write_text(text.replace("/usr/sbin/", "%s/usr/sbin/" % self.root))
        r = run("systemd-analyze", "verify", "--man=no", unit)
        self.assertNotIn(unit.name, r.stdout + r.stderr)
        self.assertEqual(r.returncode, 0, r.stderr)
        score = self.succeeds("systemd-analyze", "security", "--offline=true",
                              "--threshold=20", unit)
        self.assertIn("Overall exposure level", score)

    @unittest.skipUnless(shutil.which("lintian"), "lintian is not installed")
    def test_lintian_finds_nothing(self):
        self.succeeds("lintian", "--allow-root", "--fail-on", "error,warning",
                      self.deb)


class ManualTest(Files):
    def manual(self, path):
        """The text as it is read, on one line."""
        text = self.succeeds("man", "--warnings", "-l", path,
                             env=dict(os.environ, MANWIDTH="1000", LC_ALL="C"))
        return " ".join(text.split())

    def test_every_option_and_command_is_there(self):
        for program, section in (("avocetd", 8), ("avocetctl", 1)):
            manual = self.manual(DEPLOY / "man" / ("%s.%d"
                                                   % (program, section)))
            words = ["help", "all"] if program == "avocetctl" else ["--help"]
            summary = self.succeeds(BUILD / "admin" / program, *words)
            for option in long_options(program):
                with self.subTest(program + " " + option):
                    self.assertRegex(manual, option + r"\b")
                    self.assertRegex(summary + "--help", option + r"\b")
        for command in commands():
            with self.subTest(command):
                self.assertIn(command, manual)

    def test_every_line_of_the_configuration_is_there(self):
        manual = (BUILD / "deploy/avocet.conf.5").read_text()
        shown = re.findall(r"^\.B ([a-z0-9_.]+)", manual, re.M)
        for name in table("broker/config/options.c", r'(?m)^ +\{"([a-z0-9_.]+)\*?",'):
            with self.subTest(name):
                self.assertTrue([s for s in shown if s.startswith(name)])

    def test_nothing_is_wrong_with_their_form(self):
        for path in (*DEPLOY.glob("man/*.[1-9]"),
                     BUILD / "deploy/avocet.conf.5"):
            r = run("man", "--warnings", "-l", path)
            self.assertEqual(r.stderr, "", path)


class CompletionTest(Files):
    # Enough of bash-completion's own function.
    ASK = """
        _init_completion() {
            words=("${COMP_WORDS[@]}"); cword=$COMP_CWORD
            cur=${words[cword]}; prev=${words[cword - 1]}
        }
        _filedir() { :; }
        . "$0"
        COMP_WORDS=(avocetctl "$@"); COMP_CWORD=$#
        _avocetctl
        printf '%s\\n' "${COMPREPLY[@]}"
    """

    def offered(self, *words):
        return self.succeeds("bash", "-c", self.ASK,
                             DEPLOY / "completion/avocetctl.bash",
                             *words).split()

    def test_bash_knows_every_option_and_command(self):
        self.assertEqual(sorted(self.offered("--")),
                         sorted(long_options("avocetctl")))
        wanted = {}
        for command in commands():
            noun, _, verb = command.partition(" ")
            wanted.setdefault(noun, set()).update([verb] if verb else [])
        self.assertEqual(set(self.offered("")), set(wanted))
        wanted["help"] = set(wanted)
        for noun, verbs in wanted.items():
            with self.subTest(noun):
                self.assertEqual(set(self.offered("--url", "x", noun, "")),
                                 verbs)

    def test_zsh_knows_every_option_and_command(self):
        text = (DEPLOY / "completion/avocetctl.zsh").read_text()
        for option in long_options("avocetctl"):
            self.assertIn(option, text)
        for command in commands():
            noun, _, verb = command.partition(" ")
            self.assertRegex(text, r"\n +%s\\:" % noun)
            if verb:
                self.assertRegex(text, r"\b%s\b.*\) _values.* %s\b"
                                 % (noun, verb))
        if shutil.which("zsh"):
            self.succeeds("zsh", "-n", DEPLOY / "completion/avocetctl.zsh")


class ScriptTest(Files):
    def test_shell_scripts(self):
        maintainer = [DEPLOY / "debian" / n
                      for n in ("preinst", "postinst", "prerm", "postrm")]
        scripts = [*DEPLOY.glob("**/*.sh"), *ROOT.glob("tests/**/*.sh"),
                   DEPLOY / "completion/avocetctl.bash", *maintainer]
        for path in scripts:
            self.succeeds("sh" if path in maintainer else "bash", "-n", path)

    def test_an_upgrade_without_a_way_back_warns_first(self):
        root = self.scratch()
        (root / "sleep").write_text("#!/bin/sh\nkill -TERM $PPID\n")  # the operator cancels
        (root / "sleep").chmod(0o755)
        config = root / "etc/avocet/avocet.conf"
        config.parent.mkdir(parents=True)
        master, terminal = os.openpty()
        self.addCleanup(os.close, master)
        self.addCleanup(os.close, terminal)

        def preinst(*words, cancelled=False, stdin=terminal, **env):
            env.update(DPKG_ROOT=root, PATH=f"{root}:{os.environ['PATH']}")
            done = run(DEPLOY / "debian/preinst", *words, stdin=stdin, env=env)
            self.assertEqual(done.returncode != 0, cancelled, done.stderr)
            return done.stderr

        def install_program(name, text):
            (root / name).write_text(f"#!/bin/sh\n{text}\n")
            (root / name).chmod(0o755)

        install_program("avocetctl", "exit 1")
        install_program("systemctl", "exit 3")  # the node is stopped
        config.write_text("#cluster_feature_level 9\ncluster_listener 7880\n")
        for how in ({"cancelled": True}, {"stdin": subprocess.DEVNULL},
                    {"DEBIAN_FRONTEND": "noninteractive"}):
            self.assertIn("add 'cluster_feature_level 9'", preinst("upgrade", "0.9.0", **how))
        for words in (["install"], ["upgrade", "0.10.0"], ["abort-upgrade", "0.9.0"]):
            self.assertEqual(preinst(*words), "")
        unattended = {"stdin": subprocess.DEVNULL}
        self.assertIn("back up", preinst("upgrade", "0.8.0", **unattended))

        install_program("systemctl", "exit 0")  # it runs, but its API does not answer
        self.assertIn("stop all nodes", preinst("upgrade", "0.8.0", cancelled=True, **unattended))
        self.assertIn("Warning", preinst("upgrade", "0.9.0", **unattended))
        config.write_text("cluster_feature_level 8\n")
        self.assertIn("remove that line", preinst("upgrade", "0.9.0", cancelled=True, **unattended))
        config.write_text("cluster_feature_level 10\n")
        self.assertIn("level 9'", preinst("upgrade", "0.9.0", cancelled=True))
        config.write_text("cluster_feature_level 9\n")
        self.assertEqual(preinst("upgrade", "0.9.0"), "")
        (config.parent / "conf.d").mkdir()
        config.rename(config.parent / "conf.d/held.conf")
        self.assertEqual(preinst("upgrade", "0.9.0"), "")

    def test_an_upgrade_stops_until_a_jwt_plugin_has_chosen_its_checks(self):
        root = self.scratch()
        for name in "avocetctl", "systemctl":
            (root / name).symlink_to("/bin/false")
        (root / "etc/avocet").mkdir(parents=True)
        (root / "srv").mkdir()
        (root / "etc/avocet/avocet.conf").write_text("include_dir /srv\n")
        env = {"DPKG_ROOT": root, "PATH": f"{root}:{os.environ['PATH']}"}
        for config, chooses in jwt_choices.CASES:
            (root / "srv/tokens.conf").write_text(config)
            for version, passes in ("0.9.0", chooses), ("0.10.0", True):
                done = run(DEPLOY / "debian/preinst", "upgrade", version, env=env,
                           stdin=subprocess.DEVNULL)
                self.assertEqual(done.returncode == 0, passes, config)
                self.assertEqual("tokens.conf" in done.stderr, not passes, done.stderr)

    def test_the_upgrade_warning_knows_the_highest_level(self):
        previous, = table("deploy/debian/preinst", r"PREVIOUS_LEVEL=(\d+)")
        highest, = table("deploy/avocet.conf", r"#cluster_feature_level (\d+)")
        self.assertEqual(int(previous) + 1, int(highest))
        for file, pattern in (("deploy/kubernetes/chart/files/resize.sh", r"PREVIOUS_LEVEL=(\d+)"),
                              ("cluster/common/levels.h", r"#define SERVING_LEVEL +(\d+)")):
            self.assertEqual(list(table(file, pattern)), [previous])


class OthersTest(Files):
    """Files that other programs read."""

    def test_yaml_and_json(self):
        paths = [p for p in DEPLOY.glob("**/*.y*ml") if "templates" not in
                 p.parts]
        self.assertGreater(len(paths), 5)
        for path in paths:
            with self.subTest(path.name):
                self.assertTrue(list(yaml.safe_load_all(path.read_text())))
        json.loads((DEPLOY / "monitoring/grafana.json").read_text())

    def test_the_chart_is_of_this_version(self):
        version = re.search(r"project\(avocet VERSION (\S+)",
                            (ROOT / "CMakeLists.txt").read_text()).group(1)
        about = yaml.safe_load((chart.CHART / "Chart.yaml").read_text())
        values = yaml.safe_load((chart.CHART / "values.yaml").read_text())
        self.assertEqual(about["appVersion"], version)
        self.assertEqual(values["image"], "avocet:" + version)

    def test_configurations_of_containers(self):
        """They are valid, with other places for their files."""
        scratch = self.scratch()
        self.succeeds(BUILD / "admin/avocetctl", "certs", scratch / "tls",
                      "--nodes", 3)
        secret = scratch / "secret"
        secret.write_text("0123456789abcdef0123456789abcdef\n")
        secret.chmod(0o600)
        (scratch / "passwd").touch(0o600)
        (scratch / "conf.d").mkdir()
        manifests = yaml.safe_load_all(
            (DEPLOY / "kubernetes/avocet.yaml").read_text())
        texts = [o["data"]["avocet.conf"] for o in manifests
                 if o and o["kind"] == "ConfigMap"]
        texts += [(DEPLOY / "docker" / name).read_text()
                  for name in ("single.conf", "cluster.conf")]
        texts.append((DEPLOY / "first.conf").read_text())
        env = dict(os.environ, AVOCET_NODE="2", AVOCET_ALLOW_ANONYMOUS="true",
                   AVOCET_ROLE="voter",
                   HOSTNAME="avocet-1")
        for text in texts:
            text = re.sub(r"/run/\S*/(\S*\.(crt|key))", r"%s/tls/\1" % scratch,
                          text)
            text = re.sub(r"/run/secrets/\S*passwd", str(scratch / "passwd"),
                          text)
            text = re.sub(r"/run/secrets/\S*", str(secret), text)
            text = text.replace("/etc/avocet", str(scratch))
            path = scratch / "avocet.conf"
            path.write_text(text)
            self.succeeds(BUILD / "admin/avocetd", "--config", path,
                          "--test-config", env=env)

    def test_configurations_in_the_manuals(self):
        """Every `conf` block is valid, with its paths moved to a scratch
        directory."""
        scratch = self.scratch()
        self.succeeds(BUILD / "admin/avocetctl", "certs", scratch / "tls",
                      "--nodes", 4)
        for kind in ("crt", "key"):
            (scratch / ("tls/node1." + kind)).rename(scratch /
                                                     ("tls/node." + kind))
        self.succeeds("gcc", "-shared", "-fPIC", "-I", ROOT / "plugins/api",
                      "-o", scratch / "example.so", ROOT / "plugins/example/example.c")
        self.succeeds("openssl", "genrsa", "-out", scratch / "issuer.key")
        self.succeeds("openssl", "rsa", "-in", scratch / "issuer.key",
                      "-pubout", "-out", scratch / "issuer.pem")
        (scratch / "passwd").touch(0o600)
        tested = []
        for page in sorted(ROOT.glob("docs/**/*.md")):
            for _, block in re.findall(r"^( *)```conf\n(.*?)^\1```$",
                                       page.read_text(), re.M | re.S):
                block = re.sub("/(etc|run|var/lib|usr/lib)/avocet",
                               str(scratch), textwrap.dedent(block))
                path = scratch / "avocet.conf"
                path.write_text(block)
                with self.subTest(page.name + ": " + block.splitlines()[0]):
                    self.succeeds(BUILD / "admin/avocetd", "--config", path,
                                  "--test-config")
                tested.append(block)
        self.assertGreater(len(tested), 10, tested)

    @unittest.skipUnless(shutil.which("haproxy"), "haproxy is not installed")
    def test_haproxy(self):
        self.succeeds("haproxy", "-c", "-f", DEPLOY / "docker/haproxy.cfg")

    @unittest.skipUnless(shutil.which("promtool"), "promtool is not installed")
    def test_prometheus(self):
        scratch = self.scratch()
        for name in ("prometheus.yml", "avocet-alerts.yml"):
            text = (DEPLOY / "monitoring" / name).read_text()
            (scratch / name).write_text(text.replace("/etc/prometheus",
                                                     str(scratch)))
        (scratch / "avocet-password").write_text("secret\n")
        (scratch / "avocet-ca.crt").touch()
        self.succeeds("promtool", "check", "config",
                      scratch / "prometheus.yml")


if __name__ == "__main__":
    unittest.main(verbosity=2)
