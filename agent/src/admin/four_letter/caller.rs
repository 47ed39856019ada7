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

#[cfg(test)]
mod tests {
    use zk_core::{Config, Effects, Event, Now};
    use zk_wire::Acl;

    use super::*;
    use crate::testing::{set_acl, state_with};

    #[test]
    fn a_word_shows_only_what_the_callers_address_and_certificate_allow() {
        for (enforced, certificate, is_root_open, may_list_root, may_list_clients) in [
            (None, None, true, true, true),
            (None, None, false, false, true),
            (None, Some("CN=app"), false, true, true),
            (Some("x509"), None, true, false, false),
            (Some("x509"), Some("CN=app"), false, true, false),
            (Some("x509"), Some("CN=other"), false, false, false),
            (Some("digest"), Some("CN=app"), true, false, false),
            (Some("digest"), Some("CN=root"), false, true, true),
        ] {
            let config = Config {
                x509: true,
                x509_super: Some("CN=root".to_owned()),
                enforced_schemes: enforced
                    .iter()
                    .flat_map(|scheme| ["sasl", scheme].map(str::to_owned))
                    .collect(),
                ..Config::default()
            };
            let mut state = state_with(&config, &[]);
            if !is_root_open {
                set_acl(&mut state.tree, "/", &[Acl::new(perms::READ, "x509", "CN=app")]);
            }
            let mut core = Replica::new(config, state, Now::default());
            let conn = ConnId(0);
            let opened = Event::ClientOpened { conn, peer: [127, 0, 0, 1].into(), certificate };
            core.step(Now::default(), opened, &mut Effects::new());

            let caller = WordCaller::new(&core, conn);
            let actual = (caller.may_list_root, caller.may_list_clients);
            assert_eq!(actual, (may_list_root, may_list_clients), "{enforced:?} {certificate:?}");
            for word in [Word::Cons, Word::Dump, Word::Wchc, Word::Wchp] {
                assert_eq!(caller.refusal(word).is_none(), may_list_clients, "{word}");
            }
            assert_eq!(caller.refusal(Word::Srvr), None);
        }
    }
}
