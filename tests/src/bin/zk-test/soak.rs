//! `zk-test soak` runs real servers under full load and checks them for resource leaks.
//!
//! If the usage of a resource has grown, the command names it and exits with code 1.
//! `cargo xtask soak` builds the server and tests it both standalone and in an ensemble.

use std::process::ExitCode;

use zk_tests::soak::run::{SECONDS_MIN, SoakOptions, run};

#[derive(clap::Args)]
pub struct SoakArgs {
    /// Duration of the load
    #[arg(long, default_value_t = 60)]
    #[arg(value_parser = clap::value_parser!(u64).range(SECONDS_MIN..))]
    seconds: u64,
    /// Number of znodes that exist throughout the run
    #[arg(long, default_value_t = 100_000)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=5_000_000))]
    znodes: u64,
    /// Number of servers
    #[arg(long, value_name = "1|3", default_value_t = 1, value_parser = parse_server_count)]
    servers: usize,
    /// Random seed
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

fn parse_server_count(text: &str) -> Result<usize, &'static str> {
    match text.parse::<usize>() {
        Ok(count @ (1 | 3)) => Ok(count),
        _ => Err("expected 1 or 3"),
    }
}

pub fn main(args: &SoakArgs) -> ExitCode {
    let options = SoakOptions {
        seconds: args.seconds,
        znodes: args.znodes as usize,
        servers: args.servers,
        seed: args.seed,
    };
    // The run panics if a server fails to start. The panic hook prints the reason.
    let result = std::panic::catch_unwind(|| run(&options)).unwrap_or(Err("panicked".to_owned()));
    match result {
        Ok(()) => {
            println!("soak: nothing grew");
            ExitCode::SUCCESS
        }
        Err(error) => {
            println!("soak: FAILED: {error}");
            ExitCode::FAILURE
        }
    }
}
