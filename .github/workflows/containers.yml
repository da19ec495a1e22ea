# Runs the parts that the deep tier's stage "containers" lacks: Docker itself, and a kubelet.
name: Docker and Kubernetes

on:
  schedule:
    - cron: "11 4 * * 5"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  compose:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: sudo apt-get update && sudo apt-get install --yes mosquitto-clients
      - name: Start and upgrade the cluster with the manual's commands
        shell: bash
        run: |
          sed -n '/^## Docker Compose/,/^## A single container/p' docs/guides/install.md |
            sed -n '/^...bash$/,/^...$/{/^...\(bash\)\?$/!p}' >"$RUNNER_TEMP/manual.sh"
          timeout 30m bash -ex "$RUNNER_TEMP/manual.sh"
          mosquitto_pub -q 1 -t hello -m again
      - if: failure()
        run: docker compose -f deploy/docker/compose.yaml logs --tail 200

  kind:
    runs-on: ubuntu-24.04 # it has kind, kubectl and helm
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: tests/containers/kind.sh
