#!/usr/bin/env bash
# Lints and type-checks every script and page that exempt.txt does not list.
set -euo pipefail
cd "$(dirname "$0")/../.."
tools=${CARGO_TARGET_DIR:-$PWD/target}/linters
PATH=$tools/bin:$tools/node_modules/.bin:$PATH
exempt=.ci/lint/exempt.txt
status=0
shell=() python=() typed=() pages=() console=()

while read -r file; do
    [ -f "$file" ] || { echo "$exempt: $file is gone; move or remove its line"; status=1; }
done < <(grep -v '^#' $exempt)

while IFS= read -r -d '' file; do
    [ -f "$file" ] || continue
    read -r -n 80 first < "$file" || true
    case $first in
        '#!/'*python*) name=$file.py ;;
        '#!/'*sh*) name=$file.sh ;;
        *) name=$file ;;
    esac
    case $name in
        *.sh | *.bash) shell+=("$file") ;;
        */test_*.py) python+=("$file") ;;
        *.py) python+=("$file") typed+=("$file") ;;
        agent/src/admin/console/*.js) pages+=("$file") console+=("$file") ;;
        *.js | *.[cm]js | *.html) pages+=("$file") ;;
    esac
done < <(git ls-files -z --cached --others --exclude-standard | grep -zvxFf $exempt)

echo "${#shell[@]} shell scripts, ${#python[@]} Python files, ${#pages[@]} pages and their scripts"
shellcheck --external-sources --source-path=SCRIPTDIR "${shell[@]}" || status=1
ruff check --no-cache --config .ci/lint/ruff.toml "${python[@]}" || status=1
ruff format --no-cache --config .ci/lint/ruff.toml --diff "${python[@]}" ||
    { echo "to apply it: $tools/bin/ruff format --config .ci/lint/ruff.toml FILE"; status=1; }
eslint --config "$tools/eslint.config.mjs" --max-warnings 0 "${pages[@]}" || status=1

# Folder by folder, because scripts in different folders may have the same name.
while read -r folder; do
    mapfile -t files < <(printf '%s\n' "${typed[@]}" | grep -x "\($folder/\)\?[^/]*")
    MYPYPATH=tests/lib mypy --strict --follow-imports silent --cache-dir "$tools/mypy" "${files[@]}" || status=1
done < <(dirname "${typed[@]}" | sort -u)

if [ ${#console[@]} -gt 0 ]; then
    # tsc also reports the exempt files that a new one imports. It exits with 2 when it has findings.
    found=$(tsc --checkJs --noEmit --strict --target es2022 --module es2022 "${console[@]}") || [ $? = 2 ] || status=1
    if grep '^[^ ]' <<< "$found" | grep -vFf <(sed 's/$/(/' $exempt); then status=1; fi
fi
exit $status
