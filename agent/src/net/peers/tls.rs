//! Performs TLS handshakes between servers, before their connections are reported to the core.
//!
//! The event loop does the I/O, and worker threads do the cryptography. The first byte of an
//! incoming connection shows whether it uses TLS. The core receives the names in the peer's
//! certificate and decides whether they belong to a member. Refusals are logged with a rate limit,
//! because a refused peer retries several times a second.

use std::io::{ErrorKind, Write};
use std::net::SocketAddr;

use zk_core::PeerId;
use zk_secure::certificate;
use zk_secure::trust::CertificateWithdrawal;

use super::link::{LinkPhase, PeerCertificate, PeerLink};
use super::sasl_exchange;
use super::unreachable::DialFailure;
use super::{PeerConnections, PeerEvent, token_of};
use crate::net::certificates::{CertificateWatcher, ExpiredCertificate, LoadedCertificates};
use crate::net::socket_activation;
use crate::net::stream::{HandshakeStepResult, SocketStream, TLS_FIRST_BYTE};
use crate::settings::{PortTlsMode, QuorumTls};
use crate::sys::clock;
use crate::worker::{ThreadPool, WakeFn};

/// The number of handshake threads, which is small because an ensemble has few connections.
const THREADS: usize = 2;

/// The TLS settings and worker threads shared by all peer connections.
#[derive(Debug)]
pub(super) struct PeerTls {
    /// Whether outgoing connections use TLS.
    pub dials: bool,
    accepts: PortTlsMode,
    certificates: CertificateWatcher,
    workers: ThreadPool<(PeerId, HandshakeStepResult)>,
}

impl PeerTls {
    /// Creates the TLS state, or returns `None` if TLS between servers is disabled.
    pub fn new(tls: Option<&QuorumTls>, wake: &WakeFn) -> Option<Box<PeerTls>> {
        let tls = tls?;
        let in_use = LoadedCertificates::for_peers(tls)
            .expect("the stores are loaded before the server starts");
        Some(Box::new(PeerTls {
            dials: tls.dials,
            accepts: tls.accepts,
            certificates: CertificateWatcher::new(in_use, wake),
            workers: ThreadPool::new("peers-tls", THREADS, wake),
        }))
    }

    /// Returns the time at which the certificate files are next checked.
    pub fn deadline_ms(&self) -> i64 {
        self.certificates.deadline_ms()
    }

    /// Checks that the peer's certificate has not been withdrawn since its handshake began.
    fn check(&self, stream: &SocketStream, is_accepted: bool) -> Result<(), CertificateWithdrawal> {
        let Some(stream) = stream.tls() else { return Ok(()) };
        let in_use = self.certificates.in_use();
        match &in_use.client {
            Some(client) if !is_accepted => client.check_stream(stream),
            _ => in_use.server.check_stream(stream),
        }
    }
}

/// Returns the reason for refusing a peer that starts TLS or SASL when this server does not expect
/// it.
pub(super) fn unexpected_protocol_reason(
    link: &PeerLink,
    first_bytes: &[u8],
) -> Option<&'static str> {
    if let Some(reason) = unexpected_tls_reason(&link.stream, first_bytes) {
        return Some(reason);
    }
    sasl_exchange::contains_packet(first_bytes, link.port).then_some(
        "the peer uses SASL, which is disabled on this server; set quorum.auth.enableSasl=true \
         here",
    )
}

/// Returns the reason for refusing a peer that starts a TLS handshake on a plaintext connection.
pub(super) fn unexpected_tls_reason(
    stream: &Option<SocketStream>,
    first_bytes: &[u8],
) -> Option<&'static str> {
    let is_plain = stream.as_ref().is_some_and(|stream| stream.tls().is_none());
    (is_plain && first_bytes.first() == Some(&TLS_FIRST_BYTE)).then_some(
        "the peer uses TLS, which is disabled on this server; set portUnification=true here, \
         together with ssl.quorum.keyStore.location and ssl.quorum.trustStore.location",
    )
}

impl PeerConnections {
    /// Replaces the certificates used for new connections, and closes the connections of peers
    /// whose certificates are now revoked or untrusted.
    ///
    /// # Errors
    /// Fails if the new certificate has expired. The current certificates then stay in use.
    pub fn set_certificates(&mut self, new: LoadedCertificates) -> Result<(), ExpiredCertificate> {
        if let Some(peer_tls) = &mut self.tls {
            peer_tls.certificates.replace(new)?;
            self.close_withdrawn_certificates();
        }
        Ok(())
    }

    fn close_withdrawn_certificates(&mut self) {
        let Some(peer_tls) = &self.tls else { return };
        // A handshake in progress is checked when it completes.
        let links = self.links.iter().filter(|(_, link)| link.phase != LinkPhase::Handshaking);
        let withdrawn = Vec::from_iter(links.filter_map(|(peer, link)| {
            Some((*peer, peer_tls.check(link.stream.as_ref()?, link.accepted).err()?))
        }));
        for (peer, withdrawal) in withdrawn {
            self.close_withdrawn(peer, &withdrawal.to_string());
        }
    }

