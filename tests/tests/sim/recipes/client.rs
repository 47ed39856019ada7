//! A client of the simulation: a real session and recipe engine, and the bytes in transit.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use zk_tests::drive::{DriverEvent, ReplicaDriver};
use zk_wire::Acl;
use zk_wire::frame::{self, FrameStatus};
use zkclient::coordination::{LockKind, RecipeCommand, RecipeEngine, RecipeId, RecipeStatus};
use zkclient::session::{IoAction, Session, SessionConfig, SessionOutcome};

const SERVER: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 2181);

/// What the application knows about a contender or registration.
#[derive(Debug)]
pub struct OpenRecipe {
    pub path: &'static str,
    /// The kind of a contender, or `None` for a registration.
    pub kind: Option<LockKind>,
    pub data: Vec<u8>,
    pub status: RecipeStatus,
    pub is_closed: bool,
}

pub struct SimulatedClient {
    pub conn: u32,
    pub session: Session<(), ()>,
    pub engine: RecipeEngine<(), ()>,
    pub recipes: BTreeMap<RecipeId, OpenRecipe>,
    pub recipes_opened: u128,
    pub requests: VecDeque<Vec<u8>>,
    pub replies: VecDeque<Vec<u8>>,
    /// The paths of this session's znodes that the operator has deleted.
    pub deleted_by_operator: BTreeSet<String>,
    /// The bytes that the session has read, but whose outcomes the engine has not seen. In the real
    /// client, another thread can call the engine at this point.
    undelivered: Vec<u8>,
}

impl SimulatedClient {
    pub fn new(conn: u32, recreate: bool) -> SimulatedClient {
        let config =
            SessionConfig { timeout_ms: 4000, recreate, read_only: true, ..Default::default() };
        let mut session = Session::new(config);
        session.open();
        SimulatedClient {
            conn,
            session,
            engine: RecipeEngine::new(|| (), (), Acl::open(), ""),
            recipes: BTreeMap::new(),
            recipes_opened: 0,
            requests: VecDeque::new(),
            replies: VecDeque::new(),
            deleted_by_operator: BTreeSet::new(),
            undelivered: Vec::new(),
        }
    }

    pub fn command(&mut self, now_ms: u64, id: RecipeId, command: RecipeCommand) {
        // Changes from before a close are published first, as they are in the real client.
        self.advance(now_ms);
        let Some(recipe) = self.recipes.get_mut(&id) else { return };
        recipe.is_closed |= matches!(command, RecipeCommand::Close);
        let result = self.engine.command(now_ms, &mut self.session, id, command);
        assert!(result.is_ok() || self.session.state().is_final(), "{result:?}");
        self.advance(now_ms);
    }

    pub fn advance(&mut self, now_ms: u64) {
        for (id, status) in self.engine.advance(now_ms, &mut self.session) {
            let recipe = self.recipes.get_mut(&id).expect("a finished recipe reports nothing");
            let is_cleanup = matches!(
                status,
                RecipeStatus::Closing { .. }
                    | RecipeStatus::ClosePostponed
                    | RecipeStatus::Closed(_)
            );
            assert_eq!(recipe.is_closed, is_cleanup, "{recipe:?} reports {status:?}");
            recipe.status = status;
            if matches!(recipe.status, RecipeStatus::Closed(_)) {
                self.recipes.remove(&id);
            }
        }
    }

    /// Writes the session's output to the connection.
    pub fn write(&mut self) {
        while let FrameStatus::Frame { length } = frame::peek(self.session.output(), usize::MAX) {
            self.requests.push_back(self.session.output()[4..4 + length].to_vec());
            self.session.sent(4 + length);
        }
    }

    /// Lets the session read up to `count` frames.
    pub fn read(&mut self, now_ms: u64, count: usize) {
        self.deliver(now_ms);
        for body in self.replies.drain(..count.min(self.replies.len())) {
            self.undelivered.extend((body.len() as u32).to_be_bytes());
            self.undelivered.extend(body);
        }
        self.session.on_bytes(now_ms, &self.undelivered);
    }

    /// Passes the session's outcomes to the engine.
    pub fn deliver(&mut self, now_ms: u64) {
        let bytes = std::mem::take(&mut self.undelivered);
        let mut outcomes = Vec::new();
        self.session.take_outcomes(&mut outcomes);
        for outcome in outcomes {
            match outcome {
                SessionOutcome::Reply { code, body, .. } => {
                    self.engine.on_reply(&mut self.session, Some((code, &bytes[body])));
                }
                SessionOutcome::Failed { .. } => self.engine.on_reply(&mut self.session, None),
                SessionOutcome::Event { kind, path, .. } => {
                    self.engine.on_event(&self.session, kind, &path);
                }
                SessionOutcome::State { .. } | SessionOutcome::Closed { .. } => {}
            }
        }
        self.advance(now_ms);
    }

    /// Breaks the connection, which loses everything in transit.
    pub fn cut(&mut self, now_ms: u64, server: &mut ReplicaDriver) {
        self.hang_up(server);
        self.session.on_disconnected(now_ms);
    }

    fn hang_up(&mut self, server: &mut ReplicaDriver) {
        if server.open.contains(&self.conn) {
            server.step(&DriverEvent::Closed(self.conn));
        }
        server.sent.retain(|(conn, _)| conn.0 != self.conn);
        self.requests.clear();
        self.replies.clear();
    }

    /// Runs the session's timers and I/O actions, and collects the server's output.
    pub fn poll(&mut self, now_ms: u64, server: &mut ReplicaDriver) {
        let sent = server.sent.extract_if(.., |(conn, _)| conn.0 == self.conn);
        self.replies.extend(sent.map(|(_, body)| body));
        if self.session.deadline_ms() <= now_ms {
            self.session.on_timer(now_ms);
        }
        while let Some(action) = self.session.next_ask() {
            match action {
                IoAction::HangUp => self.hang_up(server),
                IoAction::Dial(_) => {
                    self.hang_up(server);
                    server.step(&DriverEvent::Opened(self.conn));
                    self.session.on_connected(now_ms);
                }
                IoAction::Resolve => self.session.on_addresses(now_ms, vec![SERVER]),
                other => unreachable!("{other:?} with one server and no SASL"),
            }
        }
        if server.closing.contains(&self.conn) && self.replies.is_empty() {
            self.cut(now_ms, server);
        }
        self.advance(now_ms);
    }
}
