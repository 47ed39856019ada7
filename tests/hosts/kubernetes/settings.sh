#!/usr/bin/env bash
# Writes the settings, keys and pause image of a new cluster. cluster.sh runs it.
set -euo pipefail
# shellcheck source=tests/hosts/kubernetes/common.sh
. "$(dirname "$0")/common.sh"
KUBE_DNS_TTL=${KUBE_DNS_TTL:-30}

write_settings() {
    local token
    token=$(openssl rand -hex 16)
    mkdir -p "$state"/{bin,home,lib,log,cni,volumes,sysctl}
    chmod 700 "$state/home"
    # kube-proxy needs matches that not every kernel has for nftables.
    for name in ip{,6}tables{,-save,-restore}; do ln -s /usr/sbin/xtables-legacy-multi "$state/bin/$name"; done
    (
        umask 077
        openssl req -x509 -newkey rsa:2048 -nodes -days 30 -subj /CN=kubernetes -keyout "$state/key.pem" \
            -addext "subjectAltName=IP:$node,IP:10.96.0.1" -out "$state/cert.pem" 2> /dev/null
        echo "$token,admin,admin,system:masters" > "$state/tokens"
        cat > "$state/kubeconfig" << END
apiVersion: v1
kind: Config
clusters: [{name: one, cluster: {server: "https://$node:6443", certificate-authority: "$state/cert.pem"}}]
users: [{name: admin, user: {token: "$token"}}]
contexts: [{name: one, context: {cluster: one, user: admin}}]
current-context: one
END
    )
    cat > "$state/containerd.toml" << END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
# Lowering the score needs CAP_SYS_RESOURCE, which root in a sandbox may lack.
restrict_oom_score_adj = true
disable_apparmor = true
cni = {bin_dir = "/usr/lib/cni", conf_dir = "$state/cni"}
END
    cat > "$state/cni/10-pods.conflist" << END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "pods", "isGateway": true,
  "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "$pods", "routes": [{"dst": "$services"}]}}]}
END
    cat > "$state/kubelet.yaml" << END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
cgroupDriver: cgroupfs
clusterDNS: [$node]
clusterDomain: cluster.local
resolvConf: ""
failSwapOn: false
oomScoreAdj: 0
maxOpenFiles: $(ulimit -Hn)
volumePluginDir: /var/lib/kubelet/volume-plugins
# The disk is the machine's, and an image that is removed cannot be pulled again.
evictionHard: {memory.available: 100Mi}
imageGCHighThresholdPercent: 100
END
    cat > "$state/Corefile" << END
cluster.local in-addr.arpa {
    bind $node
    errors
    kubernetes cluster.local in-addr.arpa {
        kubeconfig $state/kubeconfig one
        ttl $KUBE_DNS_TTL
    }
    $([ "$KUBE_DNS_TTL" = 0 ] || echo "cache $KUBE_DNS_TTL")
}
. {
    bind $node
    template ANY ANY {
        rcode NXDOMAIN
    }
}
END
    printf 'nameserver %s\nsearch svc.cluster.local cluster.local\noptions ndots:5\n' $node > "$state/resolv.conf"
}

# The image that holds a pod's namespaces.
write_pause() {
    local work=$state/pause
    mkdir "$work"
    gcc -static -Os -x c -o "$work/pause" - << 'END'
#include <signal.h>
#include <unistd.h>
static void end(int number) { _exit(0); }
int main(void) {
    signal(SIGTERM, end);
    signal(SIGCHLD, SIG_IGN);
    for (;;) pause();
}
END
    tar -C "$work" -cf "$work/layer.tar" pause
    printf '{"architecture":"%s","os":"linux","config":{"Entrypoint":["/pause"],"User":"65535"},
        "rootfs":{"type":"layers","diff_ids":["sha256:%s"]}}' \
        "$(dpkg --print-architecture)" "$(sha256sum < "$work/layer.tar" | cut -c1-64)" > "$work/config.json"
    echo '[{"Config":"config.json","RepoTags":["localhost/pause:1"],"Layers":["layer.tar"]}]' > "$work/manifest.json"
    tar -C "$work" -cf "$state/pause.tar" manifest.json config.json layer.tar
}

write_settings
write_pause
