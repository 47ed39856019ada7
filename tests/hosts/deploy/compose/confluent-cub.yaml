# A volume only for the data, and a health check with a program that neither image has.
services:
  zookeeper:
    image: confluentinc/cp-zookeeper:7.4.0
    environment:
      ZOOKEEPER_SERVER_ID: 1
      ZOOKEEPER_CLIENT_PORT: 22181
      KAFKA_OPTS: -Dzookeeper.4lw.commands.whitelist=*
    volumes: ["data:/var/lib/zookeeper/data"]
    healthcheck:
      test: [CMD, cub, zk-ready, "localhost:22181", "10"]
      interval: 3s
volumes: {data: {}}
