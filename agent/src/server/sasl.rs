//! Verifies clients' SASL tokens. The core decides how to act on the results.
//!
//! A DIGEST-MD5 token is verified in the turn in which it arrives. Kerberos reads files, so its
//! tokens are verified on worker threads. Each connection has at most one token in progress,
//! because the core pauses it until the result arrives. A connection is tracked from its first
//! token until it closes.

use std::collections::HashMap;

use zk_secure::process::random_bytes;
use zk_secure::sasl::digest;
use zk_secure::sasl::{SaslServerStep, gssapi};

use crate::log_events::SETTINGS_RELOADED;
use crate::metrics::tls::count_sasl;
use crate::settings::SaslSettings;
use crate::settings::admission::{SaslLogins, user_hash};
use crate::settings::sasl::SaslVerifier;
use crate::worker::{ThreadPool, WakeFn};

/// The number of worker threads for Kerberos.
const THREADS: usize = 2;
/// The maximum token size, which is large enough for any ticket that Windows issues.
const TOKEN_BYTES_MAX: usize = 64 << 10;
/// The maximum total size of the tokens queued for the workers. Further clients are rejected.
const WAITING_BYTES_MAX: usize = 64 << 20;

/// The SASL authentication state of all clients.
pub struct SaslAuthenticator {
    settings: Option<SaslSettings>,
    /// The exchanges, keyed by connection slot.
    exchanges: HashMap<u32, ClientSaslExchange>,
    /// The number of exchanges begun so far. It provides unique IDs, since slots are reused.
    exchange_count: u64,
    workers: ThreadPool<(usize, TokenVerification)>,
    /// The total size of the tokens that the workers have not finished verifying.
    waiting_bytes: usize,
    verified: Vec<TokenVerification>,
    /// Whether the settings have been replaced since the open connections were last checked.
    pub is_replaced: bool,
    /// The logins of the connections that may have any, keyed by connection slot.
    logins: HashMap<u32, SaslLogins>,
}

struct ClientSaslExchange {
    number: u64,
    /// `None` if the exchange has ended, or if a worker thread currently owns its state.
    state: Option<SaslMechanismState>,
}

/// The server's side of an exchange.
enum SaslMechanismState {
    DigestMd5(digest::DigestServer),
    Gssapi(Box<gssapi::GssapiServer>),
}

/// The result of verifying one token.
struct TokenVerification {
    slot: u32,
    number: u64,
    state: Option<SaslMechanismState>,
    step: SaslServerStep,
}

impl SaslAuthenticator {
    /// Creates the authenticator. `wake` is called whenever a worker has verified a token.
    pub fn new(settings: Option<SaslSettings>, wake: &WakeFn) -> SaslAuthenticator {
        SaslAuthenticator {
            settings,
            exchanges: HashMap::new(),
            exchange_count: 0,
            workers: ThreadPool::new("sasl", THREADS, wake),
            waiting_bytes: 0,
            verified: Vec::new(),
            is_replaced: false,
            logins: HashMap::new(),
        }
    }

    pub fn settings(&self) -> Option<&SaslSettings> {
        self.settings.as_ref()
    }

    /// Applies reloaded settings. Exchanges in progress continue with the new users.
    ///
    /// Returns a message if the users have changed, since comparing settings does not reveal that.
    pub fn replace(&mut self, new: Option<SaslSettings>) -> Option<String> {
        // SASL cannot be enabled or disabled here, because the core reads that only at startup.
        let (Some(settings), Some(new)) = (&mut self.settings, new) else { return None };
        let changed = match (&settings.verifier, &new.verifier) {
            (SaslVerifier::DigestMd5(old), SaslVerifier::DigestMd5(new)) => old != new,
            _ => false,
        };
        self.is_replaced = true;
        *settings = new;
        if changed {
            log::info!("{SETTINGS_RELOADED} users of SASL");
        }
        changed.then(|| "users of SASL".to_owned())
    }

