#!/usr/bin/env python3
"""versions.py [TAG...]: prints the version, or fails if a part or a tag has another."""
import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
MAVEN = r"<artifactId>avocet-client</artifactId>\s*<version>(.*?)<"
NPM = r'"name": "avocet-client",\s*"version": "(.*?)"'
IMAGE = r'image: "?avocet:([^"\s]+)'
PLACES = {
    "CHANGELOG.md": r"(?s)\A.*?^## (\S+)",
    "CMakeLists.txt": r"project\(avocet VERSION (\S+)",
    "clients/java/README.md": MAVEN,
    "clients/java/example/pom.xml": MAVEN,
    "clients/java/pom.xml": MAVEN,
    "clients/node/README.md": r"avocet-client-([\d.]+)\.tgz",
    "clients/node/package-lock.json": NPM,
    "clients/node/package.json": NPM,
    "clients/python/pyproject.toml": r'^version = "(.*?)"',
    "deploy/kubernetes/avocet.yaml": IMAGE,
    "deploy/kubernetes/chart/Chart.yaml": r"^(?:version|appVersion): (\S+)",
    "deploy/kubernetes/chart/values.yaml": IMAGE,
}


def versions_in(path: str) -> list[str]:
    return re.findall(PLACES[path], (ROOT / path).read_text(), re.M) or ["no version"]


def agreed_version(tags: list[str]) -> str:
    version, = versions_in("CMakeLists.txt")
    wrong = [f"{path} has {found}" for path in PLACES for found in versions_in(path)
             if found != version]
    wrong += [f"the tag is {tag}" for tag in tags if tag != f"v{version}"]
    if wrong:
        sys.exit(f"release: CMakeLists.txt has version {version}, but {', and '.join(wrong)}")
    return version


if __name__ == "__main__":
    print(agreed_version(sys.argv[1:]))
