# shellcheck shell=bash
# Functions that the installation scripts share. A script that sources them defines say() and die().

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

# has_version MINIMUM COMMAND...: compares the first version number that the command prints.
has_version() {
    [[ $("${@:2}" 2>/dev/null) =~ [0-9]+(\.[0-9]+)* ]] &&
        dpkg --compare-versions "${BASH_REMATCH[0]}" ge "$1"
}

# A new machine often runs its own apt at first, which holds the locks.
lock_wait_s=600

# apt's own time-out does not apply to the lock of the package lists. Other errors are warnings,
# because the installation may not need the source that has failed. Only the first call acts.
apt_update() {
    local output deadline=$((SECONDS + lock_wait_s))
    [ -z "${has_updated:-}" ] || return 0
    has_updated=true
    as_root true
    until output=$(as_root env LC_ALL=C apt-get -qq update 2>&1); do
        [[ $output == *"Could not get lock"* ]] || break
        [ $SECONDS -lt $deadline ] || die "$output"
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

# apt_download SHA256 TARGET URI...: tries each URI, with apt's proxy and logins.
# A copy in build/downloads makes the network unnecessary.
apt_download() {
    local name=${2##*/} copy uri output errors=
    copy=$(dirname "${BASH_SOURCE[0]}")/../build/downloads/$name
    if [ -e "$copy" ]; then
        has_sha256 "$copy" "$1" ||
            die "build/downloads/$name does not have the SHA-256 $1; replace or delete it"
        cp "$copy" "$2"
        return
    fi
    for uri in "${@:3}"; do
        # sudo drops http_proxy, but only root can read apt's logins.
        local get=(/usr/lib/apt/apt-helper -qq -o Acquire::Retries=3 download-file "$uri" "$2" "SHA256:$1")
        output=$({ "${get[@]}" || { [ "$(id -u)" -ne 0 ] && as_root "${get[@]}"; }; } 2>&1) &&
            has_sha256 "$2" "$1" && return
        errors+=$output$'\n'
        rm -f "$2"
    done
    printf %s "$errors" >&2
    die "cannot download $name. Set http_proxy or AVOCET_DEBIAN_MIRROR, or get pool/${uri#*/pool/} from any Debian mirror and save it in the checkout as build/downloads/$name. Its SHA-256 is $1"
}

# debian_download PATH SHA256 DIRECTORY: gets a file of Debian's pool.
debian_download() {
    local uris
    mapfile -t uris < <(debian_mirrors | uniq)
    apt_download "$2" "$3/${1##*/}" "${uris[@]/%/$1}"
}
