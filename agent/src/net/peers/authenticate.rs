//! Authenticates peer connections with SASL before their data is passed to the core.
//!
//! If SASL is optional, a connection that does not start with a SASL packet continues without
//! authentication. A peer might send nothing after its initial message, so the core receives that
//! message immediately. The core's reply is buffered until the peer has either authenticated or
//! stayed silent for a while.
//!
//! Worker threads read files and contact the KDC, so the event loop never blocks.

use zk_core::{EnsembleMembership, PeerId, PeerPort};

use super::hosts::MemberHosts;
use super::link::{LinkAuthentication, LinkPhase, PeerLink};
use super::sasl_exchange::{
    self, PeerSaslExchange, SaslExchangeAction, SaslPacket, could_start_packet,
    initial_message_length,
};
use super::tls::unexpected_tls_reason;
use super::{FIRST_BYTE_MS, PeerCertificate, PeerConnections, PeerEvent, token_of};
use crate::log_events::SETTINGS_RELOADED;
use crate::settings::QuorumSasl;
use crate::settings::admission::user_hash;
use crate::settings::quorum_sasl::{QuorumCredentials, QuorumSaslVerifier};
use crate::sys::clock;
use crate::worker::{ThreadPool, WakeFn};

/// The reply timeout on an outgoing connection. It allows for a ZooKeeper server that is still
/// starting.
const REPLY_TIMEOUT_MS: i64 = 10_000;
/// The idle timeout for an incoming connection during authentication.
pub const SILENCE_MS: i64 = 5_000;
/// How long to wait for a SASL packet after the peer's initial message, if SASL is optional.
pub const QUIET_MS: i64 = 1_000;
/// The timeout for a step on a worker thread. It allows for failing over to another KDC.
const WORKER_TIMEOUT_MS: i64 = 30_000;
/// The number of Kerberos threads, which is small because an ensemble has few connections.
const THREADS: usize = 2;

/// The reason for refusing a peer that does not start a SASL exchange.
const NO_SASL: &str = "the peer connects without SASL; set quorum.auth.enableSasl=true and \
                       quorum.auth.learnerRequireSasl=true on that server";
/// The reason for closing a connection whose login a reload has withdrawn.
const LOGIN_WITHDRAWN: &str = "the peer's SASL user was removed or has a different password; it \
                               can connect again with a current login";

/// The SASL settings and worker threads shared by all peer connections.
#[derive(Debug)]
pub(super) struct PeerAuthenticator {
    /// Whether this server authenticates to the servers that it dials.
    pub dials: bool,
    is_required: bool,
    logins: QuorumCredentials,
    hosts: MemberHosts,
    workers: ThreadPool<(PeerId, PeerSaslExchange, SaslExchangeAction)>,
}

impl PeerAuthenticator {
    /// Creates the authenticator, or returns `None` if SASL between servers is disabled.
    pub fn new(sasl: Option<&QuorumSasl>, wake: &WakeFn) -> Option<Box<PeerAuthenticator>> {
        let sasl = sasl?;
        Some(Box::new(PeerAuthenticator {
            dials: sasl.authenticates_outgoing,
            is_required: sasl.requires_incoming,
            logins: sasl.logins.clone().expect("the JAAS file is read before the server starts"),
            hosts: MemberHosts::new(&sasl.members.0, sasl.members.1.as_ref()),
            workers: ThreadPool::new("peers-sasl", THREADS, wake),
        }))
    }

    /// Returns whether a peer's password, if it has used one, belongs to a current user.
    fn accepts(&self, login: Option<u64>) -> bool {
        let Some(login) = login else { return true };
        let QuorumSaslVerifier::DigestMd5(users) = &self.logins.incoming else { return false };
        users.iter().any(|(name, password)| user_hash(name, password) == login)
    }
}

impl LinkAuthentication {
    /// Returns whether the peer has yet to start the exchange.
    fn is_undecided(&self) -> bool {
        self.exchange.is_none() && !self.is_on_worker
    }
}

/// The result of parsing a peer's input during authentication.
enum SaslInput {
    /// More input is needed.
    Incomplete,
    Packet(SaslPacket),
    /// The peer does not use SASL.
    Plain,
}

