//! What the logs of an ensemble warn of.

use std::fs;
use std::io::Write;
use std::net::TcpStream;
use std::time::{Duration, Instant};

use zk_tests::ensemble::{TestEnsemble, TestMember};
use zk_tests::process::TestProcess;
use zk_tests::scratch::ScratchDir;
use zk_tests::server::{ServerKind, TestServerOptions};
use zk_tests::{four_letter, wait};

const VOTERS: [(ServerKind, &str); 3] = [(ServerKind::Ours, "participant"); 3];
/// How long a member can be without a leader before it logs a warning.
const ROLE_CHANGE_MAX: Duration = Duration::from_secs(5);

/// Starts a member whose configuration file contains only the membership.
fn start(scratch: &ScratchDir, members: &[TestMember], at: usize) -> TestProcess {
    let TestMember { id, client, .. } = members[at];
    let home = scratch.path().join(at.to_string());
    let list: String = members.iter().map(|member| member.line() + "\n").collect();
    let data = home.display();
    let ip = client.ip();
    let port = client.port();
    let own = format!("dataDir={data}\nclientPortAddress={ip}\nclientPort={port}\n");
    fs::create_dir_all(&home).unwrap();
    fs::write(home.join("myid"), id.to_string()).unwrap();
    fs::write(home.join("zoo.cfg"), own + "initLimit=10\nsyncLimit=5\n" + &list).unwrap();
    TestServerOptions::new(ServerKind::Ours).run_in(&home)
}

/// Waits until `count` members serve, and returns the place of the leader.
fn leader_of(members: &[TestMember], count: usize) -> usize {
    let mut leader = None;
    wait::until("the members to serve", || {
        let modes: Vec<_> = members.iter().map(|member| four_letter::mode(member.client)).collect();
        leader = modes.iter().position(|mode| mode.as_deref() == Some("leader"));
        leader.is_some() && modes.iter().flatten().count() == count
    });
    leader.unwrap()
}

/// Goal: a healthy start and a planned stop cause no false warning. Method: each member is stopped
/// and started, the leader first. Warnings about the real delays of a busy machine are allowed.
#[test]
fn starts_and_planned_stops_warn_of_nothing() {
    let scratch = ScratchDir::new("logs");
    let members = TestMember::all(&VOTERS);
    let mut servers = [0, 1, 2].map(|at| start(&scratch, &members, at));
    let first = leader_of(&members, 3);
    let mut longest_restart = Duration::ZERO;
    for at in (first..first + 3).map(|at| at % 3) {
        let began = Instant::now();
        servers[at].signal("TERM");
        assert!(servers[at].wait_exit().success());
        leader_of(&members, 2);
        servers[at] = start(&scratch, &members, at);
        leader_of(&members, 3);
        longest_restart = longest_restart.max(began.elapsed());
    }
    let output: String = servers.iter().map(TestProcess::output).collect();
    assert!(output.contains("Z info core: ensemble: looking for a leader reason=\"the leader has"));
    let is_false = |line: &&str| {
        let is_long_absent = line.contains("peers: not_reached") && !line.ends_with("for_s=0");
        let is_stall = line.contains("disk: slow_sync") || line.contains("server: stalled");
        let is_slow_election =
            line.contains("ensemble: not_serving") && longest_restart >= ROLE_CHANGE_MAX;
        !(line.contains("Z info ") || is_long_absent || is_stall || is_slow_election)
    };
    assert_eq!(output.lines().filter(is_false).collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn a_follower_warns_when_no_new_leader_comes() {
    let mut ensemble = TestEnsemble::start(&VOTERS, &[]);
    let leader = ensemble.wait_serving(3);
    ensemble.servers[(leader + 1) % 3].kill();
    ensemble.servers[leader].kill();
    let line = ensemble.servers[(leader + 2) % 3].wait_line("ensemble: not_serving for_s=");
    assert!(line.contains("Z warn "), "{line}");
}

#[test]
fn the_line_about_a_closed_connection_has_its_address_and_the_reason() {
    let members = TestMember::all(&VOTERS);
    let server = members[0].spawn(&members, |options| options);
    let mut stranger = None;
    wait::until("the election port", || {
        stranger = TcpStream::connect(members[0].election).ok();
        stranger.is_some()
    });
    let mut stranger = stranger.unwrap();
    stranger.write_all(&[0xf0; 32]).unwrap();
    let line = server.wait_line("election: closed peer=in");
    assert!(line.contains(&format!(" address={} ", stranger.local_addr().unwrap())), "{line}");
}
