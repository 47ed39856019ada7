#!/usr/bin/env bash
# publish.sh - the folder of `cargo xtask publish`.
#
# Goal: the commands of the manual install, upgrade and downgrade from both repositories, apt and dnf refuse
# what was changed after signing, the downloads are whole and work, and mistakes are refused before any build.
# Method: two versions are published with a key made here, from the binaries and packages that deb.sh and rpm.sh have
# built; missing ones are built. apt and dnf each get a clean root and a network namespace with a web server on
# loopback. The root is Debian, with a stub package that provides its C library to rpm.
#   BINARIES   what cargo xtask release has built (target/dist)
# Needs root and cargo; run tests/setup.sh first.
set -euo pipefail
HOSTS_ROOT=rpm
. "$(dirname "$0")/checks.sh"
export GNUPGHOME=$work/gnupg
. "$packages_top/tests/hosts/systemd/hosts.sh"
began=$SECONDS
finish() {
    gpgconf --kill gpg-agent || true
    ! mountpoint -q "$work/roots" || umount --lazy "$work/roots"
}
at_exit finish
cd "$packages_top"
binaries=${BINARIES:-$packages_target/dist}
built=$packages_target/packages
# Only the namespaces use this port.
url=http://127.0.0.1:8000
key=release@zk-agent.example

xtask() { "$work/xtask" "$@"; }
publish() { # publish ""|-next OPTION..
    xtask publish --binaries "$binaries" --debs "$built/deb$1" --rpms "$built/rpm$1" "${@:2}"
}

is_prepared() {
    local kind
    need apt-utils createrepo-c gnupg rpm debugedit elfutils debhelper
    cargo build --quiet -p xtask
    cp "$packages_target/debug/xtask" "$work"
    for kind in deb rpm; do
        compgen -G "$built/$kind-next/*.$kind" > /dev/null || build_two $kind
    done
    mkdir -m 700 "$GNUPGHOME"
    gpg --batch --quiet --passphrase '' --quick-generate-key "Test <$key>" rsa2048 sign never
}

refuses_mistakes() {
    local bare=(env PATH=/nonexistent CARGO_TARGET_DIR="$work/unused" "$work/xtask")
    check "deb names its missing tools" fails_with 'apt install .*debhelper dpkg-dev' "${bare[@]}" deb
    check "rpm names its missing tools" fails_with 'apt install .*debugedit elfutils .*rpm' "${bare[@]}" rpm
    check "publish names all missing tools" fails_with 'apt install apt-utils .*createrepo-c .*debhelper .*gnupg .*rpm' \
        "${bare[@]}" publish --key $key
    check "... before anything is built" test ! -e "$work/unused"
    check "an unknown key is refused" fails_with 'no such secret key' publish "" --out "$work/no" --key nobody
    check "an address without a scheme is refused" fails_with '--url host/path' publish "" --out "$work/no" --url host/path
    check "a folder with files is not replaced" fails_with 'not an empty folder' publish "" --out "$GNUPGHOME"
    check "--previous must be a release" fails_with '--previous' publish "" --out "$work/no" --previous "$GNUPGHOME"
}

is_published() {
    check "a release is published" publish "" --key $key --url $url/ --out "$work/first"
    check "the next one keeps it" publish -next --key $key --url $url --previous "$work/first" --out "$work/next"
    check "a published version is not replaced" fails_with 'is published already' \
        publish "" --previous "$work/first" --out "$work/no"
    refuses "... and failures leave no folder" compgen -G "$work/no*"
    check "a release without a key" publish "" --url $url --out "$work/unsigned"
    check "the same source gives the same SBOM, image and static zkctl" sh -c "cd '$work/first' &&
        grep -E 'cdx.json|oci.tar|static' SHA256SUMS | (cd ../unsigned && sha256sum -c) | grep -c OK | grep -x 3"
}

