#!/usr/bin/env bash
# released-examples.sh - takes the previous release's examples in Rust, C and C++ from git, compiles them against today's
# libraries, and runs each against an empty server. The C and C++ examples are also compiled with that release's own
# headers, like a program that was not rebuilt after an upgrade. tests/releases.txt names the release.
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
search=()
for folder in "$crates"/build/*/*/out; do search+=(-L "dependency=$folder"); done

compile() { # compile SOURCE PROGRAM HEADERS
    local link=(-I "$3" -L "$capi/lib" "-Wl,-rpath,$capi/lib" -lzkclient -lpthread)
    case $1 in
    *.c) cc -std=c99 -pedantic -Wall -Wextra -Werror -o "$2" "$1" "${link[@]}" ;;
    *.cpp) c++ -std=c++17 -pedantic -Wall -Wextra -Werror -o "$2" "$1" "${link[@]}" ;;
    *.rs)
        rustc --edition 2024 -D warnings "${search[@]}" --extern "zkclient=$crates/libzkclient.rlib" -o "$2" "$1"
        ;;
    esac
}

check_example() { # check_example DESCRIPTION SOURCE HEADERS
    local output
    compile "$2" "$work/example" "$3" || fail "$1 does not compile"
    # shellcheck disable=SC2016  # with-server.sh sets the variable
    output=$("$here/with-server.sh" ours sh -c 'timeout 60 "$0" "$ZK_ADDRESS"' "$work/example" < /dev/null) ||
        fail "$1 has failed: $output"
    [ "${output##*$'\n'}" = "done" ] || fail "$1 did not finish: $output"
    echo "ok: $1"
}

release=$(cat tests/releases.txt)
git ls-tree -r --name-only "$release" docs/examples/{c,cpp,rust} > "$work/list" ||
    fail "git does not have the release $release; fetch the whole history"
git archive --prefix "$release/" "$release" include | tar --extract --directory "$work"
# These examples need only a server address, and stop by themselves.
# The two Rust examples that use a cache need the changelog's upgrade step, because a read can now fail.
mapfile -t files < <(grep -E '/((lock|queue|election)\.|(config|registry)\.c)' "$work/list")
[ ${#files[@]} -gt 0 ] || fail "the release $release has no examples"
for file in "${files[@]}"; do
    source=$work/$(basename "$file")
    git show "$release:$file" > "$source"
    check_example "$file of $release" "$source" "$capi/include"
    if [[ $file != *.rs ]]; then
        check_example "$file of $release with its own headers" "$source" "$work/$release/include"
    fi
done
