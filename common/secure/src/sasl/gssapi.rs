//! Implements the client and server sides of the Kerberos mechanism GSSAPI (RFC 4752), without a
//! security layer.
//!
//! ```text
//! client  a ticket for the service
//! server  signed: 01 01 00 00, "no layer, messages of up to 64 KiB"
//! client  signed: 01 00 00 00 and its authorization ID
//! server  (null)
//! ```
//!
//! The system's Kerberos library does the actual work and is loaded on first use. A step may read a
//! keytab or contact a KDC, so it should run on a worker thread, and all types here are `Send`. The
//! authenticated ID is always the ticket's principal. Environment variables for the library, such
//! as `KRB5_CONFIG`, must be set before the process starts any threads.

use super::{ClientStep, SaslServerStep, sanitize};
use crate::sys::gss::{self, GssCredential, GssName, SecurityContext};

/// The flag for "no security layer" in the first byte of the two negotiation messages.
const NO_LAYER: u8 = 1;
const LAYER_OFFER: [u8; 4] = [NO_LAYER, 1, 0, 0];
const LAYER_CHOICE: [u8; 4] = [NO_LAYER, 0, 0, 0];

/// A handle to the system's Kerberos library.
#[derive(Clone, Copy, Debug)]
pub struct KerberosLibrary {
    gss: gss::GssLibrary,
}

impl KerberosLibrary {
    /// Loads the library. If it is missing, the error names the package to install.
    pub fn load() -> Result<KerberosLibrary, String> {
        let gss = gss::GssLibrary::load().map_err(|error| {
            let packages = "libgssapi-krb5-2 (Debian, Ubuntu) or krb5-libs (Fedora, Red Hat)";
            format!(
                "the Kerberos library is missing: install {packages}, or in a container use \
                 the image whose tag ends in -busybox; {error}"
            )
        })?;
        Ok(KerberosLibrary { gss })
    }

    /// Returns the realm that `krb5.conf` specifies for principals without an explicit realm.
    pub fn default_realm(self) -> Result<String, String> {
        let name = self.gss.principal("any").and_then(|name| name.text());
        let name = name.map_err(|error| error.to_string())?;
        let (_, realm) = name.split_once('@').ok_or("krb5.conf has no default_realm")?;
        Ok(realm.to_string())
    }
}

/// The keytab and principal that a server uses to authenticate its clients.
#[derive(Clone, Debug)]
pub struct GssapiAcceptor {
    library: KerberosLibrary,
    keytab: String,
    principal: String,
    is_quorum: bool,
}

impl GssapiAcceptor {
    /// Creates an acceptor for clients. A principal without a realm belongs to the default realm.
    ///
    /// The keytab is read for each connection, so keys can be rotated without a restart.
    pub fn new(library: KerberosLibrary, keytab: &str, principal: &str) -> GssapiAcceptor {
        GssapiAcceptor {
            library,
            keytab: keytab.to_string(),
            principal: principal.to_string(),
            is_quorum: false,
        }
    }

    /// Returns the keytab path and the server's principal.
    pub fn keytab_and_principal(&self) -> (&str, &str) {
        (&self.keytab, &self.principal)
    }

    /// Creates an acceptor for other servers. Their authorization ID must match their principal,
    /// whereas a client's is ignored.
    pub fn quorum(library: KerberosLibrary, keytab: &str, principal: &str) -> GssapiAcceptor {
        GssapiAcceptor { is_quorum: true, ..GssapiAcceptor::new(library, keytab, principal) }
    }

    /// Checks that the keytab is usable, so that errors can be reported before any client connects.
    pub fn check(&self) -> Result<(), String> {
        self.credential().map(|_| ())
    }

    /// Starts the server side of an exchange.
    pub fn open(&self) -> GssapiServer {
        GssapiServer { acceptor: self.clone(), state: GssapiServerState::Start }
    }

