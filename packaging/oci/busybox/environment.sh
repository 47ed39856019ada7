# shellcheck shell=busybox
# Shared by the scripts of the BusyBox image.

# Like exec, but also passes on variables such as ZOO_CFG_ssl.clientAuth. The shell discards them,
# because their names are not valid in a script.
exec_with_environment() {
    # shellcheck disable=SC3045 # The BusyBox shell supports read -d.
    while IFS= read -r -d '' assignment; do
        case ${assignment%%=*} in
        *[!A-Za-z0-9_]*) set -- "$assignment" "$@" ;;
        esac
    done < /proc/self/environ
    exec env -- "$@"
}
