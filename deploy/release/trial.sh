#!/usr/bin/env bash
# trial.sh PACKAGE_OR_ARCHIVE WHEEL VERSION: runs the README's queue and shop from these files, in a
# temporary directory. AVOCET_QUICKSTART_OFFSET moves the ports.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
file=$(realpath -e "$1")
wheel=$(realpath -e "$2")
offset=${AVOCET_QUICKSTART_OFFSET:-0}
shop_timeout_s=60

die() { printf 'release: %s: %s\n' "${file##*/}" "$*" >&2; exit 1; }

# example LANGUAGE: the README's first block in that language.
example() {
    sed -n "/^\`\`\`$1\$/,/^\`\`\`\$/{ /^\`\`\`\$/q; /^\`\`\`/!p }" "$root/README.md" |
        perl -pe "s/\\b188[345]\\b/\$& + $offset/ge"
}

scratch=$(mktemp -d)
trap 'deploy/quickstart.sh stop || true; rm -rf "$scratch"' EXIT
cd "$scratch"
export AVOCET_QUICKSTART_DIR=$scratch/cluster AVOCET_QUICKSTART_BIN=$scratch/bin
PATH=$scratch/bin:$PATH
if [[ $file == *.deb ]]; then
    dpkg-deb --extract "$file" .
    mv usr/{bin,lib} .
    mv usr/sbin/avocetd bin
    install -D -t deploy "$root/deploy/quickstart.sh"
else
    tar -xf "$file" --strip-components=1
fi
[ "$(avocetd --version)" = "avocetd $3" ] || die "expected version $3, but got $(avocetd --version)"
python3 -m pip install --quiet --target python "$wheel"
deploy/quickstart.sh start >/dev/null

output=$(timeout 60 bash -ec "$(example sh)") || die "the queue failed"
[ -n "$output" ] && [ "$output" = "$(example text)" ] || die "the queue printed: $output"

exec 3< <(PYTHONPATH=python exec timeout $shop_timeout_s python3 -uSc "$(example python)")
output=$(head -n 2 <&3 | sort)
kill $! 2>/dev/null || true
wait $! || true
[ "$output" = $'shop/closed 2\nshop/paid 1' ] || die "the shop printed: $output"
echo "release: ${file##*/} runs the README's queue and shop"
