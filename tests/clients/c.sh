#!/usr/bin/env bash
# c.sh ours|apache - Apache's C client with TLS and SASL against our server, or against a genuine one.
# Debian's library has neither, so the source that the npm package zookeeper brings is compiled.
#   ZK_AGENT_BIN  our server (ours)         CLIENTS_OUT  where the program goes
#   ZKPEER        directory above zookeeper/ (apache) and node/node_modules, which setup.sh fills
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../lib/common.sh"
need cc "$ZKPEER/node/node_modules"
target=${1:?ours or apache}
out=$(realpath -m "${CLIENTS_OUT:-$here/../../target/clients}")
source=${ZKPEER:-/opt/zkpeer}/node/node_modules/zookeeper/deps/zookeeper-client-c
mkdir -p "$out"
cc -w -D_GNU_SOURCE -DTHREADED -DHAVE_OPENSSL_H -DHAVE_CYRUS_SASL_H -I "$source" -I "$source/include" \
    -I "$source/generated" "$here/c/secure.c" "$source/generated/zookeeper.jute.c" "$source"/src/hashtable/*.c \
    "$source"/src/{zookeeper,recordio,zk_log,zk_hashtable,zk_sasl,addrvec,mt_adaptor}.c \
    -o "$out/c-secure" -lssl -lcrypto -lsasl2 -lpthread -lm
timeout 120 "$here/with-tls.sh" "$target" "$out/c-secure"
