#!/usr/bin/env bash
# run.sh OPTION.. - boots three hosts and runs main.py, which describes the test and its options.
# Needs root and tests/setup.sh. Everything runs in private namespaces that have no route to the outside.
set -euo pipefail
[ -v SOAK_ISOLATED ] || SOAK_ISOLATED=1 exec unshare --net --mount --uts "$0" "$@"
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/lib/common.sh
. "$here/../../lib/common.sh"
need nft javac mkfs.ext4 "$ZKPEER"/{solr,clickhouse-venv,kazoo-venv}
temp_dir
export HOSTS_DIR=$work/docker HOSTS_ROOT=ssh
# shellcheck source=/dev/null
. "$here/../systemd/hosts.sh"

finish() {
    if [ -v driver ] && kill "$driver" 2> /dev/null; then wait "$driver"; fi
    hosts_down
    umount /etc/hosts "$work"/zk?
}
at_exit finish

hostname localhost
ip link set lo up
hosts_up
network=$(host_network zk)
printf '%s\n' '127.0.0.1 localhost' "$network".{'11 zk1','12 zk2','13 zk3'} > "$work/hosts"
mount --bind "$work/hosts" /etc/hosts
for n in 1 2 3; do
    mkfs.ext4 -q -b 4096 -m 0 "$work/zk$n.img" 256M > /dev/null
    mount --mkdir -o loop "$work/zk$n.img" "$work/zk$n"
    # shellcheck disable=SC2034 # host_start reads it.
    HOSTS_OPTIONS=(-v "$work/hosts:/etc/hosts:ro" -v "$work/zk$n:/var/lib/zk-agent")
    host_start "zk$n" zk "$network.1$n"
done
PYTHONPATH=$here/../../lib "$ZKPEER/kazoo-venv/bin/python" -B -u "$here/main.py" "$@" &
driver=$!
wait "$driver"
