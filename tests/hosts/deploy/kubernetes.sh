#!/usr/bin/env bash
# The Helm chart and the plain manifests, without a cluster.
#
# Goal: the chart renders with the values of all its switches, everything it renders is what the API
# takes, the plain manifests are what the chart renders, and the names of pods, of the list of servers
# and of the services fit together.
# Method: helm 3 (the drill on a cluster has helm 4), the API's JSON schemas (from the Python
# package kubernetes-validate, strict: an unknown field fails) and a look at the documents.
#   --write   makes packaging/kubernetes/zk-agent.yaml and the chart's copy of rules.yml anew
# Needs tests/setup.sh gate.
set -euo pipefail
. "$(dirname "$0")/../../lib/common.sh"
top=$(cd "$(dirname "$0")/../../.." && pwd)
chart=$top/packaging/helm/zk-agent plain=$top/packaging/kubernetes/zk-agent.yaml
# Two releases of the API: the oldest that the chart allows among those that still have a schema, and a new one.
versions="1.25.4 1.33.0"

temp_dir
helm=$ZKPEER/helm3/env/bin/helm venv=$ZKPEER/schemas-venv
need "$helm" "$venv/bin/kubernetes-validate"
say "$("$helm" version --short)"

"$helm" lint --strict --quiet "$chart" || fail "helm lint"
rendered=()
render() { # render NAME [VALUES..]
    "$helm" template zk "$chart" --namespace default "${@:2}" > "$work/$1.yaml" || fail "$1 does not render"
    rendered+=("$work/$1.yaml")
}
render usual
render large --set replicas=5,log.enabled=true,log.storageClass=fast,data.storageClass=slow,spread=DoNotSchedule \
    --set 'imagePullSecrets[0].name=pull,serviceAccountName=zk,nodeSelector.disk=ssd,podAnnotations.a=b' \
    --set 'tolerations[0].key=zk,tolerations[0].operator=Exists,networkPolicy.clients.zk-client=yes'
render watched --set metrics.enabled=true,metrics.port=7001
render unwatched --set metrics.enabled=true --set-json 'metrics.from=[]'
render open --set networkPolicy.enabled=false,image.tag=7,image.repository=registry.example/zk
render secure --set tls.secret=zk-tls,tls.plain=false,tls.quorum=only
render clients --set 'tls.secret=zk-tls,tls.plain=true,tls.port=3181,tls.certificate=$(POD_NAME).pem,log.enabled=true'
render servers --set tls.secret=zk-tls,tls.port=0,tls.quorum=dial
render uploads --set backup.schedule=@daily,backup.remote=s3:zk,rclone.secret=rclone
render single --set replicas=1
render extras --values - << 'END'
config: {a: 0.5, b: 10000000, c: x y}
auth: {secret: users, quorumSecret: servers}
backup: {schedule: "17 * * * *", claim: backups}
networkPolicy: {from: [{namespaceSelector: {}}]}
service: {type: NodePort, annotations: {a: b}}
extraEnv: [{name: A, value: "b: c"}]
extraVolumes: [{name: more, secret: {secretName: more}}]
extraVolumeMounts: [{name: more, mountPath: /more}]
assignedUser: true
securityContext: {readOnlyRootFilesystem: false}
zoneSpread: DoNotSchedule
priorityClassName: high
podLabels: {team: a, app.kubernetes.io/name: other}
affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: rack}]}}
END
# The Prometheus operator's kinds have no schema here.
"$helm" template zk "$chart" --set metrics.enabled=true,metrics.serviceMonitor=true,metrics.rules=true \
    --set metrics.labels.release=prometheus > "$work/operator.yaml"
# A chart can read only its own files.
[ "${1-}" != --write ] || cp "$top/packaging/monitoring/rules.yml" "$chart"
cmp "$top/packaging/monitoring/rules.yml" "$chart/rules.yml" || fail "the chart's rules are stale; run $0 --write"

while read -r values text; do
    ! "$helm" template zk "$chart" --set "$values" > "$work/refused" 2>&1 || fail "$values is taken"
    grep -qF "$text" "$work/refused" || fail "$values: $(cat "$work/refused")"