impl PeerConnections {
    /// Records an active or proposed membership, so that its members can authenticate.
    pub fn update_members(&mut self, members: &EnsembleMembership, is_active: bool) {
        if let Some(sasl) = &mut self.sasl {
            if is_active {
                sasl.hosts.activate(members);
            } else {
                sasl.hosts.propose(members);
            }
        }
    }

    /// Applies reloaded users and passwords, and closes the connections of peers whose login is no
    /// longer valid. Returns a description of the change, if there is one.
    pub fn reload_logins(&mut self, new: Option<QuorumSasl>) -> Option<String> {
        let sasl = self.sasl.as_mut()?;
        let new = new?.logins?;
        let is_unchanged = sasl.logins.has_same_passwords(&new);
        sasl.logins = new;
        if is_unchanged {
            return None;
        }
        log::info!("{SETTINGS_RELOADED} passwords between servers");
        let links = self.links.iter().filter(|(_, link)| !sasl.accepts(link.login));
        for peer in Vec::from_iter(links.map(|(peer, _)| *peer)) {
            self.close_withdrawn(peer, LOGIN_WITHDRAWN);
        }
        Some("passwords between servers".to_owned())
    }

    /// Returns whether this connection needs a SASL phase.
    pub(super) fn needs_authentication(&self, peer: PeerId) -> bool {
        let (Some(sasl), Some(link)) = (&self.sasl, self.links.get(&peer)) else { return false };
        link.accepted || sasl.dials
    }

    /// Starts SASL on an established connection, after the TLS handshake if there is one.
    pub(super) fn begin_authentication(
        &mut self,
        peer: PeerId,
        certificate: Option<PeerCertificate>,
    ) {
        let (Some(sasl), Some(link)) = (&self.sasl, self.links.get_mut(&peer)) else { return };
        link.phase = LinkPhase::Authenticating;
        let auth = link
            .auth
            .insert(Box::new(LinkAuthentication { certificate, ..LinkAuthentication::default() }));
        if link.accepted {
            self.set_timeout(peer, SILENCE_MS);
            self.continue_authentication(peer);
            return;
        }

        match link.port {
            PeerPort::Quorum => auth.initial_message = Some(Vec::new()),
            PeerPort::Election => {
                // Report the connection now, because the core's initial message must be sent first.
                link.is_known = true;
                if let Some(certificate) = auth.certificate.take() {
                    self.events.push_back(PeerEvent::Certified(peer, certificate));
                }
                self.events.push_back(PeerEvent::Connected(peer));
            }
        }

        let host = link.dialing.names.first().map_or("", |(host, _)| host);
        let exchange = PeerSaslExchange::dialing(&sasl.logins, host);
        self.run_sasl_step(peer, exchange, None);
    }

    fn set_timeout(&mut self, peer: PeerId, timeout_ms: i64) {
        let due_ms = clock::now().mono_ms + timeout_ms;
        if let Some(link) = self.links.get_mut(&peer) {
            link.due_ms = due_ms;
            self.wake_by(due_ms);
        }
    }

    /// Runs this server's next step of the exchange, on a worker thread if the step may block.
    fn run_sasl_step(
        &mut self,
        peer: PeerId,
        mut exchange: PeerSaslExchange,
        packet: Option<SaslPacket>,
    ) {
        let (Some(sasl), Some(link)) = (&mut self.sasl, self.links.get_mut(&peer)) else {
            return;
        };
        let step = move |exchange: &mut PeerSaslExchange, hosts: &MemberHosts| match &packet {
            Some(packet) => exchange.on_packet(packet, hosts),
            None => exchange.begin(),
        };
        if !exchange.may_block() {
            let action = step(&mut exchange, &sasl.hosts);
            self.apply_sasl_action(peer, exchange, action);
            return;
        }

        link.auth.as_mut().expect("authentication is in progress").is_on_worker = true;
        let hosts = sasl.hosts.clone();
        let work = move || {
            let action = step(&mut exchange, &hosts);
            (peer, exchange, action)
        };
        match sasl.workers.run(work) {
            Ok(()) => self.set_timeout(peer, WORKER_TIMEOUT_MS),
            Err(error) => {
                self.fail_connection(peer, &format!("cannot start a thread for Kerberos: {error}"))
            }
        }
    }

