# shellcheck shell=bash
# common.sh - what the test scripts share. To be sourced by bash scripts.

# The folder that setup.sh fills.
export ZKPEER=${ZKPEER:-/opt/zkpeer}
# What must happen happens within this time, on a busy machine too.
DEADLINE_S=60

say() { echo "$(basename "$0" .sh): $*"; }

# fail REASON: ends the script. Its function on_failure, if it has one, prints logs.
fail() {
    say "FAILED: $*" >&2
    if declare -F on_failure > /dev/null; then on_failure >&2; fi
    exit 1
}

as_root() { if [ "$(id -u)" = 0 ]; then "$@"; else sudo --preserve-env "$@"; fi; }

has_package() { [ "$(dpkg-query -W -f '${db:Status-Status}' "$1" 2> /dev/null)" = installed ]; }

# need NAME..: each is an absolute path, a program or a Debian package.
need() {
    local name
    for name in "$@"; do
        [[ $name == /* && -e $name ]] || type -P "$name" > /dev/null || has_package "$name" ||
            fail "$name is missing; run tests/setup.sh"
    done
}

# wait_for COMMAND..: runs the command until it succeeds, for at most DEADLINE_S.
wait_for() {
    local end=$((SECONDS + DEADLINE_S))
    until "$@" > /dev/null 2>&1; do
        if [ $SECONDS -ge $end ]; then
            say "waited $DEADLINE_S s for: $*" >&2
            return 1
        fi
        sleep 0.1
    done
}

# shown PAGE BEGINNING [LINES]: prints the first command on a page that starts with BEGINNING, and the commands after
# it, LINES in all. It reads fenced blocks, and omits the prompts and output of `console` blocks. PAGE is a path from
# the top of the repository.
shown() {
    sed -e ':more' -e '/\\$/ { N; s/\\\n//; b more; }' "$(dirname "${BASH_SOURCE[0]}")/../../$1" |
        awk -v beginning="$2" -v lines="${3:-1}" '
            /^ *```/ { fenced = !fenced; console = /console$/; margin = index($0, "`"); next }
            !fenced { next }
            { $0 = substr($0, margin) }
            console && !sub(/^[a-z0-9]*[#$] /, "") { next }
            (printed || index($0, beginning) == 1) && printed++ < lines
            END { if (!printed) print "echo the page has no such command >&2; false" }'
}

# code_blocks PAGE LANGUAGE: prints the contents of the page's fenced blocks in that language.
code_blocks() {
    awk -v language="$2" '
        /^ *```/ { selected = $1 == "```" language; margin = index($0, "`"); next }
        selected { print substr($0, margin) }' "$(dirname "${BASH_SOURCE[0]}")/../../$1"
}

# Sets `work` to a new folder, which is removed when the script ends.
temp_dir() {
    work=$(mktemp -d)
    exit_command=(true)
    trap '"${exit_command[@]}" || true; rm -rf --one-file-system "$work"' EXIT
}

# at_exit COMMAND..: sets what runs before the folder of temp_dir is removed.
at_exit() { exit_command=("$@"); }

# Sets `port` to the first of 100 free ports, which are the script's until it ends. zk.py describes the locks.
take_ports() {
    local locks=/tmp/zk-tests-ports lock listening
    mkdir -m 1777 $locks 2> /dev/null || true
    for port in {10000..31900..100}; do
        mkdir -m 755 "$locks/$port" 2> /dev/null || true
        exec {lock}< "$locks/$port"
        if flock --nonblock "$lock"; then
            listening=$(seq "$port" $((port + 99)) | xargs printf ':%04X 0*:0000 0A\n')
            grep -qs "$listening" /proc/net/tcp{,6} || return 0
        fi
        exec {lock}<&-
    done
    fail "no block of ports is free"
}

# serves_at PORT: whether the server on loopback takes clients.
serves_at() { timeout 5 bash -c "exec 3<> /dev/tcp/127.0.0.1/$1 && printf srvr >&3 && grep -q '^Mode:' <&3"; }
