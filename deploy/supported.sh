#!/bin/sh
# Succeeds if dependencies.sh can prepare this system: Debian 12 or 13. Ubuntu 24.04, and any other
# whose apt has the right libraft, also need a compiler. This script also runs on macOS.
offers() { LC_ALL=C apt-cache policy "$1" | grep -qE "(Installed|Candidate): $2"; }

command -v apt-get >/dev/null || exit 1
case $(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release 2>/dev/null) in
bookworm | trixie) exit 0 ;;
noble) ;;
*) offers libraft-dev '0\.22\.[1-9]' || exit 1 ;;
esac
offers clang-22 '[0-9]' || "$(dirname "$0")/toolchain.sh" compiler >/dev/null 2>&1
