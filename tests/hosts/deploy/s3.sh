#!/usr/bin/env bash
# s3.sh - uploads backups to S3 and restores from there, with the commands and files of the manual.
#
# Goal: backups reach the bucket under the unit's sandbox, and restore new hosts. A failed upload is reported, nothing
# in the bucket is ever partial, replaced or deleted, and the secret key stays private. The chart's jobs work too.
# Method: SeaweedFS serves HTTPS to hosts with systemd, on a network without a gateway. zk3 and the
# chart use the current rclone, and the other hosts use Debian's. Docker runs the chart's containers as they are rendered,
# in images that stand in for ours and rclone's.
#   DEBS    directory of zk-agent_*.deb and zkctl_*.deb (target/deb; made by cargo xtask deb)
# Needs root and tests/setup.sh.
set -euo pipefail
top=$(cd "$(dirname "$0")/../../.." && pwd)
# shellcheck source=tests/lib/common.sh
. "$top/tests/lib/common.sh"
debs=${DEBS:-${CARGO_TARGET_DIR:-$top/target}/deb}
programs=$ZKPEER/s3/env/bin helm=$ZKPEER/helm3/env/bin/helm python=$ZKPEER/schemas-venv/bin/python
need "$programs/weed" "$ZKPEER/rclone-debs" "$helm" "$python" openssl
page=docs/guides/back-up-and-restore.md chart_page=docs/guides/run-on-kubernetes.md
example_name=zk-20260706T100101Z-700000003
members='zk1 zk2 zk3'
rclone='rclone --config /etc/credstore/rclone.conf'
drop_ins=/etc/systemd/system/zk-agent-backup.service.d
temp_dir
export HOSTS_DIR=$work/docker HOSTS_ROOT=ssh
# shellcheck source=/dev/null
. "$top/tests/hosts/systemd/hosts.sh"
at_exit hosts_down

on_failure() {
    for host in $members; do try "$host" 'journalctl -n 15 --no-pager -u zk-agent-backup' || true; done
    docker logs --tail 10 s3 || true
}

try() { host_exec "$1" bash -ec "cd /srv; $2" < /dev/null; } # try HOST LINES
on() { # on HOSTS LINES
    local host
    for host in $1; do try "$host" "$2" || fail "$host: $2"; done
}
equal() { [ "$2" = "$3" ] || fail "$1: \"$2\" instead of \"$3\""; } # equal WHAT ACTUAL EXPECTED
uploads() { try admin "$rclone lsf s3:zk-backups/prod" | sort; }
newest_local() { try "$1" 'ls /var/lib/zk-agent-backup' | tail -n 1; }
back_up() { try "$1" 'systemctl reset-failed; systemctl daemon-reload; systemctl start zk-agent-backup'; }

metric() { # metric HOST NAME
    host_exec "$1" python3 - << 'END' | sed -n "s/^zk_agent_$2 //p"
import socket
admin = socket.socket(socket.AF_UNIX)
admin.connect("/run/zk-agent/admin.sock")
admin.sendall(b"GET /metrics HTTP/1.0\r\n\r\n")
print(admin.makefile().read())
END
}

# Prints a file from the manual, whose first line names it.
manual_file() { code_blocks "$page" ini | awk -v name="# $1" '/^# \// { selected = $0 == name } selected'; }

start_s3() {
    local host index=10
    hosts_up
    net=$(host_network zk)
    # Without its gateway, nothing on this network can reach anything else.
    ip address flush dev "br-$(docker network inspect --format '{{slice .Id 0 12}}' zk)"
    for host in admin $members s3.example.net zk-0.zk-headless.default.svc.cluster.local; do
        HOSTS_OPTIONS+=(--add-host "$host:$net.$((index++))")
    done
    HOSTS_OPTIONS+=(--env AWS_EC2_METADATA_DISABLED=true)

    mkdir "$work/s3"
    secret_key=$(openssl rand -hex 20)
    openssl req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=s3 -addext subjectAltName=DNS:s3.example.net \
        -keyout "$work/s3/key.pem" -out "$work/s3/s3.crt" 2> /dev/null
    cat > "$work/s3/users.json" << END
{"identities": [
  {"name": "owner", "credentials": [{"accessKey": "owner", "secretKey": "owner"}], "actions": ["Admin"]},
  {"name": "zk", "credentials": [{"accessKey": "KEY_ID", "secretKey": "$secret_key"}], "actions": ["List", "Read", "Write"]}
]}
END
    manual_file /etc/credstore/rclone.conf | sed "s/SECRET_KEY/$secret_key/" > "$work/rclone.conf"
    docker run -d --name s3 --network zk --ip "$net.14" -v "$programs/weed:/weed:ro" -v "$work/s3:/s3:ro" "$HOSTS_IMAGE" \
        timeout 1800 /weed server -dir=/tmp -ip=127.0.0.1 -master.telemetry=false -master.volumeSizeLimitMB=64 \
        -volume.max=30 -volume.minFreeSpace=0 -s3 -s3.ip.bind=0.0.0.0 -s3.port=443 -s3.port.iceberg=0 \
        -s3.config=/s3/users.json -s3.cert.file=/s3/s3.crt -s3.key.file=/s3/key.pem > /dev/null
}

