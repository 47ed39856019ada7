#!/usr/bin/env bash
# fetch-previous.sh TAG DIRECTORY - downloads the packages of earlier releases, for `cargo xtask publish --previous`.
#
# They come from the release pages of the other version tags. The new repositories will vouch for these packages, so
# their checksums must be signed by a key in the GnuPG keyring.
set -euo pipefail
# shellcheck source=packaging/release/common.sh
. "$(dirname "$0")/common.sh"
require curl git gpg

# A release has about 160 MB of packages, and GitHub Pages allows 1 GB.
RELEASES_MAX=3

# download TAG FILE: returns 1 if the file does not exist, and ends the script on any other error.
download() {
    local url=$repository/releases/download/$1/$2 status
    status=$(curl --silent --show-error --location --retry 3 --write-out '%{http_code}' --output "$2" "$url") ||
        fail "cannot download $url"
    [[ $status == 200 || $status == 404 ]] || fail "cannot download $url: HTTP status $status"
    [ "$status" = 200 ]
}

[ "$(git -C "$top" rev-parse --is-shallow-repository)" = false ] ||
    fail "a shallow clone lacks the tags of earlier releases; run git fetch --unshallow --tags"
tags=$(git -C "$top" tag --list --sort=-version:refname)
mkdir -p "$out"/{apt/pool/main,dnf/Packages}
cd "$work"
kept=0
for earlier in $tags; do
    [[ $earlier =~ ^v[0-9]+\.[0-9]+\.[0-9]+$ && $earlier != "$tag" ]] || continue
    if ! download "$earlier" SHA256SUMS.asc; then
        echo "warning: $earlier has no public, signed release at $repository, so the repositories will not have it" >&2
        continue
    fi
    download "$earlier" SHA256SUMS || fail "the release $earlier lacks SHA256SUMS"
    gpg --batch --verify SHA256SUMS.asc SHA256SUMS ||
        fail "cannot verify the signature of $earlier; if you have changed keys, also import the old public key"
    grep -E '\.(deb|rpm)$' SHA256SUMS > packages || fail "the release $earlier has no packages"
    while read -r _ file; do
        download "$earlier" "$file" || fail "the release $earlier lacks $file"
    done < packages
    sha256sum --check --strict --quiet packages || fail "a package of $earlier has changed since it was signed"
    mv ./*.deb "$out/apt/pool/main"
    mv ./*.rpm "$out/dnf/Packages"
    [ $((++kept)) -lt $RELEASES_MAX ] || break
done
