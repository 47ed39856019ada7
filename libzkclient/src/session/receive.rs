//! Decodes and handles the frames that a server sends.

use std::hash::Hash;

use zk_wire::connect::ConnectResponse;
use zk_wire::frame::{self, FrameStatus};
use zk_wire::header::{ReplyHeader, xid};
use zk_wire::watch::WatcherEvent;
use zk_wire::{Code, Op, Reader};

use super::failure::RESPONSE_BYTES_MAX;
use super::queue::forget_deadline;
use super::{ConnectFailure, Session, SessionOutcome};
use crate::error::{Error, Result};
use crate::state::State;

/// The protocol version with which ClickHouse Keeper rejects a handshake while it has no leader.
///
/// Such a response does not establish a session, whatever ID it contains. The client tries another
/// server.
pub const KEEPER_REFUSES: i32 = 42;

impl<T, W: Clone + Eq + Hash> Session<T, W> {
    /// Consumes the complete frames at the start of `bytes` and returns their total length.
    ///
    /// Pass the remainder again when more data has arrived. Malformed input closes the connection.
    /// Take the outcomes before the next call, because their ranges refer to `bytes`.
    pub fn on_bytes(&mut self, now_ms: u64, bytes: &[u8]) -> usize {
        assert!(self.outcomes.is_empty(), "outcomes must be taken before passing more input");
        let mut consumed = 0;
        if !bytes.is_empty() {
            self.last_received_ms = now_ms;
            if self.state.is_connected() {
                self.last_reply_ms = Some(now_ms);
                self.give_up.on_contact(now_ms);
            }
        }
        if self.state == State::Associating && self.authenticating.is_none() {
            let is_oversized =
                matches!(frame::peek(bytes, RESPONSE_BYTES_MAX), FrameStatus::TooLong { .. });
            self.failures.saw_other_protocol |= is_oversized;
        }

        // Stop if a frame closes the connection, because the session immediately tries another
        // server.
        while self.state == State::Associating || self.state.is_connected() {
            if self.state.is_connected() && starts_with_reply(&bytes[consumed..]) {
                self.last_answered_ms = now_ms;
            }
            let length = match frame::peek(&bytes[consumed..], self.config.reply_bytes_max) {
                FrameStatus::Wait { .. } => return consumed,
                FrameStatus::Frame { length } => length,
                FrameStatus::TooLong { length } => {
                    self.on_protocol_error(
                        now_ms,
                        Error::Protocol(format!("invalid frame length of {length} bytes")),
                    );
                    break;
                }
            };
            let begin = consumed + 4;
            let end = begin + length;
            let result = if self.state.is_connected() {
                self.on_frame(bytes, begin, end)
            } else if self.authenticating.is_some() {
                self.on_token(&bytes[begin..end])
            } else {
                self.on_connect_response(now_ms, &bytes[begin..end])
            };
            consumed = end;
            if let Err(error) = result {
                self.on_protocol_error(now_ms, error);
            }
        }
        // The connection is closed, so discard the remaining bytes.
        bytes.len()
    }

    fn on_protocol_error(&mut self, now_ms: u64, error: Error) {
        self.log_disconnected(&error);
        let is_garbled = matches!(error, Error::Decode(_));
        self.record_failure(if is_garbled {
            ConnectFailure::Foreign
        } else {
            ConnectFailure::Closed
        });
        self.hang_up(now_ms, |maybe_executed| {
            if maybe_executed { error.clone() } else { Error::ConnectionLoss { maybe_executed } }
        });
    }

    fn on_connect_response(&mut self, now_ms: u64, body: &[u8]) -> Result<()> {
        let response = ConnectResponse::decode(&mut Reader::new(body))?;
        if response.protocol_version == KEEPER_REFUSES {
            return Err(Error::Protocol(
                "the server has no leader and refuses sessions".to_owned(),
            ));
        }
        let is_other_session = self.has_global_id && response.session_id != self.identity.id;
        if response.timeout_ms <= 0 || response.session_id == 0 || is_other_session {
            self.on_expired(now_ms);
            return Ok(());
        }
        let read_only = response.read_only.unwrap_or(false);
        if read_only && !self.config.read_only {
            return Err(Error::Protocol(
                "the server is read-only, but read_only is not set".to_owned(),
            ));
        }

        self.on_attempt_answered(now_ms);
        self.identity.id = response.session_id;
        self.identity.password = response.password;
        self.timeout_ms = response.timeout_ms;
        self.has_global_id |= !read_only;
        if self.config.sasl {
            self.authenticate(read_only);
        } else {
            self.on_established(now_ms, read_only);
        }
        Ok(())
    }

