# shellcheck shell=bash disable=SC2034,SC2154,SC2329
# A part of drill.sh: changes of replicas. The volumes of removed pods stay, and are used again.

sizes() { # sizes FIRST NEXT..
    install --set replicas="$1" && write && watch_leaders
    resize "${@:2}"
    judge
}
grow_() { sizes 3 5; }
shrink_() { sizes 5 3; }
one_by_one_() { sizes 3 4 5 4 3; }
one_to_three_() { sizes 1 3; }
three_one_three_() { sizes 3 1 3; }
leaps_() { sizes 1 5 1 4 1; }

rollback_() {
    install --set replicas=1 && write && watch_leaders
    resize 3
    helm -n "$space" rollback zk 1 || fault "helm rollback fails"
    settles "back to 1"
    has_voters 1 || fault "$(voters) voters after the rollback to 1"
    # The rollback of a shrink brings the removed servers back on their old volumes.
    helm -n "$space" rollback zk 2 || fault "the second helm rollback fails"
    settles "back to 3"
    # No hook waits here, and the kubelet updates the running pod's ConfigMap only every 60 to 90 seconds.
    within 150 has_voters 3 || fault "$(voters) voters after the rollback to 3"
    judge
}

# kubectl scale changes no member: more pods do not start, and too few wait.
scale_() {
    install && write && watch_leaders
    k scale sts zk --replicas=5
    is_refused() { k logs zk-4 | grep 'change replicas using helm upgrade'; }
    within 90 is_refused || fault "zk-4 does not name the remedy"
    has_voters 3 || fault "$(voters) voters"
    k scale sts zk --replicas=1
    k wait --for=delete pod/zk-{1,2} --timeout=120s
    waits() { [ -z "$(mode 0)" ]; }
    within 30 waits || fault "one of three serves"
    k scale sts zk --replicas=3
    settles "back after"
    judge any
}

# The namespace has volumes for three, so five never start. Later the operator tries again, and gives up.
no_room_() {
    k create quota volumes --hard=persistentvolumeclaims=3
    helm -n "$space" install zk "$chart" --set replicas=5 || broken "helm install"
    within 120 on 2 health --alive || broken "zk-2 does not start"
    upgrade --set replicas=3 || fault "helm fails for 3 servers"
    settles "three ready after" || return
    write && watch_leaders
    ! upgrade --set replicas=5 --timeout 100s || fault "helm reports five servers"
    note "$(voters) voters meanwhile"
    helm -n "$space" rollback zk || fault "helm rollback fails"
    has_voters 3 || fault "$(voters) voters after the rollback"
    judge
}

# A predictable failure is refused before the hooks. Any other leaves the ConfigMap, and a retry converges.
failed_upgrade_() {
    local original
    list_uid() { k get configmap zk-servers -o 'jsonpath={.metadata.uid}'; }
    install && write
    original=$(list_uid)
    refuses "keep data.size=8Gi" upgrade --set replicas=1,data.size=20Gi
    upgrade || fault "an upgrade without changes fails"
    k create quota lists --hard=configmaps=0
    k wait --for='jsonpath={.status.used.configmaps}' quota/lists || broken "the quota does not apply"
    refuses "exceeded quota" upgrade --set replicas=1
    k delete quota lists
    [ "$(list_uid)" = "$original" ] || fault "the ConfigMap was deleted"
    # The API server rejects this annotation only after the hooks have run.
    refuses "not valid" upgrade --set 'replicas=1,service.annotations.not valid=a'
    list_uid || fault "the ConfigMap is missing after a failed upgrade"
    resize 1
    judge
}
