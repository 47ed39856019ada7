//! The `zk-test` command, which runs long tests and benchmarks.

mod chaos;
mod compare;
mod corpus;
mod diff;
mod sim;
mod soak;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use clap::builder::RangedU64ValueParser;
use zk_tests::bench;
use zk_tests::bench::many_sessions::command::ManySessionsArgs;
use zk_tests::crowd::CrowdAccess;

/// Long-running tests and benchmarks for zk-agent
#[derive(Parser)]
#[command(
    name = "zk-test",
    args_override_self = true,
    after_help = "The server under test is $ZK_AGENT_BIN, or the zk-agent next to this program."
)]
enum TestCommand {
    /// Simulate ensembles with injected faults
    Sim(sim::SimArgs),
    /// Send the same requests to two servers and compare the replies
    Diff(diff::DiffArgs),
    /// Check that the resource usage of real servers stays constant under load
    Soak(soak::SoakArgs),
    /// Inject faults into real servers (start it with tests/faults/chaos/run.sh)
    Chaos(chaos::ChaosArgs),
    /// Inject the same faults into ZooKeeper, the previous release and this build (start it with
    /// tests/faults/chaos/compare.sh)
    Compare(compare::CompareArgs),
    /// Write the seed inputs of the fuzz targets
    Corpus {
        /// Output directory
        dir: PathBuf,
    },
    /// Measure a leader failure with many open sessions
    ManySessions(ManySessionsArgs),
    /// Measure the time from a leader failure to the next successful write
    Failover {
        /// Number of repetitions
        #[arg(default_value_t = 20, value_parser = at_least(1))]
        rounds: usize,
        /// Number of znodes to create first
        #[arg(default_value_t = 0)]
        znodes: usize,
    },
    /// Measure how leader failures and server restarts affect clients
    Hold {
        /// Number of clients
        #[arg(default_value_t = 10_000, value_parser = at_least(3))]
        clients: usize,
        /// Number of repetitions
        #[arg(default_value_t = 100, value_parser = at_least(1))]
        rounds: usize,
        /// Number of znodes to create first
        #[arg(default_value_t = 0)]
        znodes: usize,
        /// Restart servers under TLS clients, and compare adopted connections with new ones
        #[arg(long)]
        tls: bool,
    },
    /// Run only the clients of `hold`, and print their statistics for each line on standard input
    Crowd {
        /// Number of clients
        clients: usize,
        /// Client addresses of the servers
        #[arg(required = true)]
        addresses: Vec<SocketAddr>,
        /// Use TLS, and trust this CA
        #[arg(long, requires = "cert")]
        ca: Option<PathBuf>,
        /// PEM file with the clients' certificate and key
        #[arg(long, requires = "ca")]
        cert: Option<PathBuf>,
        /// Parent of the clients' znodes, instead of the root
        #[arg(long)]
        parent: Option<String>,
    },
    /// Measure memory usage, startup time and requests with a large tree
    Size {
        /// Number of znodes
        #[arg(default_value_t = 1_000_000, value_parser = at_least(1))]
        znodes: usize,
    },
    /// Measure the cost of many TLS clients reconnecting at once
    Reconnect {
        /// Number of clients
        #[arg(default_value_t = 10_000)]
        clients: usize,
    },
    /// Measure the cost of TLS handshakes and records, excluding system calls
    TlsCost,
}

fn at_least(minimum: u64) -> RangedU64ValueParser<usize> {
    RangedU64ValueParser::<usize>::new().range(minimum..)
}

fn main() -> ExitCode {
    match TestCommand::parse() {
        TestCommand::Sim(args) => sim::main(&args),
        TestCommand::Diff(args) => diff::main(&args),
        TestCommand::Soak(args) => soak::main(&args),
        TestCommand::Chaos(args) => chaos::main(&args),
        TestCommand::Compare(args) => compare::main(&args),
        TestCommand::Corpus { dir } => corpus::main(&dir),
        TestCommand::ManySessions(args) => bench::many_sessions::command::main(&args),
        TestCommand::Failover { rounds, znodes } => bench::failover::main(rounds, znodes),
        TestCommand::Hold { clients, rounds, znodes, tls: false } => {
            bench::hold::main(clients, rounds, znodes)
        }
        TestCommand::Hold { clients, rounds, znodes, tls: true } => {
            bench::hold_tls::main(clients, rounds, znodes)
        }
        TestCommand::Crowd { clients, addresses, ca, cert, parent } => {
            let mut access = match ca.zip(cert) {
                Some((ca, cert)) => CrowdAccess::with_certificate(&ca, &cert),
                None => CrowdAccess::default(),
            };
            access.parent = parent.unwrap_or_default();
            bench::hold::crowd(access, clients, &addresses)
        }
        TestCommand::Size { znodes } => bench::size::main(znodes),
        TestCommand::Reconnect { clients } => bench::reconnect::main(clients),
        TestCommand::TlsCost => bench::tls_cost::main(),
    }
}
