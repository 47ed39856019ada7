#!/usr/bin/env bash
# programs.sh [CARGO_TEST_ARGUMENT..] - runs the tests against the output of `cargo xtask release --arch amd64`.
# The release toolchain has its own C compiler and glibc, so other test runs do not cover the code that it generates.
set -euo pipefail
cd "$(dirname "$0")/../../.."
programs=$(realpath -e "${CARGO_TARGET_DIR:-target}/x86_64-unknown-linux-gnu/dist")
ZK_AGENT_BIN=$programs/zk-agent ZKCTL_BIN=$programs/zkctl exec cargo test --locked --no-fail-fast "$@"
