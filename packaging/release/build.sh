#!/usr/bin/env bash
# build.sh TAG DIRECTORY [OPTION..] - builds and signs a public release, without uploading it.
#
# DIRECTORY/files gets the downloads for the release page, and DIRECTORY/site gets the manual with the apt and dnf
# repositories. $RELEASE_KEY_FINGERPRINT selects the GnuPG key. The options are passed to `cargo xtask publish`.
set -euo pipefail
# shellcheck source=packaging/release/common.sh
. "$(dirname "$0")/common.sh"
require cargo gpg helm
key=${RELEASE_KEY_FINGERPRINT-}
[ -n "$key" ] || fail "a public release must be signed; set RELEASE_KEY_FINGERPRINT"
[ ! -e "$out" ] || fail "$out already exists; remove it, or choose another directory"
cd "$top"

"$here/fetch-previous.sh" "$tag" "$work/previous"
SITE_URL=$homepage/ packaging/site/build.sh --site-dir "$work/site"

# The published chart defaults to the published image, and links to the published manual.
cp -R packaging/helm/zk-agent "$work/chart"
cp LICENSE "$work/chart"
sed -i "s|^  repository: zk-agent\$|  repository: $registry/zk-agent|" "$work/chart/values.yaml"
sed -i -E "s|\(\.\./\.\./\.\./([^)]+)\.md|($homepage/\1.html|g" "$work/chart/README.md"
printf 'home: %s\nsources:\n  - %s\n' "$homepage" "$repository" >> "$work/chart/Chart.yaml"
helm package "$work/chart" --version "$version" --app-version "$version" --destination "$work"

cargo xtask publish --arch amd64,arm64 --tag "$tag" --key "$key" --url "$homepage" --previous "$work/previous" \
    --out "$out/files" "${@:3}"

cd "$out/files"
mv "$work/zk-agent-$version.tgz" "zk-agent-$version-chart.tgz"
sha256sum "zk-agent-$version-chart.tgz" >> SHA256SUMS
gpg --batch --yes --local-user "$key" --digest-algo SHA256 --armor --detach-sign SHA256SUMS
mv "$work/site" "$out/site"
mv apt dnf "$out/site"
cp zk-agent.asc "$out/site"
chmod -R a+rX "$out"
