#!/bin/sh
# Works like ssh, but records its arguments. If they match PATTERN, it sends SIGNAL to the process JOB_PID instead.
echo "$*" >> ssh-arguments
# shellcheck disable=SC2254 # The variable holds a pattern.
case "$*" in
    $PATTERN)
        touch interrupted
        kill -s "$SIGNAL" "$JOB_PID"
        exit 255
        ;;
esac
exec ssh -o ControlMaster=auto -o ControlPath=/run/ssh-%h -o ControlPersist=10 "$@"
