# shellcheck shell=bash disable=SC2034,SC2154
# A part of drill.sh: the release zk in the namespace $space.

servers=app.kubernetes.io/name=zk-agent
k() { kubectl -n "$space" "$@"; }
on() { k exec "zk-$1" -- zkctl "${@:2}"; }
field() { k get pod "zk-$1" -o "jsonpath={$2}"; }
address() { field "$1" .status.podIP; }
restarts() { field "$1" '.status.containerStatuses[0].restartCount'; }
members() { seq 0 $(($(k get sts zk -o 'jsonpath={.spec.replicas}') - 1)); }
mode() { "$zkctl" -s "$(address "$1"):2181" --timeout 3 srvr 2> /dev/null | sed -n 's/^Mode: //p'; }
leader() {
    local n
    for n in $(members); do [ "$(mode "$n")" = leader ] && echo "$n" && return; done
    return 1
}
follower() { echo $((($(leader) + 1) % 3)); }
pods() { k get pods --no-headers | awk '{ printf "%s%s %s %s", (NR > 1 ? ", " : ""), $1, $2, $3 }'; }
# All pods are of the newest revision and ready, and none is on its way out.
is_settled() {
    local want seen now revision found
    read -r want seen now revision < <(k get sts zk \
        -o 'jsonpath={.spec.replicas} {.status.observedGeneration} {.metadata.generation} {.status.updateRevision}')
    local form='{range .items[*]}{.metadata.deletionTimestamp}{.metadata.labels.controller-revision-hash} '
    [ "$seen" = "$now" ] || return 1
    found=$(k get pods -l "$servers" -o "jsonpath=$form"'{.status.conditions[?(@.type=="Ready")].status}{"\n"}{end}')
    [ "$(wc -l <<< "$found")" = "$want" ] && ! grep -qvx "$revision True" <<< "$found"
}
settles() { # settles WHAT [SECONDS]
    local began=$SECONDS
    if within "${2:-240}" is_settled; then
        note "$1 $((SECONDS - began)) s"
    else
        fault "$1 is not done after ${2:-240} s ($(pods))"
        return 1
    fi
}
install() {
    helm -n "$space" install zk "$chart" "$@" || broken "helm install $*"
    within 300 is_settled || broken "the installation does not get ready: $(pods)"
}
upgrade() { helm -n "$space" upgrade zk "$chart" --reuse-values "$@"; }
# From now on it is a fault if two servers lead in three looks, each after the other.
watch_leaders() {
    local looks=0 name ip found
    while [ $looks -lt 3 ] && sleep 3; do
        found=$(k get pods -o 'jsonpath={range .items[*]}{.metadata.name} {.status.podIP}{"\n"}{end}' |
            while read -r name ip; do
                [ -z "$ip" ] || "$zkctl" -s "$ip:2181" --timeout 1 srvr 2> /dev/null |
                    sed -nE "s/^Mode: (leader|standalone)/$name/p"
            done | xargs)
        if [[ $found == *" "* ]]; then looks=$((looks + 1)); else looks=0; fi
        [ $looks -lt 3 ] || fault "two lead at once: $found"
    done &
    watcher=$!
}
# SIGKILL for a pod's server, as at a crash; the kubelet starts it again in the same pod.
crash() { signal KILL "$1"; }
signal() { ctr tasks kill -s "$1" "$(container "$2")"; }
container() { field "$1" '.status.containerStatuses[0].containerID' | sed 's|.*/||'; }
peak_mib() {
    local pid
    pid=$(ctr tasks list | awk -v id="$(container "$1")" '$1 == id { print $2 }')
    awk '/^VmHWM/ { print int($2 / 1024) }' "/proc/$pid/status"
}
evict() {
    k create --raw "/api/v1/namespaces/$space/pods/zk-$1/eviction" -f - \
        <<< "{\"apiVersion\":\"policy/v1\",\"kind\":\"Eviction\",\"metadata\":{\"name\":\"zk-$1\"}}"
}

uninstall() { helm -n "$space" uninstall zk && k wait --for=delete pods -l "$servers" --timeout=120s; }
secret() { k create secret generic "$@" --dry-run=client -o yaml | k apply -f -; }
voters() { "$zkctl" -s "$(address 0):2181" word mntr | awk '/quorum_size/ { print $NF }'; }
has_voters() { [ "$(voters)" = "$1" ]; }
refuses() { # refuses TEXT COMMAND..
    local told
    if told=$("${@:2}" 2>&1) || [[ $told != *"$1"* ]]; then fault "not refused with '$1': ${*:2}"; fi
    echo "$told"
}
# When helm returns the voters have changed, and the first pod is still the same.
resize() { # resize REPLICAS..
    local count began first
    first=$(field 0 .metadata.uid)$(restarts 0)
    for count in "$@"; do
        began=$SECONDS
        upgrade --set replicas="$count" || { fault "helm fails for $count servers" && return 1; }
        within 10 has_voters "$count" || fault "$(voters) voters instead of $count"
        settles "to $count in $((SECONDS - began)) s and" || return
    done
    [ "$(field 0 .metadata.uid)$(restarts 0)" = "$first" ] || fault "zk-0 was restarted"
}