done << 'END'
tls.secret=zk-tls tls.plain is not set
tls.secret=zk-tls,tls.plain=true,tls.quorum=yes neither accept nor dial nor only
tls.enabled=true tls would stay off
tls.secret=zk-tls,tls.qourum=only did you mean tls.quorum
auth.secrets=users secrets
tsl.secret=zk-tls did you mean tls.secret
authentication.secret=users did you mean auth.secret
networkpolicy.clients.app=kafka did you mean networkPolicy.clients
replicas=three replicas
tls.quorum=only without tls.secret
tls.plain=false no port with TLS
backup.schedule=@daily backup.claim
restore.path=a without restore.claim
restore.claim=backups no such claim
backup.remote=s3:zk,rclone.secret=rclone give backup.schedule
backup.schedule=@daily,backup.remote=s3:zk give rclone.secret
backup.schedule=@daily,backup.claim=backups,backup.remtoe=s3:zk,rclone.secret=rclone no backup would be copied
backup.schedule=@daily,backup.remote=s3://zk,rclone.secret=rclone need NAME:BUCKET/PATH
backup.schedule=@daily,backup.remote=s3:zk,rclone.secret=rclone,restor.remote=s3:zk did you mean restore.remote
restore.remote=s3:zk,rclone.secret=rclone the name of a backup
restore.remote=s3:zk,restore.claim=backups,rclone.secret=rclone remove restore.claim
restore.remote=s3:zk/zk-20260706T100101Z-1,rclone.secret=rclone no such Secret
podLabels.a=b+c not a valid label
jobPodLabels.a=false not a valid label
resources.requests.memory=1025Mi exceeds the limit
extraEnv[0].name=ZOO_SERVERS the chart decides
END

# helm template does not print the notes, so a copy of the chart renders them as a manifest.
cp -r "$chart" "$work/with-notes"
echo 'notes: {{ include "zk-agent/templates/NOTES.txt" . | toJson }}' > "$work/with-notes/templates/notes.yaml"
while IFS='|' read -r values warning; do
    notes=$("$helm" template zk "$work/with-notes" --show-only templates/notes.yaml --values - <<< "$values") ||
        fail "$values is refused"
    if [ -n "$warning" ]; then [[ $notes == *WARNING*"$warning"* ]]; else [[ $notes != *WARNING* ]]; fi ||
        fail "$values: $notes"
done << 'END'
{}|
metrics: {enabled: "true"}|
{x-size: &size {memory: 2Gi}, resources: {requests: *size, limits: *size}}|
fullnameOverride: other|use ensembleName
ensembleName: other|ensembleName has no effect
replicaCount: 5|replicaCount has no effect
tls: {enabled: true, secret: zk-tls, plain: true}|tls.enabled has no effect
auth: {client: {enabled: false}}|auth.client has no effect
log: {enabled: "false"}|counts as true
tls: {secret: zk-tls, plain: false}|
{tls: {secret: zk-tls, plain: false}, networkPolicy: {enabled: false}}|
{tls: {secret: zk-tls, plain: false, clientAuth: want}, networkPolicy: {enabled: false}}|port 2181 stays open
{tls: {secret: zk-tls, plain: false}, networkPolicy: {enabled: false}, config: {enforce.auth.enabled: false}}|port 2181 stays open
terminationGracePeriod: 30|raise terminationGracePeriod
handOver: 2m|raise terminationGracePeriod
handOver: 1000000|raise terminationGracePeriod
image: {tag: 1.10}|read as the number 1.1;
image: {tag: "1.10"}|
maxUnavailable: 2|give 1 at most
{maxUnavailable: 50%, replicas: 5}|give 2 at most
metrics: {serviceMonitor: true}|metrics.enabled
END

# An upgrade keeps the admin socket where it is. In a copy of the chart, a file stands in for the cluster.
cp -r "$chart" "$work/upgraded"
sed -i 's/(lookup "apps\/v1" "StatefulSet"[^)]*))/(.Files.Get "running.yaml" | fromYaml)/' "$work/upgraded/templates/_helpers.tpl"
while read -r before after directory; do
    "$helm" template zk "$chart" --set "$before" --show-only templates/statefulset.yaml > "$work/upgraded/running.yaml"
    [[ $("$helm" template zk "$work/upgraded" --set "$after") == *"ZKCTL_ADMIN, value: $directory/admin.sock"* ]] ||
        fail "from $before to $after, the admin socket is not in $directory"
done << 'END'
runVolume=true replicas=3 /run/zk-agent
runVolume=false replicas=3 /dev/shm
runVolume=true runVolume=false /dev/shm
END

"$venv/bin/python" - "$work" "$plain" "${1-}" << 'END'
import re, sys, yaml
work, plain, mode = sys.argv[1], sys.argv[2], sys.argv[3]

def load(path):
    with open(path) as file:
        return {(d["kind"], d["metadata"]["name"]): d for d in yaml.load_all(file, yaml.CSafeLoader) if d}

