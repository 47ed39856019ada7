//! Measures what a restart costs TLS clients: `zk-test hold --tls [CLIENTS [ROUNDS [ZNODES]]]`.
//!
//! The first part restarts the leader and a follower `ROUNDS` times each, in the way that systemd
//! does. All clients are connected to the server that restarts. The second part compares an adopted
//! connection with a new connection to the same process, in `2 * ROUNDS + 1` alternating pairs.
//!
//! The exit code is 1 if a client was disconnected or got an error. The figures do not affect it.

use std::net::{SocketAddr, TcpStream};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use zk_secure::tls::{TlsClient, TlsStream};
use zk_wire::frame::{self, FrameStatus};
use zk_wire::header::ReplyHeader;
use zk_wire::{Code, Op, Reader};

use super::failover::create_znodes;
use super::hold::{PERIOD, print_reasons_for_closing, report_rounds};
use crate::credentials::TestCredentials;
use crate::crowd::{ClientCrowd, CrowdAccess, CrowdStats};
use crate::ensemble::{TestEnsemble, TestMember};
use crate::fixture::RawSession;
use crate::raw::{framed, new_session, request};
use crate::server::{ServerKind, TestServer};
use crate::{record, tunnel, wait};

/// The duration of each half of a pair.
const SAMPLE_TIME: Duration = Duration::from_millis(500);
const FRAME_BYTES_MAX: usize = 1 << 20;

/// Reads of one znode on one connection.
struct ReadLoad {
    value_bytes: usize,
    in_flight: usize,
}

const LOADS: [ReadLoad; 3] = [
    ReadLoad { value_bytes: 100, in_flight: 1 },
    ReadLoad { value_bytes: 100, in_flight: 100 },
    ReadLoad { value_bytes: 500_000, in_flight: 1 },
];

/// The result of one half of a pair.
struct ThroughputSample {
    reads_per_s: f64,
    /// The server's CPU time for each read, which reveals a slower server even if the client
    /// limits the throughput.
    cpu_us: f64,
}

/// A session on a blocking TLS connection. It panics if the connection is lost.
struct TlsSession {
    socket: TcpStream,
    stream: TlsStream,
    input: Vec<u8>,
}

impl TlsSession {
    fn open(client: &TlsClient, address: SocketAddr) -> TlsSession {
        let mut socket = TcpStream::connect(address).expect("cannot connect");
        socket.set_nodelay(true).expect("cannot set a socket option");
        socket.set_read_timeout(Some(wait::DEADLINE)).expect("cannot set a socket option");
        let mut stream = client.open("localhost").expect("localhost is a valid host name");
        assert!(stream.drive_handshake(&mut socket).expect("the handshake failed"));

        let mut session = TlsSession { socket, stream, input: vec![0; 2 * FRAME_BYTES_MAX] };
        let mut connect = Vec::new();
        new_session(40_000).encode(&mut connect);
        session.exchange(&framed(&connect), 1, |_| {});
        session
    }

    /// Sends `count` frames, each in its own TLS record, and passes each reply to `check`.
    fn exchange(&mut self, frames: &[u8], count: usize, check: impl Fn(&[u8])) {
        let written = self.stream.write_frames(&mut self.socket, frames);
        assert_eq!(written.expect("the connection was lost"), frames.len());
        let mut start = 0;
        let mut end = 0;
        let mut missing = count;
        while missing > 0 {
            let unread = &self.input[start..end];
            if let FrameStatus::Frame { length } = frame::peek(unread, FRAME_BYTES_MAX) {
                check(&unread[4..4 + length]);
                start += 4 + length;
                missing -= 1;
            } else {
                let read = self.stream.read(&mut self.socket, &mut self.input[end..]);
                end += read.ok().filter(|bytes| *bytes > 0).expect("the connection was lost");
            }
        }
    }

    fn measure(&mut self, server: &TestServer, path: &str, in_flight: usize) -> ThroughputSample {
        let read = framed(&request(1, Op::GET_DATA, &record::path_watch(path, false)));
        let batch = read.repeat(in_flight);
        let cpu_before = cpu_time(server);
        let started = Instant::now();
        let mut reads = 0;
        while started.elapsed() < SAMPLE_TIME {
            self.exchange(&batch, in_flight, |reply| {
                let header = ReplyHeader::decode(&mut Reader::new(reply)).expect("invalid reply");
                assert_eq!(header.code, Code::OK);
            });
            reads += in_flight;
        }
        ThroughputSample {
            reads_per_s: reads as f64 / started.elapsed().as_secs_f64(),
            cpu_us: cpu_time(server).saturating_sub(cpu_before).as_secs_f64() * 1e6 / reads as f64,
        }
    }
}

