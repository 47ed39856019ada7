#!/usr/bin/env bash
# run.sh [--record DIR] [SICKNESS..] - boots three members and an administrator's host, and runs drill.py.
#   DEBS  directory of zk-agent_*.deb and zkctl_*.deb (target/deb; made by cargo xtask deb)
# Needs root and tests/setup.sh. Everything runs in private namespaces that have no route to the outside.
set -euo pipefail
[ -v DRILL_ISOLATED ] || DRILL_ISOLATED=1 exec unshare --net --mount "$0" "$@"
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/lib/common.sh
. "$here/../../lib/common.sh"
need nft mkfs.ext4 promtool openssl
debs=${DEBS:-${CARGO_TARGET_DIR:-$here/../../../target}/deb}
temp_dir
export HOSTS_DIR=$work/docker HOSTS_ROOT=ssh
# shellcheck source=/dev/null
. "$here/../systemd/hosts.sh"

finish() {
    if [ -v driver ] && kill "$driver" 2> /dev/null; then wait "$driver"; fi
    hosts_down
    umount "$work"/zk?
}
at_exit finish

ip link set lo up
hosts_up
network=$(host_network zk)
names=(--add-host "zk1:$network.11" --add-host "zk2:$network.12" --add-host "zk3:$network.13")
for n in 1 2 3; do
    mkfs.ext4 -q -b 4096 -m 0 "$work/zk$n.img" 512M > /dev/null
    mount --mkdir -o loop "$work/zk$n.img" "$work/zk$n"
    HOSTS_OPTIONS=("${names[@]}" -v "$work/zk$n:/var/lib/zk-agent")
    host_start "zk$n" zk "$network.1$n"
    host_copy "$debs"/zk-agent_*.deb "$debs"/zkctl_*.deb "zk$n:/root"
done
# shellcheck disable=SC2034 # host_start reads it.
HOSTS_OPTIONS=("${names[@]}")
host_start admin zk "$network.10"
host_copy "$debs"/zkctl_*.deb admin:/root
DRILL_WORK=$work PYTHONPATH=$here/../../lib python3 -B -u "$here/drill.py" "$@" &
driver=$!
wait "$driver"
