//! Contenders and registrations against the real core, without sockets or clocks.
//!
//! Goal: a lock never has too many holders, tokens increase, no session touches another session's
//! znode, a closed recipe reports nothing and leaves no znode or watch, and every waiter makes
//! progress once the faults stop.
//!
//! Method: a seed interleaves the applications' calls with single frames, lost connections,
//! read-only handshakes, expiries, a full disk and an operator who deletes znodes. Another test
//! loses only a holder's outgoing packets.

mod client;

use std::collections::{BTreeMap, BTreeSet};

use client::{OpenRecipe, SimulatedClient};
use zk_tests::drive::{DatabaseState, DriverEvent, ReplicaDriver, chaos};
use zk_tests::raw::request;
use zk_tests::rng::Rng;
use zk_tests::search_size::search_size;
use zk_wire::header::RequestHeader;
use zk_wire::request::{encode_path_int, encode_set_data};
use zk_wire::{Op, Reader};
use zkclient::State;
use zkclient::coordination::{LockKind, RecipeCommand, RecipeId, RecipeStatus};

const CLIENTS: usize = 3;
const OPERATOR: u32 = CLIENTS as u32;
const RECIPES_PER_CLIENT_MAX: usize = 5;
const RECIPES: [(&str, Option<LockKind>); 6] = [
    ("/app/locks/exclusive", Some(LockKind::Exclusive)),
    ("/app/locks/shared", Some(LockKind::Read)),
    ("/app/locks/shared", Some(LockKind::Write)),
    ("/app/permits", Some(LockKind::Semaphore(2))),
    ("/app/services/one", None),
    ("/app/services/two", None),
];

struct World {
    seed: u64,
    has_operator: bool,
    rng: Rng,
    now_ms: u64,
    server: ReplicaDriver,
    clients: Vec<SimulatedClient>,
    /// The token of the latest exclusive holder of each lock.
    last_tokens: BTreeMap<&'static str, i64>,
    /// The statuses that have occurred, without their tokens and counts.
    seen: BTreeSet<String>,
}

impl World {
    fn new(seed: u64) -> World {
        let recreates = |conn| conn > 0 || !seed.is_multiple_of(3);
        World {
            seed,
            has_operator: seed.is_multiple_of(2),
            rng: Rng::new(seed),
            now_ms: 0,
            server: ReplicaDriver::new(chaos::config(seed), chaos::start_time()),
            clients: (0..OPERATOR)
                .map(|conn| SimulatedClient::new(conn, recreates(conn)))
                .collect(),
            last_tokens: BTreeMap::new(),
            seen: BTreeSet::new(),
        }
    }

    fn step(&mut self) {
        let index = self.rng.below(CLIENTS);
        let client = &mut self.clients[index];
        match self.rng.below(200) {
            0..10 => self.open_recipe(index),
            10..22 => self.call_recipe(index),
            22..55 => client.write(),
            55..100 => self.carry_request(index),
            100..135 => {
                if client.session.state() == State::Associating
                    && let Some(handshake) = client.replies.front_mut()
                {
                    let is_read_only = self.rng.one_in(10);
                    *handshake.last_mut().unwrap() = u8::from(is_read_only);
                }
                client.read(self.now_ms, 1 + self.rng.below(3));
            }
            135..160 => client.deliver(self.now_ms),
            160..163 => client.cut(self.now_ms, &mut self.server),
            163..165 if self.has_operator => self.delete_subtree(),
            165 if self.rng.one_in(2) => {
                let session = client.session.identity().id;
                self.operate(session, Op::CLOSE_SESSION, &[]);
            }
            166 if self.rng.one_in(8) => self.pass(5000),
            167..180 => self.pass(100),
            180..183 => self.server.step(&DriverEvent::DiskSpace(!self.rng.one_in(5))),
            _ => self.commit(),
        }
        self.poll();
    }

    fn open_recipe(&mut self, index: usize) {
        let (path, kind) = RECIPES[self.rng.below(RECIPES.len())];
        let client = &mut self.clients[index];
        let is_duplicate = kind.is_none() && client.recipes.values().any(|open| open.path == path);
        if is_duplicate || client.recipes.len() == RECIPES_PER_CLIENT_MAX {
            return;
        }
        // Without an operator, all clients use the same IDs, so only the owner distinguishes their
        // znodes. The operator would restart the sequence numbers, which makes names repeat.
        let client_bits = if self.has_operator { index as u128 } else { 0 };
        let znode_id = (client_bits << 64) | (client.recipes_opened << 32);
        client.recipes_opened += 1;
        let opened = match kind {
            Some(kind) => client.engine.contend(&client.session, path, kind, b"", znode_id),
            None => client.engine.register(&client.session, path, b""),
        };
        assert_eq!(opened.is_err(), client.session.state().is_final());
        if let Ok(id) = opened {
            let status = RecipeStatus::Joining;
            let recipe = OpenRecipe { path, kind, data: Vec::new(), status, is_closed: false };
            client.recipes.insert(id, recipe);
        }
    }

