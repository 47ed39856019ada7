//! Runs the differential test by sending each step to both servers and comparing their responses.

use std::collections::{BTreeMap, VecDeque};

use zk_wire::Op;

use crate::diff::compared_server::{ComparedServer, SILENT, StepResponses};
use crate::diff::normalize::ReplyNormalizer;
use crate::diff::plan::{self, EpisodeMode, PlannedHandshake, PlannedRequest};
use crate::diff::text;
use crate::diff::value::{ReferenceState, SUPER_DIGEST};
use crate::rng::Rng;
use crate::server::{ServerKind, TestServer, TestServerOptions};

/// The number of concurrent sessions.
const SLOTS: usize = 6;
/// The number of preceding steps to show in the transcript of a difference.
const CONTEXT_STEPS: usize = 12;

/// The mode in which requests are pipelined and exceeding a quota only logs a warning.
pub const PIPELINE: EpisodeMode = EpisodeMode { enforce_quota: false, pipeline_max: 12 };
/// The mode in which quotas are enforced and requests are sent one at a time.
pub const QUOTA: EpisodeMode = EpisodeMode { enforce_quota: true, pipeline_max: 1 };

/// The parameters of a differential test run.
#[derive(Clone, Debug)]
pub struct DiffSetup {
    pub seed: u64,
    /// The total number of requests to send.
    pub requests: u64,
    /// The server whose behavior is considered correct.
    pub reference: ServerKind,
    /// The server under test.
    pub subject: ServerKind,
    /// The run stops after finding this many kinds of differences.
    pub kinds_max: usize,
    /// The mode for all episodes. If this is `None`, every third episode enforces quotas.
    pub mode: Option<EpisodeMode>,
    /// The number of requests per episode. Each episode starts with two empty servers.
    pub episode: u64,
    /// Whether zxids must be equal. This needs a test switch that makes zk-agent log failed creates.
    pub compares_zxids: bool,
    /// Additional configuration lines for both servers.
    pub lines: &'static [&'static str],
}

impl DiffSetup {
    /// Returns the default setup, which compares zk-agent with the current ZooKeeper release.
    pub fn new(seed: u64, requests: u64) -> DiffSetup {
        let reference = ServerKind::Apache(crate::tools::ZooKeeperRelease::Current);
        let subject = ServerKind::Ours;
        DiffSetup {
            seed,
            requests,
            reference,
            subject,
            kinds_max: 1,
            mode: None,
            episode: 25_000,
            compares_zxids: true,
            lines: &[],
        }
    }
}

/// The results of a differential test run.
#[derive(Debug, Default)]
pub struct DiffOutcome {
    /// The number of requests sent to each server.
    pub requests: u64,
    /// The number of replies and watch events compared.
    pub lines: u64,
    /// The number of occurrences and the first transcript for each kind of difference.
    pub differences: BTreeMap<String, (u64, String)>,
    /// The number of replies from the reference server for each operation and result code.
    pub coverage: BTreeMap<String, u64>,
}

pub fn run(setup: &DiffSetup) -> DiffOutcome {
    let mut outcome = DiffOutcome::default();
    let mut episode = 0;
    while outcome.requests < setup.requests && outcome.differences.len() < setup.kinds_max {
        let seed = setup.seed.wrapping_add(episode);
        let mode = setup.mode.unwrap_or(if episode % 3 == 2 { QUOTA } else { PIPELINE });
        let budget = setup.episode.min(setup.requests - outcome.requests);
        let mut pair = ServerPair::start(setup, seed, mode);
        if let Some((kind, transcript)) = pair.play(budget, &mut outcome) {
            let entry = outcome.differences.entry(kind).or_insert((0, transcript));
            entry.0 += 1;
        }
        episode += 1;
    }
    outcome
}

/// Returns the server options that both sides of the comparison use.
pub fn options(kind: ServerKind, mode: EpisodeMode) -> TestServerOptions {
    // Long timeouts ensure that no session expires and no container or TTL znode is removed.
    TestServerOptions::new(kind)
        .line("minSessionTimeout=600000")
        .line("maxSessionTimeout=1200000")
        .line(&format!("DigestAuthenticationProvider.superDigest={SUPER_DIGEST}"))
        .line(&format!("enforceQuota={}", mode.enforce_quota))
        .line("znode.container.checkIntervalMs=3600000")
        .property("znode.container.checkIntervalMs", "3600000")
}

