name: Deep tier

on:
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  stage:
    runs-on: ubuntu-latest
    timeout-minutes: 300
    strategy:
      fail-fast: false
      matrix:
        stages:
          - static sim asan
          - unit process abuse coverage
          - chaos planted
          - compatibility
          - archive
          - containers
          - tsan
    container:
      image: python:3.15-bookworm
      # The tests make network namespaces and mount small file systems.
      # Podman limits the memory of its containers through the host's cgroups.
      options: --privileged --init ${{ matrix.stages == 'containers' && '--cgroupns=host' || '' }}
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the upgrade tests build the last release
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2 # for an old glibc, Helm and Kubernetes
        if: matrix.stages == 'archive' || matrix.stages == 'containers' || contains(matrix.stages, 'process')
      - if: contains(matrix.stages, 'process')
        run: >-
          micromamba create --yes --prefix "$PWD/build/kubernetes" --channel conda-forge
          kubernetes-helm kubernetes-client kubernetes-server etcd
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: ./.github/actions/runtimes
      - run: PATH=$PATH:$PWD/build/kubernetes/bin bash tests/run.sh deep ${{ matrix.stages }}
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: ${{ matrix.stages }}
          path: build/test-logs
