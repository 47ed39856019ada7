#!/usr/bin/env bash
# run.sh [OPTIONS] - `cargo xtask bench` for a server that is already built. --help lists the options.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
ulimit -n "$(ulimit -H -n)"
PYTHONPATH=$here:$here/../lib exec python3 -B -m driver "$@"
