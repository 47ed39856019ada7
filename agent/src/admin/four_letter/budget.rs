//! Limits the memory used by four-letter words that list connections, sessions, watches or znodes.
//!
//! The size of a response is estimated before it is built, so a response is never truncated. It is
//! either sent in full or refused.

use std::iter::repeat_n;

use zk_core::Replica;
use zk_core::tree::watch_table::mark;
use zk_wire::wording::REFUSED_LABEL;

use crate::admin::format::estimate_memory_bytes;
use crate::net::ClientTable;
use crate::net::clients::conn::ClientConnection;
use crate::settings::Word;

/// The approximate length of a line with a session ID.
const SESSION_BYTES: usize = 21;
/// The approximate length of a connection's line in `stat` and `dump`.
const BRIEF_CONNECTION_BYTES: usize = 80;
/// The approximate length of a connection's line in `cons`, without its certificate's subject.
const FULL_CONNECTION_BYTES: usize = 256;

/// Returns an error line if building the response would need more than `bytes_max` of memory.
pub fn refusal(
    word: Word,
    core: &Replica,
    clients: &ClientTable,
    bytes_max: usize,
) -> Option<String> {
    let mut needed_bytes = 0;
    for line_bytes in line_lengths(word, core, clients)? {
        needed_bytes += estimate_memory_bytes(1, line_bytes);
        if needed_bytes > bytes_max {
            return Some(format!(
                "{REFUSED_LABEL}{word} needs more than the {} MiB of memory available for an \
                 answer; use srvr or wchs for totals, or /api/sessions on the admin port for \
                 details\n",
                bytes_max >> 20
            ));
        }
    }
    None
}

/// Estimates the length of each response line. Returns `None` if the response size is bounded.
fn line_lengths<'a>(
    word: Word,
    core: &'a Replica,
    clients: &'a ClientTable,
) -> Option<Box<dyn Iterator<Item = usize> + 'a>> {
    let connections = repeat_n(BRIEF_CONNECTION_BYTES, clients.count());
    let watched = core.watches().iter().filter_map(|(path, watchers)| {
        let count = watchers.filter(|(_, marks)| marks & mark::ON_DATA != 0).count();
        (count > 0).then_some((path.len(), count))
    });
    match word {
        Word::Stat => Some(Box::new(connections)),
        Word::Cons => Some(Box::new(clients.iter().map(|(_, conn)| connection_bytes(conn)))),
        Word::Wchc => Some(Box::new(watched.flat_map(|(bytes, count)| repeat_n(bytes, count)))),
        Word::Wchp => Some(Box::new(watched.map(|(bytes, count)| bytes + count * SESSION_BYTES))),
        Word::Dump => {
            let status = core.status();
            let sessions = repeat_n(SESSION_BYTES, status.sessions + status.local_sessions);
            let ephemerals = core.tree().ephemerals_by_session().flat_map(|(_, numbers)| numbers);
            let paths = ephemerals.map(move |number| core.tree().path(number).len());
            Some(Box::new(sessions.chain(connections).chain(paths)))
        }
        // The words are listed explicitly so that adding a new one forces a decision about its
        // size.
        Word::Conf
        | Word::Crst
        | Word::Dirs
        | Word::Envi
        | Word::Gtmk
        | Word::Hash
        | Word::Isro
        | Word::Itself
        | Word::Mntr
        | Word::Ruok
        | Word::Srst
        | Word::Srvr
        | Word::Stmk
        | Word::Telnet
        | Word::Wchs => None,
    }
}

fn connection_bytes(conn: &ClientConnection) -> usize {
    FULL_CONNECTION_BYTES + conn.certificate.as_ref().map_or(0, |client| client.subject.len())
}
