#!/usr/bin/env bash
# Runs the tests of the client protocol against a server with three network threads, and the groups that are about
# connections again under ThreadSanitizer. Any report of the sanitizer fails.
#   ZK_AGENT_BIN  the server for the first run (default: the debug build)
set -euo pipefail
cd "$(dirname "$0")/../../.."
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
out=$target/threads
host=$(rustc --print host-tuple)
fail() { echo "threads: FAILED: $*" >&2; exit 1; }
protocol() { ZK_TEST_IO_THREADS=3 cargo test --quiet --workspace --exclude xtask --test system -- "${@/#/protocol::}"; }

protocol ""

# The linker wraps three functions of the standard library; see locks.c.
mkdir -p "$out"
symbols=$(nm -D --defined-only "$(rustc --print target-libdir)"/libstd-*.so | awk '$2 == "T" { print $3 }')
flags=(-Zsanitizer=thread -Cunsafe-allow-abi-mismatch=sanitizer "-Clink-arg=$out/locks.o")
names=()
for pair in LOCK=5Mutex14lock_contended WAIT=7Condvar4wait WAIT_TIMEOUT=7Condvar12wait_timeout; do
    symbol=$(grep -E "futex.*${pair#*=}(17h.*)?\$" <<< "$symbols") || fail "the standard library has no ${pair#*=}"
    names+=("-D${pair%=*}=$symbol")
    flags+=("-Clink-arg=-Wl,--wrap=$symbol")
done
cc -c -fPIC -O1 "${names[@]}" -o "$out/locks.o" tests/faults/threads/locks.c

# Sanitizers are unstable in Rust; RUSTC_BOOTSTRAP enables them in the stable compiler.
RUSTC_BOOTSTRAP=1 CARGO_ENCODED_RUSTFLAGS=$(IFS=$'\x1f' && echo "${flags[*]}") \
    cargo build --quiet -p zk-agent --target "$host" --target-dir "$out"
nm "$out/$host/debug/libzk_agent.rlib" 2> /dev/null | grep ' U __tsan_write' > /dev/null || fail "the server is not instrumented"
rm -f "$out"/report.*
TSAN_OPTIONS=log_path=$out/report ZK_AGENT_BIN=$out/$host/debug/zk-agent \
    protocol handshake envelope watches four_letter tls io_threads
! cat "$out"/report.* 2> /dev/null || fail "ThreadSanitizer has reported"
echo "threads: ThreadSanitizer reports nothing"
