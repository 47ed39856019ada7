#!/usr/bin/env bash
# Runs a command as on a newcomer's machine: without root, Java, or any network but loopback.
set -euo pipefail
if [ "$1" != --inside ]; then
    exec unshare --map-root-user --net --mount "$0" --inside "$@"
fi
shift
PATH=$PATH:/usr/sbin ip link set lo up
for java in $(type -aP java); do
    mount --bind /dev/null "$java"
done
exec unshare --map-user="$(id -u daemon)" --map-group="$(id -g daemon)" "$@"
