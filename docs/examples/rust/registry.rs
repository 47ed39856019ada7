//! A service registry: each instance is an ephemeral znode, and a watcher sees the changes.
//!
//!     cargo run -p zkclient --example registry -- localhost:2181

use std::process::ExitCode;

use zkclient::{AddWatchMode, Client, Code, Error, EventKind, Mode, Result, Watcher};

const SERVICES: &str = "/examples-services";

pub fn run(servers: &str) -> Result<()> {
    let client = Client::connect_to(servers)?;
    client.create_all(SERVICES)?;
    let watcher = Watcher::new(|event| {
        if event.kind() == EventKind::ChildrenChanged {
            println!("instances have changed");
        }
    });
    client.watch(SERVICES, AddWatchMode::Persistent, watcher)?;
    // The znode is deleted when this session ends.
    client.create(&format!("{SERVICES}/web-"), b"127.0.0.1:8080", Mode::EphemeralSequential)?;
    for name in client.list(SERVICES)? {
        match client.read(&format!("{SERVICES}/{name}")) {
            Ok(address) => println!("{name} at {}", String::from_utf8_lossy(&address)),
            // The instance stopped after the children were listed.
            Err(Error::Server(Code::NO_NODE)) => {}
            Err(error) => return Err(error),
        }
    }
    client.close()
}

fn main() -> ExitCode {
    let servers = std::env::args().nth(1).unwrap_or_else(|| "localhost:2181".to_owned());
    match run(&servers) {
        Ok(()) => {
            println!("done");
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("registry: {error}");
            ExitCode::FAILURE
        }
    }
}
