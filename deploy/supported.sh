#!/bin/sh
# Succeeds if dependencies.sh can prepare this system: Debian 12 or 13, Ubuntu 24.04, or any other
# whose apt has the right libraft. This script also runs on macOS.
command -v apt-get >/dev/null || exit 1
case $(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release 2>/dev/null) in
bookworm | trixie | noble) exit 0 ;;
esac
LC_ALL=C apt-cache policy libraft-dev | grep -qE '(Installed|Candidate): 0\.22\.[1-9]'