    fn credential(&self) -> Result<GssCredential, String> {
        let gss = self.library.gss;
        let credential =
            gss.principal(&self.principal).and_then(|name| gss.acceptor(Some(&name), &self.keytab));
        credential.map_err(|error| {
            format!("cannot use keytab {} for {}: {error}", self.keytab, self.principal)
        })
    }
}

enum GssapiServerState {
    Start,
    /// The handshake needs more tokens.
    Handshaking(SecurityContext, GssCredential),
    /// The final handshake token has been sent, and the client will reply with an empty token.
    Accepted(SecurityContext),
    LayerOffered(SecurityContext),
    Finished,
}

/// The server side of a single GSSAPI exchange.
pub struct GssapiServer {
    acceptor: GssapiAcceptor,
    state: GssapiServerState,
}

impl GssapiServer {
    /// Processes the client's next token. On success, the ID is the full principal from its ticket.
    pub fn step(&mut self, token: &[u8]) -> SaslServerStep {
        let state = std::mem::replace(&mut self.state, GssapiServerState::Finished);
        let (state, step) = self.advance(state, token).unwrap_or_else(|reason| {
            (GssapiServerState::Finished, SaslServerStep::Refused(reason))
        });
        self.state = state;
        step
    }

    fn advance(
        &self,
        state: GssapiServerState,
        token: &[u8],
    ) -> Result<(GssapiServerState, SaslServerStep), String> {
        let (mut context, credential) = match state {
            GssapiServerState::Start if token.is_empty() => {
                return Err(
                    "the client sent no ticket because it is not set up for Kerberos".to_string()
                );
            }
            GssapiServerState::Start => {
                (SecurityContext::new(self.acceptor.library.gss), self.acceptor.credential()?)
            }
            GssapiServerState::Handshaking(context, credential) => (context, credential),
            GssapiServerState::Accepted(context) => return offer(context),
            GssapiServerState::LayerOffered(context) => {
                return Ok((GssapiServerState::Finished, self.finish(context, token)?));
            }
            GssapiServerState::Finished => {
                let reason = "the client sent another token after authentication had ended; it \
                     must connect again";
                return Err(reason.to_string());
            }
        };

        let handshake = context.accept(&credential, token);
        let handshake =
            handshake.map_err(|error| format!("cannot accept the client's ticket: {error}"))?;
        if !handshake.is_complete {
            return Ok((
                GssapiServerState::Handshaking(context, credential),
                SaslServerStep::Continue(handshake.token),
            ));
        }
        if handshake.token.is_empty() {
            return offer(context);
        }
        Ok((GssapiServerState::Accepted(context), SaslServerStep::Continue(handshake.token)))
    }

    fn finish(&self, mut context: SecurityContext, token: &[u8]) -> Result<SaslServerStep, String> {
        let choice = context.unwrap(token).map_err(|error| {
            format!("cannot verify the client's choice of security layer: {error}")
        })?;
        let id = context.initiator().map_err(|error| error.to_string())?;
        check_choice(&choice, &id, self.acceptor.is_quorum)?;
        Ok(SaslServerStep::Done { token: None, id })
    }
}

/// Validates the client's last message, which contains the chosen security layer, the maximum
/// message size and the authorization ID.
fn check_choice(choice: &[u8], id: &str, is_quorum: bool) -> Result<(), String> {
    let Some((&[layer, ..], name)) = choice.split_first_chunk::<4>() else {
        return Err(format!("{} sent a security layer token that is too short", sanitize(id)));
    };
    if layer != NO_LAYER {
        return Err(format!("{} requested a security layer, which is not offered", sanitize(id)));
    }
    if is_quorum && !name.is_empty() && name != id.as_bytes() {
        return Err(format!("{} tried to act as another principal", sanitize(id)));
    }
    Ok(())
}

fn offer(mut context: SecurityContext) -> Result<(GssapiServerState, SaslServerStep), String> {
    let offer = context.wrap(&LAYER_OFFER).map_err(|error| error.to_string())?;
    Ok((GssapiServerState::LayerOffered(context), SaslServerStep::Continue(offer)))
}

