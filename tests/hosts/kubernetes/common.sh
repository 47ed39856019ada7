# shellcheck shell=bash disable=SC2034
# What the cluster and the drill share.
here=$(dirname "$(realpath "${BASH_SOURCE[0]}")")
# shellcheck source=tests/lib/common.sh
. "$here/../../lib/common.sh"
export KUBE_DIR=${KUBE_DIR:-${TMPDIR:-/tmp}/zk-kube}
state=$KUBE_DIR/state tools=$ZKPEER/kubernetes/env
node=10.244.0.1 pods=10.244.0.0/16 services=10.96.0.0/16
controllers="cpu cpuacct cpuset memory devices freezer blkio pids systemd"

# within SECONDS COMMAND..: as wait_for, but with rare attempts, because each call of kubectl is costly.
within() {
    local end=$((SECONDS + $1))
    until "${@:2}" > /dev/null 2>&1; do
        [ $SECONDS -lt $end ] || return 1
        sleep 2
    done
}
