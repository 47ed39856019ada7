#!/usr/bin/env bash
# push.sh TAG DIRECTORY [REGISTRY] - uploads both images and the chart that build.sh has put into DIRECTORY.
#
# REGISTRY replaces the one in Cargo.toml, for a test or a mirror. The script logs in with $REGISTRY_USER and
# $REGISTRY_PASSWORD if they are set, and otherwise uses your existing logins. You can repeat it after a failure.
set -euo pipefail
# shellcheck source=packaging/release/common.sh
. "$(dirname "$0")/common.sh"
require helm skopeo
registry=${3:-$registry}
image_tags=("$version" "$version-busybox")
cd "$out/files"
sha256sum --check --strict --quiet SHA256SUMS || fail "a file has changed since the release was built"

# The workflow's token must not be sent to any registry other than GitHub's.
if [[ $registry == ghcr.io/* && -n ${REGISTRY_USER-} ]]; then
    REGISTRY_PASSWORD=${REGISTRY_PASSWORD:-${GITHUB_TOKEN-}}
fi
if [ -n "${REGISTRY_PASSWORD-}" ]; then
    export REGISTRY_AUTH_FILE=$work/skopeo.json HELM_REGISTRY_CONFIG=$work/helm.json
    login=(login --username "${REGISTRY_USER:?}" --password-stdin "${registry%%/*}")
    skopeo "${login[@]}" <<< "$REGISTRY_PASSWORD"
    helm registry "${login[@]}" <<< "$REGISTRY_PASSWORD"
fi

# Nodes cache images by their tag, so a published tag must never change. The configuration identifies an image, because
# it has the checksums of the uncompressed layers. Registries report a missing repository in different ways, so any
# error counts as missing, and a real problem makes the upload fail.
for image_tag in "${image_tags[@]}"; do
    for architecture in amd64 arm64; do
        inspect=(skopeo --override-arch "$architecture" inspect --retry-times 3 --raw --config)
        built=$("${inspect[@]}" "oci-archive:zk-agent-$image_tag-multiarch.oci.tar")
        published=$("${inspect[@]}" "docker://$registry/zk-agent:$image_tag" 2> /dev/null) || continue
        [ "$published" = "$built" ] ||
            fail "$registry/zk-agent:$image_tag already exists with different contents; release a new version"
    done
done

for image_tag in "${image_tags[@]}"; do
    skopeo copy --all --retry-times 3 "oci-archive:zk-agent-$image_tag-multiarch.oci.tar" \
        "docker://$registry/zk-agent:$image_tag"
done
helm push "zk-agent-$version-chart.tgz" "oci://$registry/charts"
