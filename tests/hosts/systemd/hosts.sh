# hosts.sh - hosts with systemd as PID 1, in containers of a dockerd of our own. To be sourced by
# bash scripts; needs root. Nothing outlives hosts_down but the image, which the next run reuses.
#
#   hosts_up                      starts dockerd, makes or reuses the image
#   hosts_add SUITE PACKAGE..     has the hosts that are started from then on have more packages
#   host_network NAME             a network of its own for several hosts; says its first three bytes
#   host_start NAME [NETWORK [ADDRESS]]
#                                 boots a host; without a network it has loopback only. Returns
#                                 once systemd is up; fails when a unit of the image has failed
#   host_exec NAME COMMAND..      runs a command there as root, with its exit code; stdin is passed
#   host_copy FILE.. NAME:DIR     copies into it, keeping modes
#   host_address NAME             its IPv4 address on its network
#   host_stop NAME                powers it off and removes it with all it holds
#   hosts_down                    removes all hosts and networks and ends dockerd
#
#   HOSTS_DIR       dockerd's folder, one for each script that runs at the same time
#                   (CARGO_TARGET_DIR or target, then hosts/docker)
#   HOSTS_ROOT      which root file system of tests/setup.sh: bookworm (the default), trixie, rpm, ssh or java
#   HOSTS_OPTIONS   more options for docker run, an array
#   HOSTS_IMAGE     an image to boot instead
hosts_top=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
. "$hosts_top/tests/lib/common.sh"
HOSTS_DIR=${HOSTS_DIR:-${CARGO_TARGET_DIR:-$hosts_top/target}/hosts/docker}
HOSTS_ROOT=${HOSTS_ROOT:-bookworm}
[ -v HOSTS_OPTIONS ] || HOSTS_OPTIONS=()
HOSTS_MIRROR=${HOSTS_MIRROR:-http://deb.debian.org/debian}
export DOCKER_HOST=unix://$HOSTS_DIR/docker.sock

hosts_daemon() {
    need docker.io iproute2
    mkdir -p "$HOSTS_DIR"
    # What a killed script has left: its hosts are known to dockerd and go below.
    docker info > /dev/null 2>&1 && return
    rm -f "$HOSTS_DIR/pid" "$HOSTS_DIR/docker.sock"
    dockerd --data-root "$HOSTS_DIR/data" --exec-root "$HOSTS_DIR/exec" -H "$DOCKER_HOST" \
        --pidfile "$HOSTS_DIR/pid" --iptables=false --ip6tables=false --bridge=none \
        > "$HOSTS_DIR/log" 2>&1 &
    if ! DEADLINE_S=180 wait_for docker info; then
        tail -20 "$HOSTS_DIR/log" >&2
        return 1
    fi
}

hosts_tar() { echo "$ZKPEER/root-$HOSTS_ROOT/root.tar"; }

# The name of the image is what it was made from: a new archive makes another image.
hosts_image() {
    need "$(hosts_tar)"
    HOSTS_IMAGE=zk-host:$HOSTS_ROOT-$(stat -c %Y "$(hosts_tar)")
    docker image inspect "$HOSTS_IMAGE" > /dev/null 2>&1 && return
    docker import "$(hosts_tar)" "$HOSTS_IMAGE" > /dev/null
}

# As an image that is kept beside the one it is made from. dockerd has no network but that of this machine.
hosts_add() { # hosts_add SUITE PACKAGE..
    local suite=$1 to
    to=$HOSTS_IMAGE-$(printf '%s' "$*" | sha256sum | cut -c1-12)
    shift
    if ! docker image inspect "$to" > /dev/null 2>&1; then
        docker run --name hosts-add --network host "$HOSTS_IMAGE" sh -c "
            echo 'deb $HOSTS_MIRROR $suite main' > /etc/apt/sources.list.d/more.list &&
            apt-get update -q && DEBIAN_FRONTEND=noninteractive \
                apt-get -o Acquire::Retries=5 install -q -y --no-install-recommends -t $suite $* &&
            apt-get clean && rm -r /var/lib/apt/lists/* && : > /etc/machine-id" \
            > "$HOSTS_DIR/apt.log" 2>&1 &&
            docker commit hosts-add "$to" > /dev/null && docker rm hosts-add > /dev/null || {
            tail -20 "$HOSTS_DIR/apt.log" >&2
            return 1
        }
    fi
    HOSTS_IMAGE=$to
}

hosts_clear() {
    local all
    all=$(docker ps -aq) && [ -z "$all" ] || docker rm -f -v $all > /dev/null
    docker network prune -f > /dev/null
}

hosts_up() {
    hosts_daemon && hosts_clear && { [ -n "${HOSTS_IMAGE:-}" ] || hosts_image; }
}

# Others on this machine make such networks too, at the same time perhaps, and may have left a bridge
# behind: one that nobody else has an address of is taken.
host_network() {
    local try i
    for try in $(seq 50); do
        i=$((RANDOM % 256))
        [ "$(hosts_having "10.213.$i.1/")" = 0 ] || continue
        docker network create --subnet "10.213.$i.0/24" "$1" > /dev/null 2>&1 || continue
        if [ "$(hosts_having "10.213.$i.1/")" = 1 ]; then
            echo "10.213.$i"
            return
        fi
        docker network rm "$1" > /dev/null
    done
    echo "hosts: no network is free" >&2
    return 1
}

hosts_having() { ip -o -4 address | grep -cF " $1" || true; }

# The argument after systemd is for 256 and newer, which boot with version 1 of control groups only on request;
# older ones know it not and do not mind.
# The cgroup namespace must match the mounted /sys/fs/cgroup. Docker defaults to the host's only under cgroup v1.
host_start() { # host_start NAME [NETWORK [ADDRESS]]
    local name=$1 network=${2:-none} address=${3:-}
    docker run -d --name "$name" --hostname "$name" --network "$network" ${address:+--ip "$address"} \
        --cap-add ALL --cap-drop SYS_RESOURCE --cap-drop SYS_MODULE \
        --security-opt seccomp=unconfined --security-opt apparmor=unconfined \
        --tmpfs /run --tmpfs /run/lock --tmpfs /tmp \
        --cgroupns=host -v /sys/fs/cgroup:/sys/fs/cgroup:rw --stop-signal SIGRTMIN+3 "${HOSTS_OPTIONS[@]}" \
        "$HOSTS_IMAGE" /lib/systemd/systemd SYSTEMD_CGROUP_ENABLE_LEGACY_FORCE=1 > /dev/null || return 1
    local state
    DEADLINE_S=180 wait_for host_is_up "$name"
    state=$(docker exec "$name" systemctl is-system-running)
    if [ "$state" != running ]; then
        echo "hosts: $name is $state" >&2
        docker exec "$name" systemctl --failed --no-legend >&2
        return 1
    fi
}

host_is_up() {
    case $(docker exec "$1" systemctl is-system-running 2> /dev/null) in
        running | degraded) ;;
        *) return 1 ;;
    esac
}

host_exec() {
    local name=$1
    shift
    docker exec -i "$name" "$@"
}

# As a tar and not by docker cp, which keeps our user's numbers and follows no link.
host_copy() { # host_copy FILE.. NAME:DIR
    local to=${*: -1} file
    for file in "${@:1:$#-1}"; do
        tar -C "$(dirname "$file")" --owner=0 --group=0 -ch "$(basename "$file")" |
            docker exec -i "${to%%:*}" sh -c "mkdir -p '${to#*:}' && tar -C '${to#*:}' -x" || return 1
    done
}

host_address() {
    docker inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' "$1"
}

host_stop() {
    docker stop -t 30 "$1" > /dev/null
    docker rm -f -v "$1" > /dev/null
}

hosts_down() {
    [ -e "$HOSTS_DIR/pid" ] || return 0
    hosts_clear
    local pid
    pid=$(cat "$HOSTS_DIR/pid")
    kill "$pid" 2> /dev/null
    wait_for sh -c "! kill -0 $pid" || return 1
    # dockerd leaves this mount behind if a container has used the host network, as in hosts_add.
    if mountpoint -q "$HOSTS_DIR/exec/netns/default"; then umount "$HOSTS_DIR/exec/netns/default"; fi
}