start_host() { # start_host NAME LAST_BYTE
    host_start "$1" zk "$net.$2"
    host_copy "$debs"/zk-agent_*.deb "$debs"/zkctl_*.deb "$1:/srv"
    # systemd needs a shared mount to pass credentials, and Docker's mounts are private.
    on "$1" 'mount --make-shared /run; dpkg --force-unsafe-io -i ./*.deb > /dev/null 2>&1'
}

define_remote() { # define_remote HOST
    host_copy "$ZKPEER"/rclone-debs/*.deb "$1:/srv/rclone"
    host_copy "$work/s3/s3.crt" "$1:/usr/local/share/ca-certificates"
    on "$1" "dpkg --force-unsafe-io -i rclone/*.deb > /dev/null 2>&1; $(shown "$page" 'install -d -m 700')"
    host_exec "$1" tee /etc/credstore/rclone.conf < "$work/rclone.conf" > /dev/null
}

create_ensemble() {
    local index
    for index in 1 2 3; do start_host "zk$index" "1$index"; done
    on admin "rm -rf zk-tls ~/.config/zkctl; ssh-keyscan -T $DEADLINE_S $members > ~/.ssh/known_hosts 2> /dev/null"
    on "$members" "mkdir -p ~/.ssh; echo '$(try admin 'cat ~/.ssh/id_ed25519.pub')' > ~/.ssh/authorized_keys"
    on admin "zkctl ensemble create $members > /dev/null"
}

members_upload() {
    local host
    say 'Several members share a bucket'
    on admin 'head -c 900000 /dev/urandom > data; zkctl create /app --file data'
    for host in $members; do
        define_remote "$host"
        [ "$host" != zk3 ] || host_copy "$programs/rclone" zk3:/usr/bin
        on "$host" "mkdir -p $drop_ins"
        manual_file "$drop_ins/upload.conf" | host_exec "$host" tee "$drop_ins/upload.conf" > /dev/null
        on "$host" "printf '[Service]\nEnvironment=AWS_EC2_METADATA_DISABLED=true\n' > $drop_ins/test.conf"
        # zk2 uploads in parts, as rclone does with a large backup.
        [ "$host" != zk2 ] || on zk2 "echo Environment=RCLONE_S3_UPLOAD_CUTOFF=0 >> $drop_ins/test.conf"
        on "$host" "$(shown "$page" 'systemctl daemon-reload' 2)"
        [ -n "$(metric "$host" last_backup_timestamp_seconds)" ] || fail "$host has not recorded its backup"
    done
    equal 'the bucket' "$(uploads)" "$(for host in $members; do newest_local "$host"; done | sort -u)"
}

secret_key_is_private() { # secret_key_is_private HOST
    try "$1" 'cat /proc/[0-9]*/{cmdline,environ} 2> /dev/null || true; journalctl; systemctl show zk-agent-backup' > "$work/seen"
    ! grep -aqF "$secret_key" "$work/seen" || fail "$1 shows the secret key"
    on "$1" '! runuser -u zk-agent cat /etc/credstore/rclone.conf 2> /dev/null'
}

# Runs a command that makes the host's backup fail. The host must report that until a backup succeeds.
upload_fails() { # upload_fails HOST ENVIRONMENT COMMAND..
    local uploaded recorded
    uploaded=$(uploads) recorded=$(metric "$1" last_backup_timestamp_seconds)
    on admin 'zkctl set / changed > /dev/null'
    on "$1" "printf '[Service]\nEnvironment=RCLONE_RETRIES=1 RCLONE_LOW_LEVEL_RETRIES=1 $2\n' > $drop_ins/fault.conf"
    "${@:3}"
    on "$1" "rm $drop_ins/fault.conf; systemctl is-failed --quiet zk-agent-backup"
    equal 'the bucket after a failed upload' "$(uploads)" "$uploaded"
    equal 'the time of the last backup' "$(metric "$1" last_backup_timestamp_seconds)" "$recorded"
    equal backup_upload_failed "$(metric "$1" backup_upload_failed)" 1.0
    on "$1" "zk-agent verify /var/lib/zk-agent-backup/$(newest_local "$1") > /dev/null"
    secret_key_is_private "$1"
    back_up "$1" || fail "$1 cannot upload again"
    equal backup_upload_failed "$(metric "$1" backup_upload_failed)" 0.0
}

