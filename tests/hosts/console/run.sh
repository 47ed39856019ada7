#!/usr/bin/env bash
# run.sh [CHECK..] - the console in Chromium against three real servers on loopback. Without names,
# all checks of checks.py run.
#   ZK_AGENT_BIN  our server      CONSOLE_OUT  folder for the screenshots, target/console by default
# Needs python3, Chromium with its driver, fonts, openssl and certutil.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../../lib/common.sh"
ZK_AGENT_BIN=$(realpath "${ZK_AGENT_BIN:?the server to test}")
CONSOLE_OUT=${CONSOLE_OUT:-$here/../../../target/console}
export ZK_AGENT_BIN CONSOLE_OUT

need chromium chromedriver openssl certutil fonts-noto-cjk
mkdir -p "$CONSOLE_OUT"
exec python3 -B "$here/checks.py" "$@"
