//! `zk-test COMMAND ...`: long tests and measurements. Each command reads the arguments after its name.

mod chaos;
mod corpus;
mod diff;
mod sim;
mod soak;

use std::process::ExitCode;

use zk_tests::bench;

const USAGE: &str = "\
usage: zk-test COMMAND [ARGUMENT]...

Tests:
  sim       simulated ensembles under faults
  diff      the same requests to our server and to Apache's
  soak      real servers at full speed, which must not grow
  chaos     real servers under faults; tests/faults/chaos/run.sh starts it
  corpus    writes the first inputs of the fuzz targets

Measurements:
  crowd     many sessions whose leader is killed
  failover  the time from the loss of a leader to the next write
  size      a million znodes
  storm     many TLS clients that reconnect at once
  tls-cost  handshakes and records, without system calls

The server is $ZK_AGENT_BIN, or the zk-agent beside this program.";

fn main() -> ExitCode {
    match std::env::args().nth(1).unwrap_or_default().as_str() {
        "sim" => sim::main(),
        "diff" => diff::main(),
        "soak" => soak::main(),
        "chaos" => chaos::main(),
        "corpus" => corpus::main(),
        "crowd" => bench::crowd::command::main(),
        "failover" => bench::failover::main(),
        "size" => bench::size::main(),
        "storm" => bench::storm::main(),
        "tls-cost" => bench::tls_cost::main(),
        "--help" | "-h" => {
            println!("{USAGE}");
            ExitCode::SUCCESS
        }
        _ => {
            eprintln!("{USAGE}");
            ExitCode::from(2)
        }
    }
}