back_up_fails_with() { # back_up_fails_with HOST PATTERN
    ! back_up "$1" 2> /dev/null || fail "the backup on $1 has succeeded"
    wait_for try "$1" "journalctl -u zk-agent-backup | grep -E '$2'" || fail "$1 has not logged $2"
}

kill_during_upload() { # kill_during_upload HOST
    on "$1" 'systemctl daemon-reload; systemctl start --no-block zk-agent-backup'
    wait_for try "$1" 'journalctl -u zk-agent-backup | grep -E ", [1-9][0-9]?%"' || fail "$1 does not upload"
    secret_key_is_private "$1"
    # shellcheck disable=SC2016
    on "$1" 'kill -KILL $(cat /proc/"$(systemctl show -P MainPID zk-agent-backup)"/task/*/children)'
    wait_for try "$1" 'systemctl is-failed zk-agent-backup' || fail "the backup on $1 has not failed"
}

failures_are_reported() {
    local host
    say 'Failed uploads'
    for host in zk1 zk3; do
        upload_fails "$host" RCLONE_CONFIG_S3_ACCESS_KEY_ID=other back_up_fails_with "$host" Forbidden
        upload_fails "$host" RCLONE_CONFIG_S3_ENDPOINT=https://s3.example.net:1 back_up_fails_with "$host" 'connection refused'
        upload_fails "$host" 'RCLONE_BWLIMIT=10k RCLONE_STATS=1s RCLONE_STATS_LOG_LEVEL=NOTICE' kill_during_upload "$host"
    done
    on zk2 "sed -i.saved /ExecPaths/d $drop_ins/upload.conf"
    back_up_fails_with zk2 'cannot run rclone.*ExecPaths'
    on zk2 "mv $drop_ins/upload.conf{.saved,}"
}

uploads_are_never_displaced() {
    local uploaded outdated
    say 'An outdated member, and a wiped directory'
    on zk2 'systemctl stop zk-agent; rm -r /var/lib/zk-agent-backup/*'
    wait_for try admin 'zkctl set / newer' || fail "the ensemble has no quorum"
    back_up zk1 || fail "zk1 cannot upload"
    uploaded=$(uploads)
    back_up zk2 || fail "the stopped member cannot upload"
    outdated=$(newest_local zk2)
    equal 'the bucket' "$(uploads)" "$(printf '%s\n' "$uploaded" "$outdated" | sort -u)"
    equal 'the newest upload' "$(uploads | tail -n 1)" "$(newest_local zk1)"

    # The stopped member's next backup has the same name.
    on admin "echo kept | $rclone rcat --s3-no-check-bucket s3:zk-backups/prod/$outdated"
    back_up zk2 || fail "the stopped member cannot repeat its backup"
    equal 'the existing object' "$(try admin "$rclone cat s3:zk-backups/prod/$outdated")" kept
}

new_hosts_restore() {
    local host
    say 'A restore on new hosts'
    for host in $members; do docker rm -f -v "$host" > /dev/null; done
    create_ensemble
    on admin "$(shown "$page" '(umask 077; rclone' | sed "s/$example_name/$(uploads | tail -n 1)/")"
    equal 'the mode of the download' "$(try admin 'stat -c %a zk.backup')" 600
    on admin 'head -c -100 zk.backup > partial; ! zkctl ensemble restore partial --yes'
    on admin 'zkctl ensemble restore zk.backup --yes; zkctl get /app | cmp - data'
    equal 'the last write' "$(try admin 'zkctl get /')" newer
    for host in $members; do docker rm -f -v "$host" > /dev/null; done
}

# make_image NAME PROGRAMS [FILE]: an image with only these programs of the administrator's host and their libraries.
make_image() {
    try admin "tar -ch --hard-dereference $2 ${3:-} \$(ldd $2 | grep -o '/lib[^ ]*' | sort -u) 2> /dev/null" |
        docker import --change 'ENV PATH=/usr/local/bin:/usr/bin' - "$1" > /dev/null
}

# render BEGINNING [EDIT]: renders the chart with the values of the manual's command.
render() {
    shown "$chart_page" "$1" | sed -E "s|^helm [a-z]+ zk [^ ]+( --reuse-values)?|$helm template zk $work/chart -n default|; ${2:-}" |
        bash -e > "$work/rendered.yaml"
}