    /// Returns the passwords with which a connection has logged in.
    pub fn logins(&self, slot: u32) -> SaslLogins {
        self.logins.get(&slot).cloned().unwrap_or_default()
    }

    /// Records the logins of an adopted connection, so that later changes of users affect it too.
    pub fn restore_logins(&mut self, slot: u32, logins: SaslLogins) {
        if logins != SaslLogins::default() {
            self.logins.insert(slot, logins);
        }
    }

    /// Verifies a DIGEST-MD5 token against the current users, and records a successful login.
    fn verify_password(
        &mut self,
        slot: u32,
        server: &mut digest::DigestServer,
        token: &[u8],
    ) -> SaslServerStep {
        let verifier = self.settings.as_ref().map(|settings| &settings.verifier);
        let Some(SaslVerifier::DigestMd5(users)) = verifier else {
            return SaslServerStep::Refused("the server no longer accepts passwords".to_owned());
        };
        let step = server.step(users, token);
        if let SaslServerStep::Done { id: name, .. } = &step
            && let SaslLogins::Known(hashes) = self.logins.entry(slot).or_default()
        {
            let password = users.password(name).expect("only a known user can log in");
            hashes.insert(user_hash(name, password));
        }
        step
    }

    /// Returns whether the server is waiting for the client's next token.
    pub fn is_in_exchange(&self, slot: u32) -> bool {
        self.exchanges.get(&slot).is_some_and(|exchange| exchange.state.is_some())
    }

    /// Starts verifying a client's token. [`Self::next_verified`] returns the result once it is
    /// ready.
    pub fn verify(&mut self, slot: u32, token: &[u8]) {
        let (number, mechanism) = match self.exchanges.get_mut(&slot) {
            Some(exchange) => (exchange.number, exchange.state.take()),
            None => {
                self.exchange_count += 1;
                let number = self.exchange_count;
                self.exchanges.insert(slot, ClientSaslExchange { number, state: None });
                let Some(mechanism) = self.begin() else {
                    return self.refuse(slot, number, "no users are set up for SASL".to_owned());
                };
                (number, Some(mechanism))
            }
        };
        if token.len() > TOKEN_BYTES_MAX {
            let reason = format!("the client's SASL token has more than {TOKEN_BYTES_MAX} bytes");
            self.refuse(slot, number, reason);
            return;
        }

        match mechanism {
            Some(SaslMechanismState::DigestMd5(mut server)) => {
                let step = self.verify_password(slot, &mut server, token);
                let state = Some(SaslMechanismState::DigestMd5(server));
                self.verified.push(TokenVerification { slot, number, state, step });
            }
            Some(SaslMechanismState::Gssapi(server)) => {
                self.verify_on_worker(slot, number, server, token.to_vec())
            }
            None => {
                let reason =
                    "the client tried to authenticate a second time; it must reconnect first";
                self.refuse(slot, number, reason.to_owned());
            }
        }
    }

    fn verify_on_worker(
        &mut self,
        slot: u32,
        number: u64,
        mut server: Box<gssapi::GssapiServer>,
        token: Vec<u8>,
    ) {
        let bytes = token.len();
        if self.waiting_bytes + bytes > WAITING_BYTES_MAX {
            let reason = "too many clients are authenticating at once; try again later";
            self.refuse(slot, number, reason.to_owned());
            return;
        }

        let work = move || {
            let step = server.step(&token);
            let state = Some(SaslMechanismState::Gssapi(server));
            (bytes, TokenVerification { slot, number, state, step })
        };
        match self.workers.run(work) {
            Ok(()) => self.waiting_bytes += bytes,
            Err(error) => {
                self.refuse(slot, number, format!("cannot start a Kerberos thread: {error}"))
            }
        }
    }

    fn next_worker_result(&mut self) -> Option<TokenVerification> {
        let (bytes, verified) = self.workers.next_result()?;
        self.waiting_bytes -= bytes;
        Some(verified)
    }

