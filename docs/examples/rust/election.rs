//! Leader election: candidates lead one at a time, and rejoin after a session expiry.
//!
//!     cargo run -p zkclient --example election -- localhost:2181 my-name

use std::process::ExitCode;
use std::sync::Arc;

use zkclient::recipes::{Contender, ContenderState, LockKind};
use zkclient::{Client, Result, Settings};

const ELECTION: &str = "/examples/election";

/// Takes part in the election until `serve` returns.
pub fn run(servers: &str, name: &str, serve: impl FnOnce()) -> Result<()> {
    let settings = Settings { servers: servers.to_owned(), recreate: true, ..Settings::default() };
    let client = Client::connect(settings)?;
    let contender =
        Arc::new(Contender::open(&client, ELECTION, LockKind::Exclusive, name.as_bytes())?);
    // The contender owns its listener, so a strong reference would keep both alive forever.
    let weak_contender = Arc::downgrade(&contender);
    contender.on_change(move |state| {
        match &state {
            ContenderState::Held(grant) => println!("leading in term {}", grant.token()),
            // Stop the leader's work here.
            _ => println!("not leading"),
        }
        if let (ContenderState::Lost(_), Some(contender)) = (state, weak_contender.upgrade()) {
            eprintln!("rejoining: {}", contender.reason().unwrap_or_default());
            if let Err(error) = contender.rejoin() {
                eprintln!("election: {error}");
            }
        }
    })?;

    serve();
    drop(contender);
    client.close()
}

fn main() -> ExitCode {
    let servers = std::env::args().nth(1).unwrap_or_else(|| "localhost:2181".to_owned());
    let name = std::env::args().nth(2).unwrap_or_else(|| "one".to_owned());
    let wait_for_enter = || {
        println!("press Enter to stop");
        std::io::stdin().lines().next();
    };
    match run(&servers, &name, wait_for_enter) {
        Ok(()) => {
            println!("done");
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("election: {error}");
            ExitCode::FAILURE
        }
    }
}
