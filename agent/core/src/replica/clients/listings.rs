//! Answers reads of very long lists without blocking the event loop.
//!
//! The lists are encoded one at a time, one slice per `Tick` event. Each reply reflects the state
//! at the time of its last slice. Later requests on the same connection are parked until then.

use super::ClientManager;
use super::request::RequestFrame;
use super::upstream::ClientEventContext;
use crate::conn::{ConnPhase, QueuedRequest};
use crate::ids::ConnId;
use crate::replica::context::StepContext;
use crate::replica::pipeline::CommitPipeline;
use crate::tree::DataTree;

/// The size of a slice is `listed_at_once_max` divided by this number.
const SLICES_PER_LIMIT: usize = 5;

impl ClientManager {
    /// Takes over a read whose list is too long for one step. The read has stored a new listing in
    /// the cache.
    #[cold]
    pub(super) fn defer_listing(
        &mut self,
        cx: &mut StepContext,
        pipeline: &CommitPipeline,
        id: ConnId,
        request: &[u8],
    ) {
        let mut listing =
            self.cache.long_listing.take().expect("a deferred read stores its listing");
        let conn = &mut self.conns[id];
        if conn.waiting.is_empty() && conn.throttled == 0 && !conn.has_moved {
            conn.phase = ConnPhase::Listing;
            conn.park(request, 0);
            self.listings.push_back((conn.client, listing));
            return;
        }

        // Finish the list now, because later writes from this session may already be in flight and
        // must not appear in it.
        listing.advance(pipeline.tree(), usize::MAX);
        self.cache.long_listing = Some(listing);
        self.read_listed(cx, pipeline, id, request);
    }

    fn read_listed(
        &mut self,
        cx: &mut StepContext,
        pipeline: &CommitPipeline,
        id: ConnId,
        request: &[u8],
    ) {
        let frame = RequestFrame::decode(request).expect("the frame was decoded before");
        self.read(cx, pipeline, id, frame);
        // The read leaves the listing unused if it fails or if the list has since become short.
        self.cache.long_listing = None;
    }

    /// Removes a znode that is about to be deleted from the listing in progress.
    #[cold]
    pub(super) fn forget_listed(&mut self, tree: &DataTree, path: &str) {
        if let Some((_, listing)) = self.listings.front_mut()
            && let Some(number) = tree.find(path)
        {
            listing.forget(tree, number);
        }
    }

    /// Encodes the next slice, and answers the read if the list is complete.
    pub fn continue_listing(&mut self, server: &mut ClientEventContext) {
        let Some((client, listing)) = self.listings.front_mut() else { return };
        let Some(conn) =
            self.conns.find_client(*client).filter(|conn| conn.phase == ConnPhase::Listing)
        else {
            self.listings.pop_front();
            return;
        };
        let slice_len = server.cx.config.listed_at_once_max.div_ceil(SLICES_PER_LIMIT);
        if !listing.advance(server.pipeline.tree(), slice_len) {
            return;
        }

        let id = client.conn;
        let mut parked = std::mem::take(&mut conn.waiting);
        conn.phase = ConnPhase::Open;
        conn.waiting_bytes = 0;
        self.cache.long_listing = self.listings.pop_front().map(|(_, listing)| listing);
        let Some(QueuedRequest::Frame(request, _)) = parked.pop_front() else {
            unreachable!("the deferred read is the first parked request")
        };
        self.read_listed(server.cx, server.pipeline, id, &request);
        self.handle_parked(server, id, parked);
    }
}
