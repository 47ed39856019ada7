#!/usr/bin/env bash
# A real Kubernetes of one node, in namespaces of its own and without a route out.
#
#   cluster.sh up              starts the cluster; does nothing if it runs
#   cluster.sh exec COMMAND..  runs a command on the node, with kubectl, helm, ctr and the cluster's DNS
#   cluster.sh down            ends all its processes and removes all its data
#
# Real: etcd, API server, controller manager, scheduler, kubelet, kube-proxy, CoreDNS, containerd, runc, and the
# bridge plugin. A loop in node.sh stands in for a storage driver: it gives each claim a folder. Nothing enforces
# a NetworkPolicy or the size of a volume.
#
# The machine's network, mounts and kernel settings stay as they are. The control groups are made below the
# caller's own, and removed by `down`.
#   KUBE_DIR      data and logs (zk-kube in TMPDIR)
#   KUBE_DNS_TTL  seconds for which CoreDNS caches an answer, also a negative one (30)
#   KUBE_SHARES   the weight of the whole cluster for the processors (1024, as much as one ordinary process)
# Needs root, tests/setup.sh kubernetes, and version 1 of control groups.
# shellcheck disable=SC2329
set -euo pipefail
# shellcheck source=tests/hosts/kubernetes/common.sh
. "$(dirname "$0")/common.sh"
path=$state/bin:$tools/bin:/usr/sbin:/usr/bin:/sbin:/bin

# The first process of the namespaces, if it runs. The number may belong to another process by now.
first() {
    local pid
    pid=$(cat "$state/pid" 2> /dev/null) && grep -qzxF "KUBE_DIR=$KUBE_DIR" "/proc/$pid/environ" 2> /dev/null &&
        grep -qz '/node.sh$' "/proc/$pid/cmdline" && echo "$pid"
}

enter() {
    local pid
    pid=$(first) || fail "it does not run; start it with: $0 up"
    nsenter -t "$pid" -m -n -p -u -i env -u http_proxy -u https_proxy -u HTTP_PROXY -u HTTPS_PROXY -C "$PWD" \
        PATH="$path" HOME="$state/home" KUBECONFIG="$state/kubeconfig" CONTAINERD_NAMESPACE=k8s.io KUBE_INSIDE=1 "$@"
}

make_groups() {
    local name own group
    for name in $controllers; do
        own=$(sed -nE "s/^[0-9]+:(name=|.*,)?$name(,[^:]*)?://p" /proc/self/cgroup)
        [ -n "$own" ] || fail "no controller $name in version 1 of control groups"
        group=/sys/fs/cgroup/$name${own%/}/zk-kube-$$
        mkdir -p "$group"
        echo "$group" >> "$state/groups"
        case $name in
            cpu) echo "${KUBE_SHARES:-1024}" > "$group/cpu.shares" ;;
            cpuset) for file in cpuset.cpus cpuset.mems; do cat "$group/../$file" > "$group/$file"; done ;;
        esac
    done
}

is_ready() {
    # shellcheck disable=SC2016
    enter sh -c 'kubectl wait --for=condition=Ready --timeout=0 node/node && kubectl get serviceaccount default &&
        [ -z "$(kubectl get node node -o jsonpath={.spec.taints})" ] && getent hosts kubernetes.default'
}

up() {
    if ! first > /dev/null; then
        need "$tools/bin/kubelet" containerd runc containernetworking-plugins iptables conntrack
        down > /dev/null
        "$here/settings.sh"
        make_groups
        (
            while read -r group; do echo $BASHPID > "$group/cgroup.procs"; done < "$state/groups"
            exec env -i PATH="$path" HOME="$state/home" KUBECONFIG="$state/kubeconfig" CONTAINERD_NAMESPACE=k8s.io \
                KUBE_DIR="$KUBE_DIR" setsid -f unshare --net --mount --pid --uts --ipc --cgroup --fork "$here/node.sh"
        ) < /dev/null > "$state/log/inside.log" 2>&1
        within 10 first || fail "no namespaces: $(cat "$state/log/inside.log")"
    fi
    settled() { ! first || (is_ready); }
    if ! within 300 settled || ! first > /dev/null; then
        fail "not ready; see $state/log: $(tail -5 "$state/log/inside.log")"
    fi
    say "ready after $SECONDS s: Kubernetes $(enter kubectl get node node -o 'jsonpath={.status.nodeInfo.kubeletVersion}')"
}

down() {
    local pid group
    if pid=$(first); then
        kill -KILL "$pid"
        within 60 test ! -e "/proc/$pid" || fail "process $pid does not end"
    fi
    if [ -e "$state/groups" ]; then
        remove() { [ ! -e "$1" ] || find "$1" -depth -type d -delete; }
        while read -r group; do within 30 remove "$group" || fail "$group is in use"; done < "$state/groups"
    fi
    rm -rf --one-file-system "$state"
    say "down"
}

[ "$(id -u)" = 0 ] || fail "needs root"
case ${1-} in
    up | down) "$1" ;;
    exec) enter "${@:2}" ;;
    *) fail "usage: $0 up | exec COMMAND.. | down" ;;
esac
