//! Starts the background requests with which caches load and queues and barriers clean up.
//!
//! No caller could retry these requests, so a full queue must not reject them. Their number is
//! still bounded: a cache limits its reads in flight, and each cleanup follows an admitted request.

use super::{Client, Watcher};
use crate::api::call::{Call, Encode};
use crate::error::Result;
use crate::session::QueueLimitPolicy;

impl Client {
    /// Starts a call that has no timeout and is exempt from the queue limits.
    ///
    /// Nothing is sent if the session has ended or belongs to a parent process.
    pub(crate) fn start_background<R: 'static, E: Encode>(
        &self,
        call: Call<'_, R, E>,
        watcher: Option<Watcher>,
        then: impl FnOnce(Result<R>) + Send + 'static,
    ) {
        let done = self.decoding_callback(call.decode, then);
        // If this fails, this process has no ephemeral znodes left to delete or watch.
        let _ = self.submit(call, watcher, u64::MAX, QueueLimitPolicy::Exempt, done);
    }
}
