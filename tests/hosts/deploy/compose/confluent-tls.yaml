# Only a TLS port, which requires client certificates. The image's own health check applies.
services:
  zookeeper:
    image: confluentinc/cp-zookeeper:7.6.0
    read_only: true
    environment:
      ZOOKEEPER_SECURE_CLIENT_PORT: 2182
      ZOOKEEPER_SERVER_CNXN_FACTORY: org.apache.zookeeper.server.NettyServerCnxnFactory
      ZOOKEEPER_SSL_KEYSTORE_LOCATION: /etc/zookeeper/secrets/zookeeper.pem
      ZOOKEEPER_SSL_TRUSTSTORE_LOCATION: /etc/zookeeper/secrets/ca.pem
      ZOOKEEPER_SSL_CLIENT_AUTH: need
    volumes: ["./secrets:/etc/zookeeper/secrets", "data:/var/lib/zookeeper/data", "log:/var/lib/zookeeper/log"]
volumes: {data: {}, log: {}}
