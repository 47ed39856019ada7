#!/usr/bin/env bash
# run.sh [CHECK..] - the console in Chromium against three real servers on loopback. Without names,
# all checks of checks.py run.
#   ZK_AGENT_BIN  our server      CONSOLE_OUT  folder for the screenshots, target/console by default
# Needs python3, Chromium with its driver, fonts, openssl and certutil. As root it installs them with apt.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
ZK_AGENT_BIN=$(realpath "${ZK_AGENT_BIN:?the server to test}")
CONSOLE_OUT=${CONSOLE_OUT:-$here/../../../target/console}
export ZK_AGENT_BIN CONSOLE_OUT

missing=()
command -v chromium > /dev/null || missing+=(chromium)
command -v chromedriver > /dev/null || missing+=(chromium-driver)
command -v openssl > /dev/null || missing+=(openssl)
command -v certutil > /dev/null || missing+=(libnss3-tools)
[ -n "$(fc-list :lang=zh-cn 2> /dev/null)" ] || missing+=(fontconfig fonts-noto-cjk)
if [ ${#missing[@]} -gt 0 ]; then
    if [ "$(id -u)" = 0 ] && command -v apt-get > /dev/null; then
        apt-get update -q
        DEBIAN_FRONTEND=noninteractive apt-get install -q -y --no-install-recommends "${missing[@]}"
    else
        echo "run.sh: skipped: install ${missing[*]}" >&2
        [ "${ZK_TESTS_REQUIRE-}" != 1 ]
        exit
    fi
fi
mkdir -p "$CONSOLE_OUT"
exec python3 -B "$here/checks.py" "$@"
