#!/usr/bin/env bash
# Creates or updates build/venv, the Python environment of the tests, from requirements.txt.
#
#   tests/venv.sh && . build/venv/bin/activate   use it in this shell
#   tests/venv.sh COMMAND...                     run one command in it
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd -P)
venv=$root/build/venv
requirements=$root/tests/requirements.txt

# An environment does not survive a move of the checkout, or the removal of its interpreter.
stamp() { echo "$venv" && cat "$requirements"; }
is_current() { [ -x "$venv/bin/python3" ] && stamp | cmp -s - "$venv/installed"; }

create() {
    local python
    # The environment may be active, and its own interpreter is about to be deleted.
    python=$(python3 -c 'import sys
if sys.version_info < (3, 15):
    sys.exit(f"{sys.executable} is Python {sys.version.split()[0]}")
print(sys.base_prefix + "/bin/python%d.%d" % sys.version_info[:2])') || {
        echo "The tests need Python 3.15 or later. Put it first in PATH, as python3." >&2
        exit 1
    }
    "$python" -m venv --clear "$venv"
    "$venv/bin/pip" install --quiet --disable-pip-version-check --requirement "$requirements"
    stamp >"$venv/installed"
}

if ! is_current; then
    mkdir -p "$root/build"
    (
        flock 9
        is_current || create
    ) 9>"$venv.lock" >&2
fi
PATH=$venv/bin:$PATH exec "$@"