has_its_downloads() {
    local from=$work/first empty=$work/empty
    mkdir "$empty" "$work/image"
    gpg --dearmor < "$from/zk-agent.asc" > "$work/trusted.gpg"
    check "the checksums are signed by the published key" \
        gpgv --keyring "$work/trusted.gpg" "$from/SHA256SUMS.asc" "$from/SHA256SUMS"
    check "... and hold" sh -c "cd '$from' && sha256sum -c --quiet --strict SHA256SUMS"
    check "... for every download" is "$(cd "$from" && LC_ALL=C ls -p | grep -vE '/$|^SHA256SUMS|\.asc$')" \
        cut -c 67- "$from/SHA256SUMS"
    tar -C "$work/image" -xf "$from"/zk-agent-*.oci.tar
    tar -C "$work/image" -xf "$work/image/$(grep -oP '"Layers":\["\K[^"]+' "$work/image/manifest.json")"
    check "the image's server runs" says zk-agent chroot "$work/image" /usr/bin/zk-agent --version
    check "the SBOM is valid, and has the crates of the binaries" \
        tests/hosts/packages/sbom.sh "$from"/zk-agent-*.cdx.json "$work"/image/usr/bin/{zk-agent,zkctl}

    tar -C "$empty" --strip-components=1 -xf "$from"/zkctl-*-static.tar.gz
    mkdir "$empty/etc"
    echo '127.0.0.1 the-server' > "$empty/etc/hosts"
    # With these services the C library would find no host.
    echo 'hosts: myhostname resolve' > "$empty/etc/nsswitch.conf"
    # shellcheck disable=SC2016
    check "the static zkctl finds and uses a server from an empty root" env ZK_AGENT_BIN="$binaries/zk-agent" \
        tests/clients/with-server.sh ours sh -c 'export ZKCTL_SERVERS=the-server:${ZK_ADDRESS#*:}
            chroot "$0" /zkctl create /x here && [ "$(chroot "$0" /zkctl get /x)" = here ] &&
                ! chroot "$0" /zkctl --kerberos get /x 2> "$0/said" && grep "cannot use Kerberos" "$0/said"' "$empty"
}

# In memory, where dpkg's and rpm's syncs cost nothing.
has_two_roots() {
    mkdir "$work/roots"
    mount -t tmpfs -o mode=755 roots "$work/roots"
    root_of_hosts "$work/roots/apt"
    cp -a "$work/roots/apt" "$work/roots/dnf"
}

# The root's web server lives as long as the script, in a process namespace that ends with it.
in_root() { # in_root SCRIPT
    env -i PATH=/usr/sbin:/usr/bin HOME=/tmp URL=$url DEBIAN_FRONTEND=noninteractive \
        unshare --net --pid --fork --kill-child --mount-proc="$root/proc" chroot "$root" bash -e -c '
        ip link set lo up
        python3 -m http.server --bind 127.0.0.1 --directory /srv/www 8000 > /dev/null 2>&1 &
        until (: < /dev/tcp/127.0.0.1/8000) 2> /dev/null; do [ $SECONDS -lt 120 ]; sleep 0.1; done
        fetch() { python3 -c "import sys, urllib.request as r; r.urlretrieve(*sys.argv[1:])" "$@"; }
        '"$1"
}
serve() { rm -rf "$root/srv/www" && cp -r "$work/$1" "$root/srv/www"; } # serve RELEASE
# Changes two bytes and keeps the size.
spoil() { printf '\x55\xaa' | dd of="$1" bs=1 seek=100000 conv=notrunc status=none; }
works() {
    in_root 'zk-agent -DdataDir="$(mktemp -d)" > /dev/null 2>&1 &
        zkctl -s 127.0.0.1 --timeout 120 wait --quorum
        zkctl -s 127.0.0.1 create /x here && [ "$(zkctl -s 127.0.0.1 get /x)" = here ]'
}

installs_by_apt() {
    root=$work/roots/apt
    rm -rf "$root"/etc/apt/sources.list "$root"/var/lib/apt/lists/*
    local add='fetch $URL/apt/zk-agent.sources /etc/apt/sources.list.d/zk-agent.sources'
    local update='rm -rf /var/lib/apt/lists/*; apt-get update --error-on=any'
    local version=(chroot "$root" dpkg-query -W -f '${Version} ' zk-agent zkctl)
    serve first
    sed -i 's/^Label: .*/Label: changed/' "$root"/srv/www/apt/dists/stable/{InRelease,Release}
    check "apt refuses a changed index" fails_with BADSIG in_root "$add; $update"
    serve first
    spoil "$root"/srv/www/apt/pool/main/zkctl_*.deb
    check "apt refuses a changed package" fails_with 'Hash Sum mismatch' in_root "$update; apt-get install -y zk-agent"
    serve first
    check "apt install zk-agent" in_root "apt-get install -y zk-agent"
    check "... brings zkctl" is "$packages_version-1 $packages_version-1 " "${version[@]}"
    check "... and both work" works
    serve next
    check "apt upgrade" in_root "$update; apt-get upgrade -y"
    check "... is the next version" is "$packages_version-2 $packages_version-2 " "${version[@]}"
    check "the earlier one is still there" in_root "apt-get clean
        apt-get install -y --allow-downgrades zk-agent=$packages_version-1 zkctl=$packages_version-1"
    serve unsigned
    check "apt installs without a key too" in_root "$add; $update; apt-get install -y libzkclient-dev --download-only"
}

installs_by_dnf() {
    root=$work/roots/dnf
    local add='fetch $URL/dnf/zk-agent.repo /etc/yum.repos.d/zk-agent.repo'
    local dnf='rm -rf /var/cache/dnf; dnf -y --setopt=skip_if_unavailable=false'
    local version=(chroot "$root" rpm -q --qf '%{VERSION}-%{RELEASE} ' zk-agent zkctl)
    serve first
    add_rpm_base "$root"
    echo >> "$root/srv/www/dnf/repodata/repomd.xml"
    check "dnf refuses a changed index" fails_with 'Bad GPG signature' in_root "$add; $dnf install zk-agent"
    serve unsigned
    cp "$work/first/zk-agent.asc" "$root/srv/www"
    gpg --batch --armor --detach-sign "$root/srv/www/dnf/repodata/repomd.xml"
    check "dnf refuses a package without its signature" fails_with 'is not signed' in_root "$dnf install zk-agent"
    serve first
    check "dnf install zk-agent" in_root "$dnf install zk-agent"
    check "... brings zkctl" is "$packages_version-1 $packages_version-1 " "${version[@]}"
    check "... and both work" works
    serve next
    check "dnf upgrade" in_root "$dnf upgrade"
    check "... is the next version" is "$packages_version-2 $packages_version-2 " "${version[@]}"
    serve unsigned
    check "dnf installs without a key too" in_root "$add; $dnf install libzkclient-compat --downloadonly"
    serve next
    check "the earlier version is still there" in_root "$add; $dnf downgrade zk-agent zkctl"
    check "... and installed" is "$packages_version-1 $packages_version-1 " "${version[@]}"
}

is_prepared
refuses_mistakes
is_published
has_its_downloads
has_two_roots
installs_by_apt
installs_by_dnf
echo "publish: $((SECONDS - began)) s, $failures failures"
[ "$failures" = 0 ]
