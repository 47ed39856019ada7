#!/bin/sh
# Runs the container's command, or the server if there is none.
# shellcheck source=packaging/oci/busybox/environment.sh
. /usr/lib/zk-agent/environment.sh

case ${1-} in
'') exec_with_environment zkServer.sh start-foreground ;;
await-list | health) exec_with_environment zk-agent container "$@" ;;
*) exec_with_environment "$@" ;;
esac
