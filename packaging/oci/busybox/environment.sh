# shellcheck shell=busybox
# Shared by the scripts of the BusyBox image.

# Like exec, but also passes on variables such as ZOO_CFG_ssl.clientAuth. The shell discards them,
# because their names are not valid in a script. The command may be another shell, so each setting also
# gets a copy with a valid name, from which zk-agent restores it.
exec_with_environment() {
    # shellcheck disable=SC3045 # The BusyBox shell supports read -d.
    while IFS= read -r -d '' assignment; do
        variable_name=${assignment%%=*}
        # shellcheck disable=SC3060 # The BusyBox shell supports string replacement.
        case $variable_name in
        ZOO*[!A-Za-z0-9_]*) set -- "$assignment" "PRESERVED_${variable_name//[!A-Za-z0-9_]/_}=$assignment" "$@" ;;
        *[!A-Za-z0-9_]*) set -- "$assignment" "$@" ;;
        esac
    done < /proc/self/environ
    exec env -- "$@"
}
