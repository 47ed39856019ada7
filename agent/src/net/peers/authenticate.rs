//! Authenticates a connection between servers by SASL, before the core receives its bytes.
//!
//! Where SASL is optional, the first bytes decide: without a SASL packet the connection continues
//! unauthenticated. A server may send nothing after its initial message, so the core gets that
//! message at once, and its answer is held until the other side has begun SASL or has stayed quiet.
//! The loop never blocks: helper threads read files and ask the KDC.

use zk_core::{Members, PeerId, Port};

use super::exchange::{self, Action, Packet, Party, may_begin, opening_length};
use super::hosts::Hosts;
use super::link::{Link, Phase, Proof};
use super::secure::why_no_tls;
use super::{FIRST_BYTE_MS, PeerCertificate, PeerEvent, Peers, token_of};
use crate::settings::QuorumSasl;
use crate::settings::quorum_sasl::Logins;
use crate::sys::clock;
use crate::worker::{Pool, Wake};

/// How long a dialed server may be silent, in ms. An Apache server may be busy starting.
const ANSWER_MS: i64 = 10_000;
/// How long a server that has connected may be silent, in ms.
pub const SILENCE_MS: i64 = 5_000;
/// The same after its initial message, where SASL is optional, in ms.
pub const QUIET_MS: i64 = 1_000;
/// How long a helper may take for a step, in ms. A KDC may be down, so that another one is asked.
const HELP_MS: i64 = 30_000;
/// Helper threads for Kerberos. An ensemble has few connections.
const THREADS: usize = 2;

/// The reason for refusing a server that does not begin an exchange.
const NO_SASL: &str = "it connects without SASL; set quorum.auth.enableSasl=true and \
                       quorum.auth.learnerRequireSasl=true there";

/// The SASL settings and helpers of all connections.
#[derive(Debug)]
pub(super) struct Proofs {
    /// Whether this server authenticates to the servers that it dials.
    pub dials: bool,
    insists: bool,
    logins: Logins,
    hosts: Hosts,
    helpers: Pool<(PeerId, Party, Action)>,
}

impl Proofs {
    /// None where the settings have no SASL between servers.
    pub fn new(sasl: Option<&QuorumSasl>, wake: &Wake) -> Option<Box<Proofs>> {
        let sasl = sasl?;
        Some(Box::new(Proofs {
            dials: sasl.dials,
            insists: sasl.insists,
            logins: sasl.logins.clone().expect("a server that starts has read its JAAS file"),
            hosts: Hosts::new(&sasl.members.0, sasl.members.1.as_ref()),
            helpers: Pool::new("peers-sasl", THREADS, wake),
        }))
    }
}

impl Proof {
    /// Whether the other side has not begun yet.
    fn is_undecided(&self) -> bool {
        self.party.is_none() && !self.is_helped
    }
}

/// The classification of the input.
enum Seen {
    /// Incomplete.
    Part,
    Packet(Packet),
    /// No SASL.
    Plain,
}

impl Peers {
    /// Records the members of a configuration that is proposed or in force.
    pub fn know_members(&mut self, members: &Members, in_force: bool) {
        if let Some(proofs) = &mut self.proofs {
            match in_force {
                true => proofs.hosts.activate(members),
                false => proofs.hosts.propose(members),
            }
        }
    }

    /// Takes users and passwords as they were read again, for exchanges that begin from now on. Returns what
    /// has changed.
    pub fn take_logins(&mut self, new: Option<QuorumSasl>) -> Option<String> {
        let (proofs, new) = (self.proofs.as_mut()?, new?.logins?);
        let same = proofs.logins.has_same_passwords(&new);
        proofs.logins = new;
        if !same {
            log::info!("settings: reloaded passwords between servers");
        }
        (!same).then(|| "passwords between servers".to_owned())
    }

    /// Whether one of the two servers has to authenticate on this connection.
    pub(super) fn needs_proof(&self, peer: PeerId) -> bool {
        let link = self.links.get(&peer);
        self.proofs.as_ref().zip(link).is_some_and(|(proofs, link)| link.accepted || proofs.dials)
    }

