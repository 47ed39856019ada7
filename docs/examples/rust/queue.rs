//! Shares a queue between workers. If a worker dies, another worker gets its item.
//!
//!     cargo run -p zkclient --example queue -- localhost:2181

use std::process::ExitCode;

use zkclient::recipes::{NO_WAIT, Queue};
use zkclient::{Client, Result};

const QUEUE: &str = "/examples/queue";

/// Works until the queue is empty. Each worker has its own session, as it would in its own process.
fn work(servers: &str, name: &str) -> Result<()> {
    let client = Client::connect_to(servers)?;
    let queue = Queue::new(&client, QUEUE);
    // FOREVER would wait for the next item.
    while let Some(claimed) = queue.claim(NO_WAIT)? {
        println!("{name} works on {}", String::from_utf8_lossy(claimed.data()));
        // If the worker fails before this line, the item returns to the queue.
        claimed.done()?;
    }
    client.close()
}

pub fn run(servers: &str) -> Result<()> {
    let client = Client::connect_to(servers)?;
    let queue = Queue::new(&client, QUEUE);
    for number in 1..=6 {
        queue.put(format!("job {number}").as_bytes())?;
    }
    std::thread::scope(|scope| {
        let workers = ["one", "two"].map(|name| scope.spawn(move || work(servers, name)));
        workers.into_iter().try_for_each(|worker| worker.join().expect("a worker thread panicked"))
    })?;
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
            eprintln!("queue: {error}");
            ExitCode::FAILURE
        }
    }
}