/// The target service and the source of credentials that a client uses to authenticate.
#[derive(Clone)]
pub struct GssapiInitiator {
    library: KerberosLibrary,
    service: String,
    keytab: Option<String>,
    principal: Option<String>,
}

impl GssapiInitiator {
    /// Creates an initiator for a `service` of the form `zookeeper/host`.
    ///
    /// The host is first tried as written, in lowercase, and then in the canonical form that
    /// `krb5.conf` specifies. If `service` ends in `@REALM`, only that exact principal is tried.
    ///
    /// With a keytab, the library obtains tickets on demand. Otherwise, they come from the ticket
    /// cache that `kinit` fills. `principal` defaults to the first one in the keytab or cache.
    pub fn new(
        library: KerberosLibrary,
        service: &str,
        keytab: Option<&str>,
        principal: Option<&str>,
    ) -> GssapiInitiator {
        GssapiInitiator {
            library,
            service: service.to_string(),
            keytab: keytab.map(str::to_string),
            principal: principal.map(str::to_string),
        }
    }

    /// Checks that the client has credentials, in its ticket cache or from its keytab.
    pub fn check(&self) -> Result<(), String> {
        self.credential().map(|_| ())
    }

    /// Starts the client side of an exchange.
    pub fn open(&self) -> GssapiClient {
        GssapiClient { initiator: self.clone(), state: GssapiClientState::Start }
    }

    fn credential(&self) -> Result<GssCredential, String> {
        let gss = self.library.gss;
        let keytab = self.keytab.as_deref();
        let principal = self.principal.as_deref();
        // Connections with the same keys share their tickets, so that caches do not accumulate.
        let cache = format!("{} {}", principal.unwrap_or_default(), keytab.unwrap_or_default());
        let name = principal
            .map(|principal| gss.principal(principal))
            .transpose()
            .map_err(|error| error.to_string())?;

        gss.initiator(name.as_ref(), keytab, &cache).map_err(|error| match keytab {
            None => {
                format!("no ticket in the ticket cache: {error}; run kinit or configure a keytab")
            }
            Some(keytab) => {
                // If the keytab is missing or lacks the principal, the library only reports that it
                // could not fill the cache. Requesting the keys directly reveals the real cause.
                let error = gss.acceptor(name.as_ref(), keytab).err().unwrap_or(error);
                format!("no ticket could be obtained with keytab {keytab}: {error}")
            }
        })
    }

    /// Gets a ticket for the service, and returns the first token of the handshake.
    fn start(&self) -> Result<(GssapiClientState, ClientStep), String> {
        let gss = self.library.gss;
        let as_written =
            self.handshake(SecurityContext::new(gss), self.credential()?, self.target()?, &[]);
        as_written.or_else(|reason| self.start_with_canonical_host().ok_or(reason))
    }

    /// Handles a host that is an alias. Errors are dropped, because the caller reports the error
    /// for the name that the user wrote.
    fn start_with_canonical_host(&self) -> Option<(GssapiClientState, ClientStep)> {
        let gss = self.library.gss;
        let (service, host) = self.service_and_host()?;
        let canonical = gss.host_based_service(service, host).ok()?;
        self.handshake(SecurityContext::new(gss), self.credential().ok()?, canonical, &[]).ok()
    }

    fn handshake(
        &self,
        mut context: SecurityContext,
        credential: GssCredential,
        service: GssName,
        token: &[u8],
    ) -> Result<(GssapiClientState, ClientStep), String> {
        let handshake = context.initiate(&credential, &service, token).map_err(|error| {
            format!("the Kerberos handshake with {} failed: {error}", sanitize(&self.service))
        })?;
        let state = if handshake.is_complete {
            GssapiClientState::Accepted(context)
        } else {
            GssapiClientState::Handshaking(context, credential, service)
        };
        Ok((state, ClientStep::Continue(handshake.token)))
    }

    /// Splits the target into service and host. Returns `None` if it is an exact principal.
    fn service_and_host(&self) -> Option<(&str, &str)> {
        self.service.split_once('/').filter(|(_, host)| !host.contains('@'))
    }

