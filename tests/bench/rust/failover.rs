//! zk-test failover [ROUNDS [ZNODES]]: three servers on loopback, whose leader is killed, stopped by SIGSTOP,
//! and asked to end; how long until the first write through another server is acknowledged, in ms. Then
//! how long a server that was killed takes to serve again, one that has lost its disk, one with a damaged
//! log and one with a wrong tree, and what single writes at the leader take meanwhile. The tree has ZNODES
//! znodes of 100 bytes.
//!
//! A measurement to look at, not a test: it holds for the machine and the build it ran on.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use crate::ensemble::Ensemble;
use crate::fixture::Conn;
use crate::record;
use crate::server::Kind;
use zk_wire::{Code, Op};

/// What happens to the leader.
#[derive(Clone, Copy, Debug)]
enum End {
    Kill,
    Stop,
    Terminate,
}

/// What a follower has when it comes back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Disk {
    Intact,
    Wiped,
    Damaged,
    WrongTree,
}

/// One round; ms from the signal to the first acknowledged write.
fn round(ensemble: &mut Ensemble, end: End, number: usize) -> f64 {
    // Let the ensemble settle: no server is catching up, pings are answered, and the stopped leader
    // knows that it no longer leads.
    let mut leader = ensemble.wait_serving(3);
    loop {
        std::thread::sleep(Duration::from_millis(1500));
        let now = ensemble.wait_serving(3);
        if now == leader {
            break;
        }
        leader = now;
    }
    match end {
        End::Kill => ensemble.servers[leader].signal("KILL"),
        End::Stop => ensemble.servers[leader].signal("STOP"),
        End::Terminate => ensemble.servers[leader].signal("TERM"),
    }
    let others: Vec<usize> = (0..3).filter(|at| *at != leader).collect();
    let took = ensemble.first_write(&others, &format!("/{end:?}-{number}"));
    match end {
        End::Stop => ensemble.servers[leader].signal("CONT"),
        End::Kill | End::Terminate => {
            ensemble.servers[leader].kill();
            ensemble.servers[leader].respawn();
        }
    }
    took.as_secs_f64() * 1000.0
}

/// Creates the znodes, a thousand below each parent.
pub(super) fn load(ensemble: &mut Ensemble, znodes: usize) {
    let leader = ensemble.wait_serving(3);
    let mut conn = Conn::open(ensemble.address(leader));
    for parent in 0..znodes.div_ceil(1000) {
        conn.send(Op::CREATE, &record::create(&format!("/{parent}"), b"", 0));
        for child in 0..1000 {
            conn.send(Op::CREATE, &record::create(&format!("/{parent}/{child}"), &[7; 100], 0));
        }
        for _ in 0..=1000 {
            assert_eq!(conn.receive().header.code, Code::OK, "a znode is made");
        }
    }
}

/// A follower goes and comes back. Prints how long it takes to serve with the right tree, and what
/// writes at the leader take meanwhile.
fn back(ensemble: &mut Ensemble, disk: Disk, number: usize) {
    let leader = ensemble.wait_serving(3);
    let (at, path) = ((leader + 1) % 3, format!("/{disk:?}-{number}"));
    ensemble.first_write(&[at], &path);
    match disk {
        Disk::Intact | Disk::Wiped => ensemble.servers[at].kill(),
        // Without a clean stop the last txn could pass for a torn write.
        Disk::Damaged | Disk::WrongTree => drop(ensemble.servers[at].terminate()),
    }
    match disk {
        Disk::Intact => {}
        Disk::Wiped => ensemble.wipe(at),
        Disk::Damaged | Disk::WrongTree => drop(ensemble.falsify(at, &path, disk != Disk::Damaged)),
    }
    let repairs = |all: &Ensemble| all.servers[at].output().matches("repair: done").count();
    let wanted = repairs(ensemble) + usize::from(matches!(disk, Disk::Damaged | Disk::WrongTree));
    let mut conn = Conn::open(ensemble.address(leader));
    conn.call(Op::CREATE, &record::create("/back", b"", 0));
    let (mut took, begun) = (Vec::new(), Instant::now());
    ensemble.servers[at].respawn();
    let set = record::set_data("/back", Some(&[7; 100]), -1);
    loop {
        let asked = Instant::now();
        assert_eq!(conn.code(Op::SET_DATA, &set), Code::OK);
        took.push(asked.elapsed().as_secs_f64() * 1000.0);
        if took.len() % 16 == 0 && repairs(ensemble) == wanted && ensemble.mode(at).is_some() {
            break;
        }
    }
    let whole = begun.elapsed().as_millis();
    took.sort_by(f64::total_cmp);
    let (middle, worst) = (took[took.len() / 2], took[took.len() - 1]);
    println!("back {number}, {disk:?}: {whole} ms; writes p50 {middle:.2} worst {worst:.1} ms");
}

pub fn main(rounds: usize, znodes: usize) -> ExitCode {
    let voter = (Kind::Ours, "participant");
    let mut ensemble = Ensemble::start(&[voter, voter, voter], &[]);
    load(&mut ensemble, znodes);
    for end in [End::Kill, End::Terminate, End::Stop] {
        let mut took: Vec<f64> = (0..rounds).map(|n| round(&mut ensemble, end, n)).collect();
        took.sort_by(f64::total_cmp);
        let last = took.len() - 1;
        println!("{end:?}: min {:.0} p50 {:.0} max {:.0} ms", took[0], took[last / 2], took[last]);
    }
    for number in 0..rounds.min(3) {
        // A server repairs itself once a day, which a wiped one has forgotten.
        for disk in [Disk::Intact, Disk::Wiped, Disk::Damaged, Disk::Wiped, Disk::WrongTree] {
            back(&mut ensemble, disk, number);
        }
    }
    ExitCode::SUCCESS
}
