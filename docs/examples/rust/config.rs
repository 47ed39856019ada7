//! Keeps a configuration in memory by caching a subtree, and prints every change.
//!
//!     cargo run -p zkclient --example config -- localhost:2181

use std::process::ExitCode;

use zkclient::recipes::{Cache, CacheEvent};
use zkclient::{Client, Result};

const COLOR: &str = "/examples-config/color";

pub fn run(servers: &str) -> Result<()> {
    let client = Client::connect_to(servers)?;
    client.create_all(COLOR)?;
    client.write(COLOR, "blue")?;
    let config = Cache::with_listener(&client, "/examples-config", |event| match event {
        CacheEvent::Created { path, .. } => println!("created: {path}"),
        CacheEvent::Changed { path, .. } => println!("changed: {path}"),
        CacheEvent::Deleted { path, .. } => println!("gone: {path}"),
        CacheEvent::Ready => println!("the configuration is complete"),
    })?;
    // Reading the cache sends no request, so a program can do it whenever it needs the value.
    if let Some(color) = config.get(COLOR)?.and_then(|cached| cached.data) {
        println!("the color is {}", String::from_utf8_lossy(&color));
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
            eprintln!("config: {error}");
            ExitCode::FAILURE
        }
    }
}