/// The two servers of an episode and the state of the request generator.
struct ServerPair {
    seed: u64,
    rng: Rng,
    mode: EpisodeMode,
    compares_zxids: bool,
    seen: ReferenceState,
    next_xid: i32,
    reference: ComparedServer,
    subject: ComparedServer,
    recent_steps: VecDeque<String>,
    steps: u64,
}

/// A slot number, followed by the responses of the reference server and the server under test.
type ResponsePair = (usize, StepResponses, StepResponses);

impl ServerPair {
    fn start(setup: &DiffSetup, seed: u64, mode: EpisodeMode) -> ServerPair {
        let compares_zxids = setup.compares_zxids;
        let start = |kind| {
            let options = options(kind, mode).lines(setup.lines);
            let options = if compares_zxids { options.log_failed_creates() } else { options };
            ComparedServer::new(
                TestServer::start(options),
                SLOTS,
                ReplyNormalizer::new(!compares_zxids),
            )
        };
        ServerPair {
            seed,
            rng: Rng::new(seed),
            mode,
            compares_zxids,
            seen: ReferenceState::default(),
            next_xid: 0,
            reference: start(setup.reference),
            subject: start(setup.subject),
            recent_steps: VecDeque::new(),
            steps: 0,
        }
    }

    /// Sends about `budget` requests. Stops at the first difference and returns its kind and
    /// transcript.
    fn play(&mut self, budget: u64, outcome: &mut DiffOutcome) -> Option<(String, String)> {
        let mut sent = 0;
        while sent < budget {
            let slot = self.rng.below(SLOTS);
            let live = self.reference.is_connected(slot);
            let before = outcome.requests;
            let difference = match self.rng.below(100) {
                0 if live => {
                    self.remember(format!("[{slot}] hangs up"));
                    self.reference.hang_up(slot);
                    self.subject.hang_up(slot);
                    None
                }
                1 if live => self.handshake(slot, outcome),
                _ if live => self.requests(slot, outcome),
                _ => self.handshake(slot, outcome),
            };
            sent += outcome.requests - before;
            if difference.is_some() {
                return difference;
            }
        }
        None
    }

    fn handshake(&mut self, slot: usize, outcome: &mut DiffOutcome) -> Option<(String, String)> {
        let has_session = self.reference.has_session(slot);
        let handshake = plan::handshake(&mut self.rng, &self.seen, has_session);
        self.remember(format!("[{slot}] {handshake:?}"));
        let responses = self.exchange_handshake(slot, &handshake);
        outcome.requests += 1;
        self.verify(vec![responses], &[], "handshake", outcome)
    }

    fn exchange_handshake(&mut self, slot: usize, handshake: &PlannedHandshake) -> ResponsePair {
        let raw = self.reference.send_handshake(slot, handshake);
        let left = self.reference.finish_handshake(slot, handshake, raw);
        let raw = self.subject.send_handshake(slot, handshake);
        (slot, left, self.subject.finish_handshake(slot, handshake, raw))
    }

    fn requests(&mut self, slot: usize, outcome: &mut DiffOutcome) -> Option<(String, String)> {
        let batch = plan::batch(&mut self.rng, &self.seen, self.mode, &mut self.next_xid);
        for request in &batch {
            self.remember(format!(
                "[{slot}] {}",
                text::request(request.xid, request.op, &request.record)
            ));
        }
        outcome.requests += batch.len() as u64;

        let closes_session = batch.iter().any(|request| request.op == Op::CLOSE_SESSION);
        let mut pairs = vec![match batch.as_slice() {
            [request] if plan::must_be_sent_alone(request.op) => self.exchange_alone(slot, request),
            batch => self.exchange(slot, batch, closes_session),
        }];
        for other in (0..SLOTS).filter(|other| *other != slot) {
            if self.reference.is_connected(other) && self.subject.is_connected(other) {
                pairs.push(self.exchange(other, &[], closes_session));
            }
        }

        let kind = batch.first().and_then(|request| request.op.name()).unwrap_or("unknown");
        self.verify(pairs, &batch, kind, outcome)
    }

    fn exchange(
        &mut self,
        slot: usize,
        batch: &[PlannedRequest],
        closes_session: bool,
    ) -> ResponsePair {
        self.reference.send(slot, batch);
        self.subject.send(slot, batch);
        let left = self.reference.collect(slot, batch, closes_session);
        (slot, left, self.subject.collect(slot, batch, closes_session))
    }

    fn exchange_alone(&mut self, slot: usize, request: &PlannedRequest) -> ResponsePair {
        self.reference.send_alone(slot, request);
        self.subject.send_alone(slot, request);
        let left = self.reference.collect_alone(slot, request);
        (slot, left, self.subject.collect_alone(slot, request))
    }

