#!/usr/bin/env bash
# reproduce.sh - the same source gives the same bytes: everything is built twice, the second time in a copy
# of the source in another folder, into another target, with cargo's cache under another path, another
# language and another time zone, and all packages are compared.
# Both builds optimise little: what a build takes from its surroundings does not depend on that, and the full
# ones take four times as long. The packages that are released are searched for the folders of this machine.
# Needs root and cargo; run tests/setup.sh first. Nothing is fetched: the cache is a copy.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
. "$here/checks.sh"
began=$SECONDS
scratch=$work
need dpkg-dev debhelper rpm debugedit elfutils

other=$scratch/a/longer/path/to/the/source
mkdir -p "$other" "$scratch/cargo/registry"
git -C "$packages_top" ls-files -z | tar -C "$packages_top" --null -T - -c | tar -C "$other" -x
home=${CARGO_HOME:-$HOME/.cargo}
for part in src index cache; do
    cp -al "$home/registry/$part" "$scratch/cargo/registry/" 2> /dev/null ||
        cp -a "$home/registry/$part" "$scratch/cargo/registry/"
done
if [ -e "$home/config.toml" ]; then cp "$home/config.toml" "$scratch/cargo/"; fi

# The copy has no git repository.
ZK_AGENT_COMMIT=$(git -C "$packages_top" rev-parse HEAD)
SOURCE_DATE_EPOCH=$(git -C "$packages_top" log -1 --format=%ct)
(cd "$packages_top" && cargo build --quiet -p xtask &&
    { compgen -G "$packages_target/packages/deb/*.deb" || cargo xtask deb --out "$packages_target/packages/deb"; }) > /dev/null
export CARGO_PROFILE_DIST_LTO=off CARGO_PROFILE_DIST_OPT_LEVEL=1 CARGO_PROFILE_DIST_CODEGEN_UNITS=16
first() { # first KIND: from here, into a folder of its own
    (cd "$packages_top" && CARGO_TARGET_DIR="$scratch/first-target" ZK_AGENT_COMMIT="$ZK_AGENT_COMMIT" \
        SOURCE_DATE_EPOCH="$SOURCE_DATE_EPOCH" "$packages_target/debug/xtask" "$1" --out "$scratch/first/$1")
}
second() { # second KIND: from the copy
    (cd "$other" && umask 027 && env -u DEB_BUILD_OPTIONS CARGO_HOME="$scratch/cargo" \
        CARGO_TARGET_DIR="$scratch/target" ZK_AGENT_COMMIT="$ZK_AGENT_COMMIT" \
        SOURCE_DATE_EPOCH="$SOURCE_DATE_EPOCH" LANG=de_DE.UTF-8 TZ=Asia/Shanghai \
        cargo xtask "$1" --out "$scratch/$1")
}
for kind in deb rpm; do
    first $kind > /dev/null
    second $kind > /dev/null
    for file in "$scratch/first/$kind"/*."$kind"; do
        name=$(basename "$file")
        check "$name is the same in both builds" cmp "$file" "$scratch/$kind/$name"
    done
    check "no $kind is in one of them only" diff <(ls "$scratch/first/$kind") <(ls "$scratch/$kind")
done
# No packed file may contain a path of this machine.
mkdir "$scratch/look"
for file in "$packages_target"/packages/deb/*.deb; do dpkg-deb -x "$file" "$scratch/look"; done
refuses "no path of this machine is packed" \
    grep -raE "$packages_top|$packages_target|$home/registry" "$scratch/look"
echo "reproduce: $((SECONDS - began)) s, $failures failures"
[ "$failures" = 0 ]
