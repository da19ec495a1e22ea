#!/bin/sh
# Copies the Secret for the broker, without the private keys of other nodes and of the CA.
# All pods of a StatefulSet mount the same Secret, so the broker's container must not mount it.
# With the argument "watch", it repeats the copy whenever the Secret changes.
set -eu

# A copy can fail while the kubelet replaces the files. The next one then succeeds.
if [ "${1-}" = watch ]; then
    trap exit TERM
    while sleep 2; do sh "$0" || true; done
fi

# shellcheck source=identity.sh
. /etc/avocet/identity.sh
source=/run/secrets/all
target=/run/secrets/avocet

# libpq refuses a key that its group can read. The kubelet may add that permission again.
umask 077
find "$target" -type f -perm /077 -exec chmod go= {} +

checksum=$(cksum "$source"/*)
[ "$checksum" != "$(cat "$target/..data/..checksum" 2>/dev/null)" ] || exit 0

# Like the kubelet, it replaces all files at once, by moving the link ..data.
version=$(mktemp -d "$target/..version.XXXXXX")
echo "$checksum" >"$version/..checksum"
for file in "$source"/*; do
    name=${file##*/}
    case $name in
    "node$AVOCET_NODE.key") ;;
    node[0-9].key | node[0-9][0-9].key | ca.key) continue ;;
    esac
    cp "$file" "$version"
    [ -L "$target/$name" ] || ln -s "..data/$name" "$target/$name"
done
ln -sfn "${version##*/}" "$target/..next"
mv -T "$target/..next" "$target/..data"

for file in "$target"/..version.*; do
    [ "$file" = "$version" ] || rm -rf "$file"
done
find "$target" -maxdepth 1 -xtype l -delete
