# TLS for the three servers of compose.yaml, between them and on port 2281 for clients.
# docs/guides/run-in-a-container.md has the commands.
#
# A server sees new files when its container is restarted. Clients in containers of the same network connect to
# zk1:2281,zk2:2281,zk3:2281 with ca.pem and client.pem of the folder. Running servers get TLS without downtime by the
# steps of docs/reference/manual-security-setup.md#between-servers.
x-tls: &tls
  ZOO_TLS_CLIENT_ENABLE: "yes"
  ZOO_TLS_PORT_NUMBER: "2281"
  ZOO_TLS_CLIENT_KEYSTORE_FILE: /tls/server.pem
  ZOO_TLS_CLIENT_TRUSTSTORE_FILE: /tls/ca.pem
  ZOO_CFG_EXTRA: >-
    sslQuorum=true
    ssl.quorum.keyStore.location=/tls/server.pem
    ssl.quorum.trustStore.location=/tls/ca.pem

services:
  zk1:
    environment: *tls
    volumes: ["${ZK_TLS:-./zk-tls}/zk1.pem:/tls/server.pem:ro", "${ZK_TLS:-./zk-tls}/ca.pem:/tls/ca.pem:ro"]
  zk2:
    environment: *tls
    volumes: ["${ZK_TLS:-./zk-tls}/zk2.pem:/tls/server.pem:ro", "${ZK_TLS:-./zk-tls}/ca.pem:/tls/ca.pem:ro"]
  zk3:
    environment: *tls
    volumes: ["${ZK_TLS:-./zk-tls}/zk3.pem:/tls/server.pem:ro", "${ZK_TLS:-./zk-tls}/ca.pem:/tls/ca.pem:ro"]
