#!/usr/bin/env bash
# Installs the pinned linters into the target folder, unless they are there.
set -euo pipefail
here=$(realpath "$(dirname "$0")")
tools=${CARGO_TARGET_DIR:-$here/../../target}/linters
pins() { cat "$here"/{requirements.txt,package-lock.json}; }

if ! cmp -s <(pins) "$tools/installed"; then
    python3 -m venv --clear "$tools"
    "$tools/bin/pip" install --quiet --no-compile --no-deps --requirement "$here/requirements.txt"
    cp "$here"/package{,-lock}.json "$tools"
    npm ci --prefix "$tools" --ignore-scripts --no-audit --no-fund --fetch-retries 5
    pins > "$tools/installed"
fi
# It imports the packages beside it.
cp "$here/eslint.config.mjs" "$tools"
