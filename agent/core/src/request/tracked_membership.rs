//! Hides the members' plaintext client addresses from a TLS client that tracks the membership.
//!
//! Curator watches `/zookeeper/config`, and replaces its connection string with the addresses in
//! that znode. A TLS client cannot reconnect to these plaintext ports. If the znode lists no client
//! addresses, Curator keeps its connection string.
//!
//! Only a reply changes, never the znode, so digests and other members are not affected. A read
//! without a watch returns the complete membership, which administration tools need.

use zk_wire::ensemble::Ensemble;
use zk_wire::jute::Reader;
use zk_wire::request::ReconfigRequest;

use super::prepare::CONFIG_PATH;
use crate::members::LENIENT_RULES;
use crate::tree::DataTree;

fn stored(tree: &DataTree) -> Option<Ensemble> {
    let text = str::from_utf8(tree.data(tree.find(CONFIG_PATH)?)?).ok()?;
    Ensemble::parse(text, &LENIENT_RULES).ok()
}

/// Returns the membership without its plaintext addresses, or `None` if it has none.
#[cold]
pub fn without_plaintext_addresses(tree: &DataTree) -> Option<String> {
    let mut membership = stored(tree)?;
    let mut is_changed = false;
    for server in membership.servers.values_mut() {
        is_changed |= server.client.take().is_some();
    }
    is_changed.then(|| membership.to_string())
}

/// Returns the body of a reconfig with the hidden addresses added, or `None` if it lacks none.
///
/// A client that writes back the membership that it has read would otherwise close the members'
/// plaintext ports.
#[cold]
pub fn with_plaintext_addresses(tree: &DataTree, mut body: Reader<'_>) -> Option<Vec<u8>> {
    let request = ReconfigRequest::decode(&mut body).ok()?;
    let text = request.members.as_ref()?.replace(',', "\n");
    let mut requested = Ensemble::parse(&text, &LENIENT_RULES).ok()?;
    let mut is_changed = false;
    for (id, current) in stored(tree)?.servers {
        if let Some(server) = requested.servers.get_mut(&id)
            && server.client.is_none()
            && current.client.is_some()
        {
            server.client = current.client;
            is_changed = true;
        }
    }
    is_changed.then(|| {
        let members = Some(requested.to_string().replace('\n', ",").into());
        let mut completed = Vec::new();
        ReconfigRequest { members, ..request }.encode(&mut completed);
        completed
    })
}
