#!/usr/bin/env python3
"""The Kubernetes manifests are the Helm chart with its own values. Writes them:

    tests/deploy/chart.py >deploy/kubernetes/avocet.yaml
"""
import json
import os
import pathlib
import subprocess
import sys
import tempfile

import yaml

ROOT = pathlib.Path(__file__).resolve().parents[2]
CHART = ROOT / "deploy/kubernetes/chart"
HEAD = """\
# A three-node Avocet cluster, generated from ./chart by tests/deploy/chart.py;
# docs/install.md lists the steps before "kubectl apply -f".
"""


def render(**changes):
    values = yaml.safe_load((CHART / "values.yaml").read_text())
    values.update(changes)
    with tempfile.TemporaryDirectory() as scratch:
        path = os.path.join(scratch, "values.json")
        with open(path, "w") as f:
            json.dump(values, f)
        env = dict(os.environ, GO111MODULE="off", GOFLAGS="")
        env.setdefault("HOME", scratch)
        run = subprocess.run(
            ["go", "run", ROOT / "tests/deploy/render.go", "avocet", path,
             *sorted(CHART.glob("templates/*.yaml"))],
            env=env, capture_output=True, text=True, timeout=300)
    if run.returncode != 0:
        raise RuntimeError(run.stderr)
    return run.stdout


if __name__ == "__main__":
    sys.stdout.write(HEAD + render())