    /// Closes a connection whose certificate or login has been withdrawn, and logs the reason.
    pub(super) fn close_withdrawn(&mut self, peer: PeerId, reason: &str) {
        if self.links.get(&peer).is_some_and(PeerLink::is_connecting) {
            self.fail_connection(peer, reason);
        } else {
            self.log_refusal(peer, reason);
            self.drop_link(peer);
        }
    }

    /// Checks for new certificates, and continues the handshakes for which a worker has finished a
    /// step.
    pub(super) fn advance_handshakes(&mut self, now_ms: i64) {
        if let Some(peer_tls) = &mut self.tls
            && peer_tls.certificates.check_files(now_ms).is_some()
        {
            self.close_withdrawn_certificates();
        }
        while let Some(result) =
            self.tls.as_mut().and_then(|peer_tls| peer_tls.workers.next_result())
        {
            self.on_handshake_step(result);
        }
    }

    /// Starts the TLS handshake on an outgoing connection.
    pub(super) fn begin_handshake(&mut self, peer: PeerId) {
        let (Some(peer_tls), Some(link)) = (&self.tls, self.links.get_mut(&peer)) else { return };
        let host = link.dialing.names.first().map_or("", |(host, _)| host);
        let client = peer_tls.certificates.in_use().client.as_ref();
        let tls_stream = client.expect("quorum TLS always has a client configuration").open(host);
        match (tls_stream, &mut link.stream) {
            (Ok(tls_stream), Some(stream)) => stream.set_tls(Box::new(tls_stream)),
            (Err(error), _) => {
                self.fail_connection(peer, &error.to_string());
                return;
            }
            (_, None) => return,
        }
        link.phase = LinkPhase::Handshaking;
        self.continue_handshake(peer);
    }

