//! Checks with Porcupine whether reads without a sync are linearizable under faults.
//!
//! Every server, including an observer, has one reader and one writer that never move. Each round
//! injects one fault and uses its own znode, which keeps Porcupine's searches short. The same run
//! without `agent.linearizableReads` is the control, which Porcupine must reject.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use zkclient::{ANY_VERSION, ReconfigRequest};

use super::cluster::{ChaosCluster, server_line};
use super::compare::history::{RegisterCall, RegisterResult};
use super::compare::linearizable;
use super::compare::session::{ClientSession, NativeSession};
use super::net::BlockMode;
use super::run::ChaosOptions;
use super::settings::DrawnSettings;
use crate::scratch::ScratchDir;
use crate::wait;

const SESSION_TIMEOUT_MS: i32 = 10_000;
const READ_PAUSE: Duration = Duration::from_millis(10);
const WRITE_PAUSE: Duration = Duration::from_millis(50);
/// How long a fault lasts. The other servers replace a silent leader within this time.
const FAULT_TIME: Duration = Duration::from_secs(3);
/// How long the clients run before a fault and after the recovery.
const CALM_TIME: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, Debug)]
enum RoundFault {
    Partition,
    Pause,
    Kill,
    Restart,
    /// The server and the observer exchange their roles through a reconfig.
    SwapRoles,
}

/// The fault of each round, with the mode of the server that it hits.
const ROUNDS: [(RoundFault, &str); 13] = [
    (RoundFault::Partition, "follower"),
    (RoundFault::Partition, "observer"),
    (RoundFault::Partition, "leader"),
    (RoundFault::SwapRoles, "follower"),
    (RoundFault::Pause, "follower"),
    (RoundFault::Pause, "observer"),
    (RoundFault::Pause, "leader"),
    (RoundFault::SwapRoles, "leader"),
    (RoundFault::Kill, "follower"),
    (RoundFault::Kill, "observer"),
    (RoundFault::Kill, "leader"),
    (RoundFault::Restart, "follower"),
    (RoundFault::Restart, "leader"),
];

/// The state that the clients of one round share.
struct SharedRegister {
    path: String,
    began: Instant,
    is_ending: AtomicBool,
}

/// Runs every round at least once, and repeats the rounds until the duration has passed. The
/// control ends with its first rejected round.
///
/// # Panics
/// Panics if Porcupine rejects a round with the setting on, or accepts all with the setting off.
pub fn run(options: &ChaosOptions, is_setting_on: bool) {
    let home = ScratchDir::new("plain-reads");
    let mut cluster = ChaosCluster::start(
        home.path(),
        options.servers,
        DrawnSettings::reconfigurable(is_setting_on),
        options.seed,
        options.binary.clone(),
        options.duration,
    );
    cluster.wait_serving();

    let end = Instant::now() + options.duration;
    for (round, (fault, mode)) in ROUNDS.into_iter().cycle().enumerate() {
        if round >= ROUNDS.len() && Instant::now() >= end {
            break;
        }
        let calls = run_round(&mut cluster, format!("/register-{round}"), fault, mode);
        let is_linearizable =
            linearizable::check(&calls, &home.path().join(format!("register-{round}.log")));
        println!(
            "plain reads: {fault:?} of the {mode}, {} calls, linearizable: {is_linearizable}",
            calls.len()
        );
        if !is_linearizable {
            assert!(!is_setting_on, "{}", cluster.output());
            return;
        }
    }
    assert!(is_setting_on, "the control was accepted, so the check is too weak");
}

