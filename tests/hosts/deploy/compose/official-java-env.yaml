# Mounted configuration files, in which java.env requires clients to log in.
services:
  zookeeper:
    image: zookeeper:3.9
    volumes: ["./conf:/conf:ro", "data:/data"]
    healthcheck:
      test: [CMD, zkServer.sh, status]
      interval: 3s
volumes: {data: {}}
