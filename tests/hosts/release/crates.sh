#!/usr/bin/env bash
# Goal: zkclient and the crates that it needs can be packaged, and the packages are complete.
# Method: they are unpacked outside the repository, where the examples and the manual's programs must compile.
set -euo pipefail
# shellcheck source=tests/hosts/packages/checks.sh
. "$(dirname "$0")/../packages/checks.sh"
cd "$packages_top"
export CARGO_TARGET_DIR=$packages_target/crates

# Cargo's own verification caches the unpacked dependencies by their version, so it would miss later changes to them.
cargo package --quiet --allow-dirty --no-verify -p zk-wire -p zk-secure -p zkclient
for name in zk-wire zk-secure zkclient; do
    mkdir "$work/$name"
    tar -C "$work/$name" --strip-components=1 --touch -xf "$CARGO_TARGET_DIR/package/$name-$packages_version.crate"
    check "$name has the license" cmp LICENSE "$work/$name/LICENSE"
    check "$name names the repository" grep '^repository = ' "$work/$name/Cargo.toml"
done
cd "$work/zkclient"
printf '%s\n' '[patch.crates-io]' 'zk-wire.path = "../zk-wire"' 'zk-secure.path = "../zk-secure"' >> Cargo.toml
check "zkclient has the examples" diff -r "$packages_top/docs/examples/rust" examples
check "... and they compile" cargo build --examples --all-features
check "... as do the programs in the manual" says 'test result: ok\. [1-9]' cargo test --doc --all-features Manual
[ "$failures" = 0 ]
