# New volumes, another client port, and a shell command that ends in Confluent's start script.
services:
  zookeeper:
    image: confluentinc/cp-zookeeper:7.6.0
    command: [bash, -c, "touch /tmp/started && exec /etc/confluent/docker/run"]
    environment:
      ZOOKEEPER_CLIENT_PORT: 32181
      ZOOKEEPER_TICK_TIME: 2000
    volumes: ["data:/var/lib/zookeeper/data", "log:/var/lib/zookeeper/log"]
    healthcheck:
      test: [CMD, nc, -vz, localhost, "32181"]
      interval: 3s
volumes: {data: {}, log: {}}
