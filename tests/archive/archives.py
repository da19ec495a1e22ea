"""The archives of deploy/archive.sh, and the systems of prepare.sh."""
import pathlib
import re
import subprocess

ROOT = pathlib.Path(__file__).resolve().parents[2]
HOME = ROOT / "build/archive"
VERSION = re.search(r"project\(avocet VERSION (\S+)", (ROOT / "CMakeLists.txt").read_text())[1]


def path(architecture):
    return HOME / f"avocet-{VERSION}-linux-{architecture}.tar.gz"


def unpack(architecture, directory):
    directory.mkdir(parents=True)
    subprocess.run(["tar", "-xf", path(architecture), "--strip-components=1", "-C", directory],
                   check=True, timeout=120)
    return directory
