//! Connects the event loop to the metrics, the four-letter words and the admin port.

use zk_core::{ConnId, Now, Replica};
use zk_wire::Reader;
use zk_wire::header::RequestHeader;

use super::{AT_ONCE, NEVER};
use crate::admin::port::Listening;
use crate::admin::queries::Query;
use crate::admin::view::View;
use crate::admin::{self, Asked, Info, collect};
use crate::metrics::apache::complete_mntr;
use crate::metrics::meters::Meters;
use crate::metrics::meters::slow_requests::{SlowRequest, client_of};
use crate::metrics::meters::traffic::path_of;
use crate::net::Clients;
use crate::settings::{Settings, Whitelist, Word};
use crate::sys::clock;

/// The monitoring state and the interfaces through which operators query it.
pub struct Operators {
    pub(super) info: Info,
    pub(super) meters: Meters,
    pub(super) whitelist: Whitelist,
    /// `None` if no HTTP endpoint is enabled.
    port: Option<Listening>,
}

impl Operators {
    /// Creates the frontend. Only the four-letter words in `whitelist` are enabled.
    pub fn new(
        info: Info,
        meters: Meters,
        whitelist: Whitelist,
        port: Option<Listening>,
    ) -> Operators {
        Operators { info, meters, whitelist, port }
    }

    pub(super) fn deadline_ms(&self) -> i64 {
        if self.port.as_ref().is_some_and(|port| port.queue.may_have_more) {
            AT_ONCE
        } else {
            NEVER
        }
    }

    #[inline]
    pub(super) fn next_query(&mut self, now_ms: i64) -> Option<Query> {
        self.port.as_mut()?.queue.next(now_ms)
    }

    /// Applies the reloadable admin settings, and appends any messages for the operator to
    /// `changes`.
    pub(super) fn reload(&mut self, new: &Settings, changes: &mut Vec<String>) {
        self.whitelist = new.whitelist;
        if let Some(port) = &self.port {
            changes.extend(port.reload(new));
        }
    }

    /// Samples a request if a sample is due, and records it as a slow read if this turn has
    /// exceeded the slow request threshold.
    #[cold]
    pub(super) fn observe(
        &mut self,
        conn: ConnId,
        frame: &[u8],
        core: &Replica,
        clients: &Clients,
        now: Now,
    ) {
        let meters = &mut self.meters;
        meters.traffic.sample(frame, client_of(conn, core, clients), core.tree());
        meters.long_lists.look(frame, core.tree(), now.mono_ms);

        let took_us = clock::mono_us() - meters.began_us;
        let mut body = Reader::new(frame);
        if core.config().slow_request_ms.is_some_and(|ms| took_us / 1000 >= ms)
            && let Ok(RequestHeader { op, .. }) = RequestHeader::decode(&mut body)
            && !zk_core::replica::is_write(op)
        {
            let request = SlowRequest::of(conn, op, core, clients, now);
            let path = path_of(op, &mut body);
            meters.slow.reads += 1;
            meters.slow.add(request, path.unwrap_or(""), &[("loop", took_us)], now.mono_ms);
        }
    }
}

/// Returns the response to a four-letter word.
pub(super) fn answer_word(
    view: &mut View<'_>,
    whitelist: &Whitelist,
    word: Word,
    mask: Option<i64>,
) -> String {
    let disk = view.disk;
    let now = view.now;
    let stepped_ms = view.stepped_ms;
    let obstacles = disk.snapshots.kept().obstacles.as_deref();
    let failures = match &view.peers {
        Some(peers) if word == Word::Itself => peers.reachability.failures(view.core),
        _ => Vec::new(),
    };
    let unreachable = failures.into_iter().map(|(id, cause)| (id, cause.to_owned())).collect();
    let sizes = &|| disk.sizes();
    let checksums =
        if word == Word::Itself { admin::checksums::of_view(view) } else { Default::default() };

    let request =
        Asked { word, mask, whitelist, now, stepped_ms, sizes, obstacles, unreachable, checksums };
    let mut text = admin::answer(request, view.core, view.clients, view.info);
    if !whitelist.allows(word) {
        return text;
    }

    match word {
        Word::Srst if view.serves() => collect::reset(view),
        Word::Mntr if view.serves() => {
            complete_mntr(&mut text, &collect::of_view(view).since_reset())
        }
        _ => {}
    }
    match (word, view.core.trouble()) {
        (Word::Mntr, Some((_, reason))) => text + &format!("zk_agent_trouble\t{reason}\n"),
        _ => text,
    }
}
