# Three servers that get their IDs by position in the list.
services:
  zoo1:
    image: bitnami/zookeeper:3.9
    environment:
      - ALLOW_ANONYMOUS_LOGIN=yes
      - ZOO_SERVER_ID=1
      - ZOO_SERVERS=zoo1:2888:3888,zoo2:2888:3888,zoo3:2888:3888
    volumes: ["data1:/bitnami/zookeeper"]
    healthcheck:
      test: zkCli.sh -server localhost:2181 ls /
      interval: 3s
  zoo2:
    image: bitnami/zookeeper:3.9
    environment:
      - ALLOW_ANONYMOUS_LOGIN=yes
      - ZOO_SERVER_ID=2
      - ZOO_SERVERS=zoo1:2888:3888,zoo2:2888:3888,zoo3:2888:3888
    volumes: ["data2:/bitnami/zookeeper"]
    healthcheck:
      test: zkCli.sh -server localhost:2181 ls /
      interval: 3s
  zoo3:
    image: bitnami/zookeeper:3.9
    environment:
      - ALLOW_ANONYMOUS_LOGIN=yes
      - ZOO_SERVER_ID=3
      - ZOO_SERVERS=zoo1:2888:3888,zoo2:2888:3888,zoo3:2888:3888
    volumes: ["data3:/bitnami/zookeeper"]
    healthcheck:
      test: zkCli.sh -server localhost:2181 ls /
      interval: 3s
volumes: {data1: {}, data2: {}, data3: {}}
