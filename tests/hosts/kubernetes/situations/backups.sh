# shellcheck shell=bash disable=SC2034,SC2154,SC2329
# A part of drill.sh: backups leave the pods, all volumes are lost, and a new ensemble starts from a backup.

note_writes() { cut -d' ' -f2 "$work/acks" > "$work/before" && on 0 sync /; }
has_noted_writes() {
    local n
    for n in $(members); do [ "$(lacks "$n" "$work/before")" = 0 ] || fault "zk-$n lacks restored znodes"; done
}

make_backup_claim() {
    k create -f - << END
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: zk-backups}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
END
}

# By the CronJob and its claim.
backup_() {
    make_backup_claim
    install --set log.enabled=true,backup.schedule=@yearly,backup.claim=zk-backups && write
    note_writes
    k create job now --from=cronjob/zk-backup
    k wait --for=condition=Complete --timeout=180s job/now || { fault "the CronJob fails" && return; }
    ! k logs job/now | grep warning || fault "the backup has a warning"
    judge
    k delete job now && uninstall
    refuses "may hold newer data" helm -n "$space" install zk "$chart" --set restore.claim=zk-backups
    k delete pvc -l "$servers"
    install --set log.enabled=true,restore.claim=zk-backups
    has_noted_writes
    # The value is still set. A lost volume must not bring the backup back.
    on 0 create /later
    k delete pvc {data,log}-zk-0 --wait=false && k delete pod zk-0
    upgrade || fault "no upgrade after a restore"
    settles "an empty zk-0 back after"
    on 0 stat /later || fault "a write after the restore is LOST"
}

# By standard output and input.
restore_() {
    install && write
    note_writes
    on 0 backup - > "$work/saved" || fault "no backup"
    stop_client
    uninstall && k delete pvc --all
    install --set replicas=1
    k exec -i zk-0 -- zkctl restore --yes - < "$work/saved" || fault "a single server refuses the backup"
    resize 3
    has_noted_writes
}
