#!/usr/bin/env bash
# site.sh - the site of the manual.
#
# Goal: no page has a dead link or anchor, each page of docs/ is in the navigation and the index, the search finds
# answers, procedures are rendered, the links in the product resolve, and a reader's browser loads nothing from
# another host.
# Method: the site is built; then a copy with one fault of each kind must fail, and name them all.
set -euo pipefail
. "$(dirname "$0")/../hosts/packages/checks.sh"
cd "$packages_top"
# build.sh looks for its MkDocs below this folder.
export CARGO_TARGET_DIR=$ZKPEER
cmp -s packaging/site/requirements.txt "$ZKPEER/site-venv/requirements.txt" ||
    fail "MkDocs is missing or stale; run tests/setup.sh"

html_of() { echo "$work/site/$1" | sed 's/README\.md$/index.md/; s/\.md$/.html/'; } # html_of PAGE

resolves() { # resolves PAGE[#ANCHOR]
    local html
    html=$(html_of "${1%#*}")
    if [[ $1 == *#* ]]; then grep -qF " id=\"${1#*#}\"" "$html"; else [ -f "$html" ]; fi
}

links_in_product() {
    git grep -ohE 'docs/(getting-started|guides|reference|concepts)/[a-z-]+\.md(#[a-z0-9_-]+)?' -- \
        agent/src common libzkclient/src zkctl/src packaging systemd ':!*.md' | sort -u
}

# Each fence must become a code block, and no block may split a numbered list, which would restart its numbers.
renders() { # renders PAGE
    local html
    html=$(html_of "$1")
    [ "$(grep -c '^ *```' "$1")" = $((2 * $(grep -c '<pre class="highlight"' "$html"))) ] &&
        [ "$(grep -c '^ *1\. ' "$1")" = "$(grep -c '<ol>' "$html")" ]
}

check "the site is built without a dead link or anchor" packaging/site/build.sh --site-dir "$work/site"
check "the search answers typical questions" node tests/docs/search.mjs "$work/site"
refuses "the search omits design notes and test inventories" \
    grep -qE '"location": "(agent|common|tests|docs/contributing)/' "$work/site/search/search_index.json"
check "a linked source file is a page" grep -q KazooClient "$work/site/docs/examples/python/session.py.html"
refuses "nothing is loaded from another host" \
    grep -rE --include='*.html' '<(script|link|img)[^>]*(src|href)="(https?:)?//' "$work/site"
misrendered=$(for page in README.md docs/*/*.md; do renders "$page" || echo "$page"; done)
check "code blocks and numbered steps are rendered${misrendered:+, but not in $misrendered}" test -z "$misrendered"
broken=$(links_in_product | while read -r link; do resolves "$link" || echo "$link"; done)
check "the links in messages, alerts and charts resolve${broken:+, but not $broken}" test -z "$broken"
refuses "... and a link to a missing section does not" resolves docs/README.md#nowhere

# A small manual is enough for the faults.
mkdir -p "$work"/faulty/{docs,packaging}
cp -r packaging/site "$work/faulty/packaging"
echo '# Index' > "$work/faulty/docs/README.md"
echo '[a](docs/GONE.md) [b](docs/NEW.md#nowhere) [c](gone/folder) [d](gone.rs) [e](#lost)' > "$work/faulty/README.md"
echo '# New' > "$work/faulty/docs/NEW.md"
refuses "a manual with faults fails" "$work/faulty/packaging/site/build.sh"
cp "$packages_said" "$work/faults"
for fault in docs/GONE.md '#nowhere' gone/folder gone.rs '#lost'; do
    check "... and warns of $fault" grep -q "^WARNING.*$fault" "$work/faults"
done
check "... and of a page outside the navigation" grep -q '^WARNING.*not included in the "nav"' "$work/faults"
[ "$failures" = 0 ]
