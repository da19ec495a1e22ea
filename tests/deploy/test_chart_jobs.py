"""The chart's hook for definitions and its CronJob for backups, run as processes."""
import base64
import json
import shutil
import unittest

import chart
from chart_release import Release

import tier


@tier.deep_only
@unittest.skipUnless(shutil.which("helm"), "helm is not installed")
class JobsTest(unittest.TestCase):
    def test_definitions_and_backups(self):
        release = Release()
        self.addCleanup(release.close)
        values = {"nodes": 1, "backup": {"enabled": True, "keep": 1}, "pruneDefinitions": True}
        release.upgrade(**values)
        for name in ("definitions", "backup"):
            (release.dir / name).mkdir()
        for queue, form in (("$queue/a", dict), ("$queue/b", json.dumps)):
            policies = {queue: {"declared": True, "max_bytes": 1 << 33}}
            rendered = chart.render(**values, definitions=form({"policies": policies}))
            objects = chart.objects(rendered.replace("/mnt/", f"{release.dir}/"))
            for name, data in objects["Secret", "avocet-definitions"]["data"].items():
                (release.dir / "definitions" / name).write_bytes(base64.b64decode(data))
            release.run_hook(objects["Job", "avocet-definitions"])
            exported = json.loads(release.control("definitions", "export").stdout)
            self.assertEqual(exported["policies"], policies)
            release.run_hook(objects["CronJob", "avocet-backup"]["spec"]["jobTemplate"])
            self.assertEqual(len(list((release.dir / "backup").iterdir())), 1)


if __name__ == "__main__":
    unittest.main()
