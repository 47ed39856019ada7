//! Acquires a lock and prints its fencing token. If two copies run at once, one waits for the
//! other.
//!
//!     cargo run -p zkclient --example lock -- localhost:2181

use std::process::ExitCode;
use std::time::Duration;

use zkclient::multi::Write;
use zkclient::recipes::Lock;
use zkclient::{ANY_VERSION, Client, Result};

pub fn run(servers: &str) -> Result<()> {
    let client = Client::connect_to(servers)?;
    client.create_all("/examples/report")?;
    let lock = Lock::new(&client, "/examples/lock");
    match lock.hold(Some(Duration::from_secs(30))) {
        Ok(held) => {
            // Send the token with each request, so that the resource can reject former holders.
            println!("held, token {}", held.token());
            // The check makes the server reject the write if the lock has been lost.
            let write = Write::Set("/examples/report", Some(b"ready"), ANY_VERSION);
            client.commit(&[held.check(), write])?;
            held.release()?;
        }
        Err(failure) if failure.timed_out => println!("the lock is still taken after 30 s"),
        Err(failure) => return Err(failure.into()),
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
            eprintln!("lock: {error}");
            ExitCode::FAILURE
        }
    }
}
