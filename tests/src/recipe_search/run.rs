//! Connects one seed's subject to its model, and checks that the two agree.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use zkclient::Client;

use super::model::{LockEntry, Model, ModelClient, Recipe, TREE_PATHS, cache_answer};
use super::subject::Subject;
use crate::gate::Gate;
use crate::rng::Rng;
use crate::wait::{self, DEADLINE};

/// A step that takes this long can make a disconnected session expire, which the model cannot know.
const SLOW_STEP: Duration = Duration::from_secs(5);

pub(super) struct Run<'a> {
    pub(super) rng: Rng,
    pub(super) model: Model,
    /// A client that is connected directly. It also plays the part of other libraries.
    pub(super) observer: Client,
    /// The proxy of each client.
    pub(super) gates: Vec<Gate>,
    /// The steps so far, which are printed on failure.
    pub(super) history: Vec<String>,
    subject: &'a mut dyn Subject,
    server: SocketAddr,
    seed: u64,
    next_number: usize,
}

impl Run<'_> {
    pub(super) fn new(server: SocketAddr, seed: u64, subject: &mut dyn Subject) -> Run<'_> {
        let root = Client::connect_to(&server.to_string()).unwrap();
        for name in ["lock", "peers", "queue"] {
            root.create_all(&format!("/{seed}/{name}")).unwrap();
        }
        let mut run = Run {
            rng: Rng::new(seed),
            model: Model::default(),
            observer: Client::connect_to(&format!("{server}/{seed}")).unwrap(),
            gates: Vec::new(),
            history: Vec::new(),
            subject,
            server,
            seed,
            next_number: 0,
        };
        run.connect();
        run.connect();
        for path in ["/t", "/t/a"] {
            run.model.write("create", path, "0");
            run.expect(&format!("create 0 {path} 0"), "ok");
        }
        run
    }

    pub(super) fn connect(&mut self) {
        let gate = Gate::start(self.server);
        let [first, second] = gate.addresses;
        self.expect(&format!("connect {} {first},{second}/{}", self.gates.len(), self.seed), "ok");
        self.gates.push(gate);
        self.model.clients.push(ModelClient::default());
    }

    pub(super) fn unique_number(&mut self) -> usize {
        self.next_number += 1;
        self.next_number
    }

    pub(super) fn ask(&mut self, step: &str) -> String {
        let answer = self.subject.ask(step);
        self.history.push(format!("{step} -> {answer}"));
        answer
    }

    pub(super) fn expect(&mut self, step: &str, expected: &str) {
        let answer = self.ask(step);
        self.check(answer == expected, &format!("{step} returned {answer:?}, not {expected:?}"));
    }

    /// Repeats a step until it has the expected answer. A lock must never be granted too early.
    pub(super) fn expect_soon(&mut self, step: &str, expected: &str) {
        let is_final =
            |answer: &String| answer == expected || (answer == "held" && expected == "waiting");
        let answer = wait::within(DEADLINE, || Some(self.subject.ask(step)).filter(is_final));
        let answer = answer.unwrap_or_else(|| self.subject.ask(step));
        self.check(answer == expected, &format!("{step} returned {answer:?}, not {expected:?}"));
    }

    /// Runs an action, and adds its duration to the history if it is slow.
    pub(super) fn timed(&mut self, name: &str, action: fn(&mut Run<'_>)) {
        let began = Instant::now();
        action(self);
        if began.elapsed() > SLOW_STEP {
            self.history.push(format!("{name} took {:?}", began.elapsed()));
        }
    }

    fn check(&self, is_right: bool, problem: &str) {
        assert!(
            is_right,
            "RECIPE_SEED={}: {problem}, after:\n{}",
            self.seed,
            self.history.join("\n")
        );
    }

    /// Waits until the children of `path` satisfy `is_right`, and returns them.
    fn wait_children(&self, path: &str, is_right: impl Fn(&[String]) -> bool) -> Vec<String> {
        let mut names = Vec::new();
        let outcome = wait::within(DEADLINE, || {
            names = self.observer.list(path).unwrap_or_default();
            is_right(&names).then_some(())
        });
        self.check(outcome.is_some(), &format!("{path} has the children {names:?}"));
        names
    }

    /// Waits for the znode of a new contender, and adds it to the model's queue.
    pub(super) fn join_lock(&mut self, owner: &str, kind: &'static str) {
        let lock = &self.model.lock;
        let mut names = self.wait_children("/lock", |names| names.len() == lock.len() + 1);
        names.retain(|name| lock.iter().all(|entry| entry.znode != *name));
        self.model.lock.push(LockEntry { owner: owner.to_owned(), kind, znode: names.remove(0) });
    }

    /// Waits until the server and all recipes have reached the state of the model.
    pub(super) fn settle(&mut self) {
        let model = &self.model;
        self.wait_children("/lock", |names| names.len() == model.lock.len());
        let claims = model.items.values().filter(|item| item.claim.is_some()).count();
        self.wait_children("/queue/claims", |names| names.len() == 2 * claims);
        let is_registered = |(client, recipe): &(usize, Recipe)| {
            matches!(recipe, Recipe::Registration) && !model.clients[*client].is_expired
        };
        let peers: BTreeSet<_> = model
            .recipes
            .iter()
            .filter(|(_, it)| is_registered(it))
            .map(|(name, _)| name)
            .collect();
        self.wait_children("/peers", |names| names.iter().eq(peers.iter().copied()));

        for (name, (client, mut recipe)) in std::mem::take(&mut self.model.recipes) {
            self.settle_recipe(&name, &mut recipe, self.model.clients[client].is_offline);
            self.model.recipes.insert(name, (client, recipe));
        }
    }

    fn settle_recipe(&mut self, name: &str, recipe: &mut Recipe, is_offline: bool) {
        let expected = match recipe {
            Recipe::Claim => return,
            Recipe::Contender { state: "held", .. } | Recipe::Registration if is_offline => {
                "suspect"
            }
            Recipe::Contender { state, .. } if is_offline => *state,
            Recipe::Contender { state, .. } => {
                *state = self.model.contender_state(name);
                *state
            }
            Recipe::Registration => "registered",
            Recipe::Cache { .. } if is_offline => "stale",
            Recipe::Cache { root, seen } => {
                let tree = self.model.subtree(root);
                let caught_up = wait::within(DEADLINE, || {
                    let events = self.subject.ask(&format!("events {name}"));
                    // The model does not know the names of the recipes' own znodes.
                    for event in events.split(';').filter(|event| event.starts_with("/t")) {
                        let [path, previous, new] = event.split(',').collect::<Vec<_>>()[..] else {
                            unreachable!("{event}")
                        };
                        let known = match new {
                            "-" => seen.remove(path),
                            _ => seen.insert(path.to_owned(), new.to_owned()),
                        };
                        let is_right =
                            known.as_deref().unwrap_or("-") == previous && previous != new;
                        self.check(is_right, &format!("{name} reported {event} after {known:?}"));
                    }
                    (*seen == tree).then_some(())
                });
                self.check(caught_up.is_some(), &format!("{name} has {seen:?}, not {tree:?}"));
                let path = self.rng.pick(&TREE_PATHS);
                self.expect(&format!("read {name} {path}"), &cache_answer(seen, root, path));
                "current"
            }
        };
        self.expect_soon(&format!("state {name}"), expected);
    }

    pub(super) fn finish(mut self) {
        for gate in &self.gates {
            gate.open();
        }
        let clients = (0..self.gates.len()).map(|client| client.to_string());
        for name in clients.chain(std::mem::take(&mut self.model.recipes).into_keys()) {
            self.expect(&format!("drop {name}"), "ok");
        }
    }
}
