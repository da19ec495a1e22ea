#!/usr/bin/env bash
# enter.sh ROOT COMMAND...: runs a command in a Debian root of deploy/archive.sh. The repository is
# at /src, read-only. The mounts and the processes end with the command.
set -euo pipefail

if [ $$ -ne 1 ]; then
    exec unshare --mount --pid --kill-child "$0" "$@"
fi

root=$1
mkdir -p "$root/src"
mount --bind -o ro "$(dirname "$0")/../.." "$root/src"
mount --rbind /dev "$root/dev"
mount -t proc proc "$root/proc"
for file in /etc/hosts /etc/resolv.conf; do
    [ ! -e $file ] || cp --remove-destination $file "$root$file"
done

# The caller's compiler flags and search paths must not reach the build.
for name in $(compgen -e); do
    [[ $name == *_proxy || $name == PIP_INDEX_URL ]] || export -n "${name?}"
done
export PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive
PATH=$(chroot "$root" /src/deploy/toolchain.sh path)
chroot "$root" "${@:2}"