    fn call_recipe(&mut self, index: usize) {
        let client = &mut self.clients[index];
        let position = self.rng.below(RECIPES_PER_CLIENT_MAX);
        let Some((&id, recipe)) = client.recipes.iter_mut().nth(position) else { return };
        let command = if self.rng.one_in(3) {
            RecipeCommand::Close
        } else if recipe.kind.is_some() {
            RecipeCommand::Rejoin
        } else {
            recipe.data = vec![self.rng.below(3) as u8];
            RecipeCommand::SetData(recipe.data.as_slice().into())
        };
        client.command(self.now_ms, id, command);
    }

    fn carry_request(&mut self, index: usize) {
        let conn = self.clients[index].conn;
        let Some(frame) = self.clients[index].requests.pop_front() else { return };
        if self.clients[index].session.state().is_connected() {
            self.check_request(index, &frame);
        }
        if !self.server.closing.contains(&conn) {
            self.server.step(&DriverEvent::Frame(conn, frame));
        }
    }

    /// Checks that a write does not affect another session's znode. The protocol cannot prevent
    /// that if the operator has deleted the client's own znode at the same path.
    fn check_request(&mut self, index: usize, frame: &[u8]) {
        let mut reader = Reader::new(frame);
        let op = RequestHeader::decode(&mut reader).unwrap().op;
        if op != Op::DELETE && op != Op::SET_DATA {
            return;
        }
        self.commit();
        let path = reader.string("path").unwrap();
        let client = &self.clients[index];
        if let Some(owner) = self.owner(&path)
            && !self.may_have_lost(client, &path)
        {
            assert_eq!(owner, client.session.identity().id, "{op:?} {path}");
        }
    }

    fn may_have_lost(&self, client: &SimulatedClient, path: &str) -> bool {
        let is_alive =
            self.server.replica.sessions().any(|(id, _)| id == client.session.identity().id);
        !is_alive || client.deleted_by_operator.contains(path)
    }

    fn owner(&self, path: &str) -> Option<i64> {
        let tree = self.server.replica.tree();
        tree.find(path).map(|znode| tree.stat(znode).ephemeral_owner)
    }

    fn delete_subtree(&mut self) {
        self.commit();
        let znodes = DatabaseState::of_replica(&self.server.replica).znodes;
        let paths: Vec<_> = znodes.keys().filter(|path| path.starts_with("/app")).collect();
        let Some(root) = paths.get(self.rng.below(paths.len() + 1)) else { return };
        for path in paths.iter().rev().filter(|path| path.starts_with(*root)) {
            for client in &mut self.clients {
                if client.session.identity().id == znodes[*path].owner {
                    client.deleted_by_operator.insert(path.to_string());
                }
            }
            let mut body = Vec::new();
            encode_path_int(&mut body, path, -1);
            self.operate(0, Op::DELETE, &body);
        }
    }

    /// Sends one request in the given session, or in a new session if the ID is 0.
    fn operate(&mut self, session: i64, op: Op, body: &[u8]) {
        self.server.connect(OPERATOR, session);
        self.commit();
        if !self.server.closing.contains(&OPERATOR) {
            self.server.step(&DriverEvent::Frame(OPERATOR, request(1, op, body)));
            self.commit();
        }
        self.server.step(&DriverEvent::Closed(OPERATOR));
        self.server.sent.retain(|(conn, _)| conn.0 != OPERATOR);
    }

    fn commit(&mut self) {
        while self.server.logged() > self.server.durable {
            self.server.step(&DriverEvent::Durable(self.server.logged()));
        }
    }

    fn pass(&mut self, ms: i64) {
        self.now_ms += ms as u64;
        self.server.step(&DriverEvent::Tick(ms, ms));
    }

    fn poll(&mut self) {
        for client in &mut self.clients {
            client.poll(self.now_ms, &mut self.server);
        }
        self.check_holders();
    }