    fn on_frame(&mut self, bytes: &[u8], begin: usize, end: usize) -> Result<()> {
        let mut reader = Reader::new(&bytes[begin..end]);
        let header = ReplyHeader::decode(&mut reader)?;
        let result = self.on_reply(header, &mut reader, begin..end);
        // A server that requires a login rejects every request and disconnects, so reconnecting
        // would not help. With `fail_unsent`, the session reconnects anyway to match ZooKeeper's C
        // client.
        let requires_login = header.code == Code::SESSION_CLOSED_REQUIRE_SASL_AUTH;
        if requires_login && !self.config.fail_unsent && self.state.is_connected() {
            self.failures.lacks_login = true;
            self.on_auth_failed();
            return Ok(());
        }
        result
    }

    fn on_reply(
        &mut self,
        header: ReplyHeader,
        reader: &mut Reader<'_>,
        frame: std::ops::Range<usize>,
    ) -> Result<()> {
        // The zxid of an event belongs to its change, and may be older than the server's.
        if header.xid != xid::NOTIFICATION {
            self.check_zxid_after_give_up(header.zxid);
        }
        match header.xid {
            xid::NOTIFICATION => return self.on_event(header, reader),
            xid::PING => return Ok(()),
            xid::AUTH => return self.on_auth(header, frame),
            _ => {}
        }

        let Some(pending) = self.pending.front() else {
            return Err(Error::Protocol(format!("xid {} does not match any request", header.xid)));
        };
        if pending.xid != header.xid {
            let reason = format!("received xid {} but expected {}", header.xid, pending.xid);
            return Err(Error::Protocol(reason));
        }

        let pending = self.pending.pop_front().expect("the queue was checked above");
        self.exempt_count -= usize::from(pending.is_exempt);
        forget_deadline(&mut self.deadlines, &pending);
        if header.zxid.0 > 0 {
            self.identity.last_zxid = self.identity.last_zxid.max(header.zxid);
        }
        if pending.op == Op::CLOSE_SESSION && self.closing.is_some() {
            self.finish_close();
            return Ok(());
        }
        if header.code == Code::CONNECTION_LOSS {
            self.failures.oversized_bytes = Some(pending.bytes - 4);
        }
        if pending.seq == 0 && header.code != Code::OK {
            // The watches could not be restored. Continuing would silently lose events.
            return Err(Error::Server(header.code));
        }
        let next_xid = self.pending.front().map(|next| next.xid);
        if pending.xid == xid::SET_WATCHES && next_xid != Some(xid::SET_WATCHES) {
            self.give_up.on_watches_restored();
        }

        if let Some(watch) = pending.watch {
            let (wish, path, watcher) = *watch;
            if let Some(kind) = Self::watch_kind_for(wish, header.code) {
                self.watches.add(kind, &path, watcher);
            }
        }
        if let Some(done) = pending.done {
            self.counters.replies += 1;
            let body = frame.start + ReplyHeader::BYTES..frame.end;
            let ReplyHeader { zxid, code, .. } = header;
            self.outcomes.push(SessionOutcome::Reply { done, zxid, code, body });
        }
        Ok(())
    }

    fn on_event(&mut self, header: ReplyHeader, reader: &mut Reader<'_>) -> Result<()> {
        let event = WatcherEvent::decode(reader)?;
        self.counters.events += 1;
        let watchers = self.watches.fire(event.kind, &event.path);
        if !watchers.is_empty() {
            let WatcherEvent { kind, state, path } = event;
            let zxid = header.zxid.0;
            self.outcomes.push(SessionOutcome::Event { watchers, kind, state, zxid, path });
        }
        Ok(())
    }

    fn on_auth(&mut self, header: ReplyHeader, frame: std::ops::Range<usize>) -> Result<()> {
        let Some(index) = self.auth_pending.pop_front() else {
            return Err(Error::Protocol(
                "received an auth reply without an auth request".to_owned(),
            ));
        };
        if header.code != Code::OK {
            self.auth_pending.push_front(index);
            self.on_auth_failed();
            return Ok(());
        }
        if let Some(done) = self.auths[index].done.take() {
            self.counters.replies += 1;
            let body = frame.start + ReplyHeader::BYTES..frame.end;
            let ReplyHeader { zxid, code, .. } = header;
            self.outcomes.push(SessionOutcome::Reply { done, zxid, code, body });
        }
        Ok(())
    }
}

/// Returns whether the first frame, which may be incomplete, is a reply rather than an event.
fn starts_with_reply(bytes: &[u8]) -> bool {
    bytes.get(4..8).is_some_and(|frame_xid| *frame_xid != xid::NOTIFICATION.to_be_bytes())
}