    fn refuse(&mut self, slot: u32, number: u64, reason: String) {
        let step = SaslServerStep::Refused(reason);
        self.verified.push(TokenVerification { slot, number, state: None, step });
    }

    fn begin(&self) -> Option<SaslMechanismState> {
        Some(match &self.settings.as_ref()?.verifier {
            SaslVerifier::DigestMd5(_) => {
                SaslMechanismState::DigestMd5(digest::DigestServer::new(random_bytes()))
            }
            SaslVerifier::Gssapi(acceptor) => SaslMechanismState::Gssapi(Box::new(acceptor.open())),
            _ => return None,
        })
    }

    /// Returns the next result and its client's slot. Results for closed connections are dropped.
    #[inline]
    pub fn next_verified(&mut self) -> Option<(u32, SaslServerStep)> {
        loop {
            let verified = self.verified.pop().or_else(|| self.next_worker_result())?;
            let TokenVerification { slot, number, state, step } = verified;
            let exchange = self.exchanges.get_mut(&slot);
            if let Some(exchange) = exchange.filter(|exchange| exchange.number == number) {
                if let SaslServerStep::Continue(_) = step {
                    exchange.state = state;
                } else {
                    let verifier = self.settings.as_ref().map(|settings| &settings.verifier);
                    count_sasl(verifier, matches!(step, SaslServerStep::Done { .. }));
                }
                return Some((slot, step));
            }
        }
    }

    /// Returns whether a result is waiting to be passed to the core.
    #[inline]
    pub fn has_verified(&self) -> bool {
        !self.verified.is_empty()
    }

    /// Discards the exchange and the logins of a closed connection.
    #[inline]
    pub fn forget(&mut self, slot: u32) {
        if !self.exchanges.is_empty() {
            self.exchanges.remove(&slot);
        }
        if !self.logins.is_empty() {
            self.logins.remove(&slot);
        }
    }