    fn remember(&mut self, line: String) {
        self.steps += 1;
        if self.recent_steps.len() > CONTEXT_STEPS * 4 {
            self.recent_steps.pop_front();
        }
        self.recent_steps.push_back(line);
    }

    /// Compares the responses. If they differ, returns the kind of difference and a transcript.
    fn verify(
        &mut self,
        pairs: Vec<ResponsePair>,
        batch: &[PlannedRequest],
        kind: &str,
        outcome: &mut DiffOutcome,
    ) -> Option<(String, String)> {
        let mut different = false;
        for (_, left, right) in &pairs {
            outcome.lines += left.lines.len() as u64;
            for line in &left.lines {
                *outcome.coverage.entry(coverage_key(line)).or_default() += 1;
            }
            // A request may contain a zxid only if it means the same to both servers.
            if self.compares_zxids {
                self.seen.zxid = self.seen.zxid.max(left.zxid);
            }
            for path in &left.created {
                self.seen.remember_path(path);
            }
            // A timeout counts as a failure even if both servers time out.
            let silent = left.lines.last().is_some_and(|line| line == SILENT);
            different |= silent || left.lines != right.lines;
        }

        if !different {
            return None;
        }
        let kind = signature(&pairs).unwrap_or_else(|| kind.to_owned());
        Some((kind, self.transcript(&pairs, batch.len())))
    }

    /// Returns the transcript line of the first request whose replies differ.
    fn request_of(&self, pairs: &[ResponsePair]) -> Option<&String> {
        let (slot, left, right) =
            pairs.iter().find(|(_, left, right)| left.lines != right.lines)?;
        let index = (0..).find(|index| left.lines.get(*index) != right.lines.get(*index))?;
        let lines = left.lines[index.min(left.lines.len())..].iter();
        let mut xids = lines.filter_map(|line| {
            line.split(' ').find(|word| word.starts_with("xid=") && *word != "xid=-1")
        });
        let prefix = format!("[{slot}] {} ", xids.next()?);
        self.recent_steps.iter().rev().find(|line| line.starts_with(&prefix))
    }

    fn transcript(&self, pairs: &[ResponsePair], batch: usize) -> String {
        let mut out = format!("seed {} step {} mode {:?}\n", self.seed, self.steps, self.mode);
        if let Some(request) = self.request_of(pairs) {
            out.push_str(&format!("  the request: {request}\n"));
        }
        let shown = self.recent_steps.len().saturating_sub(CONTEXT_STEPS.max(batch + 4));
        for line in self.recent_steps.iter().skip(shown) {
            out.push_str(&format!("  {line}\n"));
        }

        for (slot, left, right) in pairs.iter().filter(|(_, left, right)| left.lines != right.lines)
        {
            out.push_str(&format!("  answers on [{slot}] (- reference, + subject)\n"));
            for index in 0..left.lines.len().max(right.lines.len()) {
                match (left.lines.get(index), right.lines.get(index)) {
                    (Some(expected), Some(actual)) if expected == actual => {
                        out.push_str(&format!("      {expected}\n"));
                    }
                    (expected, actual) => {
                        if let Some(line) = expected {
                            out.push_str(&format!("    - {line}\n"));
                        }
                        if let Some(line) = actual {
                            out.push_str(&format!("    + {line}\n"));
                        }
                    }
                }
            }
        }
        out
    }
}

/// Classifies a difference by the operations and result codes in the first pair of differing lines.
fn signature(pairs: &[ResponsePair]) -> Option<String> {
    let (_, left, right) = pairs.iter().find(|(_, left, right)| left.lines != right.lines)?;
    let index = (0..).find(|index| left.lines.get(*index) != right.lines.get(*index))?;
    let key = |responses: &StepResponses| {
        responses.lines.get(index).map_or("nothing".to_owned(), |line| coverage_key(line))
    };
    let expected = key(left);
    let actual = key(right);
    Some(if expected == actual {
        format!("{expected} with other content")
    } else {
        format!("{expected} against {actual}")
    })
}

/// Extracts the operation and result code from a line.
fn coverage_key(line: &str) -> String {
    let mut words = line.split(' ').filter(|word| {
        !word.starts_with("xid=") && !word.starts_with("zxid=") && !word.starts_with("session=")
    });
    let first = words.next().unwrap_or("");
    let second = words.next().unwrap_or("");
    match first {
        "connected" | "closed" | "silent" => first.to_owned(),
        _ => format!("{first} {second}"),
    }
}
