//! `zk-test COMMAND ...`: long tests and measurements. Each command reads the arguments after its name.

mod chaos;
mod compare;
mod corpus;
mod diff;
mod sim;
mod soak;

use std::process::ExitCode;

use zk_tests::bench;

const USAGE: &str = "\
usage: zk-test COMMAND [ARGUMENT]...

Tests:
  sim [-v] [-j THREADS] [--bug NAME | --bugs] SEED [COUNT]
      simulated ensembles under faults
  diff [--seed N] [--requests N] [--episode N] [--mode pipeline|quota] [--kinds N] [--coverage]
       [--reference KIND] [--subject KIND]
      the same requests to two servers; KIND is ours, apache39 or apache38
  soak [--seconds N] [--znodes N] [--servers 1|3] [--seed N]
      real servers at full speed, which must not grow
  chaos [--servers N] [--seconds N] [--seed N]
      real servers under faults; start it by tests/faults/chaos/run.sh
  compare --results DIR [--seed N] [--schedules N] [--servers 3|5] [--jobs N] [--run ENSEMBLES]
      the same faults on ZooKeeper, the previous release and this build; start it by tests/faults/chaos/compare.sh
  corpus DIR
      writes the first inputs of the fuzz targets

Measurements:
  many-sessions [--sessions N] [--timeout-ms MS] [--nice] [--vanish] [--per-process N] [--rest-ms MS]
      many sessions whose leader is killed
  failover [ROUNDS [ZNODES]]
      the time from the loss of a leader to the next write
  hold [CLIENTS [ROUNDS [ZNODES]]]
      what clients notice when the leader is killed, or a server is restarted
  crowd CLIENTS ADDRESS...
      only those clients; prints what they have noticed for each line of its input
  size [ZNODES]
      memory, starts and requests with a large tree
  reconnect [CLIENTS]
      many TLS clients that reconnect at once
  tls-cost
      handshakes and records, without system calls

The server is $ZK_AGENT_BIN, or the zk-agent beside this program.";

fn main() -> ExitCode {
    if std::env::args().any(|word| word == "--help" || word == "-h") {
        println!("{USAGE}");
        return ExitCode::SUCCESS;
    }
    match std::env::args().nth(1).unwrap_or_default().as_str() {
        "sim" => sim::main(),
        "diff" => diff::main(),
        "soak" => soak::main(),
        "chaos" => chaos::main(),
        "compare" => compare::main(),
        "corpus" => corpus::main(),
        "many-sessions" => bench::many_sessions::command::main(),
        "failover" => bench::failover::main(),
        "hold" => bench::hold::main(),
        "crowd" => bench::hold::crowd(),
        "size" => bench::size::main(),
        "reconnect" => bench::reconnect::main(),
        "tls-cost" => bench::tls_cost::main(),
        _ => {
            eprintln!("{USAGE}");
            ExitCode::from(2)
        }
    }
}