    /// Starts SASL on a connection that is established, with its TLS if it has any.
    pub(super) fn begin_proof(&mut self, peer: PeerId, shown: Option<PeerCertificate>) {
        let (Some(proofs), Some(link)) = (&self.proofs, self.links.get_mut(&peer)) else { return };
        link.phase = Phase::Proving;
        let proof = link.proof.insert(Box::new(Proof { shown, ..Proof::default() }));
        if link.accepted {
            self.give_time(peer, SILENCE_MS);
            return self.go_on_proving(peer);
        }
        match link.port {
            Port::Quorum => proof.opening = Some(Vec::new()),
            Port::Election => {
                // The core sends the initial message.
                link.is_known = true;
                self.events.extend(proof.shown.take().map(|shown| PeerEvent::Proven(peer, shown)));
                self.events.push_back(PeerEvent::Connected(peer));
            }
        }
        let host = link.dialing.names.first().map_or("", |(host, _)| host);
        match Party::dialling(&proofs.logins, host) {
            Ok(party) => self.step(peer, party, None),
            Err(error) => self.give_up(peer, &format!("no random numbers: {error}")),
        }
    }

    fn give_time(&mut self, peer: PeerId, time_ms: i64) {
        let due_ms = clock::now().mono_ms + time_ms;
        if let Some(link) = self.links.get_mut(&peer) {
            link.due_ms = due_ms;
            self.wake_by(due_ms);
        }
    }

    /// Runs our side's first or next step; on a helper thread if it may be slow.
    fn step(&mut self, peer: PeerId, mut party: Party, packet: Option<Packet>) {
        let (Some(proofs), Some(link)) = (&mut self.proofs, self.links.get_mut(&peer)) else {
            return;
        };
        let step = move |party: &mut Party, hosts: &Hosts| match &packet {
            Some(packet) => party.take(packet, hosts),
            None => party.begin(),
        };
        if !party.is_slow() {
            let turn = step(&mut party, &proofs.hosts);
            return self.take_action(peer, party, turn);
        }
        link.proof.as_mut().expect("it is under way").is_helped = true;
        let hosts = proofs.hosts.clone();
        let work = move || {
            let turn = step(&mut party, &hosts);
            (peer, party, turn)
        };
        match proofs.helpers.run(work) {
            Ok(()) => self.give_time(peer, HELP_MS),
            Err(error) => self.give_up(peer, &format!("no thread for Kerberos: {error}")),
        }
    }

    /// Continues the exchanges whose helper is done.
    pub(super) fn take_proofs(&mut self) {
        while let Some(helped) = self.proofs.as_mut().and_then(|p| p.helpers.next_result()) {
            let (peer, party, turn) = helped;
            self.take_action(peer, party, turn);
        }
    }

    fn take_action(&mut self, peer: PeerId, party: Party, turn: Action) {
        // The connection may have timed out, or the core may have closed it.
        let Some(link) = self.links.get_mut(&peer) else { return };
        let Some(proof) = &mut link.proof else { return };
        proof.is_helped = false;
        match turn {
            Action::Sends(packet) => {
                (proof.party, proof.packet) = (Some(party), packet);
                let time_ms = if link.accepted { SILENCE_MS } else { ANSWER_MS };
                self.give_time(peer, time_ms);
                self.send_packet(peer);
                self.go_on_proving(peer);
            }
            Action::Agrees(packet) => {
                if !packet.is_empty() {
                    link.output.push(&packet);
                }
                self.end_proof(peer);
            }
            Action::Refuses(packet, why) => self.refuse(peer, &packet, &why),
        }
    }

    /// Sends the other side its last packet, and ends the connection.
    fn refuse(&mut self, peer: PeerId, packet: &[u8], why: &str) {
        if let Some(link) = self.links.get_mut(&peer).filter(|_| !packet.is_empty()) {
            link.output.push(packet);
            // The other side learns of it by the end of the connection, too.
            let _ = link.send(&self.registry, token_of(peer));
        }
        self.give_up(peer, why);
    }

