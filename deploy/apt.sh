# shellcheck shell=bash
# Functions that run apt. The script that sources this file defines say() and die().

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
