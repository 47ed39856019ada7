//! Checks the events that a client receives from a persistent recursive watch on the root.
//!
//! While connected, the client must receive exactly one event per change, in log order. A
//! persistent watch does not replay changes that were made while the client was disconnected.

use std::collections::BTreeMap;

use crate::history::record::ZnodeChange;

/// A period during which the watch was continuously active.
#[derive(Clone, Debug, Default)]
pub struct WatchPeriod {
    /// The watch covers changes above this zxid.
    pub from: i64,
    /// The events in order of arrival.
    pub events: Vec<(i64, ZnodeChange, String)>,
}

/// The state and received events of one client's persistent watch.
#[derive(Clone, Debug, Default)]
pub struct WatchMirror {
    /// Whether the watch has been set in the current session.
    pub armed: bool,
    /// The xid of the pending `addWatch` request.
    pub pending_xid: Option<i32>,
    live: bool,
    /// All periods so far. The last one is still open while the client is connected.
    pub periods: Vec<WatchPeriod>,
}

impl WatchMirror {
    /// Marks the watch as active for changes after `zxid`.
    pub fn arm(&mut self, zxid: i64) {
        self.armed = true;
        self.pending_xid = None;
        if !self.live {
            self.live = true;
            self.periods.push(WatchPeriod { from: zxid, events: Vec::new() });
        }
    }

    /// Ends the current period when the connection is lost, along with any events in flight.
    pub fn detached(&mut self) {
        self.live = false;
        self.pending_xid = None;
    }

    /// Removes the watch when the session ends, but keeps the received events.
    pub fn on_session_end(&mut self) {
        self.detached();
        self.armed = false;
    }

    /// Records a watch event.
    ///
    /// # Errors
    /// Fails if this watch could not have produced the event.
    pub fn on_event(&mut self, zxid: i64, touch: ZnodeChange, path: String) -> Result<(), String> {
        if touch == ZnodeChange::Children {
            return Err(format!("a recursive watch received a child event for {path}"));
        }
        if zxid <= 0 {
            return Err(format!("the event for {path} has no zxid"));
        }
        match self.periods.last_mut() {
            Some(stretch) if self.live => stretch.events.push((zxid, touch, path)),
            // The server has not confirmed the watch yet.
            _ => return Err(format!("received an event for {path} before the watch was set")),
        }
        Ok(())
    }

    /// Compares the received events with the changes of each path.
    ///
    /// # Errors
    /// Fails if an event is missing, duplicated, unexpected or out of order.
    pub fn check(
        &self,
        touches: &BTreeMap<String, Vec<(i64, ZnodeChange)>>,
    ) -> Result<usize, String> {
        let mut count = 0;
        for period in &self.periods {
            let Some((last, ..)) = period.events.last() else { continue };
            let mut expected: Vec<(i64, ZnodeChange, &str)> = Vec::new();
            for (path, list) in touches {
                let fresh = list.iter().filter(|(zxid, touch)| {
                    *zxid > period.from && zxid <= last && *touch != ZnodeChange::Children
                });
                expected.extend(fresh.map(|(zxid, touch)| (*zxid, *touch, path.as_str())));
            }

            let received: Vec<(i64, ZnodeChange, &str)> = period
                .events
                .iter()
                .map(|(zxid, touch, path)| (*zxid, *touch, path.as_str()))
                .collect();
            if let Some(pair) = received.windows(2).find(|pair| pair[0].0 > pair[1].0) {
                return Err(format!("{:?} came before {:?}", pair[0], pair[1]));
            }
            count += received.len();
            // Each event consumes one change. A multi can make the same change more than once.
            expected.sort_unstable();
            for event in received.iter().rev() {
                let Ok(index) = expected.binary_search(event) else {
                    return Err(format!("event {event:?} is a duplicate or matches no change"));
                };
                expected.remove(index);
            }
            // Some events of the last transaction may have been in flight when the connection
            // closed.
            if let Some(missing) = expected.iter().find(|event| event.0 < *last) {
                return Err(format!("event {missing:?} was never delivered"));
            }
        }
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_change_needs_exactly_one_event() {
        let changes = [1, 1, 2].map(|zxid| (zxid, ZnodeChange::Data));
        let touches = BTreeMap::from([("/a".to_owned(), changes.to_vec())]);
        let accepts = |zxids: &[i64]| {
            let mut mirror = WatchMirror::default();
            mirror.arm(0);
            for zxid in zxids {
                mirror.on_event(*zxid, ZnodeChange::Data, "/a".to_owned()).unwrap();
            }
            mirror.check(&touches).is_ok()
        };
        assert!(accepts(&[1, 1, 2]));
        assert!(!accepts(&[1, 1, 2, 2]));
        assert!(!accepts(&[1, 2]));
    }
}