def bare(documents):
    """Without what names helm, or needs it."""
    documents = {key: value for key, value in documents.items() if key[0] not in ("Job", "Pod")}
    del documents[("ConfigMap", "zk-servers-trial")]
    del documents[("ConfigMap", "zk-servers")]["metadata"]["annotations"]
    for document in documents.values():
        labels = document["metadata"]["labels"]
        for label in ("app.kubernetes.io/managed-by", "helm.sh/chart"):
            labels.pop(label, None)
    return documents

def check(documents, replicas):
    one = documents[("StatefulSet", "zk")]["spec"]
    pod = one["template"]["spec"]
    container = pod["containers"][0]
    env = {e["name"]: e.get("value") for e in container["env"]}
    servers = documents[("ConfigMap", "zk-servers")]["data"]["list"].split()
    assert one["replicas"] == len(servers) == replicas, servers
    for i, line in enumerate(servers):
        host = f"zk-{i}.{one['serviceName']}.default.svc.cluster.local"
        assert line == f"server.{i + 1}={host}:2888:3888;2181", line
    headless = documents[("Service", one["serviceName"])]["spec"]
    assert headless["clusterIP"] == "None" and headless["publishNotReadyAddresses"] is True
    labels = one["template"]["metadata"]["labels"]
    for kind, name, path in (
        ("Service", "zk", ("selector",)), ("Service", "zk-headless", ("selector",)),
        ("PodDisruptionBudget", "zk", ("selector", "matchLabels")),
        ("StatefulSet", "zk", ("selector", "matchLabels")),
    ):
        chosen = documents[(kind, name)]["spec"]
        for step in path:
            chosen = chosen[step]
        assert chosen.items() <= labels.items(), (kind, chosen)
    stop = container["lifecycle"]["preStop"]["exec"]["command"]
    assert stop[:3] == ["zkctl", "safe-to-stop", "--wait"]
    assert int(stop[3]) + 30 < pod["terminationGracePeriodSeconds"], "no time is left to end"
    mounts = {m["name"] for m in container["volumeMounts"]}
    volumes = {v["name"] for v in pod.get("volumes", [])}
    assert mounts == {c["metadata"]["name"] for c in one["volumeClaimTemplates"]} | volumes, mounts
    # The probes use the server's socket, and no admin port is open. An emptyDir would stop a drain.
    assert env["RUNTIME_DIRECTORY"] == "/dev/shm" and not any("emptyDir" in v for v in pod["volumes"])
    assert env["ZKCTL_ADMIN"] == env["RUNTIME_DIRECTORY"] + "/admin.sock" and "admin." not in env["ZOO_CFG_EXTRA"]
    for probe in ("startup", "liveness", "readiness"):
        words = container[probe + "Probe"]["exec"]["command"]
        assert words[:4] == ["zkctl", "health", "--admin", env["ZKCTL_ADMIN"]], words
        assert ("--alive" in words) == (probe != "readiness"), words
    assert ("ZOO_DATA_LOG_DIR" in env) == ("log" not in mounts)
    assert all(re.fullmatch(r"[A-Za-z0-9.]+=\S+", e) for e in env["ZOO_CFG_EXTRA"].split()), env
    # Each port that a service names exists.
    ports = {p["name"] for p in container["ports"]}
    for (kind, name), document in documents.items():
        if kind == "Service":
            assert {p["targetPort"] for p in document["spec"]["ports"]} <= ports, name
    return dict(line.split("=", 1) for line in env["ZOO_CFG_EXTRA"].split())

def reached(documents):
    """The ports that clients reach."""
    rules = documents[("NetworkPolicy", "zk")]["spec"]["ingress"]
    named = {p["port"] for p in documents[("Service", "zk")]["spec"]["ports"]}
    assert named == {p["port"] for p in rules[0]["ports"]}, named
    return named

def stores(settings):
    """The files of TLS by what they are for, and that none of them stands elsewhere than in the secret."""
    found = {key: value for key, value in settings.items() if key.endswith("Store.location")}
    assert all(value.startswith("/tls/") for value in found.values()), found
    return {key.rsplit(".", 2)[0]: found[key.rsplit(".", 2)[0] + ".keyStore.location"] for key in found}

