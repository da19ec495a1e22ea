#!/usr/bin/env bash
# Installs Podman, and builds the images of these tests without an image registry.
# It needs root, and helm or micromamba.
#
#   debian:13, debian:13-slim    made by debootstrap, in place of the official images
#   python, node                 this machine's, under the names in deploy/docker/tests/Dockerfile
#   haproxy                      Debian's package, under the name in compose.yaml
#   avocet:tested                deploy/docker/Dockerfile, from a copy of the working tree
#   avocet:previous              the same with the programs of the previous release
#
# A repeated run builds only what has changed. Delete build/containers to start afresh.
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=tests/containers/environment.sh
. tests/containers/environment.sh
library=docker.io/library

configure() {
    mkdir -p "$home/bin"
    cat >"$CONTAINERS_CONF" <<END
[containers]
default_ulimits = ["nofile=$AVOCET_OPEN_FILES:$AVOCET_OPEN_FILES", "nproc=4096:4096"]
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
pull_policy = "never"
tmp_dir = "$home/run/libpod"
[network]
network_backend = "netavark"
network_config_dir = "$home/networks"
END
    cat >"$CONTAINERS_STORAGE_CONF" <<END
[storage]
driver = "overlay"
graphroot = "$home/store"
runroot = "$home/run/store"
END
    install tests/containers/docker "$home/bin"
}

install_tools() {
    deploy/dependencies.sh containers
    [ -d "$home/venv" ] || python3 -m venv "$home/venv"
    "$home/venv/bin/pip" install --quiet -r tests/containers/requirements.txt
    ln -sf ../venv/bin/podman-compose "$home/bin"
    if ! command -v helm >/dev/null; then # Debian has none
        micromamba create --yes --quiet --prefix "$home/helm" --channel conda-forge kubernetes-helm
        ln -sf ../helm/bin/helm "$home/bin"
    fi
}

import_debian() {
    local root=$home/debian
    rm -rf --one-file-system "$root"
    unshare --mount debootstrap --variant=minbase trixie "$root" \
        "${AVOCET_DEBIAN_MIRROR:-http://deb.debian.org}/debian" >/dev/null
    # As in the official image, packages start no services.
    printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$root/usr/sbin/policy-rc.d"
    rm -f "$root"/var/cache/apt/archives/*.deb
    # A network whose proxy has its own CA needs that CA in the containers too.
    cp -r --parents /usr/local/share/ca-certificates "$root"
    tar -C "$root" -c . | podman import --quiet \
        --change 'ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin' - $library/debian:13
    rm -rf --one-file-system "$root"
}

# build TAG CONTEXT [OPTION...]. It uses this machine's network only to download packages.
build() { podman build --quiet --pull=never --network host --tag "$1" "${@:3}" "$2"; }

build_haproxy() {
    mkdir -p "$home/haproxy"
    cat >"$home/haproxy/Dockerfile" <<END
FROM debian:13-slim
RUN apt-get update && apt-get install -y --no-install-recommends haproxy
USER haproxy
STOPSIGNAL SIGUSR1
CMD ["haproxy", "-W", "-db", "-f", "/usr/local/etc/haproxy/haproxy.cfg"]
END
    build "$(grep -o "$library/haproxy:.*" deploy/docker/compose.yaml)" "$home/haproxy"
}

# Debian's python3 brings the libraries of Python's modules, and gcc those of Node.js. Python keeps its
# path, because it may have its own OpenSSL, which must not replace Debian's in the build.
build_runtimes() {
    local context=$home/runtimes node python name
    node=$(node --print process.execPath)
    python=$(realpath "$(python3 -c 'import sys; print(sys.base_prefix)')")
    rm -rf "$context"
    mkdir -p "$context"/{python,local/bin,local/lib/node_modules}
    cp -a "$python"/{bin,lib} "$context/python"
    cp -a "$node" "${node%/*}"/{npm,npx} "$context/local/bin"
    cp -a "${node%/*}/../lib/node_modules/npm" "$context/local/lib/node_modules"
    cat >"$context/Dockerfile" <<END
FROM debian:13
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates gcc python3
COPY python $python
COPY local /usr/local
ENV PATH=$python/bin:\$PATH
ENV NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt
RUN ldconfig && python3 --version && node --version
END
    grep -o "$library/[^ ]*" deploy/docker/tests/Dockerfile | while read -r name; do
        build "$name" "$context"
    done
}

# The tests run the manual's commands in this copy, which also gets the files that they create.
copy_checkout() {
    rm -rf "$home/checkout"
    mkdir "$home/checkout"
    git ls-files -z --cached --others --exclude-standard |
        tar -c --null --ignore-failed-read -T - | tar -x -C "$home/checkout"
}

build_previous() {
    local daemon context=$home/previous
    daemon=$(AVOCET_TEST_TIER=deep tests/deploy/released.sh)
    mkdir -p "$context"
    cp -p "$daemon" "${daemon%/*}/avocetctl" "${daemon%/*}"/../lib/avocet/*.so "$context"
    cat >"$context/Dockerfile" <<END
FROM avocet:tested
COPY avocetd /usr/sbin/
COPY avocetctl /usr/bin/
COPY *.so /usr/lib/avocet/
ENV LD_LIBRARY_PATH=/usr/lib/avocet
END
    build avocet:previous "$context"
}

configure
install_tools
podman image exists $library/debian:13 || import_debian
podman tag $library/debian:13 $library/debian:13-slim
build_haproxy
build_runtimes
copy_checkout
dockerfile=$home/checkout/deploy/docker/Dockerfile
build avocet:tested "$home/checkout" --file "$dockerfile"
build_previous
# With a name, the first stage stays in the cache, where the manual's "docker build" finds it.
build avocet:compiled "$home/checkout" --file "$dockerfile" --target build
podman image prune --force >/dev/null