fn run_round(
    cluster: &mut ChaosCluster,
    path: String,
    fault: RoundFault,
    mode: &str,
) -> Vec<RegisterCall> {
    let mut clients = Vec::new();
    for number in cluster.numbers() {
        clients.push((connect(cluster, number), None));
        clients.push((connect(cluster, number), Some(number as i64)));
    }
    clients[0].0.create(&path).expect("a healthy ensemble accepts writes");
    for (session, _) in &mut clients {
        // Even in the control, the znode exists for every client.
        wait::until("a client has synced", || session.sync().is_ok());
    }

    let register =
        &SharedRegister { path, began: Instant::now(), is_ending: AtomicBool::new(false) };
    thread::scope(|scope| {
        let threads: Vec<_> = clients
            .into_iter()
            .map(|(session, writer)| scope.spawn(move || register.work(session, writer)))
            .collect();

        let ending = EndOnDrop(register);
        thread::sleep(CALM_TIME);
        inject(cluster, fault, mode);
        thread::sleep(FAULT_TIME);
        cluster.heal();
        cluster.wait_serving();
        thread::sleep(CALM_TIME);
        drop(ending);

        let mut calls = Vec::new();
        for thread in threads {
            let own = thread.join().expect("no client has panicked");
            assert!(!own.is_empty(), "a client got no reply during the whole round");
            calls.extend(own);
        }
        calls
    })
}

/// Stops the clients even if the round panics, because the scope waits for them.
struct EndOnDrop<'a>(&'a SharedRegister);

impl Drop for EndOnDrop<'_> {
    fn drop(&mut self) {
        self.0.is_ending.store(true, Ordering::Relaxed);
    }
}

fn connect(cluster: &mut ChaosCluster, number: usize) -> NativeSession {
    let address = cluster.node(number).address().to_string();
    let mut session = NativeSession::open(&address, SESSION_TIMEOUT_MS);
    wait::value("a client connects", || session.confirmed_id());
    session
}

fn server_with_mode(cluster: &ChaosCluster, mode: &str) -> usize {
    wait::value("a server has the mode", || {
        cluster.numbers().find(|number| cluster.mode(*number).as_deref() == Some(mode))
    })
}

fn inject(cluster: &mut ChaosCluster, fault: RoundFault, mode: &str) {
    let target = server_with_mode(cluster, mode);
    match fault {
        RoundFault::Partition => {
            for other in cluster.numbers().filter(|other| *other != target) {
                cluster.net.partition(target, other, BlockMode::Drop);
            }
        }
        RoundFault::Pause => cluster.node(target).signal("STOP"),
        RoundFault::Kill => cluster.node(target).kill(),
        RoundFault::Restart => cluster.restart(target),
        RoundFault::SwapRoles => {
            let observer = server_with_mode(cluster, "observer");
            // An incremental reconfig needs each server's client address.
            let lines = [(observer, "participant"), (target, "observer")].map(|(number, role)| {
                format!("{};{}", server_line(number, role), cluster.node(number).address())
            });
            let joining = Some(lines.join(",").into());
            let request = ReconfigRequest { joining, leaving: None, members: None, config_id: -1 };
            let session = connect(cluster, target);
            wait::until("the roles are swapped", || {
                // The reply may be lost, because the server changes its role.
                let _ = session.client.reconfig(&request);
                cluster.mode(target).as_deref() == Some("observer")
            });
        }
    }
}

impl SharedRegister {
    fn now_ms(&self) -> u64 {
        self.began.elapsed().as_millis() as u64
    }

    /// Reads until the round ends. A client with a `writer` number also writes after each read.
    fn work(&self, mut session: NativeSession, writer: Option<i64>) -> Vec<RegisterCall> {
        let mut calls = Vec::new();
        while !self.is_ending.load(Ordering::Relaxed) {
            thread::sleep(if writer.is_some() { WRITE_PAUSE } else { READ_PAUSE });
            let started_ms = self.now_ms();
            // Do not write during an outage, because unknown outcomes slow down the search.
            let Ok((value, version)) = session.get(&self.path) else { continue };
            let result = RegisterResult::Read { value, version };
            calls.push(RegisterCall { span_ms: started_ms..self.now_ms(), result });

            if let Some(writer) = writer {
                let value = calls.len() as i64 * 100 + writer;
                let started_ms = self.now_ms();
                let result = match session.set(&self.path, value, ANY_VERSION) {
                    Ok(version) => {
                        RegisterResult::Written { value, expected: ANY_VERSION, version }
                    }
                    Err(_) => RegisterResult::UnknownWrite { value, expected: ANY_VERSION },
                };
                calls.push(RegisterCall { span_ms: started_ms..self.now_ms(), result });
            }
        }
        calls
    }
}
