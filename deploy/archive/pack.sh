#!/usr/bin/env bash
# pack.sh ARCHITECTURE: packs the build with its libraries and their licences into /out. Fails if a
# file needs a newer glibc than the archive claims.
set -euo pipefail
shopt -s inherit_errexit
target=$1
triplet=$(dpkg-architecture -a"$target" -qDEB_HOST_GNU_TYPE 2>/dev/null)
glibc=2.34
version=$(sed -n 's/^CMAKE_PROJECT_VERSION:STATIC=//p' /build/CMakeCache.txt)
name=avocet-$version-linux-${target/amd64/x86_64}
raft=$(/src/deploy/libraft.sh prefix)
declare -A origins # of each Debian package in the archive: "binary" or "rebuilt"

die() { echo "$*" >&2; exit 1; }

# dpkg knows a file below either /lib or /usr/lib.
package_of() { dpkg-query --search "*/lib/$triplet/$1" | sed -n '1s/:.*//p'; }

add_avocet() {
    DESTDIR=/out cmake --install /build --strip
    cp -rL /out/usr/. /out/etc .
    mv share/doc/avocet docs
    rmdir share/doc
    cp "$raft/lib/libraft.so.0" lib
    install -D -t libexec/avocet /src/deploy/archive/install.sh /src/deploy/debian/preinst
    # The files that the README's examples use, at the same paths.
    tar -C /src -c --exclude={__pycache__,'*.egg-info','.*',build,dist,node_modules,target} \
        README.md CHANGELOG.md LICENSE clients deploy/{quickstart.sh,examples,monitoring} | tar -x
}

# The quickstart needs these, and RHEL and Amazon Linux have no package with them.
add_mqtt_clients() {
    cp /usr/bin/mosquitto_{pub,sub} bin
    patchelf --force-rpath --set-rpath "\$ORIGIN/../lib" bin/mosquitto_{pub,sub}
    origins[mosquitto-clients]=binary
}

# glibc stays the host's, and with it the resolver and its NSS modules.
add_libraries_of() {
    local library package rebuilt
    for library in $(patchelf --print-needed "$1"); do
        [ ! -e "lib/$library" ] || continue
        [[ $glibc_files != *"/$library"$'\n'* ]] || continue
        package=$(package_of "$library")
        rebuilt=(/rebuilt/*/lib/"$library")
        if [ -e "${rebuilt[0]}" ]; then
            "$triplet-strip" --strip-unneeded -o "lib/$library" "${rebuilt[0]}"
            origins[$package]=rebuilt
        else
            cp -L "/usr/lib/$triplet/$library" lib
            origins[$package]=binary
        fi
        # A library's own search path would replace the program's.
        [ -z "$(patchelf --print-rpath "lib/$library")" ] || patchelf --remove-rpath "lib/$library"
        add_libraries_of "lib/$library"
    done
}

check_glibc() {
    local newest
    newest=$({ readelf --version-info "$1" | sed -n 's/.*Name: GLIBC_\([^ ]*\) *Flags.*/\1/p' &&
        echo $glibc; } | sort --version-sort | tail -n 1)
    [ "$newest" = $glibc ] ||
        die "$1 needs GLIBC_$newest, but the archive must run with $glibc: $(readelf -W --dyn-syms "$1" | grep -F "@GLIBC_$newest")"
}

add_licenses_and_versions() {
    local package raft_version row='%-24s %-32s %-8s %s\n'
    mkdir licenses
    cp -rL /usr/share/common-licenses licenses
    cat >VERSIONS <<END
Avocet $version for ${target/amd64/x86_64} Linux with glibc $glibc or later

This archive includes files of the following Debian 12 packages. Their licences are in the folder
licenses. On Debian, 'apt-get source SOURCE' downloads a package's source code. The script
licenses/rebuild.sh shows how the packages marked "rebuilt" were compiled from it.
libraft0 is from Debian 13's source package; see licenses/libraft.sh.

END
    install --mode=644 /src/deploy/archive/libraries.sh licenses/rebuild.sh
    install --mode=644 /src/deploy/libraft.sh licenses
    cp "$raft/LICENSE" licenses/libraft0.txt
    raft_version=$(sed -n 's/^Version: //p' "$raft/lib/pkgconfig/raft.pc")
    # shellcheck disable=SC2059,SC2046
    {
        printf "$row" PACKAGE VERSION FORM SOURCE
        printf "$row" libraft0 "$raft_version" rebuilt "raft=$raft_version"
        for package in "${!origins[@]}"; do
            cp -L "/usr/share/doc/$package/copyright" "licenses/$package.txt"
            printf "$row" "$package" $(dpkg-query -W \
                -f="\${Version} ${origins[$package]} \${source:Package}=\${source:Version}" \
                "$package:$target")
        done | sort
    } >>VERSIONS
}

rm -rf /out
mkdir -p "/out/$name"
cd "/out/$name"
glibc_files=$(dpkg-query --listfiles "libc6:$target")$'\n'
add_avocet
add_mqtt_clients
for file in bin/* lib/avocet/*; do add_libraries_of "$file"; done
for file in bin/* lib/avocet/* lib/*.so.*; do check_glibc "$file"; done
add_licenses_and_versions
find . -type f -printf '%P\0' | sort -z | xargs -0 sha256sum >/out/SHA256SUMS
mv /out/SHA256SUMS .

cd /out
tar --create --gzip --sort=name --owner=0 --group=0 --mode=u=rwX,go=rX --file "$name.tar.gz" "$name"
sha256sum "$name.tar.gz" >"$name.tar.gz.sha256"
