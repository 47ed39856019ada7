#!/usr/bin/env bash
# toolchain.sh [DIR] - installs the compilers that `cargo xtask TASK --arch amd64,arm64` uses.
#
# They run on x86-64, and link against the glibc of RHEL 8. DIR defaults to $ZK_TOOLCHAIN, or else to target/toolchain.
# The script needs rustup and micromamba, but not root.
set -euo pipefail
top=$(cd "$(dirname "$0")/.." && pwd)
prefix=$(realpath -m "${1:-${ZK_TOOLCHAIN:-${CARGO_TARGET_DIR:-$top/target}/toolchain}}")

fail() {
    echo "toolchain.sh: $*" >&2
    exit 1
}
[ "$(uname -m)" = x86_64 ] || fail "the release toolchain runs only on x86-64; build without --arch on this machine"
for program in micromamba rustup; do
    type -P $program > /dev/null || fail "$program is not installed"
done

action=create
[ ! -d "$prefix/conda-meta" ] || action=install
micromamba "$action" --quiet --yes --prefix "$prefix" --override-channels --channel conda-forge \
    gcc_impl_linux-64=16.2.0 gcc_impl_linux-aarch64=15.2.0 \
    binutils_impl_linux-64=2.46.1 binutils_impl_linux-aarch64=2.45.1 sysroot_linux-{64,aarch64}=2.28

# By default, this GCC adds its own directory to the library search path of every file that it links.
sed -i -E 's/-rpath [^}]+//' "$prefix"/lib/gcc/*/*/specs

rust=1.100.1
export RUSTUP_HOME=$prefix/rustup
rustup --quiet toolchain install $rust --profile minimal --no-self-update --target aarch64-unknown-linux-gnu
ln --symbolic --relative --force "$RUSTUP_HOME/toolchains/$rust"-*/bin/{cargo,rustc} "$prefix/bin"