    /// Returns the ID that represents `user` in ACLs.
    pub fn acl_id(&self, user: &str) -> String {
        self.settings.as_ref().map_or(String::new(), |settings| settings.naming.id(user))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use zk_secure::sasl::ClientStep;

    use super::*;
    use crate::test_server::{SASL_USERS, TestHost};
    use crate::testing::logged;

    fn settings(users: &str) -> Option<SaslSettings> {
        let host = TestHost::new();
        std::fs::write(host.file("users"), users).unwrap();
        host.configure(SASL_USERS).1.sasl
    }

    fn without_users() -> Option<SaslSettings> {
        Some(SaslSettings { verifier: SaslVerifier::NoUsers, ..settings("ann:secret").unwrap() })
    }

    fn authenticator(settings: Option<SaslSettings>) -> SaslAuthenticator {
        SaslAuthenticator::new(settings, &(Arc::new(|| ()) as WakeFn))
    }

    /// Returns the result for a token from the client in slot 0.
    fn verify(sasl: &mut SaslAuthenticator, token: &[u8]) -> SaslServerStep {
        sasl.verify(0, token);
        assert!(sasl.has_verified());
        let (slot, step) = sasl.next_verified().unwrap();
        assert_eq!((slot, sasl.has_verified()), (0, false));
        assert_eq!(sasl.is_in_exchange(0), matches!(step, SaslServerStep::Continue(_)));
        step
    }

    /// Starts an exchange, and returns the client's response to the challenge.
    fn respond(sasl: &mut SaslAuthenticator, password: &str) -> Vec<u8> {
        let mut client = digest::DigestClient::new("ann", password, [1; 30], digest::CLIENTS);
        client.step(b"");
        let SaslServerStep::Continue(challenge) = verify(sasl, b"") else { panic!("no challenge") };
        let ClientStep::Continue(response) = client.step(&challenge) else { panic!("no response") };
        response
    }

    fn is_refused(step: &SaslServerStep, text: &str) -> bool {
        matches!(step, SaslServerStep::Refused(reason) if reason.contains(text))
    }

    #[test]
    fn a_response_is_checked_against_the_users_at_the_time_of_its_arrival() {
        for (password, reloaded, is_accepted) in [
            ("secret", settings("ann:secret"), true),
            ("wrong", settings("ann:secret"), false),
            ("secret", settings("ann:new"), false),
            ("new", settings("ann:new"), true),
            ("secret", settings("bob:secret"), false),
            ("secret", without_users(), false),
        ] {
            let mut sasl = authenticator(settings("ann:secret"));
            let response = respond(&mut sasl, password);
            sasl.replace(reloaded);
            let step = verify(&mut sasl, &response);
            assert_eq!(matches!(step, SaslServerStep::Done { .. }), is_accepted, "{step:?}");
            let hashes = is_accepted.then(|| user_hash("ann", password));
            assert_eq!(sasl.logins(0), SaslLogins::Known(hashes.into_iter().collect()));
        }
    }

    #[test]
    fn a_connection_authenticates_once_and_leaves_nothing_to_the_next_in_its_slot() {
        let mut sasl = authenticator(settings("ann:secret"));
        let response = respond(&mut sasl, "secret");
        verify(&mut sasl, &response);
        assert!(is_refused(&verify(&mut sasl, b""), "a second time"));

        sasl.forget(0);
        assert_eq!(sasl.logins(0), SaslLogins::default());
        let response = respond(&mut sasl, "secret");
        sasl.verify(0, &response);
        sasl.forget(0);
        sasl.verify(0, b"");
        assert!(matches!(sasl.next_verified(), Some((0, SaslServerStep::Continue(_)))));
        assert!(sasl.next_verified().is_none(), "the new client inherited a successful login");
    }

    #[test]
    fn an_adopted_connection_keeps_its_logins_and_adds_new_ones() {
        let both = SaslLogins::Known([1, user_hash("ann", "secret")].into());
        for (restored, expected) in
            [(SaslLogins::Known([1].into()), both), (SaslLogins::Unknown, SaslLogins::Unknown)]
        {
            let mut sasl = authenticator(settings("ann:secret"));
            sasl.restore_logins(0, restored);
            let response = respond(&mut sasl, "secret");
            verify(&mut sasl, &response);
            assert_eq!(sasl.logins(0), expected);
        }
    }

    #[test]
    fn a_token_is_refused_unread_if_it_is_too_large_or_there_are_no_users() {
        for (bytes, is_too_large) in [(TOKEN_BYTES_MAX, false), (TOKEN_BYTES_MAX + 1, true)] {
            let mut sasl = authenticator(settings("ann:secret"));
            let step = verify(&mut sasl, &vec![b'x'; bytes]);
            assert_eq!(is_refused(&step, "SASL token has more than"), is_too_large, "{step:?}");
        }
        assert!(is_refused(&verify(&mut authenticator(without_users()), b""), "no users"));
    }

    #[test]
    fn a_reload_reports_changed_users_and_cannot_turn_sasl_on_or_off() {
        for (old, new, is_replaced, is_reported) in [
            (settings("ann:secret"), settings("ann:secret"), true, false),
            (settings("ann:secret"), settings("ann:new"), true, true),
            (settings("ann:secret"), without_users(), true, false),
            (settings("ann:secret"), None, false, false),
            (None, settings("ann:secret"), false, false),
        ] {
            let is_enabled = old.is_some();
            let mut sasl = authenticator(old);
            let lines = logged(|| assert_eq!(sasl.replace(new).is_some(), is_reported));
            assert_eq!(lines.len(), usize::from(is_reported), "{lines:?}");
            assert_eq!((sasl.is_replaced, sasl.settings().is_some()), (is_replaced, is_enabled));
        }
    }
}
