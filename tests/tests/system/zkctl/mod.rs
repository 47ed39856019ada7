//! Tests the output and exit codes of zkctl against real servers.
//!
//! Goal: every command works on zk-agent and on two ZooKeeper releases, with the expected plain and
//! JSON output and exit codes.
//! Method: the real binary against a server of each kind; each group of commands below its own
//! znode.

mod admin;
mod admission;
mod application_jobs;
mod bench;
mod bundle;
mod certificates;
mod cluster;
mod completeness;
mod configuration;
mod data;
mod diagnosis;
mod enable;
mod ensemble_jobs;
mod exposure;
mod follow;
mod habits;
mod history;
mod holders;
mod hosts;
mod in_place;
mod jobs;
mod keeper_source;
mod large_trees;
mod maintenance_jobs;
mod messages;
mod private_subtrees;
mod recipes;
mod role_hosts;
mod safe;
mod screens;
mod secure_job;
mod setup;
mod shell;
pub mod ssh_hosts;
mod status_job;
mod switch;
mod terminal;
mod tls;
mod trees;
mod undelete;
mod users;
mod zkcli;

use std::io::Write;
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};

use zk_tests::process::signal;
use zk_tests::program::zkctl_binary as binary;
use zk_tests::server::{NO_SYNC, ServerKind, TestServer, TestServerOptions};
use zk_tests::tools::ZooKeeperRelease;
use zk_tests::wait;
use zk_tests::wait::DEADLINE;

/// A `--timeout` that is meant to run out, after the server has had ample time to answer.
const RUNS_OUT: &str = "3";

/// The result of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ran {
    pub exit: i32,
    pub out: String,
    pub error: String,
}

/// Removes the `ZKCTL_` variables that the command would inherit.
fn isolate(command: &mut Command) -> &mut Command {
    for name in ["SERVERS", "AUTH", "ADMIN", "CONTEXT", "CONFIG"] {
        command.env_remove(format!("ZKCTL_{name}"));
    }
    command.env("TZ", "UTC").env("XDG_STATE_HOME", env!("CARGO_TARGET_TMPDIR"))
}

/// The command with its servers, with nothing of this machine's settings.
fn command(servers: &str, words: &[&str]) -> Command {
    let mut command = Command::new(binary());
    isolate(&mut command).args(["-s", servers]).args(words).stdin(Stdio::null());
    command
}

fn finish(child: Child) -> Ran {
    let output = child.wait_with_output().expect("it ends");
    let text = |bytes| String::from_utf8(bytes).expect("text");
    let exit = output.status.code().expect("an exit code");
    Ran { exit, out: text(output.stdout), error: text(output.stderr) }
}

fn spawn(servers: &str, words: &[&str]) -> Child {
    let mut command = command(servers, words);
    command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it runs")
}

/// A call to its end.
pub fn zkctl(address: SocketAddr, words: &[&str]) -> Ran {
    finish(spawn(&address.to_string(), words))
}

/// A call with something on standard input.
fn fed(address: SocketAddr, words: &[&str], input: &str) -> Ran {
    let mut command = command(&address.to_string(), words);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("it runs");
    let mut stdin = child.stdin.take().expect("it was piped");
    stdin.write_all(input.as_bytes()).expect("it reads");
    drop(stdin);
    finish(child)
}

/// The output of a call that succeeds and prints nothing on standard error.
fn good(server: &TestServer, words: &[&str]) -> String {
    let ran = zkctl(server.address(), words);
    assert_eq!((ran.exit, ran.error.as_str()), (0, ""), "{words:?}: {ran:?}");
    ran.out
}

/// The same with standard input.
fn good_fed(server: &TestServer, words: &[&str], input: &str) -> String {
    let ran = fed(server.address(), words, input);
    assert_eq!((ran.exit, ran.error.as_str()), (0, ""), "{words:?}: {ran:?}");
    ran.out
}

/// The line on standard error of a call that fails with this exit code and prints nothing.
fn bad(server: &TestServer, exit: i32, words: &[&str]) -> String {
    let ran = zkctl(server.address(), words);
    assert_eq!((ran.exit, ran.out.as_str()), (exit, ""), "{words:?}: {ran:?}");
    assert!(!ran.error.is_empty(), "{words:?}: it fails without a word");
    ran.error
}

fn ended(mut child: Child) -> Ran {
    if wait::exit(&mut child, DEADLINE).is_none() {
        panic!("it does not end: {:?}", finish(child));
    }
    finish(child)
}

fn server(kind: ServerKind) -> TestServer {
    TestServer::start(TestServerOptions::new(kind))
}

/// Starts a zk-agent server whose sessions outlast any outage that a test causes.
fn patient_server() -> TestServer {
    TestServer::start(TestServerOptions::new(ServerKind::Ours).line("maxSessionTimeout=600000"))
}

fn everything(kind: ServerKind) {
    // Several commands must open a session or write within a short time limit.
    let start =
        || TestServer::start(TestServerOptions::new(kind).lines(&[NO_SYNC, "enforceQuota=true"]));
    let server = start();
    data::check(&server);
    trees::check(&server);
    follow::check(&server);
    recipes::check(&server);
    // `health` would warn about the requests that the checks above are denied.
    cluster::check(&start());
    bench::check(&server);
    shell::check(&server);
}

#[test]
fn every_command_on_zk_agent() {
    everything(ServerKind::Ours);
}

#[test]
#[ignore = "needs Apache ZooKeeper"]
fn every_command_on_the_current_zookeeper() {
    everything(ServerKind::Apache(ZooKeeperRelease::Current));
}

#[test]
#[ignore = "needs Apache ZooKeeper"]
fn every_command_on_zookeeper_3_8() {
    everything(ServerKind::Apache(ZooKeeperRelease::Debian38));
}
