#!/usr/bin/env bash
# sign.sh TAG DIRECTORY - replaces the signatures and the public key in the output of build.sh.
#
# This lets build.sh use a temporary key, so that no dependency's code runs where the release key is.
# $RELEASE_KEY_FINGERPRINT selects the new key. The script must never run cargo, or anything from DIRECTORY.
set -euo pipefail
# shellcheck source=packaging/release/common.sh
. "$(dirname "$0")/common.sh"
require gpg rpmsign createrepo_c
key=${RELEASE_KEY_FINGERPRINT-}
[ -n "$key" ] || fail "a public release must be signed; set RELEASE_KEY_FINGERPRINT"

sign() { gpg --batch --yes --local-user "$key" --digest-algo SHA256 --armor "$@"; }

sign_apt_repository() {
    local suite=$out/site/apt/dists/stable sources=$out/site/apt/zk-agent.sources
    sign --output "$suite/InRelease" --clearsign "$suite/Release"
    sign --output "$suite/Release.gpg" --detach-sign "$suite/Release"
    # The embedded key is the last field.
    sed -i '/^Signed-By:/q' "$sources"
    sed -e 's/^$/./' -e 's/^/ /' "$work/zk-agent.asc" >> "$sources"
}

sign_dnf_repository() {
    local dnf=$out/site/dnf package download
    for package in "$dnf"/Packages/*.rpm; do
        # rpmsign gets a fixed file name, because macros in a name could run commands.
        cp "$package" "$work/package.rpm"
        rpmsign --delsign "$work/package.rpm" > /dev/null
        rpmsign --addsign --define "_gpg_name $key" --define "__gpg $(type -P gpg)" \
            --define '_gpg_digest_algo sha256' "$work/package.rpm" > /dev/null
        cp "$work/package.rpm" "$package"
        download=$out/files/${package##*/}
        if [ -e "$download" ]; then cp "$package" "$download"; fi
    done
    # The index has the checksums of the signed packages.
    rm -r "$dnf/repodata"
    createrepo_c --quiet --no-database --general-compress-type gz "$dnf"
    sign --detach-sign "$dnf/repodata/repomd.xml"
}

sign_downloads() {
    rm SHA256SUMS SHA256SUMS.asc zk-agent.asc
    sha256sum -- * > "$work/SHA256SUMS"
    cp "$work/SHA256SUMS" "$work/zk-agent.asc" .
    sign --detach-sign SHA256SUMS
}

cd "$out/files"
sha256sum --check --strict --quiet SHA256SUMS || fail "a file has changed since the release was built"
sign --detach-sign < /dev/null > /dev/null || fail "cannot sign with the key $key; gpg -K lists the secret keys"
gpg --batch --armor --export "$key" > "$work/zk-agent.asc"
sign_apt_repository
sign_dnf_repository
sign_downloads
cp "$work/zk-agent.asc" "$out/site"
chmod -R a+rX "$out"
