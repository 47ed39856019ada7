#!/bin/sh
# Provides the commands of ZooKeeper's zkServer.sh that apply in a container.
# shellcheck source=packaging/oci/busybox/environment.sh
. /usr/lib/zk-agent/environment.sh

refuse() {
    echo "zkServer.sh: $1" >&2
    exit 2
}

use_config() {
    [ "${1##*/}" = zoo.cfg ] || refuse "mount $1 as /conf/zoo.cfg, and remove it from the command"
    [ -f "$1" ] || refuse "$1 does not exist; mount it, or remove it from the command"
    ZOO_CONF_DIR=$(realpath "$(dirname "$1")")
    export ZOO_CONF_DIR
}

status() {
    if ! report=$(exec_with_environment zk-agent container health); then
        echo 'Error contacting service. It is probably not running.'
        exit 1
    fi
    # The report of a TLS-only server lists its health checks instead of its mode.
    echo "$report" | awk -F '\t' '$2 == "well" { print "Mode: " $3; next } { print }'
}

config=
if [ "${1-}" = --config ] && [ $# -ge 2 ]; then
    config=$2/zoo.cfg
    shift 2
fi
config=${2:-$config}
case $config in
'' | zoo.cfg | "${ZOO_CONF_DIR:-/conf}/zoo.cfg") ;;
*) use_config "$config" ;;
esac

# The image starts in /, so that bin/zkServer.sh resolves. Relative paths in the configuration must
# mean the same as in the minimal image.
[ "$PWD" != / ] || cd /data || exit

case ${1-} in
start-foreground) exec_with_environment zk-agent container ;;
status) status ;;
version) exec zk-agent --version ;;
start | stop | restart) refuse "$1 is not available in a container; use start-foreground, or $1 the container" ;;
*) refuse 'usage: zkServer.sh [--config DIR] start-foreground|status|version [FILE]' ;;
esac
