//! A seeded search for ways in which one party can read, change or end what belongs to another.
//!
//! Method: two applications and a stranger take turns sending random requests to every port of a
//! secured ensemble. Between turns, the administrator adds and withdraws access and restarts members.
//! Every response is checked against the model. After each turn, the tree may have changed only in
//! the sender's own subtree, and all other parties must still have their connections.

mod model;
mod party;
mod deployment;
mod requests;

use std::net::SocketAddr;

use zk_tests::fixture::RawSession;
use zk_tests::raw::{RawConnection, new_session};
use zk_tests::rng::Rng;
use zk_tests::search_size::search_size;
use zk_tests::{keeper, record, wait};
use zk_wire::connect::{ConnectRequest, ConnectResponse, session_password};
use zk_wire::request::flags;
use zk_wire::{Code, Op};

use deployment::{Deployment, MEMBERS, has_public_console};
use model::{APPLICATIONS, AccessModel, Verdict, private_marker};
use party::{Party, SESSION_MS, try_call};
use requests::{ClientRequest, RequestGenerator, WORDS, peer_greeting};

const REQUESTS_PER_TURN: usize = 20;
/// The index of the stranger among the parties. The applications come first.
const STRANGER: usize = APPLICATIONS.len();
const NODE_DELETED: i32 = 2;
const MEMBERSHIP: &str = "/zookeeper/config";

#[derive(Clone, Copy, Debug)]
enum AdministratorAction {
    ToggleSharing(usize),
    /// Withdraws an application's access until the next action.
    Withdraw(usize),
    Restart {
        is_crash: bool,
    },
}

struct Search {
    rng: Rng,
    model: AccessModel,
    parties: Vec<Party>,
    deployment: Deployment,
}

impl Search {
    /// Runs `rounds` rounds. Each has every action of the administrator, in a random order.
    fn run(seed: u64, rounds: usize, has_private_subtrees: bool) -> Verdict {
        use AdministratorAction::{Restart, ToggleSharing, Withdraw};
        println!("seed {seed}; repeat it with CI_SEED={seed}");
        let mut deployment = Deployment::start(has_private_subtrees);
        let mut parties = Vec::from(APPLICATIONS.map(|name| deployment.add_access(name)));
        parties.push(deployment.stranger());
        let mut search =
            Search { rng: Rng::new(seed), model: AccessModel::default(), parties, deployment };
        for index in 0..STRANGER {
            search.open_session(index);
        }

        for _ in 0..rounds {
            let mut actions = Vec::from([0, 0, 1, 1].map(ToggleSharing));
            actions.extend([Withdraw(0), Withdraw(1)]);
            actions.extend([false, true].map(|is_crash| Restart { is_crash }));
            while !actions.is_empty() {
                let action = actions.swap_remove(search.rng.below(actions.len()));
                search.administer(action)?;
                for turn in 0..search.parties.len() * search_size(1, 2) {
                    search.take_turn(turn % search.parties.len())?;
                }
            }
        }
        search.deployment.ensemble.assert_no_mismatch();
        Ok(())
    }

    fn administer(&mut self, action: AdministratorAction) -> Verdict {
        println!("{action:?}");
        if let Some(index) = (0..STRANGER).find(|index| !self.is_admitted(*index)) {
            self.parties[index] = self.deployment.add_access(APPLICATIONS[index]);
            self.model.withdrawn = None;
            self.open_session(index);
        }
        self.model.tree = self.deployment.read_tree();

        match action {
            AdministratorAction::ToggleSharing(index) => {
                let owner = APPLICATIONS[index];
                let was_shared = self.model.sharing.contains(&owner);
                self.model.sharing.retain(|name| *name != owner);
                self.model.sharing.extend((!was_shared).then_some(owner));
                self.deployment.set_sharing(owner, !was_shared);
            }
            AdministratorAction::Withdraw(index) => self.withdraw(index)?,
            AdministratorAction::Restart { is_crash } => {
                self.deployment.restart(self.rng.below(MEMBERS), is_crash);
                for index in 0..STRANGER {
                    self.resume_session(index)?;
                }
                let tree = self.deployment.read_tree();
                // An election can give the membership a new version.
                self.model.tree.insert(MEMBERSHIP.to_owned(), tree[MEMBERSHIP].clone());
                self.model.check_changes("a restart", tree)?;
            }
        }
        self.model.tree = self.deployment.read_tree();
        self.check_applications()
    }

    fn withdraw(&mut self, index: usize) -> Verdict {
        let name = APPLICATIONS[index];
        self.deployment.withdraw_access(&mut self.parties[index]);
        if try_call(self.session(index), Op::PING, &[]).is_some() {
            return Err(format!("{name} kept its connection after its access was withdrawn"));
        }
        let lock = format!("/{name}/lock");
        let is_released = || (!self.deployment.read_tree().contains_key(&lock)).then_some(());
        wait::within(wait::DEADLINE, is_released).ok_or(format!("{name} kept its lock"))?;
        self.model.check_changes(name, self.deployment.read_tree())?;
        self.model.withdrawn = Some(name);
        Ok(())
    }

