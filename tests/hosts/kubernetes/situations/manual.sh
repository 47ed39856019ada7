# shellcheck shell=bash disable=SC2034,SC2154,SC2329
# A part of drill.sh: the commands of the manual and of the chart's page, as they are written.

chart_page=docs/guides/run-on-kubernetes.md

# as_written PAGE BEGINNING [LINES]: in a folder that stands for a clone, with $space as the current namespace.
as_written() {
    ln -sfn "$top/packaging" "$work/packaging"
    kubectl config view --raw > "$unpacked/$made"
    chmod 600 "$unpacked/$made"
    kubectl --kubeconfig "$unpacked/$made" config set-context --current --namespace "$space"
    (cd "$work" && KUBECONFIG=$unpacked/$made PATH=${zkctl%/*}:$PATH bash -ec "$(shown "$@")") ||
        fault "fails as $1 has it: $2"
}

manual_() {
    as_written "$chart_page" 'helm install' 3
    within 10 has_voters 5 || fault "$(voters) voters instead of 5"
    settles "five after" && write && judge
}

manual_backups_() {
    make_backup_claim
    install && write
    as_written "$chart_page" 'kubectl delete pvc' 2
    settles "an empty zk-2 back after"
    as_written "$chart_page" "helm upgrade zk packaging/helm/zk-agent --reuse-values --set 'backup"
    note_writes
    k create job now --from=cronjob/zk-backup
    k wait --for=condition=Complete --timeout=180s job/now || fault "the CronJob fails"
    judge
    k delete job now && uninstall && k delete pvc -l "$servers"
    as_written "$chart_page" 'helm install zk packaging/helm/zk-agent --set restore'
    settles "restored after" && has_noted_writes
    as_written "$chart_page" '(umask' 4
    [ "$(k exec new-0 -- zkctl ls /drill)" = "$(on 0 ls /drill)" ] || fault "the new ensemble has other znodes"
}

manual_security_() {
    echo ann:one > "$work/users" && echo one > "$work/one"
    as_written "$chart_page" 'kubectl create secret generic zk-auth' 2
    settles "with passwords after"
    "$zkctl" -s "zk.$space:2181" --user ann --password-file "$work/one" whoami | grep ann || fault "ann is not logged in"
    uninstall
    # The page's certificates are for this namespace.
    space=default
    as_written "$chart_page" 'zkctl tls init' 4
    settles "with TLS after"
    "$zkctl" -s zk.default.svc.cluster.local:2281 --ca "$work/zk-tls/ca.pem" --cert "$work/zk-tls/client.pem" ls / ||
        fault "no client by TLS"
    uninstall && k delete secret zk-tls
}
