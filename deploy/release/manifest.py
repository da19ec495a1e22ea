#!/usr/bin/env python3
"""Lists the libraries that the files of a release bundle.

    manifest.py sbom DIRECTORY    a software bill of materials in CycloneDX format
    manifest.py lgpl DIRECTORY    the Debian 12 source packages whose licences mention the LGPL

Dependencies that a package manager installs are not listed.
"""
import hashlib
import json
import pathlib
import re
import sys
import tarfile
import urllib.parse
from typing import NamedTuple

import versions


class Library(NamedTuple):
    name: str
    version: str
    source: str  # NAME=VERSION, as 'apt-get source' takes it
    is_lgpl: bool


def mentions_lgpl(notice: str) -> bool:
    """In Debian's machine-readable format, fuzzers and the texts of licences do not count."""
    paragraphs = re.split(r"\n\s*\n", notice)
    if notice.startswith("Format:"):
        paragraphs = [paragraph for paragraph in paragraphs
                      if not re.match(r"License:|Files:(\s+fuzz/\S+)+\n\S", paragraph)]
    return any(re.search(r"LGPL|(Lesser|Library)\s+General\s+Public", paragraph, re.I)
               for paragraph in paragraphs)


def libraries_of_archive(path: pathlib.Path) -> list[Library]:
    texts = {}
    with tarfile.open(path) as archive:
        for member in archive:
            name = member.name.partition("/")[2]
            if name.startswith(("VERSIONS", "licenses/")) and (file := archive.extractfile(member)):
                texts[name] = file.read().decode(errors="replace")
    rows = [row.split() for row in texts["VERSIONS"].split("SOURCE\n")[1].splitlines()]
    return [Library(name, version, source, mentions_lgpl(texts[f"licenses/{name}.txt"]))
            for name, version, _, source in rows]


def packages_of_image(path: pathlib.Path) -> list[Library]:
    """Their licences are not examined; the list names each package's source."""
    listing = path.with_name(path.name.replace(".tar.gz", "-packages.txt"))
    return [Library(name, version, source, False)
            for name, version, source in map(str.split, listing.read_text().splitlines())
            if name != "avocet"]


def libraries_of(path: pathlib.Path) -> list[Library]:
    script = (versions.ROOT / "deploy/libraft.sh").read_text()
    libraft = [Library("libraft0", version, f"raft={version}", True)
               for version in re.findall(r"^version=(\S+)", script, re.M)]
    if path.match("*-linux-*.tar.gz"):
        return libraries_of_archive(path)
    if path.match("*-image.tar.gz"):
        return libraft + packages_of_image(path)
    return libraft if path.suffix == ".deb" else []


def component(path: pathlib.Path) -> dict[str, object]:
    return {
        "type": "file",
        "name": path.name,
        "hashes": [{"alg": "SHA-256", "content": hashlib.sha256(path.read_bytes()).hexdigest()}],
        "components": [{"type": "library", "name": name, "version": version,
                        "purl": f"pkg:deb/debian/{name}@{urllib.parse.quote(version)}"}
                       for name, version, _, _ in libraries_of(path)],
    }


def main() -> None:
    if len(sys.argv) != 3 or sys.argv[1] not in ("sbom", "lgpl"):
        sys.exit(__doc__)
    files = sorted(p for p in pathlib.Path(sys.argv[2]).glob("avocet*") if p.suffix != ".json")
    if sys.argv[1] == "lgpl":  # libraft.sh downloads the source of libraft
        print(*sorted({library.source for path in files for library in libraries_of(path)
                       if library.is_lgpl and library.name != "libraft0"}))
        return
    product = {"type": "application", "name": "avocet", "version": versions.agreed_version([]),
               "licenses": [{"license": {"id": "Apache-2.0"}}]}
    print(json.dumps({"bomFormat": "CycloneDX", "specVersion": "1.5", "version": 1,
                      "metadata": {"component": product},
                      "components": [component(path) for path in files]}, indent=2))


if __name__ == "__main__":
    main()
