#!/usr/bin/env bash
# dev.sh - what a C programmer gets: the libraries' packages on a clean root, with a compiler and nothing of this
# tree. Programs are built by pkg-config, by the static library and as C++, and run against the packaged server;
# Debian's own command line for C runs on the drop-in.
# Needs root and the packages of deb.sh; run tests/setup.sh first.
here=$(cd "$(dirname "$0")" && pwd)
. "$here/checks.sh"
. "$packages_top/tests/hosts/systemd/hosts.sh"
began=$SECONDS
root=$work/root
server=
finish() {
    [ -z "$server" ] || kill "$server" 2> /dev/null || true
}
at_exit finish
in_root() { DEBIAN_FRONTEND=noninteractive chroot "$root" "$@"; }
take_ports
address=127.0.0.1:$port

serve() { # the packaged server; its unit is deb.sh's matter
    mkdir "$root/srv/data"
    dpkg-deb -x "$first"/zk-agent_*.deb "$work/agent"
    "$work/agent/usr/bin/zk-agent" "-DdataDir=$root/srv/data" "-DclientPort=$port" \
        -DclientPortAddress=127.0.0.1 > "$work/log" 2>&1 &
    server=$!
}

is_installed() {
    cp /etc/resolv.conf "$root/etc/resolv.conf"
    echo '127.0.0.1 localhost' >> "$root/etc/hosts"
    cp "$first"/libzkclient{1,-dev,-compat}_*.deb "$root/srv"
    cp -r "$packages_top/docs/examples" "$root/srv/examples"
    check "a compiler, pkg-config and Debian's shell for C" in_root sh -c 'apt-get update -q &&
        apt-get -o Acquire::Retries=5 install -q -y --no-install-recommends gcc g++ libc6-dev pkg-config zookeeper-bin'
    check "apt install of the libraries" in_root sh -c 'apt-get install -q -y /srv/libzkclient*.deb'
}

programs_are_built() {
    local name
    for name in lock queue election config registry; do
        check "$name.c by pkg-config" in_root sh -c "cd /srv && cc -std=c99 -Wall -Wextra -Werror \
            \$(pkg-config --cflags zkclient) examples/c/$name.c \$(pkg-config --libs zkclient) -o $name"
        check "... runs" says '^done$' in_root /srv/$name "$address" < /dev/null
        check "$name.cpp" in_root sh -c "cd /srv && c++ -std=c++17 -Wall -Wextra -Werror \
            examples/cpp/$name.cpp \$(pkg-config --cflags --libs zkclient) -o $name-cpp"
        check "... runs" says '^done$' in_root /srv/$name-cpp "$address" < /dev/null
    done
    for name in c/libuv_service.c cpp/service.cpp cpp/test_server.cpp cmake/CMakeLists.txt; do
        check "$name is packaged" says "/examples/$name" in_root dpkg -L libzkclient-dev
    done
    check "lock.c with the static library" in_root sh -c 'cd /srv && cc -std=c99 examples/c/lock.c \
        -l:libzkclient.a $(pkg-config --static --libs-only-other zkclient) -lpthread -ldl -lm -o lock-static'
    check "... runs" says '^done$' in_root /srv/lock-static "$address"
}

# The program connects to port 2181, so it gets a network and a server of its own.
manual_program_runs() {
    local page=docs/reference/client-libraries.md
    code_blocks "$page" c > "$root/srv/program.c"
    check "the manual's program" says '^created /hello/world$' unshare --net --pid --fork sh -ec '
        ip link set lo up
        "$1/agent/usr/bin/zk-agent" "-DdataDir=$1/hello" -DclientPort=2181 &
        chroot "$2" sh -ec "cd /srv; $3"' - "$work" "$root" "$(shown "$page" 'cc program.c' 2)"
}

manual_pages_are_found() {
    local name missing=
    for name in zkclient $(grep ^zkc_ "$packages_top/libzkclient/capi/symbols.txt"); do
        says '/libzkclient\.3' man -M "$root/usr/share/man" -w "$name" || missing+=" $name"
    done
    check "man finds the library and each function${missing:+, but not$missing}" test -z "$missing"
}

# On this machine, with /usr/local and /etc as copies that only these commands see.
is_installed_from_a_clone() {
    mkdir -p "$work"/clone/{upper,work}/{usr/local,etc}
    cp "$packages_top/docs/examples/c/lock.c" "$work/clone/program.c"
    check "the manual's commands for a clone" says '^done$' unshare --mount sh -ec "
        for folder in /usr/local /etc; do
            mount -t overlay -o lowerdir=\$folder,upperdir=$work/clone/upper\$folder,workdir=$work/clone/work\$folder none \$folder
        done
        cd '$packages_top'
        $(shown docs/reference/client-libraries.md 'cargo xtask capi')
        cd '$work/clone'
        $(shown docs/reference/client-libraries.md cc)
        ./a.out $address"
}

the_drop_in_drops_in() {
    local folder
    folder=$(in_root sh -c 'dirname $(dpkg -L libzkclient-compat | grep libzookeeper_mt.so.2$)')
    check "nothing changes by its installation" sh -c \
        "! chroot '$root' ldd /usr/lib/zookeeper/bin/cli_mt | grep zkclient-compat"
    check "Debian's cli_mt takes it where it is told to" sh -c "LD_LIBRARY_PATH=$folder chroot '$root' \
        ldd /usr/lib/zookeeper/bin/cli_mt | grep $folder/libzookeeper_mt.so.2 > /dev/null"
    check "... and runs" in_root sh -c "(for i in \$(seq $DEADLINE_S); do echo create /cli; echo ls /; sleep 1
        if grep -qx '[[:space:]]*cli' /srv/cli; then break; fi; done; echo quit) |
        LD_LIBRARY_PATH=$folder /usr/lib/zookeeper/bin/cli_mt $address > /srv/cli 2>&1; grep -qw cli /srv/cli"
}

build_two deb
root_of_hosts "$root"
is_installed
serve
programs_are_built
manual_program_runs
manual_pages_are_found
is_installed_from_a_clone
the_drop_in_drops_in
echo "dev: $((SECONDS - began)) s, $failures failures"
[ "$failures" = 0 ]
