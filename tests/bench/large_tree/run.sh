#!/usr/bin/env bash
# run.sh [OPTION...] [ZNODES...] - runs the large tree benchmark. See README.md, or use --help.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
PYTHONPATH=$here/../../lib exec python3 -B -u "$here/measure.py" "$@"
