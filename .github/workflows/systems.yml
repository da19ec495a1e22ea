name: The README's commands

on:
  schedule:
    - cron: "43 3 * * 3"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  linux:
    strategy:
      fail-fast: false
      matrix:
        include:
          - {name: Debian 13, runner: ubuntu-24.04, image: "python:3.15-trixie"}
          - {name: Debian 13 on arm64, runner: ubuntu-24.04-arm, image: "python:3.15-trixie"}
          - {name: Docker, runner: ubuntu-24.04}
          - {name: Podman, runner: ubuntu-24.04}
    name: ${{ matrix.name }}
    runs-on: ${{ matrix.runner }}
    container:
      image: ${{ matrix.image }}
      options: --init
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      # Without apt, both commands use a container, as on macOS.
      - if: matrix.name == 'Docker' || matrix.name == 'Podman'
        run: sudo rm /usr/bin/apt-get
      - if: matrix.name == 'Podman'
        run: sudo systemctl stop docker.socket docker
      - shell: bash
        run: |
          deploy/quickstart.sh
          curl -sS --fail -u "admin:$(cat build/quickstart/admin-password)" http://127.0.0.1:18083/api/v5/shared_groups
          eval "$(deploy/quickstart.sh env)"
          avocetctl cluster status
          deploy/quickstart.sh stop
      - if: matrix.image
        uses: actions/setup-node@v6
        with:
          node-version: 26
      - run: tests/run.sh

  # These runners have no container engine, so both commands must ask for one.
  macos:
    runs-on: macos-latest
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: /bin/bash deploy/quickstart.sh 2>&1 | grep 'Install Docker or Podman'
      - run: /bin/bash tests/run.sh 2>&1 | grep 'Install Docker or Podman'
