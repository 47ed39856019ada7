# Three servers in containers of one machine: docker compose up -d --wait, or podman-compose.
#
# Build the image with `cargo xtask oci`, and load it with `docker load -i target/oci/zk-agent.tar`. A server finds
# its id by its host name in ZOO_SERVERS, unless ZOO_MY_ID is set. The ports for other servers are not published. A
# rolling restart, one server at a time:
#   docker exec zk1 zkctl safe-to-stop --wait 60 && docker restart zk1
#
# To grow, add services and their lines of ZOO_SERVERS. Before you take a service and its line away:
#   docker exec zk1 zkctl cluster remove 3
x-server: &server
  image: ${ZK_IMAGE:-zk-agent:0.5.0}
  # The server writes only to its volumes.
  read_only: true
  user: "1000:1000"
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped
  # Longer than a leader takes to hand over and write its last snapshot.
  stop_grace_period: 60s
  healthcheck:
    test: [CMD, /usr/bin/zkctl, health, --admin, /dev/shm/admin.sock, --timeout, "4"]
    interval: 10s
    timeout: 5s
    start_period: 30s
  environment:
    # The server makes admin.sock there, for the health check and for zkctl in the container. Each container has
    # its own /dev/shm, which is writable in spite of read_only.
    RUNTIME_DIRECTORY: /dev/shm
    ZKCTL_ADMIN: /dev/shm/admin.sock
    ZOO_SERVERS: >-
      server.1=zk1:2888:3888;2181
      server.2=zk2:2888:3888;2181
      server.3=zk3:2888:3888;2181

services:
  zk1:
    <<: *server
    container_name: zk1
    hostname: zk1
    ports: ["127.0.0.1:${ZK1_PORT:-2181}:2181"]
    volumes: ["zk1-data:/data", "zk1-log:/datalog"]
  zk2:
    <<: *server
    container_name: zk2
    hostname: zk2
    ports: ["127.0.0.1:${ZK2_PORT:-2182}:2181"]
    volumes: ["zk2-data:/data", "zk2-log:/datalog"]
  zk3:
    <<: *server
    container_name: zk3
    hostname: zk3
    ports: ["127.0.0.1:${ZK3_PORT:-2183}:2181"]
    volumes: ["zk3-data:/data", "zk3-log:/datalog"]

volumes:
  zk1-data:
  zk1-log:
  zk2-data:
  zk2-log:
  zk3-data:
  zk3-log:
