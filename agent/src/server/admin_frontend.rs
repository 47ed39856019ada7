//! Connects the event loop to the metrics, the four-letter words and the admin port.

use zk_core::trouble::{Trouble, TroubleExample};
use zk_core::{ConnId, Now, Replica};
use zk_wire::Reader;
use zk_wire::header::RequestHeader;

use super::{AT_ONCE, NEVER};
use crate::admin::backup_time::BackupTimeFile;
use crate::admin::four_letter::caller::WordCaller;
use crate::admin::port::AdminListener;
use crate::admin::queries::AdminQuery;
use crate::admin::view::ServerView;
use crate::admin::{self, FourLetterRequest, ServerInfo, collect};
use crate::metrics::meters::LoopMeters;
use crate::metrics::meters::slow_requests::{SlowRequest, client_of};
use crate::metrics::meters::traffic::read_request_path;
use crate::metrics::zookeeper::complete_mntr;
use crate::net::ClientTable;
use crate::settings::{CommandWhitelist, ServerSettings, Word};
use crate::sys::clock;

/// A request that is left unread for this long counts as throttled.
const THROTTLED_MS: i64 = 1000;

/// The monitoring state and the interfaces through which operators query it.
pub struct AdminFrontend {
    pub(super) info: ServerInfo,
    pub(super) meters: LoopMeters,
    pub(super) whitelist: CommandWhitelist,
    /// The admin listener, or `None` if no HTTP endpoint is enabled.
    port: Option<AdminListener>,
    backup_time: BackupTimeFile,
}

impl AdminFrontend {
    /// Creates the frontend. Only the four-letter words in `whitelist` are enabled.
    pub fn new(
        info: ServerInfo,
        meters: LoopMeters,
        whitelist: CommandWhitelist,
        port: Option<AdminListener>,
        backup_time: BackupTimeFile,
    ) -> AdminFrontend {
        let info = ServerInfo { last_backup_ms: backup_time.saved_ms(), ..info };
        AdminFrontend { info, meters, whitelist, port, backup_time }
    }

    #[inline]
    pub(super) fn save_backup_time(&mut self) {
        if let Some(time_ms) = self.info.last_backup_ms {
            self.backup_time.save(time_ms);
        }
    }

    pub(super) fn deadline_ms(&self) -> i64 {
        if self.port.as_ref().is_some_and(|port| port.queue.may_have_more) {
            AT_ONCE
        } else {
            NEVER
        }
    }

    /// Lets queries wait for the event loop, instead of failing because the server is starting.
    pub(super) fn accept_queries(&self, now_ms: i64) {
        if let Some(port) = &self.port {
            port.queue.mark_responsive(now_ms);
        }
    }

    #[inline]
    pub(super) fn next_query(&mut self, now_ms: i64) -> Option<AdminQuery> {
        self.port.as_mut()?.queue.next(now_ms)
    }

    /// Applies the reloadable admin settings, and appends any messages for the operator to
    /// `changes`.
    pub(super) fn reload(&mut self, new: &ServerSettings, changes: &mut Vec<String>) {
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
        core: &mut Replica,
        clients: &ClientTable,
        now: Now,
    ) {
        let meters = &mut self.meters;
        meters.traffic.sample(frame, client_of(conn, core, clients), core.tree());
        if let Some(list) = meters.long_lists.check_request(frame, core.tree(), now.mono_ms) {
            core.metrics().trouble.add(Trouble::LongChildList, now.mono_ms, list);
        }

        let took_us = clock::mono_us() - meters.turn_started_us;
        let mut body = Reader::new(frame);
        if core.config().slow_request_ms.is_some_and(|ms| took_us / 1000 >= ms)
            && let Ok(RequestHeader { op, .. }) = RequestHeader::decode(&mut body)
            && !zk_core::replica::is_write(op)
        {
            let request = SlowRequest::new(conn, op, core, clients, now);
            let path = read_request_path(op, &mut body);
            meters.slow.detected += 1;
            meters.slow.add(request, path.unwrap_or(""), &[("loop", took_us)], now.mono_ms);
        }
    }

    /// Records a request that was left unread for the sake of other clients.
    pub(super) fn observe_wait(
        &mut self,
        conn: ConnId,
        frame: &[u8],
        waited_ms: i64,
        core: &mut Replica,
        clients: &ClientTable,
        now: Now,
    ) {
        let meters = &mut self.meters;
        meters.backpressure_us.add(waited_ms * 1000);
        if waited_ms >= THROTTLED_MS {
            let ids = core.conn_status(conn).map_or(&[][..], |status| status.ids);
            let example = TroubleExample::of_request(None, ids)
                .with_detail(format!("the request waited for {waited_ms} ms"));
            core.metrics().trouble.add(Trouble::Throttled, now.mono_ms, example);
        }

        let mut body = Reader::new(frame);
        if core.config().slow_request_ms.is_some_and(|ms| waited_ms >= ms)
            && let Ok(RequestHeader { op, .. }) = RequestHeader::decode(&mut body)
        {
            let request = SlowRequest::new(conn, op, core, clients, now);
            let path = read_request_path(op, &mut body).unwrap_or("");
            meters.slow.add_wait(request, path, waited_ms, now.mono_ms);
        }
    }
}

/// Returns the response to a four-letter word.
pub(super) fn answer_word(
    view: &mut ServerView<'_>,
    whitelist: &CommandWhitelist,
    conn: ConnId,
    word: Word,
    mask: Option<i64>,
) -> String {
    let disk = view.disk;
    let caller = WordCaller::new(view.core, conn);

    let request = FourLetterRequest {
        word,
        caller,
        mask,
        whitelist,
        now: view.now,
        last_step_ms: view.last_step_ms,
        directory_sizes: &|| disk.sizes(),
        space_warning: disk.snapshots.last_purge().obstacles.as_deref(),
        log_fault: disk.log_fault(),
        member_status: (word == Word::Itself).then(|| admin::member_status::from_view(view)),
    };
    let mut text = admin::answer(request, view.core, view.clients, view.info);
    if !whitelist.allows(word) {
        return text;
    }

    match word {
        Word::Srst if view.is_serving() => collect::reset(view),
        Word::Mntr if view.is_serving() => {
            let mut metrics = collect::from_view(view).since_reset();
            if !caller.may_list_root {
                metrics.remove_namespaces();
            }
            complete_mntr(&mut text, &metrics);
        }
        _ => {}
    }
    match (word, view.core.data_problem()) {
        (Word::Mntr, Some((_, reason))) => text + &format!("zk_agent_trouble\t{reason}\n"),
        _ => text,
    }
}