    fn check_holders(&mut self) {
        let mut holders = Vec::new();
        for client in &self.clients {
            for recipe in client.recipes.values() {
                let RecipeStatus::Held { token, path } = &recipe.status else { continue };
                assert_eq!(client.session.state(), State::Connected);
                // A holder cannot know of a deletion until the event arrives.
                if self.owner(path) == Some(client.session.identity().id) {
                    holders.push((recipe.path, recipe.kind.unwrap(), *token));
                } else {
                    assert!(self.may_have_lost(client, path), "{recipe:?} has no znode");
                }
            }
        }
        for &(path, kind, token) in &holders {
            let count = holders.iter().filter(|holder| holder.0 == path).count();
            let last_token = self.last_tokens.entry(path).or_default();
            assert!(token >= *last_token, "token {token} of {path} follows {last_token}");
            match kind {
                LockKind::Semaphore(permits) => assert!(count <= permits, "{holders:?}"),
                LockKind::Read => {}
                _ => {
                    assert_eq!(count, 1, "{holders:?}");
                    *last_token = token;
                }
            }
        }
    }

    fn record_statuses(&mut self) {
        for recipe in self.clients.iter().flat_map(|client| client.recipes.values()) {
            let role = if recipe.kind.is_some() { "contender" } else { "registration" };
            self.seen.insert(match &recipe.status {
                RecipeStatus::Held { .. } => format!("{role} Held"),
                RecipeStatus::Failed { error, .. } => format!("{role} {}", error.code().0),
                status => format!("{role} {status:?}"),
            });
        }
    }

    /// Runs without faults until nothing is in transit and no recipe is backing off.
    fn settle(&mut self) {
        self.server.step(&DriverEvent::DiskSpace(true));
        for _ in 0..1000 {
            for index in 0..CLIENTS {
                self.clients[index].write();
                while !self.clients[index].requests.is_empty() {
                    self.carry_request(index);
                }
            }
            self.pass(50);
            self.commit();
            self.poll();
            for client in &mut self.clients {
                client.read(self.now_ms, usize::MAX);
                client.deliver(self.now_ms);
                if client.session.state() == State::ReadOnly {
                    client.cut(self.now_ms, &mut self.server);
                }
            }
            self.poll();
            let is_idle = |client: &SimulatedClient| {
                let state = client.session.state();
                (state == State::Connected || state.is_final())
                    && client.session.outstanding() == 0
                    && client.engine.deadline_ms() == u64::MAX
            };
            if self.clients.iter().all(is_idle) {
                return;
            }
        }
        panic!("the clients do not settle");
    }

    /// Passes `command` to every open recipe that `is_chosen`, and returns their number.
    fn command_all(
        &mut self,
        command: impl Fn() -> RecipeCommand,
        is_chosen: impl Fn(&OpenRecipe) -> bool,
    ) -> usize {
        let mut count = 0;
        for client in &mut self.clients {
            let chosen = client.recipes.iter().filter(|(_, recipe)| is_chosen(recipe));
            let ids: Vec<RecipeId> = chosen.map(|(id, _)| *id).collect();
            count += ids.len();
            for id in ids {
                client.command(self.now_ms, id, command());
            }
        }
        self.settle();
        count
    }

    /// Closes each recipe when it has succeeded, until none is left.
    fn serve_every_waiter(&mut self) {
        self.settle();
        self.command_all(|| RecipeCommand::Rejoin, |recipe| recipe.kind.is_some());
        loop {
            self.check_settled_statuses();
            let has_ended = |recipe: &OpenRecipe| recipe.status != RecipeStatus::Blocked;
            if self.command_all(|| RecipeCommand::Close, has_ended) == 0 {
                return;
            }
        }
    }

    fn check_settled_statuses(&self) {
        let znodes = DatabaseState::of_replica(&self.server.replica).znodes;
        for client in &self.clients {
            let session = Some(client.session.identity().id);
            for recipe in client.recipes.values() {
                match &recipe.status {
                    RecipeStatus::Held { path, .. } => assert_eq!(self.owner(path), session),
                    RecipeStatus::Registered => {
                        assert_eq!(self.owner(recipe.path), session);
                        assert_eq!(znodes[recipe.path].data.as_ref(), Some(&recipe.data));
                    }
                    RecipeStatus::Failed { .. } if client.session.state().is_final() => {}
                    RecipeStatus::Blocked => {}
                    _ => panic!("{recipe:?} is stuck"),
                }
            }
        }
    }

    /// Adds a contender for the exclusive lock, and lets it find its place in the queue.
    fn join_exclusive_lock(&mut self, index: usize) {
        let (path, kind) = RECIPES[0];
        let client = &mut self.clients[index];
        let opened = client.engine.contend(&client.session, path, kind.unwrap(), b"", 0);
        let status = RecipeStatus::Joining;
        let recipe = OpenRecipe { path, kind, data: Vec::new(), status, is_closed: false };
        client.recipes.insert(opened.unwrap(), recipe);
        self.settle();
    }

