//! zk-test soak [--seconds N] [--znodes N] [--servers 1|3] [--seed N]: real servers at full speed, which
//! must need at the end what they needed at the beginning. Ends with 1 and names what grew.
//!
//! The servers are those of `$ZK_AGENT_BIN`; `cargo xtask soak` builds them and runs both kinds.

use std::process::ExitCode;

use zk_tests::soak::run::{Options, SECONDS_MIN, run};

fn options(mut arguments: impl Iterator<Item = String>) -> Result<Options, String> {
    let mut options = Options { seconds: 60, znodes: 100_000, servers: 1, seed: 1 };
    while let Some(name) = arguments.next() {
        let value = arguments.next().and_then(|text| text.parse::<u64>().ok());
        let value = value.ok_or_else(|| format!("{name} needs a number"))?;
        match (name.as_str(), value) {
            ("--seconds", SECONDS_MIN..) => options.seconds = value,
            ("--znodes", 1..=5_000_000) => options.znodes = value as usize,
            ("--servers", 1 | 3) => options.servers = value as usize,
            ("--seed", _) => options.seed = value,
            ("--seconds", _) => return Err(format!("--seconds needs {SECONDS_MIN} at least")),
            ("--znodes", _) => return Err("--znodes needs 1 to 5000000".to_owned()),
            ("--servers", _) => return Err("--servers needs 1 or 3".to_owned()),
            _ => return Err(format!("{name} is no option")),
        }
    }
    Ok(options)
}

pub fn main() -> ExitCode {
    let ended = options(std::env::args().skip(2)).and_then(|options| {
        // A server that does not start is a panic, which has printed its reason.
        std::panic::catch_unwind(|| run(&options)).unwrap_or(Err("panicked".to_owned()))
    });
    match ended {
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
