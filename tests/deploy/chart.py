#!/usr/bin/env python3
"""Renders the Helm chart with helm. The plain manifests are the chart with its default values:

    tests/deploy/chart.py >deploy/kubernetes/avocet.yaml
"""
import pathlib
import subprocess
import sys

import yaml

ROOT = pathlib.Path(__file__).resolve().parents[2]
CHART = ROOT / "deploy/kubernetes/chart"
HEAD = """\
# A three-node Avocet cluster for the namespace mqtt, generated from ./chart by tests/deploy/chart.py;
# docs/operations/kubernetes.md lists the steps before "kubectl apply -f".
"""


def render(*options, release="avocet", **values):
    run = subprocess.run(["helm", "template", release, CHART, "--values", "-",
                          "--kube-version=1.30.0", *options],
                         input=yaml.safe_dump(values), capture_output=True, text=True, timeout=60)
    if run.returncode != 0:
        raise RuntimeError(run.stderr)
    return run.stdout


def objects(text):
    """Manifests by (kind, name)."""
    return {(o["kind"], o["metadata"]["name"]): o for o in yaml.safe_load_all(text) if o}


def plain_manifests():
    lines = render("--no-hooks", "--namespace=mqtt").splitlines()
    return HEAD + "".join(line.rstrip() + "\n" for line in lines)


if __name__ == "__main__":
    sys.stdout.write(plain_manifests())
