#!/usr/bin/env bash
# with-tls.sh ours|apache COMMAND.. - as with-server.sh, with a server that also has a port for TLS with
# client certificates, and the user bob (password bobsecret) for SASL. The command finds
#   ZK_ADDRESS  the port for TLS        ZK_PLAIN  the other port
#   ZK_FILES    a folder with ca.pem, alice.crt, alice.key, both in alice.pem, jaas.conf and password
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../lib/common.sh"
target=${1:?ours or apache}
shift
issue() { # issue NAME [OPTION..]
    local file=$ZK_FILES/$1 name=$1
    shift
    openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out "$file.key"
    openssl req -x509 -new -key "$file.key" -days 100 -subj "/CN=$name" -out "$file.crt" "$@"
    cat "$file.crt" "$file.key" > "$file.pem"
}
# A server that is started within the command shares the files.
if [ -z "${ZK_FILES-}" ]; then
    temp_dir
    ZK_FILES=$work
    issue ca -addext keyUsage=keyCertSign
    mv "$ZK_FILES/ca.crt" "$ZK_FILES/ca.pem"
    leaf=(-CA "$ZK_FILES/ca.pem" -CAkey "$ZK_FILES/ca.key" -addext basicConstraints=CA:FALSE)
    issue server "${leaf[@]}" -addext subjectAltName=DNS:localhost,IP:127.0.0.1
    issue alice "${leaf[@]}" -addext extendedKeyUsage=clientAuth
    echo bobsecret > "$ZK_FILES/password"
    cat > "$ZK_FILES/jaas.conf" <<JAAS
Server { org.apache.zookeeper.server.auth.DigestLoginModule required user_bob="bobsecret"; };
Client { org.apache.zookeeper.server.auth.DigestLoginModule required username="bob" password="bobsecret"; };
JAAS
fi
take_ports
# ZooKeeper refuses DIGEST-MD5 in FIPS mode, which is its default.
[ "$target" != apache ] || SERVER_FLAGS="${SERVER_FLAGS-} -Dzookeeper.fips-mode=false"
export ZK_FILES SERVER_FLAGS="${SERVER_FLAGS-} -Djava.security.auth.login.config=$ZK_FILES/jaas.conf"
export SERVER_LINES="${SERVER_LINES-}
serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory
authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider
secureClientPort=$port
secureClientPortAddress=127.0.0.1
ssl.keyStore.location=$ZK_FILES/server.pem
ssl.trustStore.location=$ZK_FILES/ca.pem"
# shellcheck disable=SC2016
"$here/with-server.sh" "$target" bash -c 'ZK_PLAIN=$ZK_ADDRESS ZK_ADDRESS=$0 exec "$@"' "127.0.0.1:$port" "$@"
