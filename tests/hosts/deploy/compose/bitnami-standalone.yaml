# A new volume at the outermost path, Bitnami's user, and a variable whose name a shell would discard.
services:
  zookeeper:
    image: bitnami/zookeeper:3.9
    user: "1001"
    environment:
      - ALLOW_ANONYMOUS_LOGIN=yes
      - ZOO_CFG_4lw.commands.whitelist=srvr,ruok
    volumes: ["data:/bitnami"]
    healthcheck:
      test: [CMD, /bin/bash, -c, '[[ "$$(echo ruok | timeout 5 nc -w 2 localhost 2181)" == imok ]]']
      interval: 3s
volumes: {data: {}}
