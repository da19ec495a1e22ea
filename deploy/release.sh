#!/usr/bin/env bash
# Makes the release of the current commit in build/dist/COMMIT/files. It publishes nothing.
#
#   deploy/release.sh            all steps
#   deploy/release.sh STEP...    only these; the files of earlier runs stay
#
#   package     the Debian package, for this machine's Debian release and architecture
#   archives    the portable archives for x86-64 and arm64
#   sources     the sources of the LGPL libraries in the package and the archives
#   libraries   the libraries for Python, Node.js and Java
#   chart       the Helm chart; needs helm
#   image       the container image, as a file, and the list of its packages; needs Docker or Podman
#   manifest    the software bill of materials
#   trial       runs the README's queue and shop from the package and from this machine's archive
#
# Every run first checks that the versions agree, also with the commit's tag vVERSION if it has
# one, and finally writes SHA256SUMS. It needs root or sudo, and all steps but "image" need Debian.
set -euo pipefail
cd "$(dirname "$0")/.."
all_steps=(package archives sources libraries chart image manifest trial)

say() { printf 'release: %s\n' "$*"; }
die() { say "$*" >&2; exit 1; }

# shellcheck source=deploy/apt.sh
. deploy/apt.sh

step_package() {
    deploy/dependencies.sh package
    PATH=$(deploy/toolchain.sh path)
    cmake --preset release
    cmake --build --preset release -j "$(nproc)"
    cpack --preset release
    cp build/release/avocet_*.deb "$files"
}

step_archives() {
    deploy/archive.sh x86_64 arm64
    cp build/archive/avocet-*.tar.gz "$files"
}

# The archive's root knows the files and checksums of the exact versions that were packed.
step_sources() {
    local root=$PWD/build/archive/root-amd64 folder=avocet-$version-library-sources
    local names list='' uri name hash missing=()
    compgen -G "$files/*-linux-*.tar.gz" >/dev/null || die "the step 'sources' needs the step 'archives'"
    names=$(deploy/release/manifest.py lgpl "$files")
    rm -rf "build/$folder" "$files/$folder.tar"
    mkdir -p "build/$folder"
    deploy/libraft.sh source "build/$folder"
    cp deploy/libraft.sh deploy/archive/libraries.sh "build/$folder"
    # shellcheck disable=SC2086
    [ -z "$names" ] || list=$(as_root deploy/archive/enter.sh "$root" \
        apt-get -qq source --print-uris --only-source $names | grep "^'") ||
        die "the sources of the bundled libraries are unknown; repeat the step 'archives'"
    while read -r uri name _ hash && [ -n "$uri" ]; do
        (apt_download "${hash#SHA256:}" "$PWD/build/$folder/$name" "${uri//\'/}") ||
            missing+=("$name")
    done <<<"$list"
    [ ${#missing[@]} -eq 0 ] ||
        die "sources are missing: ${missing[*]}. If Debian has replaced these versions, repeat the steps from 'archives' on"
    tar -C build --owner=0 --group=0 -cf "$files/$folder.tar" "$folder"
}

step_libraries() {
    deploy/dependencies.sh release
    python3 -m pip wheel --quiet --no-deps --wheel-dir "$files" ./clients/python
    (cd clients/node && npm ci --ignore-scripts --no-audit && npm pack --pack-destination "$files")
    mvn --batch-mode --quiet --file clients/java package
    cp "clients/java/target/avocet-client-$version.jar" "$files"
    cp clients/java/pom.xml "$files/avocet-client-$version.pom"
}

step_chart() { helm package deploy/kubernetes/chart --destination "$files"; }

step_image() {
    # Podman's own format has no HEALTHCHECK.
    BUILDAH_FORMAT=docker $engine build --file deploy/docker/Dockerfile --tag "avocet:$version" .
    $engine run --rm "avocet:$version" --version | grep -F "$commit"
    # shellcheck disable=SC2016
    $engine run --rm --entrypoint dpkg-query "avocet:$version" --show \
        --showformat='${Package} ${Version} ${source:Package}=${source:Version}\n' \
        >"$files/avocet-$version-image-packages.txt"
    $engine save "avocet:$version" | gzip >"$files/avocet-$version-image.tar.gz"
}

step_manifest() { deploy/release/manifest.py sbom "$files" >"$files/avocet-$version.cdx.json"; }

step_trial() {
    local file
    for file in "$files"/*.deb "$files"/*-linux-"$(uname -m | sed s/aarch64/arm64/)".tar.gz; do
        deploy/release/trial.sh "$file" "$files"/*.whl "$version (commit $commit)"
    done
}

find_engine() {
    for engine in docker podman; do
        $engine info &>/dev/null && return
    done
    die "the step 'image' needs a running Docker or Podman; name the other steps to leave it out"
}

[ $# -gt 0 ] || set -- "${all_steps[@]}"
for step in "$@"; do
    declare -F "step_$step" >/dev/null || die "unknown step '$step'; the steps are: ${all_steps[*]}"
    [ "$step" != chart ] || command -v helm >/dev/null || die "the step 'chart' needs helm"
    [ "$step" != image ] || find_engine
done
git rev-parse --verify --quiet HEAD &>/dev/null || die "a release is made from a Git checkout"
git diff --quiet HEAD || die "the checkout has changes that are not committed"
commit=$(git rev-parse --short=12 HEAD)
mapfile -t tags < <(git tag --points-at HEAD 'v[0-9]*')
version=$(deploy/release/versions.py "${tags[@]}")

# An export has no untracked files. CMake puts the content of COMMIT into --version.
source=$PWD/build/dist/$commit/source
files=$PWD/build/dist/$commit/files
mkdir -p "$source" "$files"
git archive HEAD | tar -x -C "$source"
[ ! -d build/downloads ] || cp -r --parents build/downloads "$source"
cd "$source"
[ -s COMMIT ] || echo "$commit" >COMMIT

for step in "$@"; do
    say "$step"
    "step_$step"
done
cd "$files"
sha256sum avocet* >SHA256SUMS
say "the files of version $version are in $files"
