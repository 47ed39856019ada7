# The KDC listens on the loopback interface of the test's network namespace.
services:
  zookeeper:
    image: zookeeper:3.9
    network_mode: host
    read_only: true
    environment:
      SERVER_JVMFLAGS: -Djava.security.auth.login.config=/kerberos/jaas.conf -Dzookeeper.sessionRequireClientSASLAuth=true
    volumes: ["data:/data", "log:/datalog", "./kerberos:/kerberos:ro", "./kerberos/krb5.conf:/etc/krb5.conf:ro"]
volumes: {data: {}, log: {}}