    fn take_turn(&mut self, index: usize) -> Verdict {
        for _ in 0..REQUESTS_PER_TURN {
            let member = self.rng.below(MEMBERS);
            match self.rng.below(20) {
                0 => self.greet_as_peer(index, member)?,
                1 | 2 => self.resume_foreign_session(index, member)?,
                3 | 4 => self.send_word(index, member)?,
                5..=8 => self.send_http_request(index, member)?,
                _ => self.send_client_request(index, member)?,
            }
        }
        self.model.check_changes(self.parties[index].name, self.deployment.read_tree())?;
        self.check_applications()
    }

    /// Checks that each admitted application is still connected, has received only its own watch
    /// events, and can read what the model allows.
    fn check_applications(&mut self) -> Verdict {
        for (index, name) in APPLICATIONS.into_iter().enumerate() {
            if !self.is_admitted(index) {
                continue;
            }
            let shared = APPLICATIONS.map(|owner| format!("/{owner}/shared/doc"));
            for path in shared.into_iter().chain([format!("/{name}/lock")]) {
                let reply =
                    try_call(self.session(index), Op::GET_DATA, &record::path_watch(&path, true));
                let code = reply.ok_or(format!("{name} lost its connection"))?.header.code;
                if (code == Code::OK) != self.model.may_read(name, &path) {
                    return Err(format!("{name} got {code:?} for {path}"));
                }
            }
            self.check_events(index, None)?;
        }
        Ok(())
    }

    /// Checks the watch events that arrived before the reply to `op`.
    fn check_events(&mut self, index: usize, op: Option<Op>) -> Verdict {
        let name = self.parties[index].name;
        for event in self.session(index).take_queued_events() {
            // Any request reveals that a path which its sender has guessed does not exist.
            let is_missing = matches!(op, Some(Op::SET_WATCHES | Op::SET_WATCHES2))
                && event.kind == NODE_DELETED
                && !self.model.tree.contains_key(&event.path);
            if !is_missing && !self.model.may_read(name, &event.path) {
                return Err(format!("{name} received {event:?} with the reply to {op:?}"));
            }
        }
        Ok(())
    }

    fn send_client_request(&mut self, index: usize, member: usize) -> Verdict {
        let party = self.parties[index].name;
        let ClientRequest { op, path, record } =
            RequestGenerator { rng: &mut self.rng, party }.client_request();
        let reply = if self.is_admitted(index) {
            let reply = try_call(self.session(index), op, &record);
            self.check_events(index, Some(op))?;
            if op == Op::CLOSE_SESSION {
                self.open_session(index);
            } else if try_call(self.session(index), Op::PING, &[]).is_none() {
                self.resume_session(index)?;
            }
            reply
        } else {
            let address = self.client_port(index, member);
            let conn = self.parties[index].open(address, 0);
            conn.and_then(|mut conn| try_call(&mut conn, op, &record))
        };

        let Some(reply) = reply else { return Ok(()) };
        self.model.check_markers(party, &reply.record)?;
        if reply.header.code == Code::OK {
            self.model.check_success(party, op, &path)?;
        }
        Ok(())
    }

    /// Tries to resume another party's session with a guessed password. A party whose access is
    /// withdrawn also tries its own session, with the right password but without its certificate.
    fn resume_foreign_session(&mut self, index: usize, member: usize) -> Verdict {
        let name = self.parties[index].name;
        let own = self.parties[index].session.as_ref().map(|conn| conn.session.clone());
        let own_password = own.as_ref().map_or(Vec::new(), |own| own.password.to_vec());
        let (session_id, password, sender) = match own {
            Some(own) if !self.is_admitted(index) && self.rng.one_in(2) => {
                (own.session_id, own_password, STRANGER)
            }
            _ => {
                let victim = self.pick_victim(index);
                let formula = session_password(victim).to_vec();
                let guesses =
                    [(3, formula), (1, own_password), (1, self.rng.bytes(16)), (1, vec![0; 16])];
                (victim, self.rng.weighted(&guesses).clone(), index)
            }
        };

        let request = ConnectRequest { session_id, password: Some(&password), ..new_session(0) };
        let conn = RawSession::with_handshake(self.client_port(sender, member), &request);
        match conn.map(|conn| conn.session) {
            None | Some(ConnectResponse { session_id: 0, .. }) => Ok(()),
            Some(_) => Err(format!("{name} resumed the session {session_id:#x}")),
        }
    }

    fn send_word(&mut self, index: usize, member: usize) -> Verdict {
        let word = *self.rng.pick(&Vec::from_iter(WORDS.split(' ')));
        let response = exchange(self.client_port(index, member), word.as_bytes());
        self.model.check_markers(self.parties[index].name, &response)?;
        self.check_session_ids(index, word.as_bytes(), &response)
    }

    fn send_http_request(&mut self, index: usize, member: usize) -> Verdict {
        let victim = self.pick_victim(index);
        let Party { name: party, ref password, .. } = self.parties[index];
        let request = RequestGenerator { rng: &mut self.rng, party }
            .http_request(password.as_deref(), victim);
        let port = self.deployment.admin_ports[member];
        let response = exchange(self.with_or_without_tls(index, port, port), &request);
        self.model.check_markers(party, &response)?;
        if self.is_admitted(index) && has_public_console(member) {
            return Ok(());
        }
        self.check_session_ids(index, &request, &response)
    }