    /// Continues the exchanges for which a worker has finished a step.
    pub(super) fn take_sasl_results(&mut self) {
        while let Some(result) = self.sasl.as_mut().and_then(|sasl| sasl.workers.next_result()) {
            let (peer, exchange, action) = result;
            self.apply_sasl_action(peer, exchange, action);
        }
    }

    fn apply_sasl_action(
        &mut self,
        peer: PeerId,
        exchange: PeerSaslExchange,
        action: SaslExchangeAction,
    ) {
        // The connection may have timed out, or the core may have closed it.
        let Some(link) = self.links.get_mut(&peer) else { return };
        let Some(auth) = &mut link.auth else { return };
        auth.is_on_worker = false;
        match action {
            SaslExchangeAction::Send(packet) => {
                auth.exchange = Some(exchange);
                auth.packet = packet;
                let timeout_ms = if link.accepted { SILENCE_MS } else { REPLY_TIMEOUT_MS };
                self.set_timeout(peer, timeout_ms);
                self.send_packet(peer);
                self.continue_authentication(peer);
            }
            // The exchange used the users that were loaded when it began.
            SaslExchangeAction::Accept(_)
                if self.sasl.as_ref().is_some_and(|sasl| !sasl.accepts(exchange.login)) =>
            {
                self.refuse(peer, &sasl_exchange::refusal_packet(), LOGIN_WITHDRAWN);
            }
            SaslExchangeAction::Accept(packet) => {
                link.login = exchange.login;
                if !packet.is_empty() {
                    link.output.push(&packet);
                }
                self.end_authentication(peer);
            }
            SaslExchangeAction::Refuse(packet, reason) => self.refuse(peer, &packet, &reason),
        }
    }

    /// Sends a final packet to the peer, unless `packet` is empty, and closes the connection.
    fn refuse(&mut self, peer: PeerId, packet: &[u8], reason: &str) {
        if !packet.is_empty()
            && let Some(link) = self.links.get_mut(&peer)
        {
            link.output.push(packet);
            // If this write fails, the peer still notices that the connection has closed.
            let _ = link.send(&self.registry, token_of(peer));
        }
        self.fail_connection(peer, reason);
    }