    fn is_holder(&self, index: usize) -> bool {
        let mut recipes = self.clients[index].recipes.values();
        recipes.any(|recipe| matches!(recipe.status, RecipeStatus::Held { .. }))
    }

    /// Sets a persistent watch on the root, and hides the reply from the client's session.
    fn watch_root(&mut self, index: usize) {
        let conn = self.clients[index].conn;
        let mut body = Vec::new();
        encode_path_int(&mut body, "/", 0);
        self.server.step(&DriverEvent::Frame(conn, request(i32::MAX, Op::ADD_WATCH, &body)));
        self.commit();
        self.server.sent.retain(|(receiver, _)| receiver.0 != conn);
    }

    /// Carries all frames, except that the requests of the client `muted` are lost.
    fn exchange_frames_except_from(&mut self, muted: usize) {
        for client in &mut self.clients {
            client.write();
        }
        self.clients[muted].requests.clear();
        for index in 0..CLIENTS {
            while !self.clients[index].requests.is_empty() {
                self.carry_request(index);
            }
        }
        self.commit();
        self.poll();
        for client in &mut self.clients {
            client.read(self.now_ms, usize::MAX);
            client.deliver(self.now_ms);
        }
    }

    fn check_nothing_is_left(&self) {
        for client in &self.clients {
            assert!(client.recipes.is_empty(), "{:?}", client.recipes);
            assert!(client.session.watches().is_empty(), "{:?}", client.session.watches());
        }
        let ephemerals = DatabaseState::of_replica(&self.server.replica).ephemerals;
        assert!(ephemerals.values().all(BTreeSet::is_empty), "{ephemerals:?}");
        assert!(self.server.replica.watches().is_empty());
    }
}

impl Drop for World {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("seed {} failed after {} ms", self.seed, self.now_ms);
        }
    }
}

fn run_with_faults(seed: u64, steps: usize) -> World {
    let mut world = World::new(seed);
    world.settle();
    for step in 0..steps {
        world.step();
        if step.is_multiple_of(50) {
            world.record_statuses();
        }
    }
    world
}

#[test]
fn locks_stay_exclusive_and_every_waiter_is_served_after_the_faults() {
    let mut seen = BTreeSet::new();
    // In seed 4158, a registration's write reaches the znode of its successor.
    for seed in (0..search_size(150, 3000) as u64).chain([4158]) {
        let mut world = run_with_faults(seed, 1500);
        world.serve_every_waiter();
        world.check_nothing_is_left();
        seen.append(&mut world.seen);
    }
    for status in ["Held", "Blocked", "Suspect", "-1", "-101", "-112"] {
        assert!(seen.contains(&format!("contender {status}")), "{status} is not in {seen:?}");
    }
    for status in ["Registered", "Blocked", "Suspect", "-112"] {
        assert!(seen.contains(&format!("registration {status}")), "{status} is not in {seen:?}");
    }
}

#[test]
fn a_close_at_any_step_leaves_no_znode_or_watch() {
    for seed in 0..search_size(1, 10) as u64 {
        for steps in 0..600 {
            let mut world = run_with_faults(seed, steps);
            world.command_all(|| RecipeCommand::Close, |_| true);
            world.check_nothing_is_left();
        }
    }
}

#[test]
fn a_holder_that_the_server_cannot_hear_stops_in_time_although_events_arrive() {
    let mut set_root = Vec::new();
    encode_set_data(&mut set_root, "/", None, -1);
    for seed in 0..search_size(10, 300) as u64 {
        let mut world = World::new(seed);
        world.settle();
        world.join_exclusive_lock(0);
        world.join_exclusive_lock(1);
        assert!(world.is_holder(0));
        world.watch_root(0);
        let session = world.clients[0].session.identity().id;
        let end_ms = world.now_ms + 60_000;
        let mut next_event_ms = world.now_ms;

        while !world.is_holder(1) {
            assert!(world.now_ms < end_ms, "the waiter does not get the lock");
            if world.now_ms >= next_event_ms {
                world.operate(0, Op::SET_DATA, &set_root);
                next_event_ms += world.rng.below(1500) as u64;
            }
            world.exchange_frames_except_from(0);
            world.pass(50);
            world.commit();
            let is_alive = world.server.replica.sessions().any(|(id, _)| id == session);
            assert!(is_alive || !world.is_holder(0), "the holder has outlived its session");
        }
        assert!(world.clients[0].session.counters().events > 0);
    }
}
