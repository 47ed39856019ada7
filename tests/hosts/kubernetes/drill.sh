#!/usr/bin/env bash
# The Helm chart on the cluster of cluster.sh, used as an operator would use it.
#
#   drill.sh IMAGE NAME..    IMAGE is the tar of `cargo xtask oci`; a NAME is a file in situations/, or one situation
#
# Each situation has a namespace of its own, at the Pod Security level restricted, and prints one line: `ok`, or
# `FAULT` and what happened, or `BROKEN` if it could not be tried. A cluster that does not run is started and ended.
#
# A client (kazoo, on the node, through the chart's Service) creates a znode every 50 ms in one session of 30 s. At the
# end it must still be answered, have the same session, and find every acknowledged znode on every server.
#   DRILL_LOGS   keeps each situation's output, events and logs of pods (target/ci/kubernetes)
#   DRILL_WAIT   the longest wait, in seconds, that the client may have while a quorum could serve it (10)
#   DRILL_KEEP   1 leaves the namespaces for a look
#   DRILL_JOBS   situations that run at once (3)
#   DRILL_CPU    the processor time of the server in slow_start (30m)
#   DRILL_HAND_OVER  the seconds that a stopping pod may wait in stale_name (30); 0 shows why it must
#   RELEASED     a checkout of the last release, with its image as zk-agent:released (target/released)
# shellcheck source-path=SCRIPTDIR disable=SC2034
set -uo pipefail
. "$(dirname "$0")/common.sh"
[ $# -ge 2 ] || fail "usage: $0 IMAGE NAME.."
if [ -z "${KUBE_INSIDE-}" ]; then
    "$here/cluster.sh" exec true 2> /dev/null || trap '"$here/cluster.sh" down' EXIT
    "$here/cluster.sh" up && "$here/cluster.sh" exec "$here/drill.sh" "$@"
    exit
fi
top=$(realpath "$here/../../..") image=$1
target=${CARGO_TARGET_DIR:-$top/target}
logs=${DRILL_LOGS:-$target/ci/kubernetes} released=${RELEASED:-$target/released}
chart=$top/packaging/helm/zk-agent patience=${DRILL_WAIT:-10}
for file in "$here"/{release,client,situations/*}.sh; do
    # shellcheck source=/dev/null
    . "$file"
done

note() { echo "$*" >> "$work/notes"; }
fault() { echo "$*" >> "$work/faults"; }
broken() { echo "$*" >> "$work/broken"; exit; }

# A file for each pod, also for those that a later one of the same name replaces.
save_logs() {
    cp -Ru /var/log/pods/"$space"_* "$work" 2> /dev/null
}

clean_up() {
    stop_client
    kill "$logger"
    [ -z "$watcher" ] || kill "$watcher"
    k get events --sort-by .lastTimestamp > "$work/events"
    save_logs
    [ "$name" != eviction ] || kubectl uncordon node
    [ -z "${DRILL_KEEP-}" ] || return
    k delete sts zk --cascade=orphan
    k delete pods --all --grace-period=1
    [ "$space" != default ] || k delete configmap,service,pdb,networkpolicy,pvc -l app.kubernetes.io/name=zk-agent
    kubectl delete namespace "$made" --wait=false
}

try() {
    name=$1 made=${1//_/-}-$RANDOM client='' watcher='' login=()
    space=$made
    while sleep 1; do save_logs; done &
    logger=$!
    trap clean_up EXIT
    kubectl create namespace "$space"
    kubectl label namespace "$space" pod-security.kubernetes.io/{enforce,warn}=restricted || broken "no namespace"
    "${name}_"
    touch "$work/ended"
}

report() {
    local work=$logs/$1 began=$SECONDS verdict=ok
    rm -rf "$work" && mkdir -p "$work" && touch "$work"/{notes,faults,broken}
    (try "$1") > "$work/output" 2>&1
    [ -e "$work/ended" ] || echo "it ended early; see $work/output" >> "$work/broken"
    [ ! -s "$work/faults" ] || verdict=FAULT
    [ ! -s "$work/broken" ] || verdict=BROKEN
    printf '%-6s %s (%d s): %s\n' $verdict "$1" $((SECONDS - began)) \
        "$(awk '{ printf "%s%s", (NR > 1 ? "; " : ""), $0 }' "$work"/{broken,faults,notes})"
    [ $verdict = ok ] || touch "$unpacked/failed"
}

names=()
for name in "${@:2}"; do
    if [ -f "$here/situations/$name.sh" ]; then
        mapfile -t -O ${#names[@]} names < <(sed -n 's/^\([a-z_]*\)_() .*/\1/p' "$here/situations/$name.sh")
    else
        declare -F "${name}_" > /dev/null || fail "no such situation: $name"
        names+=("$name")
    fi
done

unpacked=$(mktemp -d)
trap 'rm -rf "$unpacked"' EXIT
tar -C "$unpacked" -xf "$image" &&
    tar -C "$unpacked" -xf "$unpacked/$(grep -oE '"Layers": *\["[^"]+' "$unpacked/manifest.json" | sed 's/.*"//')" &&
    ctr images import "$image" > /dev/null || exit 2
zkctl=$unpacked/usr/bin/zkctl
# The same image under a second tag, for the upgrade.
loaded=$(ctr images list -q | grep -E '/library/zk-agent:[0-9]' | head -1)
ctr images tag --force "$loaded" "${loaded%:*}:next" > /dev/null

for name in "${names[@]}"; do
    # A drain takes the pods of all namespaces, and two situations need the namespace default.
    if [ "$name" = eviction ] || [ "$name" = manual_security ]; then
        wait
        report "$name"
    else
        while [ "$(jobs -rp | wc -l)" -ge "${DRILL_JOBS:-3}" ]; do wait -n; done
        report "$name" &
    fi
done
wait
[ ! -e "$unpacked/failed" ]