    /// Sends the pending packet, once our initial message is available to precede it.
    fn send_packet(&mut self, peer: PeerId) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        let Some(proof) = link.proof.as_mut().filter(|proof| !proof.packet.is_empty()) else {
            return;
        };
        if !link.accepted {
            let Some(opening) = proof.opening.as_mut() else { return };
            if !opening.is_empty() {
                link.output.push(&std::mem::take(opening));
            }
        }
        link.output.push(&std::mem::take(&mut proof.packet));
        // A failure shows when the answer is read.
        let _ = link.send(&self.registry, token_of(peer));
    }

    /// Keeps what the core sends until the exchange is over. Its initial message goes before that.
    pub(super) fn hold(&mut self, peer: PeerId, mut bytes: &[u8]) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        let Some(proof) = link.proof.as_mut().filter(|proof| !proof.closes) else { return };
        if proof.opening.is_none() {
            let length = opening_length(bytes, link.port).ok().flatten();
            let length = length.expect("the core begins with a whole initial message");
            let (opening, rest) = bytes.split_at(length);
            (proof.opening, bytes) = (Some(opening.to_vec()), rest);
        }
        link.owes_drained = true;
        if !bytes.is_empty() {
            proof.held.push(bytes);
        }
        self.send_packet(peer);
    }

    /// The socket has become readable or writable during the exchange.
    pub(super) fn go_on_proving(&mut self, peer: PeerId) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        // A failure shows when it is read.
        let _ = link.send(&self.registry, token_of(peer));
        loop {
            let proves = |link: &&mut Link| link.phase == Phase::Proving;
            let Some(link) = self.links.get_mut(&peer).filter(proves) else { return };
            let proof = link.proof.as_mut().expect("it is under way");
            if proof.is_helped {
                return;
            }
            match self.look(peer) {
                Ok(Seen::Packet(packet)) => return self.take_packet(peer, packet),
                Ok(Seen::Plain) => return self.go_on_plain(peer),
                Ok(Seen::Part) => {}
                Err((packet, why)) => return self.refuse(peer, &packet, &why),
            }
            let Some(link) = self.links.get_mut(&peer) else { return };
            let (Some(stream), Some(proof)) = (&mut link.stream, &mut link.proof) else { return };
            match stream.read(&mut self.buffer, &mut link.io) {
                Ok(Some(count @ 1..)) => proof.input.extend_from_slice(&self.buffer[..count]),
                Ok(None) => return,
                _ => return self.on_end_while_proving(peer),
            }
        }
    }

    fn take_packet(&mut self, peer: PeerId, packet: Packet) {
        let (Some(proofs), Some(link)) = (&self.proofs, self.links.get_mut(&peer)) else { return };
        let known = link.proof.as_mut().and_then(|proof| proof.party.take());
        match known.map_or_else(|| Party::accepting(&proofs.logins), Ok) {
            Ok(party) => self.step(peer, party, Some(packet)),
            Err(error) => self.give_up(peer, &format!("no random numbers: {error}")),
        }
    }

    /// Classifies the input. An error holds the last packet for the other side, and the reason.
    fn look(&mut self, peer: PeerId) -> Result<Seen, (Vec<u8>, String)> {
        let (Some(proofs), Some(link)) = (&self.proofs, self.links.get_mut(&peer)) else {
            return Ok(Seen::Part);
        };
        let proof = link.proof.as_mut().expect("it is under way");
        if proof.input.is_empty() {
            return Ok(Seen::Part);
        }
        if link.accepted && proof.opening.is_none() {
            if let Some(why) = why_no_tls(&link.stream, &proof.input) {
                return Err((Vec::new(), why.to_owned()));
            }
            let length =
                opening_length(&proof.input, link.port).map_err(|why| (Vec::new(), why))?;
            let Some(length) = length else { return Ok(Seen::Part) };
            proof.opening = Some(proof.input.drain(..length).collect());
            if !proofs.insists && link.port == Port::Election && proof.input.is_empty() {
                self.introduce(peer);
                return Ok(Seen::Part);
            }
        }
        if link.accepted && proof.is_undecided() && !may_begin(&proof.input) {
            return match proofs.insists {
                true => Err((Vec::new(), NO_SASL.to_owned())),
                false => Ok(Seen::Plain),
            };
        }
        let packet = Packet::take(&mut proof.input);
        let last = |why| (if link.accepted { exchange::refusal() } else { Vec::new() }, why);
        Ok(packet.map_err(last)?.map_or(Seen::Part, Seen::Packet))
    }

    /// Gives the core the initial message of a server that need not authenticate, and may send
    /// nothing more.
    fn introduce(&mut self, peer: PeerId) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        let Some(proof) = &mut link.proof else { return };
        link.early.extend_from_slice(proof.opening.as_deref().unwrap_or_default());
        link.is_known = true;
        self.events.extend(proof.shown.take().map(|shown| PeerEvent::Proven(peer, shown)));
        self.events.push_back(PeerEvent::Accepted(peer, link.port));
        self.make_ready(peer);
        self.give_time(peer, QUIET_MS);
    }

    /// The other side uses no SASL, which is optional. It is logged, because requiring SASL would
    /// lock it out.
    fn go_on_plain(&mut self, peer: PeerId) {
        if let Some(address) = self.links.get(&peer).and_then(|link| link.address)
            && self.lines.is_due(address.ip(), "without_sasl", clock::now().mono_ms)
        {
            log::info!(
                "peers: without_sasl address={address} (quorum.auth.serverRequireSasl=true would refuse it)"
            );
        }
        self.end_proof(peer);
    }

    /// The exchange has succeeded, or was not needed: the core takes over.
    fn end_proof(&mut self, peer: PeerId) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        let Some(proof) = link.proof.take() else { return };
        let Proof { opening, input, held, shown, closes, .. } = *proof;
        let was_known = link.is_known;
        if link.accepted && !was_known {
            link.early.extend(opening.unwrap_or_default());
        }
        link.early.extend(input);
        link.output.append(held);
        self.unreachable.forget(&std::mem::take(&mut link.dialing.names));
        self.open(peer, shown);
        if was_known {
            self.links.get_mut(&peer).expect("it is open").due_ms = i64::MAX;
        } else if self.links.get(&peer).is_some_and(|link| link.accepted) {
            self.give_time(peer, FIRST_BYTE_MS);
        }
        if closes {
            self.close(peer, clock::now().mono_ms);
        }
    }

    /// Defers a close until the exchange is over. False when the other side needs none of our output.
    pub(super) fn close_after_proof(&mut self, peer: PeerId) -> bool {
        let Some(link) = self.links.get_mut(&peer).filter(|link| link.is_known) else {
            return false;
        };
        let proof = link.proof.as_mut().filter(|proof| proof.opening.is_some());
        proof.is_some_and(|proof| {
            proof.closes = true;
            true
        })
    }

    /// The other side has ended the connection.
    fn on_end_while_proving(&mut self, peer: PeerId) {
        if self.is_plain_so_far(peer) {
            // The end shows once more when it is read.
            return self.go_on_plain(peer);
        }
        let Some(link) = self.links.get_mut(&peer) else { return };
        let (fault, proof) = (link.tls_fault(), link.proof.as_ref().expect("it is under way"));
        let why = match fault {
            Some(fault) => fault,
            None if link.accepted && proof.is_undecided() => return self.on_silence(peer),
            None if link.accepted => {
                "it has ended the connection during SASL; its log has the reason".to_owned()
            }
            None => {
                "the connection ended during SASL; the other side's log may have the reason, or it \
                     takes no SASL yet: set quorum.auth.enableSasl=true there"
                    .to_owned()
            }
        };
        self.give_up(peer, &why);
    }

    /// Whether the core has the other side's initial message, and nothing came after it.
    fn is_plain_so_far(&self, peer: PeerId) -> bool {
        let link = self.links.get(&peer).filter(|link| link.accepted && link.is_known);
        let proof = link.and_then(|link| link.proof.as_ref());
        proof.is_some_and(|proof| proof.is_undecided() && proof.input.is_empty())
    }

    /// The other side has been silent for too long.
    pub(super) fn on_silence(&mut self, peer: PeerId) {
        if self.is_plain_so_far(peer) {
            return self.go_on_plain(peer);
        }
        let Some(link) = self.links.get(&peer) else { return };
        let proof = link.proof.as_ref().expect("it is under way");
        if !link.accepted || !proof.is_undecided() {
            return self.give_up(peer, "the SASL exchange took too long");
        }
        let has_begun = proof.opening.as_ref().is_some_and(|opening| !opening.is_empty());
        match has_begun || !proof.input.is_empty() {
            true => self.give_up(peer, NO_SASL),
            // A host that connects and sends nothing is not worth a line in the log.
            false => self.forget(peer),
        }
    }
}
