#!/usr/bin/env bash
# Installs the dependencies of clients/node from npm and compiles it, unless that is up to date.
set -euo pipefail
cd "$(dirname "$0")/../../clients/node"
exec 9<package.json
flock 9 # several tests may call this at once

if ! cmp -s package-lock.json node_modules/.installed; then
    npm ci --loglevel=error --prefer-offline --ignore-scripts --no-audit --no-fund \
        --no-update-notifier
    cp package-lock.json node_modules/.installed
fi
if [ ! -e dist/index.js ] || [ -n "$(find src ./*.json -newer dist/index.js)" ]; then
    node_modules/.bin/tsc
fi
