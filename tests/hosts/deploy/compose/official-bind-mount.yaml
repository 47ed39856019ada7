# A host directory that the engine creates for root, and a health check on the admin port.
services:
  zookeeper:
    image: zookeeper:3.9
    environment:
      ZOO_DATA_LOG_DIR: /data
      ZOO_ADMINSERVER_ENABLED: "true"
    volumes: ["./data:/data"]
    healthcheck:
      test: [CMD, wget, -q, -O-, "http://localhost:8080/commands/ruok"]
      interval: 3s
