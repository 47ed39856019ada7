//! Builds the responses to the AdminServer commands that describe the ensemble.

use std::net::SocketAddr;

use zk_core::replica::{EnsembleOverview, ServerRole, ZabPhase};

use crate::admin::view::ServerView;
use crate::json::{Json, object};
use crate::net::resolver::LookupTarget;

/// Formats an address as `host:port`, with brackets around an IPv6 address.
pub fn format_address((host, port): &LookupTarget) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// Returns a member's client address from the membership. If none is listed for this server,
/// returns `own_address`.
fn client_address(overview: &EnsembleOverview, sid: i64, own_address: SocketAddr) -> String {
    match overview.members.clients.get(&sid) {
        Some(listed) => format_address(&(listed.host.clone(), listed.port)),
        None if sid == overview.me => own_address.to_string(),
        None => String::new(),
    }
}

pub fn leader(view: &mut ServerView<'_>) -> Json {
    let Some(overview) = view.core.overview() else {
        return object! { "error": "server is not initialized" };
    };
    let member = overview.leader.and_then(|sid| overview.members.servers.get(&sid));
    object! {
        "is_leader": overview.leader == Some(overview.me),
        "leader_id": overview.leader.unwrap_or(-1),
        "leader_ip": member.and_then(|member| member.quorum.first()).map_or("", |(host, _)| host),
    }
}

pub fn voting_view(view: &mut ServerView<'_>) -> Json {
    let Some(overview) = view.core.overview() else {
        return object! { "current_config": object! {} };
    };
    let voters = overview.members.servers.iter().filter(|(_, member)| !member.observer);
    let voters = voters.map(|(sid, member)| {
        let fields = object! {
            "server_addresses": Json::list(member.quorum.iter().map(format_address)),
            "election_addresses": Json::list(member.election.iter().map(format_address)),
            "client_address": client_address(&overview, *sid, view.info.address),
            "learner_type": "participant",
        };
        (sid, fields)
    });
    object! { "current_config": Json::map(voters) }
}

pub fn zabstate(view: &mut ServerView<'_>) -> Json {
    let Some(overview) = view.core.overview() else {
        return object! { "voting": false, "zabstate": "" };
    };
    let member = overview.members.servers.get(&overview.me);
    let zxid = view.core.status().zxid;
    object! {
        "myid": overview.me,
        "is_leader": overview.leader == Some(overview.me),
        "quorum_address": address_properties(member.map_or(&[], |member| &member.quorum)),
        "election_address": address_properties(member.map_or(&[], |member| &member.election)),
        "client_address": client_address(&overview, overview.me, view.info.address),
        "voting": overview.members.is_voter(overview.me),
        "last_zxid": Json::hex(zxid.0),
        "zab_epoch": zxid.epoch(),
        "zab_counter": zxid.counter(),
        "zabstate": match overview.phase {
            ZabPhase::Election => "election",
            ZabPhase::Discovery => "discovery",
            ZabPhase::Synchronization => "synchronization",
            ZabPhase::Broadcast => "broadcast",
        },
    }
}

/// Returns the properties of ZooKeeper's `MultipleAddresses` class. The addresses are this server's
/// own, so they are all reported as reachable.
fn address_properties(hosts: &[LookupTarget]) -> Json {
    let all = Json::list(hosts.iter().map(format_address));
    let first = Json::from(hosts.first().map(format_address));
    object! {
        "empty": hosts.is_empty(),
        "all_addresses": all.clone(),
        "wildcard_addresses": Json::list(hosts.iter().map(|(_, port)| format!("0.0.0.0:{port}"))),
        "all_ports": Json::list(hosts.iter().map(|(_, port)| i32::from(*port))),
        "all_host_strings": Json::list(hosts.iter().map(|(host, _)| host.as_str())),
        "reachable_address": first.clone(),
        "all_reachable_addresses": all.clone(),
        "all_reachable_addresses_or_all": all,
        "reachable_or_one": first.clone(),
        "one": first,
    }
}

pub fn observers(view: &mut ServerView<'_>) -> Json {
    let learners = view.core.overview().map(|overview| overview.learners).unwrap_or_default();
    let observers = learners
        .iter()
        .filter(|learner| learner.observer && learner.serves)
        .filter_map(|observer| {
            let (address, queued_bytes, packets_sent) = view.peers?.stats_of(observer.peer)?;
            Some(object! {
                "remote_socket_address": address.map(crate::admin::format::peer),
                "sid": observer.sid,
                "established": observer.since_ms,
                // The queue is a single byte buffer, so it counts as at most one packet.
                "queued_packets": usize::from(queued_bytes > 0),
                "queued_packets_size": queued_bytes,
                "packets_received": observer.packets,
                "packets_sent": packets_sent,
                "requests": observer.requests,
                "last_zxid": view.core.status().zxid.0,
            })
        });
    let synced = if let ServerRole::Leading(leading) = view.core.role() {
        leading.synced_observers
    } else {
        0
    };
    object! { "synced_observers": synced, "observers": Json::list(observers) }
}
