# shellcheck shell=bash
# Functions that run apt. The script that sources this file defines say() and die().

configured_mirror=${AVOCET_DEBIAN_MIRROR:-http://deb.debian.org}

as_root() {
    if [ "$(id -u)" -eq 0 ]; then
        "$@"
    elif command -v sudo >/dev/null; then
        sudo "$@"
    else
        die "packages are missing, and sudo is not installed; run this command as root"
    fi
}

# A new machine often runs its own apt at first, which holds the locks.
lock_wait_s=600

# apt's own time-out does not apply to the lock of the package lists.
apt_update() {
    local output deadline=$((SECONDS + lock_wait_s))
    until output=$(as_root env LC_ALL=C apt-get -qq update 2>&1); do
        if [[ $output != *"Could not get lock"* ]] || [ $SECONDS -ge $deadline ]; then
            die "$output"
        fi
        say "waiting for another apt process"
        sleep 10
    done
    [ -z "$output" ] || echo "$output" >&2
}

apt_install() {
    as_root env DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-install-recommends \
        -o DPkg::Lock::Timeout=$lock_wait_s "$@" >/dev/null
}

# The system's own Debian mirrors, and then the configured one.
debian_mirrors() {
    # shellcheck disable=SC2016
    apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' 2>/dev/null | sort -u
    echo "$configured_mirror/debian/"
}

has_sha256() { [ "$(sha256sum <"$1")" = "$2  -" ]; }

# debian_download PATH SHA256 TARGET: gets a file of Debian's pool, with apt's proxy and logins.
# A copy in build/downloads makes the network unnecessary.
debian_download() {
    local copy uri output errors=
    copy=$(realpath -m "$(dirname "${BASH_SOURCE[0]}")/../build/downloads/${1##*/}")
    if [ -e "$copy" ]; then
        has_sha256 "$copy" "$2" || die "$copy does not have the SHA-256 $2; replace or delete it"
        cp "$copy" "$3"
        return
    fi
    for uri in $(debian_mirrors | uniq); do
        output=$(as_root /usr/lib/apt/apt-helper -qq -o Acquire::Retries=3 \
            download-file "$uri$1" "$3" "SHA256:$2" 2>&1) && has_sha256 "$3" "$2" && return
        errors+=$output$'\n'
        rm -f "$3"
    done
    printf %s "$errors" >&2
    die "cannot download ${1##*/}. Set AVOCET_DEBIAN_MIRROR, or get $1 from any Debian mirror and save it as $copy. Its SHA-256 is $2"
}
