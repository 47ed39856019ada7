# shellcheck shell=bash disable=SC2034
# Shared by the release scripts, whose first two arguments are the tag and a directory.
here=$(dirname "$(realpath "${BASH_SOURCE[0]}")")
top=$(realpath "$here/../..")

fail() {
    echo "${0##*/}: $*" >&2
    exit 1
}

require() {
    local program
    for program in "$@"; do
        type -P "$program" > /dev/null || fail "$program is not installed"
    done
}

[ $# -ge 2 ] || fail "usage: ${0##*/} TAG DIRECTORY; see packaging/README.md"
tag=$1
out=$(realpath -m "$2")
declare version homepage repository registry
settings=$("$here/settings.py" "$tag")
eval "$settings"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
