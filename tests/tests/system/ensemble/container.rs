//! Servers in containers follow a list in a file, as the pods of the chart do.

use std::path::Path;
use std::process::Command;

use zk_tests::ensemble::try_create;
use zk_tests::ports::free_address;
use zk_tests::process::{TestProcess, command};
use zk_tests::program::agent_binary;
use zk_tests::scratch::ScratchDir;
use zk_tests::wait;
use zk_wire::Code;

fn container(servers: &str) -> Command {
    let mut command = command(agent_binary());
    command.arg("container").env("ZOO_SERVERS", servers);
    command
}

fn start(home: &Path, id: usize) -> TestProcess {
    let mut command = container(&format!("@{}/list", home.display()));
    for name in ["ZOO_CONF_DIR", "ZOO_DATA_DIR", "ZOO_DATA_LOG_DIR"] {
        command.env(name, home.join(id.to_string()));
    }
    command.env("ZOO_MY_ID", id.to_string()).env("ZOO_4LW_COMMANDS_WHITELIST", "srvr,mntr");
    TestProcess::spawn(&mut command, &home.join(format!("{id}.log")))
}

/// Goal: one server becomes three, one, and three again on the old volumes, and keeps every write.
#[test]
fn the_size_follows_the_file() {
    let scratch = ScratchDir::new("container-list");
    let home = scratch.path();
    let clients = [(); 3].map(|()| free_address());
    let lines = [1, 2, 3].map(|id| {
        format!("server.{id}={}:{};{}\n", free_address(), free_address().port(), clients[id - 1])
    });
    let mut servers = Vec::new();
    for (step, size) in [1, 3, 1, 3].into_iter().enumerate() {
        let list = lines[..size].concat();
        std::fs::write(home.join("list"), &list).unwrap();
        servers.extend((servers.len() + 1..=size).map(|id| start(home, id)));
        let mut hook =
            TestProcess::spawn(container(&list).arg("await-list"), &home.join("hook.log"));
        assert!(hook.wait_exit().success(), "{}", hook.output());
        servers.truncate(size);
        let create = |step| {
            wait::value("an answer", || try_create(clients[size - 1], &format!("/{step}"), b""))
        };
        (0..step).for_each(|before| assert_eq!(create(before), Code::NODE_EXISTS));
        assert_eq!(create(step), Code::OK);
    }
}

/// Goal: the options of `java.env` reach the server, which cannot require SASL without them.
#[test]
fn a_single_server_starts_with_the_jaas_file_of_java_env() {
    let scratch = ScratchDir::new("container-jaas");
    let home = scratch.path();
    let module = "org.apache.zookeeper.server.auth.DigestLoginModule";
    std::fs::write(home.join("jaas"), format!("Server {{ {module} required user_a=\"b\"; }};"))
        .unwrap();
    let script = "JVMFLAGS=-Djava.security.auth.login.config=$ZOOCFGDIR/jaas";
    std::fs::write(home.join("java.env"), script).unwrap();

    let mut command = container("");
    for name in ["ZOO_CONF_DIR", "ZOO_DATA_DIR", "ZOO_DATA_LOG_DIR"] {
        command.env(name, home);
    }
    let client = free_address();
    command.env("ZOOKEEPER_SERVER_ID", "2").env("ZOO_PORT", client.port().to_string());
    let extra = format!("clientPortAddress={} sessionRequireClientSASLAuth=true", client.ip());
    let server = TestProcess::spawn(command.env("ZOO_CFG_EXTRA", extra), &home.join("server.log"));
    wait::until("the server to start", || server.output().contains("start: serving"));
}
