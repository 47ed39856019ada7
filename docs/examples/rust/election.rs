//! Leader election: the first candidate leads until it resigns or dies.
//!
//!     cargo run -p zkclient --example election -- localhost:2181

use std::process::ExitCode;

use zkclient::recipes::{Election, FOREVER, Holding};
use zkclient::{Client, Result};

pub fn run(servers: &str) -> Result<()> {
    let client = Client::connect_to(servers)?;
    let election = Election::new(&client, "/examples/election");
    if let Some((name, term)) = election.leader()? {
        println!("waiting for {}, the leader of term {term}", String::from_utf8_lossy(&name));
    }
    let name = format!("process {}", std::process::id());
    if let Some(leader) = election.campaign(name.as_bytes(), FOREVER)? {
        // A leader checks before each piece of work that it still leads.
        if leader.holding() == Holding::Held {
            println!("{name} leads in term {}", leader.term());
        }
        leader.resign()?;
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
            eprintln!("election: {error}");
            ExitCode::FAILURE
        }
    }
}