    /// Continues the handshake after the socket has become readable or writable.
    pub(super) fn continue_handshake(&mut self, peer: PeerId) {
        let (Some(peer_tls), Some(link)) = (&self.tls, self.links.get_mut(&peer)) else { return };
        let Some(stream) = &mut link.stream else { return };
        if link.phase == LinkPhase::Detecting {
            match stream.begins_with_tls() {
                Ok(Some(true)) => {
                    stream.set_tls(Box::new(peer_tls.certificates.in_use().server.open()));
                    link.phase = LinkPhase::Handshaking;
                }
                Ok(Some(false)) if peer_tls.accepts == PortTlsMode::Either => {
                    self.authenticate_or_open(peer, None);
                    return;
                }
                Ok(Some(false)) => {
                    peer_tls.certificates.in_use().server.stats().count_plain_text();
                    let reason = "the peer was refused because it connects without TLS; set \
                                  sslQuorum=true there, or set portUnification=true here until \
                                  the peer uses TLS";
                    self.fail_connection(peer, reason);
                    return;
                }
                Ok(None) => return,
                Err(_) => {
                    self.remove_link(peer);
                    return;
                }
            }
        }
        if link.phase != LinkPhase::Handshaking {
            return;
        }

        let sent = link.send(&self.registry, token_of(peer));
        let Some((socket, Some(tls_stream))) = link.stream.as_mut().map(|stream| stream.parts())
        else {
            return;
        };
        match sent.and_then(|_| tls_stream.fetch(socket)) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Ok(1..) => self.start_handshake_step(peer),
            _ => {
                let reason = "the connection ended during the TLS handshake; check the peer's log, \
                              and set portUnification=true there if it does not accept TLS yet";
                self.fail_connection(peer, reason);
            }
        }
    }

    /// Runs the next handshake step on a worker thread.
    fn start_handshake_step(&mut self, peer: PeerId) {
        let (Some(peer_tls), Some(link)) = (&mut self.tls, self.links.get_mut(&peer)) else {
            return;
        };
        let Some(step) = link.stream.as_mut().and_then(SocketStream::take_handshake_step) else {
            return;
        };
        link.phase = LinkPhase::Computing;
        if let Err(error) = peer_tls.workers.run(move || (peer, step())) {
            self.fail_connection(
                peer,
                &format!("cannot start a thread for the TLS handshake: {error}"),
            );
        }
    }

    /// Handles the result of a handshake step.
    fn on_handshake_step(&mut self, (peer, (tls_stream, result)): (PeerId, HandshakeStepResult)) {
        // The connection may have timed out, or the core may have closed it.
        let Some(link) = self.links.get_mut(&peer) else { return };
        let (Some(stream), Some(peer_tls)) = (&mut link.stream, &mut self.tls) else { return };
        stream.set_tls(tls_stream);
        link.phase = LinkPhase::Handshaking;

        let certificate = match result {
            Ok(false) => {
                self.continue_handshake(peer);
                return;
            }
            Ok(true) => match peer_tls.check(stream, link.accepted) {
                Ok(()) => peer_certificate(stream, link.address, &mut peer_tls.certificates),
                Err(withdrawal) => Err(withdrawal.to_string()),
            },
            Err(error) => {
                // Send any pending alert, because it is the only explanation that the peer
                // receives.
                let _ = stream.flush();
                Err(error.to_string())
            }
        };
        match certificate {
            Ok(certificate) => self.authenticate_or_open(peer, certificate),
            Err(reason) => self.fail_connection(peer, &reason),
        }
    }

    /// Starts SASL if it is needed, and otherwise opens the connection. Any TLS handshake must be
    /// complete.
    pub(super) fn authenticate_or_open(
        &mut self,
        peer: PeerId,
        certificate: Option<PeerCertificate>,
    ) {
        if self.needs_authentication(peer) {
            self.begin_authentication(peer, certificate);
        } else {
            self.open(peer, certificate);
        }
    }

    /// Marks a connection as open, and reports it to the core if that has not happened yet.
    pub(super) fn open(&mut self, peer: PeerId, certificate: Option<PeerCertificate>) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        link.phase = LinkPhase::Open;
        // Data that arrived together with the last handshake message will not trigger another
        // event.
        link.io.readable = true;
        if !link.accepted {
            link.due_ms = i64::MAX;
        }

        if !std::mem::take(&mut link.is_known) {
            if let Some(certificate) = certificate {
                self.events.push_back(PeerEvent::Certified(peer, certificate));
            }
            if link.accepted {
                self.events.push_back(PeerEvent::Accepted(peer, link.port));
            } else {
                self.events.push_back(PeerEvent::Connected(peer));
            }
        }
        self.schedule_read(peer);
        self.schedule_flush(peer);
    }

    /// Closes a connection that could not be established, and logs the reason.
    pub(super) fn fail_connection(&mut self, peer: PeerId, reason: &str) {
        let Some(link) = self.links.get(&peer) else { return };
        if !link.accepted {
            self.record_dial_failure(peer, &DialFailure::Other(reason.to_owned()));
            self.drop_link(peer);
            return;
        }

        let is_known = link.is_known;
        self.log_refusal(peer, reason);
        if is_known {
            self.drop_link(peer);
        } else {
            self.remove_link(peer);
        }
    }

    /// Handles a connection that was not established in time.
    pub(super) fn on_connect_timeout(&mut self, peer: PeerId) {
        let Some(link) = self.links.get(&peer) else { return };
        match link.phase {
            // A host that connects without sending anything is not worth logging.
            LinkPhase::Detecting => self.remove_link(peer),
            LinkPhase::Dialing => {
                self.record_dial_failure(peer, &DialFailure::Timeout);
                self.drop_link(peer);
            }
            LinkPhase::Authenticating => self.on_sasl_timeout(peer),
            _ => self.fail_connection(peer, "the TLS handshake took too long"),
        }
    }

    /// Logs a refused connection. A recently logged message is repeated only at the debug level.
    pub(super) fn log_refusal(&mut self, peer: PeerId, reason: &str) {
        let Some(link) = self.links.get(&peer) else { return };
        let Some(address) = link.address else { return };
        let port = socket_activation::port_name(link.port);
        let level = self.log_limit.level(address.ip(), reason, clock::now().mono_ms);
        log::log!(level, "peers: refused port={port} address={address} reason=\"{reason}\"");
    }

    /// Logs the TLS error, if any, that ended an established connection. With TLS 1.3, the peer can
    /// reject this server's certificate after the handshake.
    pub(super) fn log_late_tls_error(&mut self, peer: PeerId) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        if link.stream.as_ref().is_none_or(|stream| stream.tls().is_none()) {
            return;
        }
        match link.tls_error() {
            Some(reason) if link.dialing.names.is_empty() => self.log_refusal(peer, &reason),
            Some(reason) => self.record_dial_failure(peer, &DialFailure::Other(reason)),
            None => self.unreachable.forget(&link.dialing.names),
        }
    }
}

/// Returns the identity in the peer's certificate, or `None` if it presented no certificate. The
/// settings allow that only if certificates are not used to verify membership.
fn peer_certificate(
    stream: &SocketStream,
    peer_address: Option<SocketAddr>,
    watcher: &mut CertificateWatcher,
) -> Result<Option<PeerCertificate>, String> {
    let Some(leaf) = stream.certificate() else { return Ok(None) };
    let info = certificate::read(leaf)
        .map_err(|error| format!("cannot read the peer's certificate: {error}"))?;
    watcher.watch_peer(&info);
    let names = certificate::host_names(&info);
    let subject = match peer_address {
        Some(address) => format!("{} from {}", info.subject, address.ip().to_canonical()),
        None => info.subject,
    };
    Ok(Some(PeerCertificate { subject, names }))
}
