//! Reads of very long lists. They are encoded a slice at each tick, one after the other, and are answered
//! from the state at their end. Meanwhile the later requests of their connections are parked.

use super::Clients;
use super::request::Frame;
use super::upstream::ServerContext;
use crate::conn::{Phase, Waiting};
use crate::ids::ConnId;
use crate::replica::cx::Cx;
use crate::replica::pipeline::Pipeline;
use crate::tree::DataTree;

/// A slice is this part of the longest list that is encoded in one step.
const SLICES_PER_LIMIT: usize = 5;

impl Clients {
    /// A read has found its list too long for one step, and has left a listing in the cache.
    #[cold]
    pub(super) fn list_later(
        &mut self,
        cx: &mut Cx,
        pipeline: &Pipeline,
        id: ConnId,
        request: &[u8],
    ) {
        let mut listing = self.cache.long.take().expect("the read has left it");
        let conn = &mut self.conns[id];
        if conn.waiting.is_empty() && conn.throttled == 0 && !conn.has_moved {
            conn.phase = Phase::Listing;
            conn.park(request, 0);
            self.listings.push_back((conn.client, listing));
            return;
        }

        // Later writes of its session may be on their way, and must not show in it.
        listing.advance(pipeline.tree(), usize::MAX);
        self.cache.long = Some(listing);
        self.read_listed(cx, pipeline, id, request);
    }

    fn read_listed(&mut self, cx: &mut Cx, pipeline: &Pipeline, id: ConnId, request: &[u8]) {
        self.read(cx, pipeline, id, Frame::decode(request).expect("it was decoded before"));
        // The read does not take it if it fails now, or if the list has become short.
        self.cache.long = None;
    }

    /// A znode is about to be deleted.
    #[cold]
    pub(super) fn forget_listed(&mut self, tree: &DataTree, path: &str) {
        if let Some((_, listing)) = self.listings.front_mut()
            && let Some(number) = tree.find(path)
        {
            listing.forget(tree, number);
        }
    }

    /// Encodes the next slice, and answers the read after its last one.
    pub fn continue_listing(&mut self, server: &mut ServerContext) {
        let Some((client, listing)) = self.listings.front_mut() else { return };
        let Some(conn) = self.conns.of(*client).filter(|conn| conn.phase == Phase::Listing) else {
            self.listings.pop_front();
            return;
        };
        let slice_len = server.cx.config.listed_at_once_max.div_ceil(SLICES_PER_LIMIT);
        if !listing.advance(server.pipeline.tree(), slice_len) {
            return;
        }

        let id = client.conn;
        let mut parked = std::mem::take(&mut conn.waiting);
        conn.phase = Phase::Open;
        conn.waiting_bytes = 0;
        self.cache.long = self.listings.pop_front().map(|(_, listing)| listing);
        let Some(Waiting::Frame(request, _)) = parked.pop_front() else {
            unreachable!("the read was parked first")
        };
        self.read_listed(server.cx, server.pipeline, id, &request);
        self.take_parked(server, id, parked);
    }
}