# Runs the containers of a rendered job in order. Claims and Secrets are directories in $work/volumes.
run_job() { # run_job NAME
    "$python" - "$1" "$work" --network zk "${HOSTS_OPTIONS[@]}" << 'END'
import os, subprocess, sys, tempfile, yaml
name, work, *options = sys.argv[1:]
with open(f"{work}/rendered.yaml") as file:
    spec = next(found["spec"] for found in yaml.safe_load_all(file) if found and found["metadata"]["name"] == name)
pod = spec.get("jobTemplate", {"spec": spec})["spec"]["template"]["spec"]
user, group = (pod["securityContext"][key] for key in ("runAsUser", "fsGroup"))
directories = {}
for volume in pod["volumes"]:
    source = volume.get("persistentVolumeClaim", {}).get("claimName") or volume.get("secret", {}).get("secretName")
    directory = directories[volume["name"]] = f"{work}/volumes/{source}" if source else tempfile.mkdtemp(dir=work)
    os.chown(directory, 0, group)
    os.chmod(directory, 0o2770)
for container in pod.get("initContainers", []) + pod["containers"]:
    command = ["docker", "run", "--rm", "--pull=never", "--read-only", "--cap-drop=ALL", f"--user={user}:{group}", *options]
    command += [f"--env={variable['name']}={variable['value']}" for variable in container.get("env", [])]
    for mount in container.get("volumeMounts", []):
        command.append(f"--volume={directories[mount['name']]}:{mount['mountPath']}:{'ro' if mount.get('readOnly') else 'rw'}")
    if subprocess.run([*command, container["image"], *container["command"]]).returncode:
        sys.exit(f"the container {container['name']} has failed")
END
}

chart_jobs() {
    local image uploaded name
    local install='helm install zk packaging/helm/zk-agent     --set restore.remote'
    local upgrade="helm upgrade zk packaging/helm/zk-agent --reuse-values     --set 'backup"
    say "The chart's jobs"
    # In this copy of the chart, the cluster appears to have the Secret.
    cp -R "$top/packaging/helm/zk-agent" "$work/chart"
    sed -i 's/(lookup "v1" "Secret"[^)]*)/true/' "$work/chart/templates/restore.yaml"
    mkdir -p "$work"/volumes/{data-zk-0,zk-rclone}
    install -m 440 -g 1000 "$work/rclone.conf" "$work/volumes/zk-rclone"
    render "$upgrade"
    image=$(grep -om 1 'zk-agent:[0-9][^"]*' "$work/rendered.yaml")
    host_copy "$programs/rclone" admin:/usr/local/bin
    make_image "$image" '/usr/bin/zk-agent /usr/bin/zkctl'
    make_image "$(grep -om 1 'rclone/rclone:[^"]*' "$work/rendered.yaml")" '/usr/bin/sh /usr/bin/cp' \
        '/usr/local/bin/rclone /etc/ssl/certs/ca-certificates.crt'

    render "$install"
    ! run_job zk-restore || fail "a backup that does not exist was restored"
    name=$(uploads | tail -n 1)
    for round in 'from the hosts' 'from the chart'; do
        render "$install" "s/$example_name/$name/"
        run_job zk-restore || fail "the restore $round has failed"
        docker run -d --name zk-0 --network zk --ip "$net.15" --user 1000:1000 -v "$work/volumes/data-zk-0:/data" "$image" \
            zk-agent --config /dev/null -DdataDir=/data -DclientPort=2181 -Dzookeeper.skipACL=yes > /dev/null
        wait_for docker exec zk-0 zkctl health || fail "the restored server does not serve: $(docker logs zk-0 2>&1)"
        docker exec zk-0 zkctl get /app | host_exec admin cmp - /srv/data || fail "the data $round differs"
        # The znode is created in the first round, and must be restored in the second.
        [ "$round" = 'from the chart' ] || docker exec zk-0 zkctl create /chart
        docker exec zk-0 zkctl get /chart || fail "the chart's backup lacks a write"

        uploaded=$(uploads)
        render "$upgrade" s/s3:zk-backups/undefined:zk-backups/
        ! run_job zk-backup || fail "a failed upload has not failed the job"
        render "$upgrade"
        run_job zk-backup || fail "the chart's backup has failed"
        name=$(comm -13 <(echo "$uploaded") <(uploads))
        docker rm -f zk-0 > /dev/null
        rm -r "$work"/volumes/data-zk-0/*
    done
}

start_s3
start_host admin 10
define_remote admin
on admin "ssh-keygen -q -N '' -f ~/.ssh/id_ed25519"
wait_for try admin "RCLONE_CONFIG_S3_ACCESS_KEY_ID=owner RCLONE_CONFIG_S3_SECRET_ACCESS_KEY=owner $rclone mkdir s3:zk-backups" ||
    fail "the S3 server does not serve"
create_ensemble
members_upload
failures_are_reported
uploads_are_never_displaced
new_hosts_restore
chart_jobs
say "uploads and restores work, after $SECONDS s"
