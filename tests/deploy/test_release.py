"""The steps of deploy/release.sh that build nothing, in a repository of their own."""
import json
import os
import pathlib
import runpy
import subprocess
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
PLACES = runpy.run_path(str(ROOT / "deploy/release/versions.py"))["PLACES"]
COMMIT = "git add .; git -c user.name=test -c user.email=test@example.org commit -qm test"
ARCHIVE = r"""files=build/dist/$(git rev-parse --short=12 HEAD)/files; mkdir -p $files a/licenses
printf 'PACKAGE VERSION FORM SOURCE\nlibx1 1:2 binary x=1:2\nliby0 3 rebuilt y=3\n' >a/VERSIONS
notice='Format: 1\n\nFiles: fuzz/a.c%b\nLicense: LGPL-2.1\n\nLicense: LGPL-2.1\n text\n'
printf "$notice" '\n src/b.c' >a/licenses/libx1.txt; printf "$notice" '' >a/licenses/liby0.txt
tar -czf $files/avocet-1-linux-arm64.tar.gz a
"""
# The archive's root lists three source files. The mirror lacks one, and has a wrong one.
MIRROR = r"""mkdir -p pool deploy/archive; echo x >pool/x.dsc; echo y >pool/x.wrong
echo '#!/bin/sh' | tee deploy/libraft.sh deploy/archive/{libraries,enter}.sh
for name in x.dsc x.gone x.wrong; do
    echo "echo \"'copy:$PWD/pool/$name' $name 2 SHA256:$(sha256sum <pool/x.dsc | cut -c -64)\""
done >>deploy/archive/enter.sh
chmod +x deploy/archive/enter.sh
"""


class ReleaseTest(unittest.TestCase):
    def setUp(self):
        self.dir = self.enterContext(tempfile.TemporaryDirectory())
        subprocess.run(["cp", "-r", "--parents", *PLACES, "deploy/release", "deploy/release.sh",
                        "deploy/apt.sh", "deploy/libraft.sh", self.dir], cwd=ROOT, check=True)
        self.shell("git init -q; " + COMMIT)

    def shell(self, commands, status=0):
        done = subprocess.run(["bash", "-ec", commands], cwd=self.dir, text=True, timeout=120,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout

    def test_it_refuses_changes_and_different_versions(self):
        self.shell("sed -i 's/^version = .*/version = \"9.9\"/' clients/python/pyproject.toml")
        self.assertIn("not committed", self.shell("deploy/release.sh manifest", 1))
        self.assertIn("pyproject.toml has 9.9, and the tag is v8.8",
                      self.shell(COMMIT + "; git tag v8.8; deploy/release.sh manifest", 1))

    def test_it_lists_the_files_and_their_libraries(self):
        self.shell(ARCHIVE + "deploy/release.sh manifest")
        checked = self.shell("cd build/dist/*/files; sha256sum --check SHA256SUMS")
        self.assertEqual(checked.count(": OK"), 2)
        archive, = json.loads(self.shell("cat build/dist/*/files/*.cdx.json"))["components"]
        self.assertEqual([library["purl"] for library in archive["components"]],
                         ["pkg:deb/debian/libx1@1%3A2", "pkg:deb/debian/liby0@3"])
        self.assertEqual(self.shell("deploy/release/manifest.py lgpl build/dist/*/files"),
                         "x=1:2\n")

    def test_it_lists_the_packages_of_the_image(self):
        self.shell(ARCHIVE + "cd $files; : >avocet-1-image.tar.gz;"
                   "printf 'avocet 1 avocet=1\\nlibc6 2 glibc=2\\n' >avocet-1-image-packages.txt")
        sbom = json.loads(self.shell("deploy/release/manifest.py sbom build/dist/*/files"))
        image, = (file for file in sbom["components"] if file["name"] == "avocet-1-image.tar.gz")
        self.assertEqual([library["name"] for library in image["components"]],
                         ["libraft0", "libc6"])

    @unittest.skipUnless(os.geteuid() == 0, "apt downloads as root")
    def test_sources_that_are_missing_or_wrong_are_named_and_can_be_supplied(self):
        self.shell(MIRROR + COMMIT + ";" + ARCHIVE)
        output = self.shell("deploy/release.sh sources", 1)
        self.assertIn("sources are missing: x.gone x.wrong.", output)
        self.assertIn("in the checkout as build/downloads/x.gone", output)
        self.shell("! ls build/dist/*/files/*.tar")
        self.shell("mkdir build/downloads; echo x | tee build/downloads/x.{gone,wrong}")
        self.assertEqual(self.shell("deploy/release.sh sources >/dev/null;"
                                    "tar -xOf build/dist/*/files/*.tar --wildcards '*/x.*'"),
                         "x\n" * 3)


if __name__ == "__main__":
    unittest.main(verbosity=2)
