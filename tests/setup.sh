#!/usr/bin/env bash
# setup.sh [PART] - installs what the tests need: Debian's packages, and the rest below $ZKPEER (/opt/zkpeer).
#   apache      the jars of pom.xml in zookeeper/
#   kafka       that, and Kafka
#   older       apache, the older ZooKeeper releases in zk-older/, and ZooKeeper 3.9 with all its jars in zk39/
#   gate        apache, and what the gate needs
#   comparison  what faults/chaos/compare.sh needs
#   release     what building and testing a release for x86-64 and arm64 needs
#   none        everything but `release` and the cluster, which `setup.sh kubernetes` installs
# It installs only what is missing or has changed, and expects the languages that tests/README.md lists.
# It needs root, except for the first three parts if ZKPEER is writable.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/lib/common.sh
. "$here/lib/common.sh"
ZKPEER=$(realpath -m "$ZKPEER")
umask 022
# A version manager reads .python-version only inside the repository.
python=$(cd "$here" && python3 -c 'import sys; print(sys.executable)')

# retry COMMAND..: for downloads. The command is a job, because `set -e` has no effect inside a condition.
retry() {
    local pause_s
    for pause_s in 0 5 20; do
        sleep $pause_s
        "$@" &
        if wait $!; then return; fi
    done
    fail "$*"
}

apt_install() (
    # The packages' own daemons must not start.
    policy=/usr/sbin/policy-rc.d
    if [ ! -e $policy ]; then
        printf '#!/bin/sh\nexit 101\n' | as_root install /dev/stdin $policy
        trap 'as_root rm -f /usr/sbin/policy-rc.d' EXIT
    fi
    as_root apt-get update -q
    as_root env DEBIAN_FRONTEND=noninteractive \
        apt-get -o DPkg::Lock::Timeout=300 install -q -y --no-install-recommends "$@"
)

languages() { # languages PROGRAM..
    local name
    for name in "$@"; do
        type -P "$name" > /dev/null || fail "$name is missing; install the languages that tests/README.md lists"
    done
}

