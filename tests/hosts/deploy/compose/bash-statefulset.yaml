# Like many StatefulSets, this bypasses the entry point and parses the host name with Bash. The health check passes
# only if the variable with dots survives the second shell.
services:
  zookeeper:
    image: zookeeper:3.9
    hostname: zk-2
    environment:
      ZOO_CFG_4lw.commands.whitelist: ruok
    entrypoint:
      - /bin/bash
      - -euc
      - |
        [[ $$(hostname -s) =~ (.*)-([0-9]+)$$ ]]
        echo "$${BASH_REMATCH[2]}" | rev > /tmp/ordinal
        [[ $$(bash -xc true 2>&1) != *ruok* ]]
        exec sh -c 'true && exec zkServer.sh start-foreground'
    healthcheck:
      test: [CMD, bash, -c, "exec 3<> /dev/tcp/127.0.0.1/2181 && echo ruok >&3 && grep imok <&3"]
      interval: 2s
