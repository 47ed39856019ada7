#!/usr/bin/env bash
# Builds the manual as a site with a search, by MkDocs. A dead link or anchor fails the build.
#
#   build.sh [OPTION..]     into target/site; the options are those of `mkdocs build`, such as --site-dir DIR
#   build.sh serve          on 127.0.0.1:8000, rebuilt when docs/ changes
#
# The first run installs MkDocs from PyPI into target/site-venv. Needs Python 3.14 or newer, with venv.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
top=$(realpath "$here/../..")
venv=$(realpath -m "${CARGO_TARGET_DIR:-$top/target}")/site-venv
if ! cmp -s "$here/requirements.txt" "$venv/requirements.txt"; then
    python3 -m venv --clear "$venv"
    "$venv/bin/pip" install --quiet --no-compile --disable-pip-version-check -r "$here/requirements.txt"
    cp "$here/requirements.txt" "$venv"
fi
[ "${1-}" = serve ] || set -- build "$@"
exec "$venv/bin/mkdocs" "$@" --config-file "$here/mkdocs.yml"
