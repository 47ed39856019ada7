# shellcheck shell=bash disable=SC2034,SC2154,SC2329
# A part of drill.sh: pods and volumes fail, and resources are short.

leader_() {
    local n before
    install && write
    for _ in 1 2 3; do
        n=$(leader) || broken "nobody leads"
        before=$(address "$n")
        k delete pod "zk-$n"
        settles "zk-$n back after" || break
        [ "$(address "$n")" != "$before" ] || broken "the pod has the same address"
    done
    judge
}

# The leader stops while DNS has the old address of the server that will be elected next.
stale_name_() {
    local name=zk-2.zk-headless.$space.svc.cluster.local
    install --set handOver="${DRILL_HAND_OVER:-30}" && write
    # Earlier answers leave the cache, so that the next one stays for its whole time.
    sleep 30
    getent hosts "$name" || broken "zk-2 has no address"
    k delete pod zk-2
    has_followed() { [ "$(mode 2)" = follower ]; }
    within 60 has_followed || broken "zk-2 does not follow"
    [[ $(getent hosts "$name") != "$(address 2) "* ]] || note "DNS had the new address already"
    k delete pod "zk-$(leader)"
    settles "the leader back after"
    judge
}

all_pods_() {
    install && write
    k delete pods --all
    settles "all back after"
    # Without the hook before the stop, as when the nodes lose power.
    within 60 has_more $(($(acknowledged) + 20))
    crash 0 & crash 1 & crash 2
    sleep 8
    settles "all back from SIGKILL after"
    judge any
}

lost_volume_() {
    local n
    install && write
    n=$(leader) || broken "nobody leads"
    k delete pvc "data-zk-$n" --wait=false
    k delete pod "zk-$n"
    settles "zk-$n back with an empty volume after"
    judge
}

# The data grows to the limit, and then clients send more than the whole limit at once.
to_the_limit() { # to_the_limit LEAST-MB VALUES..
    local part=0
    install --set resources.limits.memory=128Mi "${@:2}" && write
    while [ $part -lt 40 ] && fill /big$part 50 100000; do part=$((part + 1)); done
    note "refused after $((part * 5)) MB"
    ((part * 5 >= $1 && part < 40)) || fault "that is not the tree's share of the limit"
    k logs zk-0 | grep 'memory: tree_near_limit' || fault "no warning in the log"
    "$zkctl" -s "zk.$space:2181" health | grep 'of its memory budget' || fault "no warning by zkctl health"
    "$zkctl" -s "zk.$space:2181" rm -R --yes /big0 || fault "a delete is refused"
    flood "$(follower)"
}
# On a busy machine bench ends before its 200 MB are answered. That is no fault.
flood() {
    "$zkctl" -s "$(address "$1"):2181" bench write -z 2 -b 500000 -n 4 -d 100 -t 5 2> "$work/flood" ||
        grep -x 'zkctl: bench: [0-9]* x still no reply 10 s after the run ended' "$work/flood" || fault "$(cat "$work/flood")"
}
# The server crashes, and no other start may be needed.
returns_in_the_limit() {
    local n
    crash "$1"
    is_back() { [ "$(restarts "$1")" -ge 1 ] && [ -n "$(mode "$1")" ]; }
    within 90 is_back "$1" || fault "zk-$1 does not return"
    fill /again 20 100000 || fault "no room after a delete"
    for n in 0 1 2; do note "zk-$n at most $(peak_mib "$n") MiB"; done
    [ $(($(restarts 0) + $(restarts 1) + $(restarts 2))) = 1 ] || fault "a server was killed: $(pods)"
    judge any
}

memory_() {
    to_the_limit 60
    flood "$(leader)"
    returns_in_the_limit "$(follower)"
}

# A server whose tree fills the default budget hangs, and then replaces that tree with the leader's.
full_catch_up_() {
    local n m
    to_the_limit 60 --set config.snapshotSizeFactor=-1
    n=$(follower) m=$(leader)
    signal STOP "$n"
    flood "$m"
    returns_in_the_limit "$n"
    k logs "zk-$n" | grep 'syncing kind=15' || broken "zk-$n has caught up without the database"
}

# A server with little processor time loads for longer than its liveness probe would allow.
slow_start_() {
    local part
    install && write
    for part in $(seq 10); do fill "/many$part" 200000 20 || broken "the data is not taken"; done
    k patch sts zk -p '{"spec": {"updateStrategy": {"type": "OnDelete", "rollingUpdate": null}}}'
    k set resources sts zk --requests=cpu="${DRILL_CPU:-30m}" --limits=cpu="${DRILL_CPU:-30m}"
    local n began
    n=$(follower)
    k delete pod "zk-$n"
    began=$SECONDS
    k wait --for=create "pod/zk-$n"
    k wait --for=condition=Ready --timeout=300s "pod/zk-$n" || fault "not ready: $(pods)"
    note "ready after $((SECONDS - began)) s"
    [ "$(restarts "$n")" = 0 ] || fault "it was restarted $(restarts "$n") times"
    judge
}

eviction_() {
    local n m
    install && write
    sleep 6
    n=$(leader) || broken "nobody leads"
    # The evicted pod stays without a node, and so without a name in DNS.
    kubectl cordon node
    kubectl drain node --pod-selector "$servers" --timeout 15s &&
        fault "the drain takes all"
    [ "$(k get pods --no-headers | grep -c '1/1 *Running')" = 2 ] || fault "the budget is not kept: $(pods)"
    m=$(leader) || broken "nobody leads"
    ! evict "$m" || fault "a second eviction is allowed"
    # Meanwhile another server crashes.
    crash "$m"
    sleep 3
    within 60 leader || fault "no quorum of two while the third has no name"
    kubectl uncordon node
    settles "back after the drain"
    judge 20
}
