#!/usr/bin/env bash
# all.sh - the run of docs/reference/performance.md. After its builds it needs two idle cores for about two hours.
# It installs what the tests need, for which it needs root; `cargo xtask bench` measures most parts without.
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=tests/hosts/packages/checks.sh
. tests/hosts/packages/checks.sh
[ $# = 0 ] || fail "usage: tests/bench/all.sh; for a part of it see cargo xtask bench --help"
target=$packages_target
export ZK_AGENT_BIN=$target/dist/zk-agent
{
    tests/setup.sh
    cargo xtask release
    cargo xtask capi
    cargo xtask dropin
    build_two deb
    cargo build --release -p zk-tests
} >&2

failed=()
# part NAME COMMAND..: one that fails does not end the run.
part() {
    printf '\n## %s\n\n' "$1"
    "${@:2}" || failed+=("$1")
}
suites() { part "$1" tests/bench/run.sh --out "$target/bench/$1.txt" "${@:2}"; }

echo "$(git describe --always --dirty), $(nproc) cores of $(lscpu | sed -n 's/^Model name: *//p'), $(uname -sr)"
suites cloud --suites cloud
suites jobs --suites 'jobs tls kafka' --job-rounds 3 --chart "$target/bench/jobs.svg"
suites linearizable --suites cloud --systems 'ours etcd' --linearizable-reads --workloads 'single read|100 reads' \
    --chart "$target/bench/linearizable.svg"
suites aged --suites cloud --aged --systems 'ours zookeeper nullsync' --workloads 'write of 500 KB' --job-rounds 11 \
    --chart "$target/bench/aged.svg"
suites neighbors --suites neighbors --job-rounds 3
suites sweep --suites sweep --seeds 7100-7199
suites trace --suites trace
part clickhouse tests/bench/clickhouse/run.py --rounds 3
suites full-load --rounds 3 --configs 'ours zookeeper nullsync' \
    --rows 'get 100 1|get 1 100|get 100 10|set 100 10|multi 10 10|create 100 10'
suites resources --suites 'disk memory sessions library'
suites background --suites 'snapshots history burst' --configs ours --systems ours
suites slow-disk --suites slowdisk --rounds 3
part disk-sharing tests/bench/disk_sharing.py "$target"
part large-tree tests/bench/large_tree/run.sh --program "$ZK_AGENT_BIN"
part upgrade env ZK_TEST="$target/release/zk-test" tests/bench/large_tree/upgrade.sh
part upgrade-tls env ZK_TEST="$target/release/zk-test" TLS=1 tests/bench/large_tree/upgrade.sh
part threads tests/bench/threads/bench.sh 2 3 2
part large-requests tests/bench/stalls.py
part many-sessions "$target/release/zk-test" many-sessions --nice --rest-ms 50000
part failover "$target/release/zk-test" failover 3 1000000
part hold "$target/release/zk-test" hold 10000 5
part hold-tls "$target/release/zk-test" hold --tls 1000 5 1000000
[ ${#failed[@]} = 0 ] || fail "these parts failed: ${failed[*]}"
