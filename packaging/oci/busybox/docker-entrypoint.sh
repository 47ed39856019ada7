#!/bin/sh
# Runs the container's command. The start scripts of Confluent and Bitnami are links to this file.
# shellcheck source=packaging/oci/busybox/environment.sh
. /usr/lib/zk-agent/environment.sh

case ${1-} in
'')
    # Commands call the entry point without arguments before they edit the configuration, and expect it to return.
    case ${0##*/} in
    run | run.sh) exec_with_environment zkServer.sh start-foreground ;;
    esac
    ;;
await-list | health) exec_with_environment zk-agent container "$@" ;;
*) exec_with_environment "$@" ;;
esac
