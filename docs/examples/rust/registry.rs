//! A service registry: each instance sees the others, and is listed again after a session expiry.
//!
//!     cargo run -p zkclient --example registry -- localhost:2181 10.0.0.7:80

use std::process::ExitCode;

use zkclient::recipes::{Cache, CacheEvent, Registration};
use zkclient::{Client, Result, Settings};

const REGISTRY: &str = "/examples/registry";

/// Keeps `address` registered until `serve` returns.
pub fn run(servers: &str, address: &str, serve: impl FnOnce()) -> Result<()> {
    let settings = Settings { servers: servers.to_owned(), recreate: true, ..Settings::default() };
    let client = Client::connect(settings)?;
    let registration = Registration::open(&client, &format!("{REGISTRY}/{address}"), b"")?;
    registration.on_change(|state| println!("registration: {state:?}"))?;
    let instances = Cache::with_listener(&client, REGISTRY, |event| match event {
        CacheEvent::Created { path, .. } if path != REGISTRY => println!("{path} is up"),
        CacheEvent::Deleted { path, .. } if path != REGISTRY => println!("{path} is down"),
        _ => {}
    })?;

    serve();
    drop(instances);
    drop(registration);
    client.close()
}

fn main() -> ExitCode {
    let servers = std::env::args().nth(1).unwrap_or_else(|| "localhost:2181".to_owned());
    let address = std::env::args().nth(2).unwrap_or_else(|| "127.0.0.1:8080".to_owned());
    let wait_for_enter = || {
        println!("press Enter to stop");
        std::io::stdin().lines().next();
    };
    match run(&servers, &address, wait_for_enter) {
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
