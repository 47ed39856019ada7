//! Measures how elections and restarts affect connected clients.
//!
//! `zk-test hold [CLIENTS [ROUNDS [ZNODES]]]` runs three servers on loopback. It kills the leader
//! `ROUNDS` times, restarts the leader as often in the way that systemd does, and then does the
//! same restarts with a follower. `tests/clients/held.py` adds third-party clients to the load.
//!
//! `zk-test crowd CLIENTS ADDRESS...` runs only the clients. For each line on standard input, it
//! prints the disruptions that they have noticed since the previous line.

use std::io::{BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::process::{Child, Command, ExitCode, Stdio};
use std::time::Duration;

use super::failover::create_znodes;
use crate::crowd::{ClientCrowd, CrowdAccess, CrowdStats};
use crate::ensemble::{TestEnsemble, TestMember};
use crate::program::root;
use crate::server::ServerKind;
use crate::tools::peer_root;

/// The period in which each client reads once, writes once and receives one watch event.
pub(super) const PERIOD: Duration = Duration::from_secs(2);

pub(super) fn report_rounds(scenario: &str, rounds: &[CrowdStats]) -> bool {
    let sum = CrowdStats::sum(rounds);
    let mut pauses: Vec<_> = rounds.iter().map(|round| round.longest_wait).collect();
    pauses.sort();
    let ms = |percent: usize| pauses[(pauses.len() - 1) * percent / 100].as_millis();
    println!("{scenario}: {sum}; longest of a round: p50 {} ms, p90 {} ms", ms(50), ms(90));
    sum.closed == 0 && sum.errors.is_empty()
}

/// The process that runs `tests/clients/held.py`. It exits when its standard input is closed.
struct ThirdPartyClients(Child);

impl ThirdPartyClients {
    fn start(addresses: &[SocketAddr]) -> ThirdPartyClients {
        let mut command = Command::new(peer_root().join("kazoo-venv/bin/python"));
        command.arg(root().join("tests/clients/held.py"));
        command.args(addresses.iter().map(SocketAddr::to_string));
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        ThirdPartyClients(child.expect("tests/setup.sh has installed kazoo"))
    }

    /// Adds an error for each address whose clients have noticed a disruption since the last call.
    fn add_to(&mut self, noticed: &mut [CrowdStats]) {
        writeln!(self.0.stdin.as_ref().expect("the stream is piped")).expect("held.py runs");
        let mut lines =
            BufReader::new(self.0.stdout.as_mut().expect("the stream is piped")).lines();
        let line = lines.next().and_then(Result::ok).expect("held.py answers");
        for (observed, word) in noticed.iter_mut().zip(line.split(' ')) {
            if word != "quiet" {
                observed.errors.push(format!("noticed by {word}"));
            }
        }
    }
}

impl Drop for ThirdPartyClients {
    fn drop(&mut self) {
        let _ = self.0.wait();
    }
}

pub fn main(clients: usize, rounds: usize, znodes: usize) -> ExitCode {
    let members = TestMember::all(&[(ServerKind::Ours, "participant"); 3]);
    let mut ensemble = TestEnsemble::start_with(&members, |_, options| options.managed());
    create_znodes(&mut ensemble, znodes);
    ensemble.wait_serving(3);
    let addresses = [0, 1, 2].map(|index| ensemble.address(index));
    let mut libraries = ThirdPartyClients::start(&addresses);
    libraries.add_to(&mut []);
    let crowd = ClientCrowd::start(&addresses, clients, PERIOD);
    let mut take = || {
        let mut noticed = crowd.take();
        libraries.add_to(&mut noticed);
        noticed
    };

    take();
    let mut is_unnoticed = report_rounds("without a fault", &[CrowdStats::sum(&take())]);
    for (scenario, is_kill, after_leader) in [
        ("leader killed", true, 0),
        ("leader restarted", false, 0),
        ("follower restarted", false, 1),
    ] {
        let mut own = Vec::new();
        let mut others = Vec::new();
        for _ in 0..rounds {
            let index = (ensemble.wait_serving(3) + after_leader) % 3;
            if !is_kill {
                ensemble.servers[index].terminate();
            }
            ensemble.servers[index].respawn_keeping_config();
            ensemble.wait_serving(3);
            let mut noticed = take();
            own.push(noticed.remove(index));
            others.push(CrowdStats::sum(&noticed));
        }
        is_unnoticed &= report_rounds(&format!("{scenario}, clients of the others"), &others);
        if !is_kill {
            is_unnoticed &= report_rounds(&format!("{scenario}, its own clients"), &own);
        }
    }

    if is_unnoticed {
        return ExitCode::SUCCESS;
    }
    print_reasons_for_closing(&ensemble);
    ExitCode::FAILURE
}

pub(super) fn print_reasons_for_closing(ensemble: &TestEnsemble) {
    for line in ensemble.output().lines() {
        let is_closing = line.contains(" closed=") || line.contains("not_adopted");
        if is_closing && line.contains("reason=") {
            println!("{line}");
        }
    }
}

pub fn crowd(access: CrowdAccess, count: usize, addresses: &[SocketAddr]) -> ExitCode {
    if count < addresses.len() {
        eprintln!("zk-test crowd: there must be at least one client for each address");
        return ExitCode::from(2);
    }
    let crowd = ClientCrowd::start_with(access, addresses, count, PERIOD);
    for _ in std::io::stdin().lines() {
        println!("{}", CrowdStats::sum(&crowd.take()));
    }
    ExitCode::SUCCESS
}
