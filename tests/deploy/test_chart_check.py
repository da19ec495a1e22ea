"""The chart's hook that checks the configuration, with its containers as processes."""
import base64
import pathlib
import shutil
import subprocess
import tempfile
import unittest

import yaml

import system_modules  # noqa: F401
import chart
import jwt_choices
from chart_release import PATH

TYPO = "max_conections 1000"
ROLLBACK = "avocet-check-rollback"
SECRET = "/run/secrets/avocet"


@unittest.skipUnless(shutil.which("helm"), "helm is not installed")
class CheckTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        files = cls.enterClassContext(tempfile.TemporaryDirectory())
        secret = yaml.safe_load(subprocess.check_output(
            [chart.CHART.parent / "make-secret.sh", files, "mqtt", "avocet", "3"],
            env={"PATH": PATH}, stderr=subprocess.DEVNULL, timeout=60))
        cls.secret = {key: base64.b64decode(data).decode() for key, data in secret["data"].items()}

    def check(self, previous=None, secret=None, job="avocet-check", is_older=False, **values):
        """Returns whether the hook passes, and its output. `previous` are the installed values."""
        root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        objects = chart.objects(chart.render(**values))
        pod = objects["Job", job]["spec"]["template"]["spec"]
        files, = (each["configMap"]["name"] for each in pod["volumes"] if each["name"] == "config")
        contents = {"config": objects["ConfigMap", files]["data"],
                    "secret": self.secret if secret is None else secret}
        if previous is not None:
            installed = chart.objects(chart.render(**previous))
            contents["previous"] = installed["ConfigMap", "avocet"]["data"]
            if is_older:
                del contents["previous"]["restrictions"]

        def translate(text):
            for top in ("/etc/avocet", "/run/secrets/", "/mnt/previous", "/var/lib/avocet"):
                text = text.replace(top, f"{root}{top}")
            return text

        for container in pod["initContainers"] + pod["containers"]:
            for mount in container["volumeMounts"]:
                directory = pathlib.Path(translate(mount["mountPath"]))
                directory.mkdir(parents=True, exist_ok=True)
                for name, text in contents.get(mount["name"], {}).items():
                    (directory / name).write_text(translate(text))
            env = {each["name"]: each["value"] for each in container.get("env", [])}
            done = subprocess.run(map(translate, container["command"]), text=True, timeout=60,
                                  env=dict(env, PATH=PATH, HOSTNAME=pod["hostname"]),
                                  stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
            if done.returncode != 0:
                break
        return done.returncode == 0, done.stdout

    def passes(self, pattern, **options):
        passed, output = self.check(**options)
        self.assertTrue(passed, output)
        self.assertRegex(output, pattern)

    def refuses(self, pattern, **options):
        passed, output = self.check(**options)
        self.assertFalse(passed, output)
        self.assertRegex(output, "(?m)^(?!warning).*" + pattern)

    def test_unknown_options_and_invalid_values_are_refused(self):
        self.passes("the configuration is valid", config="max_connections 1000")
        self.refuses("did you mean max_connections", config=TYPO, previous={})
        self.refuses("unknown unit", config="memory_limit 1x")
        self.refuses('jwt: unknown option "nope"', config="plugin jwt\nplugin_opt_nope 1")
        self.refuses("enable_proxy_protocol",
                     listeners={"mqtt": {"config": "enable_proxy_protocol 3"}})

    def test_what_the_upgrade_may_create_is_only_a_warning(self):
        self.passes("warning: .*acl cannot be read", config="acl_file /run/secrets/avocet/acl")
        self.passes("warning: .*passwd cannot be read", secret={})
        self.passes("warning: .*tls.crt cannot be read", tlsSecret="public",
                    listeners={"mqtts": {"enabled": True}})
        self.passes("warning: .*does not belong",
                    secret={**self.secret, "node1.key": self.secret["node2.key"]})
        self.passes("warning: the environment variable NAME is not set",
                    config="plugin ${NAME}\nplugin_opt_a b\nmax_packet_size ${SIZE}")

    def test_an_invalid_value_is_refused_even_if_it_names_the_secret(self):
        self.refuses("sink_secrets_dir contains", config=f"sink_secrets_dir {SECRET}")
        self.refuses("is a directory", config=f"acl_file {SECRET}")
        self.refuses("must be an integer", config=f"max_connections {SECRET}/limit")

    def test_the_upgrade_may_repair_a_file_in_the_secret(self):
        secret = {**self.secret, "placeholder": "to do"}
        for config in (f"acl_file {SECRET}/placeholder",
                       f"plugin jwt\nplugin_opt_key RS256 {SECRET}/placeholder",
                       f"plugin jwt\nplugin_opt_key RS256 {SECRET}/missing",
                       "connection up\naddress 127.0.0.1:1\ntopic a out 1\n"
                       f"bridge_cafile {SECRET}/placeholder"):
            with self.subTest(config):
                self.passes("warning: a pod cannot start", config=config, secret=secret)

    def test_no_other_release_has_the_names_of_the_hooks(self):
        def names(release):
            rendered = chart.objects(chart.render(release=release))
            pods = (each["spec"].get("template", each) for (kind, _), each in rendered.items()
                    if kind in ("StatefulSet", "Pod", "Job"))
            return {*rendered, *(pod["metadata"]["labels"]["app"] for pod in pods)}
        for other in ("avocet-check", "avocet-test"):
            self.assertEqual(names("avocet") & names(other), set())

    def test_a_warning_hides_no_typo(self):
        self.refuses("max_conections", config="max_packet_size ${config}\n" + TYPO)
        self.refuses("max_conections", config=TYPO, secret={})
        self.refuses("max_conections", config="max_packet_size ${SIZE}\n" + TYPO)

    def test_maintenance_is_not_blocked(self):
        self.passes("^$", config=TYPO, maintenance=["avocet-1"], previous={"config": TYPO})

    def test_it_runs_before_the_membership_changes(self):
        hooks = {name: each["metadata"]["annotations"]
                 for (_, name), each in chart.objects(chart.render()).items()
                 if "helm.sh/hook" in each["metadata"].get("annotations", {})}
        for event, job in ("pre-upgrade", "avocet-check"), ("pre-rollback", ROLLBACK):
            order = sorted((int(hook.get("helm.sh/hook-weight", 0)), name)
                           for name, hook in hooks.items() if event in hook["helm.sh/hook"])
            self.assertEqual(order, [(-2, "avocet.check"), (-1, job), (0, "avocet-resize")])

    def test_only_a_rollback_to_an_invalid_revision_is_refused(self):
        self.refuses("did you mean max_connections", job=ROLLBACK, config=TYPO, previous={})
        self.passes("is valid", job=ROLLBACK, previous={"config": TYPO, "enforceRules": False})

    def test_it_asks_for_the_choices_that_a_template_without_a_cluster_cannot(self):
        public = {"service": {"type": "LoadBalancer"}}
        tls = {"listeners": {"mqtts": {"enabled": True}}}
        self.refuses("set enforceRules", previous={"enforceRules": False})
        self.passes("is valid", enforceRules=True, previous={"enforceRules": False})
        self.refuses("set service.listeners", **public, **tls, previous=public)
        self.passes("is valid", **public, **tls, previous={})
        self.passes("is valid", **public, **tls)

    def test_a_jwt_plugin_must_choose_in_an_upgrade_from_an_older_chart(self):
        def asks(**values):
            files = chart.objects(chart.render(**values))["ConfigMap", "avocet.check"]["data"]
            return "config.jwt" in files["questions"]

        for config, chooses in jwt_choices.CASES:
            self.assertEqual(asks(config=config), not chooses, config)
            self.assertEqual(asks(listeners={"mqtt": {"config": config}}), not chooses, config)
        jwt = f"plugin jwt\nplugin_opt_key RS256 {SECRET}/missing"
        self.refuses("plugin_opt_check_subject", config=jwt, previous={}, is_older=True)
        self.passes("missing", config=jwt, previous={})

    def test_a_value_turns_it_off(self):
        self.assertNotIn("avocet-check", chart.render(checkConfig=False))


if __name__ == "__main__":
    unittest.main(verbosity=2)
