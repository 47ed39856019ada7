//! The loop's side of operators: four-letter words, queries of the admin port, and slow reads.

use mio::net::TcpStream;
use zk_core::{ConnId, Event, Recovered, Replica};
use zk_wire::Reader;
use zk_wire::header::RequestHeader;

use crate::admin::collect::{self, Metrics};
use crate::admin::view::{Order, View};
use crate::admin::{self, Asked};
use crate::metrics::apache::complete_mntr;
use crate::metrics::meters::slow::{SlowRequest, client_of};
use crate::metrics::meters::traffic::path_of;
use crate::server::{CLIENTS, Parts, Server};
use crate::settings::{PortKind, Word};
use crate::sys::clock;

impl Server {
    pub(super) fn answer_word(&mut self, slot: u32, word: Word, mask: Option<i64>) {
        let Parts { core, clients, info, whitelist, disk, .. } = &mut self.parts;
        let (now, stepped_ms) = (self.now, self.stepped.mono_ms);
        let asked = Asked { word, mask, whitelist, now, stepped_ms, sizes: &|| disk.sizes() };
        clients.count_word(slot);
        let mut text = admin::answer(asked, core, clients, info);
        let trouble = core.trouble().filter(|_| whitelist.allows(word));
        if whitelist.allows(word) && self.view().serves() {
            match word {
                Word::Srst => collect::reset(&mut self.view()),
                Word::Mntr => {
                    complete_mntr(&mut text, &Metrics::of_view(&mut self.view()).since_reset())
                }
                _ => {}
            }
        }
        match (word, trouble) {
            (Word::Srvr, Some((_, why))) => text += &format!("Trouble: {why}\n"),
            (Word::Mntr, Some((_, why))) => text += &format!("zk_agent_trouble\t{why}\n"),
            _ => {}
        }
        self.parts.clients.send(slot, text.as_bytes());
        self.parts.clients.close(slot, self.now.mono_ms);
    }

    fn view(&mut self) -> View<'_> {
        let Parts { core, clients, info, meters, disk, peers, reloader, .. } = &mut self.parts;
        View {
            core,
            clients,
            info,
            meters,
            disk,
            peers: peers.as_deref(),
            settings: reloader.settings(),
            now: self.now,
            stepped_ms: self.stepped.mono_ms,
            is_stopping: self.stop_by_ms.is_some(),
            order: None,
        }
    }

    /// Answers one query of the admin port, if one is waiting.
    #[inline]
    pub(super) fn answer_query(&mut self) {
        let Some(admin) = self.parts.admin.as_mut().filter(|_| self.end.is_none()) else { return };
        let Some(query) = admin.queue.next(self.now.mono_ms) else { return };
        let (began_us, mut view) = (clock::mono_us(), self.view());
        query(&mut view);
        let order = view.order;
        self.parts.meters.admin_us.add(clock::mono_us() - began_us);
        match order {
            None => {}
            Some(Order::Snapshot) => self.step(Event::SnapshotWanted),
            Some(Order::Leader(number, order)) => {
                self.step(Event::Order { number, order: &order });
                // The turn has passed these steps.
                self.parts.disk.submit();
                self.flush_peers();
            }
            Some(Order::Restore(state)) => self.restore(*state),
            Some(Order::Admit(socket, peer, certificate, is_super)) => {
                self.admit(socket, peer, certificate.as_deref(), is_super)
            }
        }
    }

    fn admit(
        &mut self,
        socket: TcpStream,
        peer: std::net::SocketAddr,
        certificate: Option<&str>,
        is_super: bool,
    ) {
        let Parts { clients, poll, .. } = &mut self.parts;
        if let Some(slot) =
            clients.admit((socket, peer, PortKind::Plain), poll.registry(), self.now, CLIENTS)
        {
            self.step(Event::ClientOpened { conn: ConnId(slot), peer: peer.ip(), certificate });
            if is_super {
                self.step(Event::ClientTrusted { conn: ConnId(slot) });
            }
        }
    }

    /// Disconnects all clients of a standalone server, and goes on from another state.
    fn restore(&mut self, state: Recovered) {
        self.open_clients();
        (0..self.parts.clients.slots()).for_each(|slot| self.parts.clients.drop_now(slot));
        self.release_closed_clients();
        let Parts { core, disk, meters, .. } = &mut self.parts;
        let zxid = state.tree.last_zxid();
        if !disk.restore(zxid) {
            return self.take_disk_reports();
        }
        let measures = std::mem::take(core.measures());
        self.now = clock::now();
        self.stepped = self.now;
        *core = Replica::new(core.config().clone(), state, self.now);
        *core.measures() = measures;
        meters.snapshots.newest = None;
        meters.commits.set_role(core.role(), true);
    }

    /// Takes a request as a sample if one is due, and keeps it if the turn has made it slow.
    #[cold]
    pub(super) fn observe(&mut self, conn: ConnId, frame: &[u8]) {
        let Parts { core, clients, meters, .. } = &mut self.parts;
        meters.traffic.sample(frame, client_of(conn, core, clients), core.tree());
        let (took_us, mut body) = (clock::mono_us() - meters.began_us, Reader::new(frame));
        if core.config().slow_request_ms.is_some_and(|ms| took_us / 1000 >= ms)
            && let Ok(RequestHeader { op, .. }) = RequestHeader::decode(&mut body)
            && !zk_core::replica::is_write(op)
        {
            let (request, path) =
                (SlowRequest::of(conn, op, core, clients, self.now), path_of(op, &mut body));
            meters.slow.reads += 1;
            meters.slow.add(request, path.unwrap_or(""), &[("loop", took_us)], self.now.mono_ms);
        }
    }
}