usual = load(f"{work}/usual.yaml")
check(usual, 3)
check(load(f"{work}/large.yaml"), 5)
opened = load(f"{work}/open.yaml")
check(opened, 3)
assert not any(kind == "NetworkPolicy" for kind, _ in opened)
assert reached(usual) == {2181}
assert check(load(f"{work}/secure.yaml"), 3)["enforce.auth.schemes"] == "x509"
assert "enforce.auth.enabled" not in check(load(f"{work}/clients.yaml"), 3)
watched, unwatched = (load(f"{work}/{name}.yaml") for name in ("watched", "unwatched"))
assert check(watched, 3)["metricsProvider.httpPort"] == "7001" and reached(watched) == {2181}
assert "metricsProvider.className" not in check(usual, 3)
scrapers = [documents[("NetworkPolicy", "zk")]["spec"]["ingress"][3:] for documents in (usual, unwatched, watched)]
assert scrapers == [[], [], [{"from": [{"podSelector": {}}], "ports": [{"protocol": "TCP", "port": 7001}]}]], scrapers
secure, clients, servers = (load(f"{work}/{name}.yaml") for name in ("secure", "clients", "servers"))
settings = check(secure, 3)
assert (settings["sslQuorum"], settings["portUnification"], settings["ssl.clientAuth"]) == ("true", "false", "need")
assert stores(settings) == dict.fromkeys(("ssl", "ssl.quorum"), "/tls/tls-combined.pem") and reached(secure) == {2281}
settings = check(clients, 3)
assert settings["secureClientPort"] == "3181" and "sslQuorum" not in settings
assert stores(settings) == {"ssl": "/tls/$(POD_NAME).pem"} and reached(clients) == {2181, 3181}
settings = check(servers, 3)
assert (settings["sslQuorum"], settings["portUnification"]) == ("true", "true") and "secureClientPort" not in settings
assert set(stores(settings)) == {"ssl.quorum"} and reached(servers) == {2181}
def template(documents):
    return documents[("StatefulSet", "zk")]["spec"]["template"]
assert template(load(f"{work}/single.yaml")) == template(usual), "a change of replicas would restart the pods"
extras = load(f"{work}/extras.yaml")
settings = check(extras, 3)
assert [settings[key] for key in "abc"] == ["0.5", "10000000", r"x\u0020y"], settings
assert (settings["sasl.users"], settings["sessionRequireClientSASLAuth"]) == ("/auth/users", "true")
pod = template(extras)["spec"]
assert "runAsUser" not in pod["securityContext"] and len(pod["topologySpreadConstraints"]) == 2
assert pod["containers"][0]["securityContext"]["readOnlyRootFilesystem"] is False
assert {"name": "A", "value": "b: c"} in pod["containers"][0]["env"] and ("CronJob", "zk-backup") in extras
assert {"namespaceSelector": {}} in extras[("NetworkPolicy", "zk")]["spec"]["ingress"][0]["from"]
operator = load(f"{work}/operator.yaml")
assert operator[("PrometheusRule", "zk")]["spec"]["groups"][0]["rules"]
assert operator[("ServiceMonitor", "zk")]["metadata"]["labels"]["release"] == "prometheus"
rendered = bare(usual)
if mode == "--write":
    with open(plain, "w") as file:
        file.write("# Three servers as a StatefulSet: kubectl apply -f zk-agent.yaml\n"
                   "# Rendered from packaging/helm/zk-agent, where the reasons stand, by\n"
                   "# tests/hosts/deploy/kubernetes.sh --write. In another namespace than default change the ConfigMap.\n"
                   "# docs/guides/run-on-kubernetes.md describes how to change the number of servers.\n")
        yaml.safe_dump_all(rendered.values(), file, sort_keys=False, width=1000)
if load(plain) != rendered:
    sys.exit("kubernetes: FAILED: packaging/kubernetes/zk-agent.yaml is stale; "
             "make it anew: tests/hosts/deploy/kubernetes.sh --write")
END

# Most objects are the same in every rendering, so validate each distinct object only once.
"$venv/bin/python" - "$versions" "$plain" "${rendered[@]}" << 'END' || fail "Kubernetes would reject an object"
import json, sys, yaml
from kubernetes_validate.utils import validate_resource

distinct = {}
for path in sys.argv[2:]:
    with open(path) as file:
        for document in filter(None, yaml.load_all(file, yaml.CSafeLoader)):
            distinct.setdefault(json.dumps(document, sort_keys=True), (document, path))
sys.exit(max(
    validate_resource(document, path, version, strict=True, quiet=True, no_warn=False)
    for version in sys.argv[1].split()
    for document, path in distinct.values()
))
END

HELM=$helm "$venv/bin/python" "$top/tests/hosts/deploy/kubernetes_tools.py"
say "chart and manifests hold"
