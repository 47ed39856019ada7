#!/bin/sh
# Provides the commands of ZooKeeper's zkServer.sh that apply in a container.
# shellcheck source=packaging/oci/busybox/environment.sh
. /usr/lib/zk-agent/environment.sh

refuse() {
    echo "zkServer.sh: $1" >&2
    exit 2
}

# Selects the file named in the command, which takes precedence over ZOOCFGDIR and ZOOCFG.
use_config() {
    export ZOOCFG="$1"
    case $1 in
    # If the default file does not exist, the configuration is generated.
    zoo.cfg | "${ZOO_CONF_DIR:-/conf}/zoo.cfg") return ;;
    */*) file=$1 ;;
    *) file=${ZOOCFGDIR:-${ZOO_CONF_DIR:-/conf}}/$1 ;;
    esac
    [ -f "$file" ] || refuse "$file does not exist; mount it, or remove it from the command"
    directory=$(realpath "$(dirname "$file")")
    ZOOCFG=$directory/${file##*/}
    # As with ZooKeeper's script, java.env is still read from the original directory.
    export ZOOCFGDIR="${ZOOCFGDIR:-${ZOO_CONF_DIR:-/conf}}"
    [ "${file##*/}" != zoo.cfg ] || export ZOO_CONF_DIR="$directory"
}

status() {
    if ! report=$(exec_with_environment zk-agent container health); then
        echo 'Error contacting service. It is probably not running.'
        exit 1
    fi
    # The report of a TLS-only server lists its health checks instead of its mode.
    echo "$report" | awk -F '\t' '$2 == "healthy" { print "Mode: " $3; next } { print }'
}

if [ "${1-}" = --config ] && [ $# -ge 2 ]; then
    ZOOCFGDIR=$(realpath "$2")
    export ZOOCFGDIR
    if [ -z "${4-}" ]; then
        name=$(basename "${ZOOCFG:-zoo.cfg}")
        # An existing server finds its data through zoo.cfg, even if ZOOCFG names another file.
        if [ -f "$2/zoo.cfg" ] || [ ! -f "$2/$name" ]; then
            use_config "$2/zoo.cfg"
        fi
        export ZOOCFG="$name"
    fi
    shift 2
fi
[ -z "${2-}" ] || use_config "$2"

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
