# A directory that belongs to Bitnami's user, and required logins.
services:
  zookeeper:
    image: bitnami/zookeeper:3.8
    environment:
      ZOO_ENABLE_AUTH: "yes"
      ZOO_SERVER_USERS: app
      ZOO_SERVER_PASSWORDS: example
      ZOO_CLIENT_USER: app
      ZOO_CLIENT_PASSWORD: example
    volumes: ["./data:/bitnami/zookeeper"]
    healthcheck:
      test: [CMD, /opt/bitnami/zookeeper/bin/zkServer.sh, status]
      interval: 3s
