# shellcheck shell=bash
# Bash reads this file at startup, through BASH_ENV. It passes on variables such as ZOO_CFG_ssl.clientAuth, but it may
# run a script whose shell does not. Each setting therefore gets the copy that environment.sh describes.
# The redirection keeps `bash -x` from logging passwords.
while IFS= read -r -d '' zk_assignment; do
    zk_name=${zk_assignment%%=*}
    case $zk_name in
    ZOO*[!A-Za-z0-9_]*) export "PRESERVED_${zk_name//[!A-Za-z0-9_]/_}=$zk_assignment" ;;
    esac
done < /proc/self/environ 2> /dev/null
unset zk_assignment zk_name
