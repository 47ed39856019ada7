//! Sends the requests for a stream of items ahead of their use, within a fixed number and size.

use std::collections::VecDeque;

use crate::base::failure::Result;

/// The number of items whose replies may be outstanding. It leaves room for other clients within
/// ZooKeeper's default `globalOutstandingLimit`.
pub const REQUESTS_MAX: usize = 128;
/// The expected size of the outstanding replies, at which no more requests are sent.
const REPLY_BYTES_MAX: usize = 4 << 20;

/// Returns each item with what `start` has returned for it, which is normally a pending reply.
/// `reply_bytes` estimates the size of an item's replies.
pub fn pipelined<T, P>(
    items: impl IntoIterator<Item = Result<T>>,
    reply_bytes: impl Fn(&T) -> usize,
    mut start: impl FnMut(&T) -> Result<P>,
) -> impl Iterator<Item = Result<(T, P)>> {
    let mut items = items.into_iter().fuse();
    let mut started = VecDeque::new();
    let mut outstanding_bytes = 0;
    std::iter::from_fn(move || {
        // Requests are added in bursts, which saves system calls.
        if started.len() <= REQUESTS_MAX / 2 {
            while started.len() < REQUESTS_MAX
                && outstanding_bytes < REPLY_BYTES_MAX
                && let Some(item) = items.next()
            {
                outstanding_bytes += item.as_ref().map_or(0, &reply_bytes);
                started.push_back(item.map(|item| {
                    let pending = start(&item);
                    (item, pending)
                }));
            }
        }
        Some(started.pop_front()?.and_then(|(item, pending)| {
            outstanding_bytes -= reply_bytes(&item);
            Ok((item, pending?))
        }))
    })
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn requests_run_ahead_in_order_within_both_limits() {
        for (bytes, ahead_max) in [(0, REQUESTS_MAX), (1 << 20, 4), (8 << 20, 1)] {
            let started = Cell::new(0);
            let start = |_: &usize| Ok(started.replace(started.get() + 1));
            let mut ahead = Vec::new();
            for result in pipelined((0..1000).map(Ok), |_| bytes, start) {
                assert_eq!(result.unwrap(), (ahead.len(), ahead.len()));
                ahead.push(started.get() - ahead.len());
            }
            assert_eq!((ahead.len(), ahead.iter().max()), (1000, Some(&ahead_max)));
        }
    }
}
