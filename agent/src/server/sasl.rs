//! Verifies clients' SASL tokens. The core decides how to act on the results.
//!
//! A DIGEST-MD5 token is verified in the turn in which it arrives. Kerberos reads files, so its
//! tokens are verified on worker threads. Each connection has at most one token in progress,
//! because the core pauses it until the result arrives. A connection is tracked from its first
//! token until it closes.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use zk_secure::sasl::digest::{self, Users};
use zk_secure::sasl::{Step, gssapi};

use crate::log_events::SETTINGS_RELOADED;
use crate::metrics::tls::count_sasl;
use crate::settings::SaslSettings;
use crate::settings::admission::users_of;
use crate::settings::sasl::Verifier;
use crate::sys::file::random_bytes;
use crate::worker::{Pool, Wake};

/// The number of worker threads for Kerberos.
const THREADS: usize = 2;
/// The maximum token size, which is large enough for any ticket that Windows issues.
const TOKEN_BYTES_MAX: usize = 64 << 10;
/// The maximum total size of the tokens queued for the workers. Further clients are rejected.
const WAITING_BYTES_MAX: usize = 64 << 20;

/// The SASL authentication state of all clients.
#[derive(Debug)]
pub struct Sasl {
    settings: Option<SaslSettings>,
    /// The exchanges, keyed by connection slot.
    exchanges: HashMap<u32, Exchange>,
    /// The number of exchanges begun so far. It provides unique IDs, since slots are reused.
    begun: u64,
    helpers: Pool<(usize, Verified)>,
    /// The total size of the tokens that the workers have not finished verifying.
    waiting_bytes: usize,
    verified: Vec<Verified>,
    /// The hashes of all users that any reload has loaded.
    users_ever: BTreeSet<u64>,
}

#[derive(Debug)]
struct Exchange {
    number: u64,
    side: Side,
}

/// The server's side of an exchange.
enum Side {
    DigestMd5(digest::Server, Arc<Users>),
    Gssapi(Box<gssapi::Server>),
    /// The exchange has ended, or a worker thread currently owns its state.
    None,
}

impl std::fmt::Debug for Side {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Side::DigestMd5(..) => "DigestMd5",
            Side::Gssapi(_) => "Gssapi",
            Side::None => "None",
        })
    }
}

/// The result of verifying one token.
#[derive(Debug)]
struct Verified {
    slot: u32,
    number: u64,
    side: Side,
    step: Step,
}

impl Sasl {
    /// Creates the authenticator. `wake` is called whenever a worker has verified a token.
    pub fn new(settings: Option<SaslSettings>, wake: &Wake) -> Sasl {
        Sasl {
            settings,
            exchanges: HashMap::new(),
            begun: 0,
            helpers: Pool::new("sasl", THREADS, wake),
            waiting_bytes: 0,
            verified: Vec::new(),
            users_ever: BTreeSet::new(),
        }
    }

    pub fn settings(&self) -> Option<&SaslSettings> {
        self.settings.as_ref()
    }

    /// Applies reloaded settings. Exchanges in progress continue with the previous users.
    ///
    /// Returns a message if the users have changed, since comparing settings does not reveal that.
    pub fn replace(&mut self, new: Option<SaslSettings>) -> Option<String> {
        // SASL cannot be enabled or disabled here, because the core reads that only at startup.
        let (Some(settings), Some(new)) = (&mut self.settings, new) else { return None };
        let changed = match (&settings.verifier, &new.verifier) {
            (Verifier::DigestMd5(old), Verifier::DigestMd5(new)) => old != new,
            _ => false,
        };
        self.users_ever.extend(users_of(Some(&new)));
        *settings = new;
        if changed {
            log::info!("{SETTINGS_RELOADED} users of SASL");
        }
        changed.then(|| "users of SASL".to_owned())
    }

    pub fn users_ever(&self) -> &BTreeSet<u64> {
        &self.users_ever
    }

