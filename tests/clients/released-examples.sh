#!/usr/bin/env bash
# released-examples.sh - takes the examples in Rust, C and C++ of each release from git, compiles them against today's
# libraries, and runs each against an empty server. The releases are the folders of tests/fixtures/offers.
#   ZK_AGENT_BIN  our server        ZK_C_LIBRARIES  directory above capi/ (.ci/run build-c)
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=../lib/common.sh
. "$here/../lib/common.sh"
cd "$here/../.."
capi=$(realpath "${ZK_C_LIBRARIES:?the C libraries}/capi")
crates=${CARGO_TARGET_DIR:-target}/debug
need cc "$capi/include/zkclient.h"
temp_dir
cargo build --locked -p zkclient

compile() { # compile SOURCE PROGRAM
    local link=(-I "$capi/include" -L "$capi/lib" "-Wl,-rpath,$capi/lib" -lzkclient -lpthread)
    case $1 in
    *.c) cc -std=c99 -pedantic -Wall -Wextra -Werror -o "$2" "$1" "${link[@]}" ;;
    *.cpp) c++ -std=c++17 -pedantic -Wall -Wextra -Werror -o "$2" "$1" "${link[@]}" ;;
    *.rs)
        rustc --edition 2024 -D warnings -L "dependency=$crates/deps" --extern "zkclient=$crates/libzkclient.rlib" \
            -o "$2" "$1"
        ;;
    esac
}

for folder in tests/fixtures/offers/*/; do
    release=$(basename "$folder")
    git ls-tree -r --name-only "$release" {,docs/}examples/{c,cpp,rust} > "$work/list" ||
        fail "git does not have the release $release; fetch the whole history"
    mapfile -t files < "$work/list"
    [ ${#files[@]} -gt 0 ] || fail "the release $release has no examples"
    for file in "${files[@]}"; do
        source=$work/$(basename "$file")
        git show "$release:$file" > "$source"
        compile "$source" "$work/example" || fail "$release: $file does not compile"
        # shellcheck disable=SC2016  # with-server.sh sets the variable
        said=$("$here/with-server.sh" ours sh -c 'timeout 60 "$0" "$ZK_ADDRESS"' "$work/example") ||
            fail "$release: $file has failed: $said"
        [ "${said##*$'\n'}" = "done" ] || fail "$release: $file has not come to its end: $said"
        echo "$release: ok: $file"
    done
done
