# The default command spelled out, and an application that waits for the server's health.
services:
  zookeeper:
    image: zookeeper:3.9
    command: zkServer.sh start-foreground
    environment:
      ZOO_4LW_COMMANDS_WHITELIST: ruok,srvr
    volumes: ["data:/data", "log:/datalog"]
    healthcheck:
      test: echo ruok | nc -w 2 -q 1 localhost 2181 | grep imok
      interval: 3s
      retries: 20
  setup:
    image: zookeeper:3.9
    command: zkCli.sh -server zookeeper:2181 create /application ready
    depends_on:
      zookeeper: {condition: service_healthy}
volumes: {data: {}, log: {}}