    /// Returns whether the server is waiting for the client's next token.
    pub fn is_in_exchange(&self, slot: u32) -> bool {
        self.exchanges.get(&slot).is_some_and(|exchange| !matches!(exchange.side, Side::None))
    }

    /// Starts verifying a client's token. [`Self::next_verified`] returns the result once it is
    /// ready.
    pub fn verify(&mut self, slot: u32, token: &[u8]) {
        let (number, side) = match self.exchanges.get_mut(&slot) {
            Some(exchange) => (exchange.number, std::mem::replace(&mut exchange.side, Side::None)),
            None => {
                self.begun += 1;
                self.exchanges.insert(slot, Exchange { number: self.begun, side: Side::None });
                match self.begin() {
                    Ok(side) => (self.begun, side),
                    Err(reason) => {
                        self.refuse(slot, self.begun, reason);
                        return;
                    }
                }
            }
        };
        if token.len() > TOKEN_BYTES_MAX {
            let reason = format!("its token has more than {TOKEN_BYTES_MAX} bytes");
            self.refuse(slot, number, reason);
            return;
        }

        match side {
            Side::DigestMd5(mut server, users) => {
                let step = server.step(&users, token);
                let side = Side::DigestMd5(server, users);
                self.verified.push(Verified { slot, number, side, step });
            }
            Side::Gssapi(server) => self.ask_helper(slot, number, server, token.to_vec()),
            Side::None => {
                let reason =
                    "the client tried to authenticate a second time; it must reconnect first";
                self.refuse(slot, number, reason.to_owned());
            }
        }
    }

    fn ask_helper(
        &mut self,
        slot: u32,
        number: u64,
        mut server: Box<gssapi::Server>,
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
            (bytes, Verified { slot, number, side: Side::Gssapi(server), step })
        };
        match self.helpers.run(work) {
            Ok(()) => self.waiting_bytes += bytes,
            Err(error) => {
                self.refuse(slot, number, format!("cannot start a Kerberos thread: {error}"))
            }
        }
    }

    fn next_helped(&mut self) -> Option<Verified> {
        let (bytes, verified) = self.helpers.next_result()?;
        self.waiting_bytes -= bytes;
        Some(verified)
    }

    fn refuse(&mut self, slot: u32, number: u64, reason: String) {
        self.verified.push(Verified {
            slot,
            number,
            side: Side::None,
            step: Step::Refused(reason),
        });
    }

    fn begin(&self) -> Result<Side, String> {
        match self.settings.as_ref().map(|settings| &settings.verifier) {
            Some(Verifier::DigestMd5(users)) => {
                let nonce =
                    random_bytes().map_err(|error| format!("cannot generate a nonce: {error}"))?;
                Ok(Side::DigestMd5(digest::Server::new(nonce), Arc::clone(users)))
            }
            Some(Verifier::Gssapi(acceptor)) => Ok(Side::Gssapi(Box::new(acceptor.open()))),
            _ => Err("no users are set up for SASL".to_owned()),
        }
    }

    /// Returns the next result and its client's slot. Results for closed connections are dropped.
    #[inline]
    pub fn next_verified(&mut self) -> Option<(u32, Step)> {
        loop {
            let verified = self.verified.pop().or_else(|| self.next_helped())?;
            let Verified { slot, number, side, step } = verified;
            let exchange = self.exchanges.get_mut(&slot);
            if let Some(exchange) = exchange.filter(|exchange| exchange.number == number) {
                if let Step::Continue(_) = step {
                    exchange.side = side;
                } else {
                    let verifier = self.settings.as_ref().map(|settings| &settings.verifier);
                    count_sasl(verifier, matches!(step, Step::Done { .. }));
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

    /// Discards the exchange of a closed connection.
    #[inline]
    pub fn forget(&mut self, slot: u32) {
        if !self.exchanges.is_empty() {
            self.exchanges.remove(&slot);
        }
    }

    /// Returns the ID that represents `user` in ACLs.
    pub fn id(&self, user: &str) -> String {
        self.settings.as_ref().map_or(String::new(), |settings| settings.naming.id(user))
    }
}