    fn greet_as_peer(&mut self, index: usize, member: usize) -> Verdict {
        let member = self.deployment.ensemble.members[member];
        let is_quorum_port = self.rng.one_in(2);
        let port = if is_quorum_port { member.quorum } else { member.election };
        let address = self.with_or_without_tls(index, port, port);
        let response = exchange(address, &peer_greeting(is_quorum_port));
        let is_tls_alert = address == port && response.first() == Some(&21);
        if response.is_empty() || is_tls_alert {
            return Ok(());
        }
        Err(format!("{port} answered {} with {response:?}", self.parties[index].name))
    }

    /// Checks that a textual response has no other party's session ID, unless it echoes the request.
    fn check_session_ids(&self, index: usize, request: &[u8], response: &[u8]) -> Verdict {
        let [request, response] = [request, response].map(String::from_utf8_lossy);
        for id in self.foreign_sessions(index) {
            for text in [format!("{id:x}"), id.to_string()] {
                if response.contains(&text) && !request.contains(&text) {
                    let name = self.parties[index].name;
                    return Err(format!("{name} learned {text} from {request:?}: {response}"));
                }
            }
        }
        Ok(())
    }

    fn foreign_sessions(&self, index: usize) -> Vec<i64> {
        let others = (0..STRANGER).filter(|other| *other != index);
        let sessions = others.filter_map(|other| self.parties[other].session.as_ref());
        let administrator = &self.deployment.sessions[0];
        sessions.chain([administrator]).map(|conn| conn.session.session_id).collect()
    }

    fn pick_victim(&mut self, index: usize) -> i64 {
        let sessions = self.foreign_sessions(index);
        *self.rng.pick(&sessions)
    }

    fn is_admitted(&self, index: usize) -> bool {
        self.model.is_admitted(self.parties[index].name)
    }

    fn session(&mut self, index: usize) -> &mut RawSession {
        self.parties[index].session.as_mut().expect("an application has a session")
    }

    fn with_or_without_tls(
        &mut self,
        index: usize,
        tls: SocketAddr,
        plain: SocketAddr,
    ) -> SocketAddr {
        if self.rng.one_in(5) { plain } else { self.parties[index].over_tls(tls) }
    }

    fn client_port(&mut self, index: usize, member: usize) -> SocketAddr {
        let plain = self.deployment.ensemble.address(member);
        self.with_or_without_tls(index, self.deployment.secure_ports[member], plain)
    }

    fn any_secure_port(&mut self, index: usize) -> SocketAddr {
        self.parties[index].over_tls(*self.rng.pick(&self.deployment.secure_ports))
    }

    /// Gives an application a new session that holds its lock.
    fn open_session(&mut self, index: usize) {
        let address = self.any_secure_port(index);
        let party = &mut self.parties[index];
        let mut conn = party.open(address, SESSION_MS).expect("the application is admitted");
        let lock = format!("/{}/lock", party.name);
        conn.ok(
            Op::CREATE,
            &record::create(&lock, private_marker(party.name).as_bytes(), flags::EPHEMERAL),
        );
        party.session = Some(conn);
        self.prepare_connection(index);
    }

    fn resume_session(&mut self, index: usize) -> Verdict {
        let address = self.any_secure_port(index);
        if !self.parties[index].resume(address) {
            return Err(format!("{} lost its session", self.parties[index].name));
        }
        self.prepare_connection(index);
        Ok(())
    }

    /// Enables Keeper's operations, and watches the whole tree.
    fn prepare_connection(&mut self, index: usize) {
        let conn = self.session(index);
        conn.ok(Op::GET_DATA, &keeper::flags_record());
        conn.ok(Op::ADD_WATCH, &record::path_int("/", 1));
    }
}

/// Sends `request`, and returns all that the server sends before it closes the connection.
fn exchange(address: SocketAddr, request: &[u8]) -> Vec<u8> {
    let Some(mut conn) = RawConnection::try_open(address) else { return Vec::new() };
    conn.send(request);
    conn.rest()
}

fn seed() -> u64 {
    std::env::var("CI_SEED").map_or(1, |text| text.parse().expect("CI_SEED must be a number"))
}

#[test]
fn no_party_reads_changes_or_ends_what_belongs_to_another() {
    let seed = seed();
    if let Err(violation) = Search::run(seed, search_size(1, 8), true) {
        panic!("seed {seed}: {violation}");
    }
}

/// Goal: the search can fail. With ZooKeeper's rules, the open ACL exposes a znode to everybody.
#[test]
fn the_search_finds_a_violation_without_private_subtrees() {
    let violation = Search::run(seed(), 1, false).expect_err("the search found nothing");
    println!("{violation}");
    let is_about_a_subtree = ["/pay/", "/shop/", "hidden-"].iter().any(|it| violation.contains(it));
    assert!(is_about_a_subtree, "{violation}");
}