# packages PACKAGE..: PROGRAM=PACKAGE is satisfied by that program, wherever it comes from.
packages() {
    local missing=() name
    for name in "$@"; do
        case $name in
        *=*) command -v "${name%=*}" > /dev/null || missing+=("${name#*=}") ;;
        *) has_package "$name" || missing+=("$name") ;;
        esac
    done
    [ ${#missing[@]} = 0 ] || retry apt_install "${missing[@]}"
}

# folder NAME FUNCTION [ARGUMENT..]: the function fills $ZKPEER/NAME. It does so again when it has changed, or an
# argument has, or a file that an argument names.
folder() (
    began=$SECONDS
    inputs=$({
        declare -f "$2"
        for word in "${@:3}"; do if [ -f "$word" ]; then cat "$word"; else echo "$word"; fi; done
    } | sha256sum)
    mkdir -p "$ZKPEER/$1"
    cd "$ZKPEER/$1"
    exec {lock}< .
    flock "$lock"
    [ "$(cat .inputs 2> /dev/null)" != "$inputs" ] || exit 0
    retry afresh "${@:2}"
    echo "$inputs" > .inputs
    say "$1: $((SECONDS - began)) s"
)

afresh() (
    find . -xdev -mindepth 1 -delete
    temp_dir
    "$@"
)

jars() { # jars POM
    mvn --quiet --batch-mode --strict-checksums -f "$1" -DexcludeTransitive -DoutputDirectory="$PWD" \
        org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy-dependencies
    # A class data archive halves the start time of Apache's servers. An ensemble of one creates it.
    take_ports
    printf '%s\n' "dataDir=$work" tickTime=500 initLimit=10 syncLimit=5 standaloneEnabled=false \
        "server.1=127.0.0.1:$((port + 1)):$((port + 2));127.0.0.1:$port" > "$work/zoo.cfg"
    echo 1 > "$work/myid"
    java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:ArchiveClassesAtExit="$work/classes.jsa" \
        -Dzookeeper.admin.enableServer=false -cp "$PWD/*" \
        org.apache.zookeeper.server.quorum.QuorumPeerMain "$work/zoo.cfg" > "$work/log" 2>&1 &
    local serves=true
    wait_for serves_at "$port" || serves=false
    kill $! || true
    wait $! || true
    $serves || fail "Apache's server does not start: $(tail "$work/log")"
    mv -f "$work/classes.jsa" "$PWD.jsa"
}

go_program() { # go_program FILE..: the sources, go.mod and go.sum
    cp "$@" .
    go build -buildvcs=false .
}

# An application with the dependencies that its release names.
application() { # application POM
    mvn --quiet --batch-mode --strict-checksums -f "$1" -DoutputDirectory="$PWD" \
        org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy-dependencies
}

# Apache's older servers, a folder for each. They run with the libraries of zookeeper/.
older_jars() { # older_jars RELEASE..
    local release name names
    for release in "$@"; do
        names=(zookeeper)
        [[ $release == 3.4.* ]] || names+=(zookeeper-jute)
        for name in "${names[@]}"; do
            mvn --quiet --batch-mode --strict-checksums -DoutputDirectory="$PWD/$release" \
                -Dartifact="org.apache.zookeeper:$name:$release" org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy
        done
    done
}

# An older server and its libraries in one directory, for scripts that take a directory as the class path.
with_libraries() { # with_libraries RELEASE POM: the POM is an argument so that a change to it refreshes the copy
    cp "$ZKPEER"/zookeeper/*.jar .
    rm zookeeper-*.jar
    cp "$ZKPEER/zk-older/$1"/*.jar .
}

# Apache's C client and zkpython, from Debian's source package.
c_source() {
    echo 'deb-src http://deb.debian.org/debian bookworm main' > "$work/sources.list"
    mkdir -p "$work/lists/partial"
    source=(-q -o "Dir::Etc::sourcelist=$work/sources.list" -o Dir::Etc::sourceparts=-
        -o "Dir::State::lists=$work/lists" -o APT::Sandbox::User=root)
    apt-get "${source[@]}" update
    (cd "$work" && apt-get "${source[@]}" --download-only source zookeeper)
    tar -C "$work" -xf "$work"/zookeeper_*.orig.tar.[gx]z
    mv "$work"/apache-zookeeper-*/zookeeper-client/zookeeper-client-c client
    mv "$work"/apache-zookeeper-*/zookeeper-contrib/zookeeper-contrib-zkpython zkpython
    chmod -R a+rX .
}

venv() { # venv PYTHON REQUIREMENTS: the file names every dependency too
    "$1" -m venv --without-pip .
    "$1" -m pip --python "$PWD/bin/python" install --quiet --no-compile --no-deps -r "$2"
    cp "$2" requirements.txt
}

# Debian has neither helm nor Kubernetes.
conda_forge() {
    type -P micromamba > /dev/null || fail "micromamba is missing; install it, for the programs of conda-forge"
    micromamba create --quiet --yes --prefix "$PWD/env" --override-channels --channel conda-forge "$@"
}

# The date pins the versions of the dependencies.
npm_install() { npm install --prefix . --before 2026-12-26 --no-audit --no-fund --loglevel=error "$@"; }

# One of the two clients is C++ on Apache's C client, and is built here.
node_clients() { # node_clients PACKAGE_JSON HEADER
    cp "$1" .
    # Its configure would find the headers of SASL, and its binding is not linked with that library.
    CXXFLAGS="-include $2" with_sasl=no npm_install --no-package-lock
    node -e 'require("zookeeper"), require("node-zookeeper-client")'
}

debs() { apt-get update -q && apt-get -o APT::Sandbox::User=root download -q "$@"; }

# The root file system of a host with systemd. debootstrap's mounts end with its namespace.
host_root() { # host_root SUITE PACKAGES
    local bootstrap=(unshare --mount debootstrap --variant=minbase
        --include="systemd,systemd-sysv,dbus,iproute2,python3,$2" "$1" "$work/root")
    if ! "${bootstrap[@]}" ${HOSTS_MIRROR:+"$HOSTS_MIRROR"} > "$work/log" 2>&1; then
        # Debian moves a release to its archive after the end of support.
        rm -rf "${work:?}/root"
        "${bootstrap[@]}" http://archive.debian.org/debian >> "$work/log" 2>&1 || fail "$(tail -n 20 "$work/log")"
    fi
    rm -f "$work/root"/var/cache/apt/archives/*.deb
    : > "$work/root/etc/machine-id"
    tar -C "$work/root" -cf root.tar .
}

# Downloads packages for the host in root-SUITE, with the dependencies that it lacks.
host_debs() { # host_debs SUITE PACKAGE..
    tar -C "$work" -xf "$ZKPEER/root-$1/root.tar"
    cp /etc/hosts /etc/resolv.conf "$work/etc/"
    chroot "$work" apt-get -qq -o APT::Sandbox::User=root -o Acquire::Languages=none update
    chroot "$work" apt-get -qq -o APT::Sandbox::User=root --download-only --no-install-recommends install "${@:2}"
    mv "$work"/var/cache/apt/archives/*.deb .
}

apache() {
    languages java mvn
    folder zookeeper jars "$here/pom.xml"
}

kafka() {
    apache
    folder kafka application "$here/clients/applications/kafka.xml"
}

older() {
    apache
    local latest_39=3.9.7
    folder zk-older older_jars 3.4.14 3.5.10 3.6.4 3.7.1 3.8.0 3.8.6 $latest_39
    folder zk39 with_libraries $latest_39 "$here/pom.xml"
}

helm3() { folder helm3 conda_forge kubernetes-helm=3.19.0; }

# The oldest and the newest apt, and dnf.
installation_roots() {
    folder root-bullseye host_root bullseye locales
    folder root-trixie host_root trixie locales
    folder root-rpm host_root bookworm rpm,dnf,python3-dnf
}

gate() {
    apache
    languages node npm gofmt cmake
    packages iproute2 util-linux mount e2fsprogs systemd unzip openssl python3 gcc g++ make binutils pkg-config \
        abigail-tools dpkg-dev zookeeper libzookeeper-java zookeeper-bin libzookeeper-mt-dev libzookeeper-st2
    folder c-source c_source
    folder site-venv venv "$python" "$here/../packaging/site/requirements.txt"
    folder schemas-venv venv "$python" "$here/hosts/schemas-requirements.txt"
    helm3
}

kubernetes() {
    packages containerd=containerd runc=runc containernetworking-plugins iptables conntrack iproute2 openssl gcc \
        libc6-dev python3-kazoo python3-pure-sasl
    folder kubernetes conda_forge kubernetes-{server,node,client}=1.34.3 kubernetes-helm=4.2.0 etcd=3.4.16 coredns=1.8.4
}

comparison() {
    languages javac go
    packages iproute2 nftables util-linux mount e2fsprogs gcc libkrb5-dev
    apache
    folder porcupine go_program "$here"/faults/chaos/porcupine/{main.go,go.mod,go.sum}
    folder kazoo-venv venv "$python" "$here/clients/kazoo-requirements.txt"
}

release_toolchain() { "$1" "$PWD/env"; } # release_toolchain INSTALLER

release() {
    packages gcc libc6-dev git make pkg-config python3 debhelper dpkg-dev rpm cpio debugedit \
        elfutils apt-utils createrepo-c gnupg binutils-aarch64-linux-gnu qemu-user skopeo docker-registry apache2-utils \
        curl openssl iproute2 debootstrap
    helm3
    installation_roots
    folder toolchain release_toolchain "$here/../packaging/toolchain.sh"
    folder glibc-2.34 conda_forge sysroot_linux-{64,aarch64}=2.34
    folder actionlint conda_forge actionlint=1.7.12
    folder schemas-venv venv "$python" "$here/hosts/schemas-requirements.txt"
}

everything() {
    gate
    local clients=(golang-github-samuel-go-zookeeper-dev python3-dev zsh fish
        krb5-kdc krb5-admin-server krb5-user libkrb5-dev libssl-dev libsasl2-dev libsasl2-modules libuv1-dev)
    local faults=(btrfs-progs nftables strace util-linux-extra valgrind)
    local packaging=(debhelper lintian rpm rpmlint cpio debugedit elfutils apt-utils createrepo-c gnupg squashfs-tools)
    local hosts=(docker.io docker-compose debootstrap systemd-container ansible cloud-init prometheus)
    local console=(chromium chromium-driver libnss3-tools fontconfig fonts-noto-cjk)
    packages "${clients[@]}" "${faults[@]}" "${packaging[@]}" "${hosts[@]}" "${console[@]}"
    comparison
    older
    for name in kafka solr hbase; do folder $name application "$here/clients/applications/$name.xml"; done
    folder clickhouse-venv venv "$python" "$here/clients/applications/clickhouse-requirements.txt"
    folder clickhouse-engine-venv venv "$python" "$here/clients/applications/clickhouse-engine-requirements.txt"
    folder examples-venv venv "$python" "$here/../docs/examples/python/requirements.txt"
    folder ansible-venv venv "$python" "$here/hosts/deploy/ansible-requirements.txt"
    folder root-bookworm host_root bookworm locales
    installation_roots
    for name in bullseye bookworm trixie; do folder needrestart-$name host_debs $name needrestart; done
    packages qemu-system-x86 xfsprogs
    folder kernel-trixie host_debs trixie linux-image-cloud-amd64
    folder root-ssh host_root bookworm openssh-server,openssh-client
    # What Debian's zookeeper runs on, without the desktop that default-jre brings.
    folder root-java host_root bookworm adduser,lsb-base,ca-certificates-java,openjdk-17-jre-headless,libzookeeper-java
    folder s3 conda_forge seaweedfs=4.18 rclone=1.73.3
    folder rclone-debs host_debs ssh rclone ca-certificates
    folder zk38-debs debs zookeeper zookeeperd
    folder ava npm_install --ignore-scripts ava@6.4.1
    folder node node_clients "$here"/clients/node/{package.json,node26.h}
}

case $* in
apache | kafka | older | gate | comparison | release | kubernetes) "$1" ;;
'') everything ;;
*) fail "usage: tests/setup.sh [apache|kafka|older|gate|comparison|release|kubernetes]" ;;
esac
