#!/usr/bin/env python3
"""Runs the steps of deploy/docker/Dockerfile one by one, without Docker, in
copies of a bare Debian 13, and then what the image would start. As root:

    tests/deploy/dockerfile.py BARE [SCRATCH]

BARE: a directory made by "debootstrap --variant=minbase trixie BARE"."""
import json
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
SOURCES = """\
Types: deb
URIs: %s
Suites: trixie trixie-updates
Components: main
Signed-By: /usr/share/keyrings/debian-archive-keyring.gpg
"""


class Image:
    def __init__(self, bare, path):
        self.path, self.dir, self.user, self.env = path, "/", None, {}
        subprocess.run(["cp", "-a", bare, path], check=True)
        shutil.copy("/etc/resolv.conf", path / "etc/resolv.conf")
        # As the official images have it.
        one_line = path / "etc/apt/sources.list"  # "deb MIRROR SUITE main"
        (path / "etc/apt/sources.list.d/debian.sources").write_text(
            SOURCES % one_line.read_text().split()[1])
        one_line.unlink()

    def command(self, words):
        user = ["--userspec=" + self.user] if self.user else []
        env = ["%s=%s" % pair for pair in self.env.items()]
        return ["chroot", *user, str(self.path), "env", "-i",
                "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:"
                "/sbin:/bin", "HOSTNAME=avocet", *env, "sh", "-c",
                'cd "$0" && exec "$@"', self.dir, *words]

    def run(self, words):
        proc = self.path / "proc"
        subprocess.run(["mount", "-t", "proc", "proc", proc], check=True)
        try:
            subprocess.run(self.command(words), check=True)
        finally:
            subprocess.run(["umount", proc], check=True)

    def copy(self, source, paths, to):
        target = self.path / (self.dir + "/" + to if to[0] != "/" else to
                              ).lstrip("/")
        for path in paths:
            found = [source] if path == "." else \
                sorted(source.glob(path.strip("/")))
            assert found, path
            for item in found:
                if item.is_dir():
                    shutil.copytree(item, target, symlinks=True,
                                    dirs_exist_ok=True,
                                    ignore=shutil.ignore_patterns("build",
                                                                  ".git"))
                    continue
                if to.endswith("/"):
                    target.mkdir(parents=True, exist_ok=True)
                target.parent.mkdir(parents=True, exist_ok=True)
                shutil.copy2(item, target)


def build(bare, scratch):
    images, image = {}, None
    text = (ROOT / "deploy/docker/Dockerfile").read_text()
    for line in text.splitlines():
        name, _, rest = line.partition(" ")
        if name in ("", "#") or name.startswith("#"):
            continue
        print("==> " + line, flush=True)
        words = rest.split()
        if name == "FROM":
            image = Image(bare, scratch / ("image%d" % len(images)))
            images[words[-1]] = image
        elif name == "WORKDIR":
            image.dir = rest
            (image.path / rest.strip("/")).mkdir(parents=True, exist_ok=True)
        elif name == "COPY":
            source = ROOT
            if words[0].startswith("--from="):
                source = images[words.pop(0)[7:]].path
            image.copy(source, words[:-1], words[-1])
        elif name == "RUN":
            image.run(["sh", "-c", rest])
        elif name == "ENV":
            image.env.update([rest.split("=", 1)])
        elif name == "USER":
            image.user = rest
        elif name == "HEALTHCHECK":
            image.health = json.loads(re.search(r"CMD (.*)", rest).group(1))
        elif name == "ENTRYPOINT":
            image.entry = json.loads(rest)
        else:
            assert name in ("VOLUME", "EXPOSE"), name
    return image


def start(image):
    """In a network of its own, as a container has it."""
    image.run(["ls", "/etc/avocet/tls", "/usr/share/zoneinfo/Asia/Calcutta",
               "/usr/share/zoneinfo/Europe/Kiev", "/usr/share/zoneinfo/US/Eastern"])
    subprocess.run(["mount", "-t", "proc", "proc", image.path / "proc"],
                   check=True)
    daemon = subprocess.Popen(["unshare", "--net", "sh", "-c",
                               'ip link set lo up; exec "$@"', "sh",
                               *image.command(image.entry)])
    try:
        for _ in range(100):
            time.sleep(0.2)
            health = subprocess.run(["nsenter", "--net", "--target",
                                     str(daemon.pid),
                                     *image.command(image.health)])
            if health.returncode == 0:
                return
        raise SystemExit("it does not get healthy")
    finally:
        daemon.terminate()
        daemon.wait(60)
        subprocess.run(["umount", image.path / "proc"], check=True)


def main():
    bare = pathlib.Path(sys.argv[1])
    made = pathlib.Path(tempfile.mkdtemp(prefix="avocet-image-",
                                         dir=(sys.argv + [None])[2]))
    try:
        start(build(bare, made))
    finally:
        shutil.rmtree(made)
    print("the image is good")


if __name__ == "__main__":
    main()
