//! Reads what the tree shows. It only reads, sets no watches, and runs off the keyboard's thread.
//!
//! Children and data are read again only when the stat shows a change, so a refresh below a znode
//! with many children costs only the stats of the visible ones.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::channel;

use zk_wire::{Acl, Code, Stat};
use zkclient::{Client, Error, calls};

use crate::base::failure::{Failure, Result};
use crate::session::conn::{Conn, Target};
use crate::session::context::child;

/// What the screen needs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Wish {
    /// The znode whose children are listed.
    pub parent: String,
    /// The names on the screen.
    pub visible: Vec<String>,
    /// The path of the selected znode.
    pub selected: String,
}

/// A part of a znode, or why the server refuses it.
pub type Part<T> = std::result::Result<T, String>;

/// The children of a znode.
#[derive(Debug)]
pub struct Listing {
    /// The znode.
    pub parent: String,
    /// Sorted.
    pub names: Part<Vec<String>>,
    stat: Part<Stat>,
}

/// All of one znode.
#[derive(Debug)]
pub struct Detail {
    /// The znode.
    pub path: String,
    pub stat: Part<Stat>,
    pub acl: Part<Vec<Acl>>,
    /// Its data; `None` is null.
    pub data: Part<Option<Vec<u8>>>,
}

/// The answer to a wish.
pub struct Snapshot {
    /// The same `Arc` as before if nothing has changed.
    pub listing: Arc<Listing>,
    /// The stats of the visible children, by path.
    pub stats: BTreeMap<String, Stat>,
    /// The same `Arc` as before if nothing has changed.
    pub detail: Arc<Detail>,
}

/// A session with what it has read last.
pub struct Reader {
    target: Target,
    client: Option<Client>,
    listing: Option<Arc<Listing>>,
    detail: Option<Arc<Detail>>,
}

/// Separates a server's refusal, which is shown in place, from the lack of an answer.
fn part<T>(answer: zkclient::Result<T>) -> zkclient::Result<Part<T>> {
    match answer {
        Err(Error::Server(Code::NO_NODE)) => Ok(Err("no such znode".to_owned())),
        Err(Error::Server(Code::NO_AUTH)) => Ok(Err("not permitted; start with --auth".to_owned())),
        Err(Error::Server(code)) => Ok(Err(format!("the server answered {code}"))),
        answer => answer.map(Ok),
    }
}

impl Reader {
    /// Uses `client`, and opens a session with `target` whenever the reader has no session.
    pub fn new(target: Target, client: Option<Client>) -> Reader {
        Reader { target, client, listing: None, detail: None }
    }

    /// Reads what a wish names.
    pub fn read(&mut self, wish: &Wish) -> Result<Snapshot> {
        let client = match self.client.take() {
            Some(client) => client,
            None => Conn::open(&self.target)?.client().clone(),
        };
        let read = self.snapshot(&client, wish);
        if !matches!(read, Err(Error::SessionExpired | Error::Closing)) {
            self.client = Some(client);
        }
        read.map_err(|error| Failure::of("read", &wish.selected, &error))
    }

    fn snapshot(&mut self, client: &Client, wish: &Wish) -> zkclient::Result<Snapshot> {
        let listing = self.listing(client, &wish.parent)?;
        let (done, answers) = channel();
        for name in &wish.visible {
            let (path, done) = (child(&wish.parent, name), done.clone());
            let key = path.clone();
            // A child without a stat is shown by its name alone. The next call reports a lost session.
            let _ =
                client.start(calls::exists(&path, false), move |stat| drop(done.send((key, stat))));
        }
        drop(done);
        let stats = answers.iter().filter_map(|(path, stat)| Some((path, stat.ok()?))).collect();
        Ok(Snapshot { listing, stats, detail: self.detail(client, &wish.selected)? })
    }

    fn listing(&mut self, client: &Client, parent: &str) -> zkclient::Result<Arc<Listing>> {
        let stat = part(client.exists(parent, false))?;
        let of_children = |stat: &Part<Stat>| stat.as_ref().ok().map(|s| (s.pzxid, s.aversion));
        let is_current = |old: &Arc<Listing>| {
            old.parent == parent && of_children(&old.stat) == of_children(&stat)
        };
        if let Some(old) = self.listing.clone().filter(is_current) {
            return Ok(old);
        }
        let mut names = part(client.children(parent, false))?;
        names.iter_mut().for_each(|names| names.sort_unstable());
        let listing = Listing { parent: parent.to_owned(), names, stat };
        Ok(Arc::clone(self.listing.insert(Arc::new(listing))))
    }

    fn detail(&mut self, client: &Client, path: &str) -> zkclient::Result<Arc<Detail>> {
        let stat = part(client.exists(path, false))?;
        if let Some(old) = self.detail.clone().filter(|old| old.path == path && old.stat == stat) {
            return Ok(old);
        }
        let acl = part(client.get_acl(path))?.map(|(acl, _)| acl);
        let data = part(client.get(path, false))?.map(|(data, _)| data);
        let detail = Detail { path: path.to_owned(), stat, acl, data };
        Ok(Arc::clone(self.detail.insert(Arc::new(detail))))
    }
}