    fn target(&self) -> Result<GssName, String> {
        let gss = self.library.gss;
        let name = match self.service_and_host() {
            Some((service, host)) => {
                let host = host.trim_end_matches('.').to_ascii_lowercase();
                // If the realm is empty, the library asks the KDC of the client's realm.
                gss.realm_of(&host)
                    .and_then(|realm| gss.principal(&format!("{service}/{host}@{realm}")))
            }
            None => gss.principal(&self.service),
        };
        name.map_err(|error| {
            format!("cannot resolve the service principal {}: {error}", sanitize(&self.service))
        })
    }
}

enum GssapiClientState {
    Start,
    /// The handshake needs more tokens.
    Handshaking(SecurityContext, GssCredential, GssName),
    /// The handshake is complete, and the server will offer its security layers next.
    Accepted(SecurityContext),
    LayerChosen,
    Finished,
}

/// The client side of a single GSSAPI exchange.
pub struct GssapiClient {
    initiator: GssapiInitiator,
    state: GssapiClientState,
}

impl GssapiClient {
    /// Processes the server's next token. Pass an empty token on the first call.
    pub fn step(&mut self, token: &[u8]) -> ClientStep {
        let state = std::mem::replace(&mut self.state, GssapiClientState::Finished);
        let (state, step) = self
            .advance(state, token)
            .unwrap_or_else(|reason| (GssapiClientState::Finished, ClientStep::Refused(reason)));
        self.state = state;
        step
    }

    fn advance(
        &self,
        state: GssapiClientState,
        token: &[u8],
    ) -> Result<(GssapiClientState, ClientStep), String> {
        match state {
            GssapiClientState::Start => self.initiator.start(),
            GssapiClientState::Handshaking(context, credential, service) => {
                self.initiator.handshake(context, credential, service, token)
            }
            GssapiClientState::Accepted(context) => Ok((
                GssapiClientState::LayerChosen,
                ClientStep::Continue(choose_layer(context, token)?),
            )),
            GssapiClientState::LayerChosen if token.is_empty() => {
                Ok((GssapiClientState::Finished, ClientStep::Done))
            }
            GssapiClientState::LayerChosen | GssapiClientState::Finished => {
                Err("the server sent another token after authentication had ended".to_string())
            }
        }
    }
}

/// Answers the server's offer by choosing no security layer, with the client's principal as the
/// authorization ID.
fn choose_layer(mut context: SecurityContext, token: &[u8]) -> Result<Vec<u8>, String> {
    if token.is_empty() {
        return Err("the server refused the ticket; its log has the reason".to_string());
    }
    let offer = context.unwrap(token).map_err(|error| {
        format!("cannot verify the security layers that the server offered: {error}")
    })?;
    if offer.len() != LAYER_OFFER.len() || offer[0] & NO_LAYER == 0 {
        return Err(
            "the server requires signed or encrypted packets, which are not supported".to_string()
        );
    }
    let mut choice = LAYER_CHOICE.to_vec();
    let principal = context.initiator().map_err(|error| error.to_string())?;
    choice.extend_from_slice(principal.as_bytes());
    context.wrap(&choice).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_servers_are_held_to_their_own_name() {
        let id = "zk/host1@EXAMPLE.TEST";
        let reason = |choice: &[u8], is_quorum| check_choice(choice, id, is_quorum).err();
        let named = |name: &str| [&LAYER_CHOICE, name.as_bytes()].concat();
        for is_quorum in [false, true] {
            assert_eq!(reason(&LAYER_CHOICE, is_quorum), None);
            assert_eq!(reason(&named(id), is_quorum), None);
            assert!(reason(b"\x01\0\0", is_quorum).unwrap().contains("too short"));
            assert!(reason(b"\x04\0\0\0", is_quorum).unwrap().contains("not offered"));
        }
        assert_eq!(reason(&named("root"), false), None);
        assert!(reason(&named("root"), true).unwrap().contains("another principal"));
    }
}