    /// Sends the pending packet, unless it has to wait for this server's initial message.
    fn send_packet(&mut self, peer: PeerId) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        let Some(auth) = link.auth.as_mut().filter(|auth| !auth.packet.is_empty()) else {
            return;
        };
        if !link.accepted {
            let Some(initial_message) = auth.initial_message.as_mut() else { return };
            if !initial_message.is_empty() {
                link.output.push(&std::mem::take(initial_message));
            }
        }
        link.output.push(&std::mem::take(&mut auth.packet));
        // A broken connection is detected when the reply is read.
        let _ = link.send(&self.registry, token_of(peer));
    }

    /// Buffers the core's output until the exchange is complete. Only the initial message is sent
    /// before the exchange.
    pub(super) fn buffer_until_authenticated(&mut self, peer: PeerId, mut bytes: &[u8]) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        let Some(auth) = link.auth.as_mut().filter(|auth| !auth.close_requested) else { return };
        if auth.initial_message.is_none() {
            let length = initial_message_length(bytes, link.port).ok().flatten();
            let length = length.expect("the core first sends a complete initial message");
            let (initial_message, rest) = bytes.split_at(length);
            auth.initial_message = Some(initial_message.to_vec());
            bytes = rest;
        }
        link.needs_drained_event = true;
        if !bytes.is_empty() {
            auth.buffered_output.push(bytes);
        }
        self.send_packet(peer);
    }

    /// Continues the exchange after the socket has become readable or writable.
    pub(super) fn continue_authentication(&mut self, peer: PeerId) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        // A broken connection is detected by the read below.
        let _ = link.send(&self.registry, token_of(peer));
        loop {
            let authenticates = |link: &&mut PeerLink| link.phase == LinkPhase::Authenticating;
            let Some(link) = self.links.get_mut(&peer).filter(authenticates) else { return };
            let auth = link.auth.as_mut().expect("authentication is in progress");
            if auth.is_on_worker {
                return;
            }
            match self.parse_sasl_input(peer) {
                Ok(SaslInput::Packet(packet)) => self.on_sasl_packet(peer, packet),
                Ok(SaslInput::Plain) => self.continue_without_sasl(peer),
                Ok(SaslInput::Incomplete) => {
                    if self.read_sasl_input(peer) {
                        continue;
                    }
                }
                Err((packet, reason)) => self.refuse(peer, &packet, &reason),
            }
            return;
        }
    }

    /// Performs one read during the exchange, and returns whether more input has arrived.
    fn read_sasl_input(&mut self, peer: PeerId) -> bool {
        let Some(link) = self.links.get_mut(&peer) else { return false };
        let (Some(stream), Some(auth)) = (&mut link.stream, &mut link.auth) else { return false };
        match stream.read(&mut self.buffer, &mut link.io) {
            Ok(Some(count @ 1..)) => {
                auth.input.extend_from_slice(&self.buffer[..count]);
                true
            }
            Ok(None) => false,
            _ => {
                self.on_end_while_authenticating(peer);
                false
            }
        }
    }

    fn on_sasl_packet(&mut self, peer: PeerId, packet: SaslPacket) {
        let (Some(sasl), Some(link)) = (&self.sasl, self.links.get_mut(&peer)) else { return };
        let started = link.auth.as_mut().and_then(|auth| auth.exchange.take());
        let exchange = started.unwrap_or_else(|| PeerSaslExchange::accepting(&sasl.logins));
        self.run_sasl_step(peer, exchange, Some(packet));
    }

    /// Parses the buffered input. An error contains the final packet for the peer and the reason
    /// for refusing it.
    fn parse_sasl_input(&mut self, peer: PeerId) -> Result<SaslInput, (Vec<u8>, String)> {
        let (Some(sasl), Some(link)) = (&self.sasl, self.links.get_mut(&peer)) else {
            return Ok(SaslInput::Incomplete);
        };
        let auth = link.auth.as_mut().expect("authentication is in progress");
        if auth.input.is_empty() {
            return Ok(SaslInput::Incomplete);
        }

        if link.accepted && auth.initial_message.is_none() {
            if let Some(reason) = unexpected_tls_reason(&link.stream, &auth.input) {
                return Err((Vec::new(), reason.to_owned()));
            }
            let length = initial_message_length(&auth.input, link.port)
                .map_err(|reason| (Vec::new(), reason))?;
            let Some(length) = length else { return Ok(SaslInput::Incomplete) };
            auth.initial_message = Some(auth.input.drain(..length).collect());
            if !sasl.is_required && link.port == PeerPort::Election && auth.input.is_empty() {
                self.deliver_initial_message(peer);
                return Ok(SaslInput::Incomplete);
            }
        }

        if link.accepted && auth.is_undecided() && !could_start_packet(&auth.input) {
            if sasl.is_required {
                return Err((Vec::new(), NO_SASL.to_owned()));
            }
            return Ok(SaslInput::Plain);
        }

        match SaslPacket::take(&mut auth.input) {
            Ok(Some(packet)) => Ok(SaslInput::Packet(packet)),
            Ok(None) => Ok(SaslInput::Incomplete),
            Err(error) if link.accepted => {
                Err((sasl_exchange::refusal_packet(), error.to_string()))
            }
            Err(error) => Err((Vec::new(), error.to_string())),
        }
    }

    /// Passes a peer's initial message to the core early. This is needed when SASL is optional,
    /// because the peer might send nothing else.
    fn deliver_initial_message(&mut self, peer: PeerId) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        let Some(auth) = &mut link.auth else { return };
        link.early_input.extend_from_slice(auth.initial_message.as_deref().unwrap_or_default());
        link.is_known = true;
        if let Some(certificate) = auth.certificate.take() {
            self.events.push_back(PeerEvent::Certified(peer, certificate));
        }
        self.events.push_back(PeerEvent::Accepted(peer, link.port));
        self.schedule_read(peer);
        self.set_timeout(peer, QUIET_MS);
    }

    /// Accepts a peer without authentication. This is logged because requiring SASL would lock the
    /// peer out.
    fn continue_without_sasl(&mut self, peer: PeerId) {
        if let Some(address) = self.links.get(&peer).and_then(|link| link.address)
            && self.log_limit.is_due(address.ip(), "without_sasl", clock::now().mono_ms)
        {
            log::info!(
                "peers: without_sasl address={address} (quorum.auth.serverRequireSasl=true would \
                 refuse this peer)"
            );
        }
        self.end_authentication(peer);
    }

    /// Hands the connection to the core after authentication has succeeded or been skipped.
    fn end_authentication(&mut self, peer: PeerId) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        let Some(auth) = link.auth.take() else { return };
        let LinkAuthentication {
            initial_message,
            input,
            buffered_output,
            certificate,
            close_requested,
            ..
        } = *auth;
        let was_known = link.is_known;
        if link.accepted && !was_known {
            link.early_input.extend(initial_message.unwrap_or_default());
        }
        link.early_input.extend(input);
        link.output.append(buffered_output);
        self.unreachable.forget(&std::mem::take(&mut link.dialing.names));

        self.open(peer, certificate);
        if was_known {
            self.links.get_mut(&peer).expect("the link has just been opened").due_ms = i64::MAX;
        } else if self.links.get(&peer).is_some_and(|link| link.accepted) {
            self.set_timeout(peer, FIRST_BYTE_MS);
        }
        if close_requested {
            self.close(peer, clock::now().mono_ms);
        }
    }

    /// Defers closing a connection until the exchange is complete. Returns `false` if there is no
    /// output that has to wait for the exchange.
    pub(super) fn close_after_authentication(&mut self, peer: PeerId) -> bool {
        let Some(link) = self.links.get_mut(&peer).filter(|link| link.is_known) else {
            return false;
        };
        match &mut link.auth {
            Some(auth) if auth.initial_message.is_some() => {
                auth.close_requested = true;
                true
            }
            _ => false,
        }
    }

    /// Handles a connection that the peer closed during authentication.
    fn on_end_while_authenticating(&mut self, peer: PeerId) {
        if self.is_plain_so_far(peer) {
            // The next read detects the end of the stream again.
            self.continue_without_sasl(peer);
            return;
        }

        let Some(link) = self.links.get_mut(&peer) else { return };
        let tls_error = link.tls_error();
        let auth = link.auth.as_ref().expect("authentication is in progress");
        let reason = match tls_error {
            Some(tls_error) => tls_error,
            None if link.accepted && auth.is_undecided() => {
                self.on_sasl_timeout(peer);
                return;
            }
            None if link.accepted => {
                "the peer closed the connection during SASL; check its log for the reason"
                    .to_owned()
            }
            None => "the connection was closed during SASL; check the peer's log, and set \
                     quorum.auth.enableSasl=true there if it does not accept SASL yet"
                .to_owned(),
        };
        self.fail_connection(peer, &reason);
    }

    /// Returns whether the peer has sent only its initial message, which the core has received.
    fn is_plain_so_far(&self, peer: PeerId) -> bool {
        let link = self.links.get(&peer).filter(|link| link.accepted && link.is_known);
        let auth = link.and_then(|link| link.auth.as_ref());
        auth.is_some_and(|auth| auth.is_undecided() && auth.input.is_empty())
    }

    /// Handles a timeout during authentication.
    pub(super) fn on_sasl_timeout(&mut self, peer: PeerId) {
        if self.is_plain_so_far(peer) {
            self.continue_without_sasl(peer);
            return;
        }
        let Some(link) = self.links.get(&peer) else { return };
        let auth = link.auth.as_ref().expect("authentication is in progress");
        if !link.accepted || !auth.is_undecided() {
            self.fail_connection(peer, "the SASL exchange took too long");
            return;
        }

        let has_begun = auth
            .initial_message
            .as_ref()
            .is_some_and(|initial_message| !initial_message.is_empty());
        if has_begun || !auth.input.is_empty() {
            self.fail_connection(peer, NO_SASL);
        } else {
            // A host that connects without sending anything is not worth logging.
            self.remove_link(peer);
        }
    }
}