/// Returns the CPU time that the server's running threads have used.
fn cpu_time(server: &TestServer) -> Duration {
    let threads = std::fs::read_dir(format!("/proc/{}/task", server.pid()));
    let nanoseconds = threads.expect("the server is running").flatten().filter_map(|thread| {
        let statistics = std::fs::read_to_string(thread.path().join("schedstat")).ok()?;
        statistics.split(' ').next()?.parse::<u64>().ok()
    });
    Duration::from_nanos(nanoseconds.sum())
}

fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values = Vec::from_iter(values);
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

/// Three servers, each with a TLS port.
struct TlsEnsemble {
    files: TestCredentials,
    ensemble: TestEnsemble,
    addresses: Vec<SocketAddr>,
}

impl TlsEnsemble {
    fn start() -> TlsEnsemble {
        let files = TestCredentials::new();
        let members = TestMember::all(&[(ServerKind::Ours, "participant"); 3]);
        let mut addresses = Vec::new();
        let ensemble = TestEnsemble::start_with(&members, |_, options| {
            let (options, address) = files.enable_tls(options.managed());
            addresses.push(address);
            options
        });
        TlsEnsemble { files, ensemble, addresses }
    }

    fn restart(&mut self, index: usize) {
        self.ensemble.servers[index].terminate();
        self.ensemble.servers[index].respawn_keeping_config();
        self.ensemble.wait_serving(3);
    }

    /// Connects new clients to one server, restarts it, and returns what the clients noticed.
    fn measure_pause(&mut self, after_leader: usize, clients: usize) -> CrowdStats {
        let index = (self.ensemble.wait_serving(3) + after_leader) % 3;
        let access = CrowdAccess::with_certificate(&self.files.ca, &self.files.client);
        let crowd = ClientCrowd::start_with(access, &[self.addresses[index]], clients, PERIOD);
        crowd.take();
        self.restart(index);
        CrowdStats::sum(&crowd.take())
    }

    fn compare_throughput(&mut self, load: &ReadLoad, pairs: usize) {
        let ReadLoad { value_bytes, in_flight } = *load;
        let follower = (self.ensemble.wait_serving(3) + 1) % 3;
        let path = format!("/read-{value_bytes}-{in_flight}");
        let create = record::create(&path, &vec![7; value_bytes], 0);
        RawSession::open(self.ensemble.address(follower)).ok(Op::CREATE, &create);

        let settings = tunnel::settings(&self.files.ca, Some(&self.files.client));
        let client = TlsClient::new(&settings).expect("invalid TLS settings");
        let mut adopted = TlsSession::open(&client, self.addresses[follower]);
        self.restart(follower);
        let mut new = TlsSession::open(&client, self.addresses[follower]);

        let server = &self.ensemble.servers[follower];
        let measure = |session: &mut TlsSession| session.measure(server, &path, in_flight);
        let mut samples = Vec::new();
        // The first pair only warms up. The connections take turns at going first.
        for pair in 0..=pairs {
            if pair % 2 == 0 {
                samples.push([measure(&mut adopted), measure(&mut new)]);
            } else {
                let first = measure(&mut new);
                samples.push([measure(&mut adopted), first]);
            }
        }
        let samples = &samples[1..];

        println!("reads of {value_bytes} bytes, {in_flight} in flight, {pairs} pairs:");
        for (index, name) in ["adopted", "new"].into_iter().enumerate() {
            let rate = median(samples.iter().map(|pair| pair[index].reads_per_s));
            let cpu_us = median(samples.iter().map(|pair| pair[index].cpu_us));
            println!("  {name}: {rate:.0} per second, {cpu_us:.2} us of server CPU time each");
        }
        let ratios = samples.iter().map(|[adopted, new]| adopted.reads_per_s / new.reads_per_s);
        println!("  adopted / new: {:.0}% (median of the pairs)", 100.0 * median(ratios));
    }
}

pub fn main(clients: usize, rounds: usize, znodes: usize) -> ExitCode {
    let mut servers = TlsEnsemble::start();
    create_znodes(&mut servers.ensemble, znodes);

    let mut is_unnoticed = true;
    for (scenario, after_leader) in [("leader restarted", 0), ("follower restarted", 1)] {
        let noticed = (0..rounds).map(|_| servers.measure_pause(after_leader, clients));
        is_unnoticed &= report_rounds(scenario, &Vec::from_iter(noticed));
    }
    if !is_unnoticed {
        print_reasons_for_closing(&servers.ensemble);
        return ExitCode::FAILURE;
    }

    for load in &LOADS {
        servers.compare_throughput(load, 2 * rounds + 1);
    }
    ExitCode::SUCCESS
}
