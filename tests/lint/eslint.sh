#!/usr/bin/env bash
# Runs ESLint on the given files. It first installs the pinned version from npm, if necessary.
set -euo pipefail
here=$(dirname "$0")

if ! cmp -s "$here"/{package-lock.json,node_modules/.installed}; then
    npm ci --prefix "$here" --loglevel=error --prefer-offline --ignore-scripts --no-audit \
        --no-fund --no-update-notifier
    cp "$here"/{package-lock.json,node_modules/.installed}
fi
exec "$here/node_modules/.bin/eslint" --config "$here/eslint.config.mjs" --max-warnings 0 "$@"
