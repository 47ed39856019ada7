//! Decides what the sender of a four-letter word may see.
//!
//! A word arrives without a session, so the sender's only identities are its address and its
//! certificate. Figures are never withheld, except for those that name a top-level znode.

use zk_core::session::auth::permitted;
use zk_core::tree::znode::ROOT;
use zk_core::{ConnId, Replica};
use zk_wire::perms;
use zk_wire::wording::{NEEDS_SUPERUSER, REFUSED_LABEL};

use crate::settings::Word;

/// The rights of a connection that has sent a four-letter word.
#[derive(Clone, Copy, Debug)]
pub struct WordCaller {
    /// Whether the caller could list the top-level znodes as a client.
    pub may_list_root: bool,
    /// Whether the caller may see all clients with their sessions, ephemeral znodes and watches.
    /// As in ZooKeeper, everybody may unless the server requires a login.
    pub may_list_clients: bool,
}

impl WordCaller {
    pub fn new(core: &Replica, conn: ConnId) -> WordCaller {
        let ids = core.conn_status(conn).map_or(&[][..], |status| status.ids);
        let has_scheme = |scheme: &str| ids.iter().any(|id| id.scheme() == scheme);
        let config = core.config();
        let enforced = &config.enforced_schemes;
        let may_list_clients = enforced.is_empty() || has_scheme("super");
        let is_admitted = may_list_clients || enforced.iter().any(|scheme| has_scheme(scheme));
        let may_list_root = is_admitted && core.has_tree() && core.knows_root_acl() && {
            let tree = core.tree();
            permitted(config, &tree.acls, tree.node(ROOT).acl, [], perms::READ, ids)
        };
        WordCaller { may_list_root, may_list_clients }
    }

    /// Returns an error line if the whole response to `word` is a list that the caller may not see.
    pub fn refusal(self, word: Word) -> Option<String> {
        let is_list = matches!(word, Word::Cons | Word::Dump | Word::Wchc | Word::Wchp);
        (is_list && !self.may_list_clients)
            .then(|| format!("{REFUSED_LABEL}{word} {NEEDS_SUPERUSER}\n"))
    }
}
