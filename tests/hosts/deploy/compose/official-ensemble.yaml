# Three servers, each of which lists itself as 0.0.0.0.
services:
  zoo1:
    image: zookeeper:3.8
    hostname: zoo1
    environment:
      ZOO_MY_ID: 1
      ZOO_SERVERS: server.1=0.0.0.0:2888:3888;2181 server.2=zoo2:2888:3888;2181 server.3=zoo3:2888:3888;2181
    volumes: ["data1:/data", "log1:/datalog"]
    healthcheck:
      test: ./bin/zkServer.sh status | grep -E 'Mode. (leader|follower)'
      interval: 3s
  zoo2:
    image: zookeeper:3.8
    hostname: zoo2
    environment:
      ZOO_MY_ID: 2
      ZOO_SERVERS: server.1=zoo1:2888:3888;2181 server.2=0.0.0.0:2888:3888;2181 server.3=zoo3:2888:3888;2181
    volumes: ["data2:/data", "log2:/datalog"]
    healthcheck:
      test: ./bin/zkServer.sh status | grep -E 'Mode. (leader|follower)'
      interval: 3s
  zoo3:
    image: zookeeper:3.8
    hostname: zoo3
    environment:
      ZOO_MY_ID: 3
      ZOO_SERVERS: server.1=zoo1:2888:3888;2181 server.2=zoo2:2888:3888;2181 server.3=0.0.0.0:2888:3888;2181
    volumes: ["data3:/data", "log3:/datalog"]
    healthcheck:
      test: ./bin/zkServer.sh status | grep -E 'Mode. (leader|follower)'
      interval: 3s
volumes: {data1: {}, data2: {}, data3: {}, log1: {}, log2: {}, log3: {}}
