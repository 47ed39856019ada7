#!/usr/bin/env bash
# run.sh [OPTION].. - zk-test chaos, whose --help lists the options, in namespaces of its own: what it makes,
# processes, namespaces, mounts and loop devices, is gone when it ends, however it ends.
#   ZK_AGENT_BIN  our server      ZK_TEST_BIN  the program that is run (target/debug/zk-test)
# Needs root, nftables, iproute2, e2fsprogs, python3.
set -euo pipefail
. "$(dirname "$0")/../../lib/common.sh"
ZK_AGENT_BIN=$(realpath "${ZK_AGENT_BIN:?the server to test}")
ZK_TEST_BIN=$(realpath "${ZK_TEST_BIN:-$(dirname "$0")/../../../target/debug/zk-test}")
export ZK_AGENT_BIN ZK_TEST_BIN
export KAZOO_VENV=$ZKPEER/kazoo-venv
need unshare nsenter ip nft mkfs.ext4 python3 "$KAZOO_VENV"
# shellcheck disable=SC2016
exec unshare --net --mount --pid --fork --kill-child --mount-proc --propagation private bash -c '
    mkdir -p /run/netns && mount -t tmpfs none /run/netns
    TMPDIR=$(mktemp -d) && export TMPDIR
    status=0
    "$ZK_TEST_BIN" chaos "$@" || status=$?
    [ -n "${ZK_TESTS_KEEP-}" ] || rm -rf "$TMPDIR"
    exit $status' chaos --seed "${CI_SEED:-21}" "$@"
