# checks.sh - what the scripts of this folder have in common. To be sourced by bash scripts.
packages_top=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
. "$packages_top/tests/lib/common.sh"
packages_target=$(realpath -m "${CARGO_TARGET_DIR:-$packages_top/target}")
packages_version=$(sed -n 's/^version = "\(.*\)"$/\1/p' "$packages_top/Cargo.toml")
packages_name=$(basename "$0" .sh)
temp_dir
# The output of the current check, and of the previous one.
packages_said=$work/check.out
: > "$packages_said"
packages_before=$packages_said.before
failures=0

ok() { echo "$packages_name: ok: $*"; }
bad() {
    echo "$packages_name: FAILED: $*" >&2
    failures=$((failures + 1))
}
check() { # check WHAT COMMAND..: one thing that must hold
    local what=$1
    shift
    cp "$packages_said" "$packages_before"
    if "$@" > "$packages_said" 2>&1; then ok "$what"; else
        bad "$what"
        tail -8 "$packages_said" >&2
    fi
}
refuses() { # refuses WHAT COMMAND..: one thing that must not succeed
    local what=$1
    shift
    cp "$packages_said" "$packages_before"
    if "$@" > "$packages_said" 2>&1; then bad "$what"; else ok "$what"; fi
}
is() { [ "$("${@:2}")" = "$1" ]; }           # is VALUE COMMAND..
# grep reads everything: with -q the command could fail on a broken pipe.
says() { "${@:2}" 2>&1 | grep -E -- "$1" > /dev/null; } # says PATTERN COMMAND..
fails_with() { # fails_with PATTERN COMMAND..
    local said
    if said=$("${@:2}" 2>&1); then return 1; fi
    echo "$said"
    grep -qE -- "$1" <<< "$said"
}
now_ms() { date +%s%3N; }

# Packages of a kind, of this version and of the next one, which differs by its number alone.
build_two() { # build_two deb|rpm
    local kind=$1
    first=$packages_target/packages/$kind next=$packages_target/packages/$kind-next
    (cd "$packages_top" && cargo xtask "$kind" --out "$first" &&
        cargo xtask "$kind" --version "$packages_version-2" --out "$next") > /dev/null
}

# The hosts' root file system, for tests that boot no host. Source hosts.sh first.
root_of_hosts() { # root_of_hosts DIR
    need "$(hosts_tar)"
    mkdir -p "$1" && tar -C "$1" -xf "$(hosts_tar)"
}

# Gives rpm a database with one package, which provides what the root has.
add_rpm_base() { # add_rpm_base ROOT
    local root=$1
    {
        printf '%s\n' 'Name: base' 'Version: 1' 'Release: 1' 'Summary: what the root has' 'License: none' \
            'Provides: /bin/sh' 'Provides: systemd' 'Provides: rtld(GNU_HASH)' 'Provides: system-release(releasever) = 38'
        ls "$root"/usr/lib/*-linux-gnu/{libc.so.6,libm.so.6,libdl.so.2,libpthread.so.0,librt.so.1,libgcc_s.so.1,ld-linux*} |
            /usr/lib/rpm/find-provides | sort -u | sed 's/^/Provides: /'
        printf '%s\n' '%description' 'what the root has' '%files'
    } > "$work/base.spec"
    rpmbuild -bb --quiet --define "_topdir $work/base" --define "_rpmdir $root/srv" --define '_rpmfilename base.rpm' \
        "$work/base.spec"
    mkdir -p "$root"/etc/{rpm,yum.repos.d} "$root/var/lib/rpm"
    echo '%_dbpath /var/lib/rpm' > "$root/etc/rpm/macros"
    HOME=/tmp chroot "$root" sh -ec 'rpm --initdb; rpm --force-debian -i --nosignature /srv/base.rpm'
}
