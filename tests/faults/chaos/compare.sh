#!/usr/bin/env bash
# compare.sh --results DIR [OPTION].. - runs the same schedules on ZooKeeper, the previous release and this build.
# README.md describes the options and the method. Needs root and `tests/setup.sh comparison`.
#   ZK_AGENT_BIN     this build
#   ZK_PREVIOUS_BIN  the previous release (default: from `.ci/run build-earlier-servers`)
#   ZK_TEST_BIN      the harness (default: target/debug/zk-test)
set -euo pipefail
here=$(realpath "$(dirname "$0")")
# shellcheck source=tests/lib/common.sh
. "$here/../../lib/common.sh"
target=${CARGO_TARGET_DIR:-$here/../../../target}
need javac gcc "$ZKPEER/zookeeper" "$ZKPEER/porcupine/linearizable"
temp_dir

# The copies keep a rebuild from changing the programs in the middle of a comparison.
cp "${ZK_AGENT_BIN:?the server to test}" "$work/zk-agent"
cp "${ZK_TEST_BIN:-$target/debug/zk-test}" "$work/zk-test"
cp "${ZK_PREVIOUS_BIN:-$target/earlier/$(cat "$here/../../releases.txt")}" "$work/previous"
gcc -O2 -Wall -Werror -shared -fPIC -o "$work/slow_disk.so" "$here/slow_disk.c"
javac -proc:none -cp "$ZKPEER/zookeeper/*" -d "$work" "$here/CuratorAdapter.java"

export ZKPEER ZK_AGENT_BIN=$work/zk-agent ZK_TEST_BIN=$work/zk-test CHAOS_SCRIPTS=$here CHAOS_PROGRAMS=$work
# The disk images are kept in memory, so that only the schedule makes a disk slow. The mount is private, so the
# memory is freed even if the run is killed.
mkdir "$work/disks"
# shellcheck disable=SC2016
TMPDIR=$work/disks unshare --mount sh -c 'mount -t tmpfs none "$TMPDIR" && exec "$@"' sh "$ZK_TEST_BIN" compare "$@"
