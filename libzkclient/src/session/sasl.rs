//! Exchanges SASL tokens on a new connection before any request is sent.
//!
//! As in ZooKeeper's clients, the session already exists during the exchange. However, it is only
//! reported as connected after authentication. The caller computes the tokens
//! ([`super::IoAction::Token`]).

use std::hash::Hash;

use zk_wire::header::ReplyHeader;
use zk_wire::{Code, Op, Reader, Writer};

use super::{IoAction, Session};
use crate::error::{Error, Result};
use crate::state::State;

/// The result of processing a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SaslProgress {
    /// The next token to send to the server, which may be empty.
    Token(Vec<u8>),
    /// The exchange is complete, and the session can proceed.
    Done,
    /// The client cannot continue, because it has no ticket or the server did not prove that it
    /// knows the password.
    Failed,
}

impl<T, W: Clone + Eq + Hash> Session<T, W> {
    /// Starts the SASL exchange. The state remains `Associating`, so the connection timeout also
    /// covers the exchange.
    pub(super) fn authenticate(&mut self, read_only: bool) {
        self.authenticating = Some(read_only);
        self.actions.push_back(IoAction::Token(Some(Vec::new())));
    }

    /// Handles the response to [`IoAction::Token`], unless the connection has ended in the
    /// meantime.
    pub fn on_proof(&mut self, now_ms: u64, progress: SaslProgress) {
        if self.state != State::Associating {
            return;
        }
        let Some(read_only) = self.authenticating else { return };

        match progress {
            SaslProgress::Token(token) => {
                let xid = self.take_xid();
                self.send_internal(now_ms, xid, Op::SASL, |out| out.put_buffer(Some(&token)));
            }
            SaslProgress::Done => {
                self.authenticating = None;
                self.was_authenticated = true;
                self.on_established(now_ms, read_only);
            }
            // SASL has worked before, so the failure is probably temporary, such as an unreachable
            // KDC.
            SaslProgress::Failed if self.was_authenticated => {
                self.hang_up(now_ms, |maybe_executed| Error::ConnectionLoss { maybe_executed });
            }
            SaslProgress::Failed => self.on_auth_failed(),
        }
    }

    /// Returns whether the session ended because SASL failed.
    pub fn is_unproven(&self) -> bool {
        self.state == State::AuthFailed && self.authenticating.is_some()
    }

    pub(super) fn on_token(&mut self, frame: &[u8]) -> Result<()> {
        let mut reader = Reader::new(frame);
        let header = ReplyHeader::decode(&mut reader)?;
        let expected = self.pending.pop_front().map(|pending| pending.xid);
        if expected != Some(header.xid) {
            let actual = header.xid;
            return Err(Error::Protocol(format!(
                "received xid {actual} during SASL, but expected {expected:?}"
            )));
        }
        match header.code {
            Code::OK => {
                let token = reader.buffer("SetSASLResponse.token")?.map(<[u8]>::to_vec);
                self.actions.push_back(IoAction::Token(token));
            }
            // The server does not support SASL.
            Code::UNIMPLEMENTED => self.actions.push_back(IoAction::Token(None)),
            Code::AUTH_FAILED | Code::SESSION_CLOSED_REQUIRE_SASL_AUTH => self.on_auth_failed(),
            code => return Err(Error::Server(code)),
        }
        Ok(())
    }
}
