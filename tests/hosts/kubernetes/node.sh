#!/usr/bin/env bash
# Process 1 of the namespaces that cluster.sh makes. When it ends, the kernel ends all the others and drops network and
# mounts.
set -euo pipefail
# shellcheck source=tests/hosts/kubernetes/common.sh
. "$(dirname "$0")/common.sh"

# Gives each claim a folder, as empty as a new ext4, and removes it with the claim.
provision() {
    local event space name id size
    local form='{.type} {.object.metadata.namespace} {.object.metadata.name} {.object.metadata.uid}'
    while sleep 1; do
        kubectl get pvc -A --watch --output-watch-events \
            -o jsonpath="$form"' {.object.spec.resources.requests.storage}{"\n"}' |
            while read -r event space name id size; do
                if [ "$event" = DELETED ]; then
                    kubectl delete pv "pv-$id" --wait=false < /dev/null || true
                    rm -rf --one-file-system "${state:?}/volumes/$id"
                elif [ ! -e "$state/volumes/$id" ]; then
                    mkdir -p "$state/volumes/$id/lost+found"
                    kubectl create -f - << END || true
apiVersion: v1
kind: PersistentVolume
metadata: {name: pv-$id}
spec:
  storageClassName: folders
  capacity: {storage: $size}
  accessModes: [ReadWriteOnce]
  claimRef: {namespace: $space, name: $name, uid: $id}
  local: {path: "$state/volumes/$id"}
  nodeAffinity:
    required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}
END
                fi
            done || true
    done
}

isolate() {
    local pid name setting
    # Still the machine's /proc, so this is the number that the machine sees.
    read -r pid _ < /proc/self/stat
    echo "$pid" > "$state/pid"
    hostname node
    local -A options
    for name in $controllers; do
        options[$name]=$(sed -nE "s/^[0-9]+:((name=|.*,)?$name(,[^:]*)?):.*/\1/p" /proc/self/cgroup)
    done
    mount -t proc proc /proc
    mount -t sysfs -o ro sysfs /sys
    mount -t tmpfs cgroups /sys/fs/cgroup
    for name in $controllers; do
        mkdir "/sys/fs/cgroup/$name"
        mount -t cgroup -o "${options[$name]/name=/none,name=}" cgroup "/sys/fs/cgroup/$name"
    done
    mount -t tmpfs run /run
    mount --bind "$state/lib" /var/lib
    mount --bind "$state/log" /var/log
    mount --bind "$state/resolv.conf" /etc/resolv.conf
    # The kubelet would set these for the whole machine. It gets plain files with the values that it wants.
    for name in vm kernel fs; do mount --bind -o ro /proc/sys/$name /proc/sys/$name; done
    for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
        kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
        name=${setting%=*}
        echo "${setting#*=}" > "$state/sysctl/${name##*/}"
        [ ! -e "/proc/sys/$name" ] || mount --bind "$state/sysctl/${name##*/}" "/proc/sys/$name"
    done
    mount --make-rshared /

    ip link set lo up
    ip link add pods address 02:00:00:00:00:01 type bridge
    ip address add $node/16 dev pods
    ip link set pods up
    ip route add $services dev pods
    echo 1 > /proc/sys/net/ipv4/ip_forward
    echo 1 > /proc/sys/net/bridge/bridge-nf-call-iptables
}

start() { "$@" > "/var/log/$1.log" 2>&1 & }

serve() {
    start containerd --config "$state/containerd.toml"
    start etcd --data-dir /var/lib/etcd --unsafe-no-fsync --logger zap \
        --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379
    start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $node \
        --service-cluster-ip-range $services --tls-cert-file "$state/cert.pem" --tls-private-key-file "$state/key.pem" \
        --token-auth-file "$state/tokens" --authorization-mode RBAC --service-account-issuer cluster \
        --service-account-key-file "$state/key.pem" --service-account-signing-key-file "$state/key.pem" \
        --kubelet-preferred-address-types InternalIP
    within 180 kubectl get --raw /readyz || fail "the API server is not ready"
    within 60 ctr images import "$state/pause.tar" || fail "containerd does not take the pause image"
    start kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 \
        --service-account-private-key-file "$state/key.pem" --root-ca-file "$state/cert.pem" \
        --flex-volume-plugin-dir /var/lib/kubelet/volume-plugins --pvclaimbinder-sync-period 2s
    start kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0
    start kubelet --kubeconfig "$KUBECONFIG" --config "$state/kubelet.yaml" --node-ip $node
    # With 0 it leaves the size and the timeouts of the connection table alone.
    start kube-proxy --kubeconfig "$KUBECONFIG" --cluster-cidr $pods --conntrack-max-per-core 0 \
        --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0 --oom-score-adj 0
    start coredns -conf "$state/Corefile"
    kubectl create -f - << END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: folders, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
END
    start provision
    while :; do
        sleep 3600 &
        wait $! || true
    done
}

[ $$ = 1 ] || fail "only cluster.sh starts this"
isolate
serve
