//! cluster join, and cluster replace with an id: adds this host's server to a running ensemble.
//!
//! The server first follows without a vote, and then asks for one through its socket. A client
//! that may reconfigure the ensemble does that instead, which works with Apache's servers too.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::UdpSocket;

use zk_wire::Code;
use zk_wire::ensemble::{Ensemble, Server};
use zk_wire::status::PlainPort;

use super::alike::{check_protection, check_quorum_settings};
use super::args::Join;
use super::change::{Change, Data, RECONFIG, tell};
use super::local::{Local, is_loopback, is_wildcard, patience};
use super::orders::{free_id, no_such_member, reconfig};
use super::others::{id_in, overlap};
use crate::base::failure::{Failure, Result, exit};
use crate::base::quoting::sh_quoted;
use crate::base::{host, zoo_cfg};
use crate::commands::tls::Remote;
use crate::ensemble::servers::{CONFIG, configuration};
use crate::ensemble::states::standalone;
use crate::ensemble::survey::{Seen, Survey, serving};
use crate::session::conn::addresses;
use crate::session::context::Context;
use crate::session::four_letter;

/// This host's place in the ensemble.
struct Place {
    id: i64,
    server: Server,
    /// The member that leaves for it.
    dead: Option<i64>,
}

impl Place {
    /// The list with this host in it.
    fn within(&self, list: &Ensemble) -> Ensemble {
        let mut list = list.clone();
        if let Some(dead) = &self.dead {
            list.servers.remove(dead);
            for map in [&mut list.groups, &mut list.weights] {
                let inherited = map.remove(dead);
                map.extend(inherited.map(|value| (self.id, value)));
            }
        }
        let own = list.servers.entry(self.id).or_insert_with(|| self.server.clone());
        own.observer = self.server.observer;
        list
    }
}

/// cluster join; with `dead`, cluster replace
pub fn join(ctx: &mut Context<'_>, args: &Join, dead: Option<i64>) -> Result<()> {
    let local = Local::read(ctx, &args.local)?;
    let list = members(ctx)?;
    let seen = Survey::new(ctx)?.members(&list);
    let is_tls_only = ctx.target.tls.is_some() && !has_plain_port(&list, &seen);
    let place = place(args, &local, &list, &seen, dead, gets_plain_port(&local, is_tls_only))?;
    let (id, wanted) = (place.id, place.within(&list));
    check_address(&local, &place.server.addresses[0].host)?;
    check_protection(ctx, &local, is_tls_only)?;
    check_quorum_settings(&local, &seen)?;
    let refusal = may_reconfigure(ctx, id).err();
    let code = refusal.as_ref().and_then(|failure| failure.code);
    let is_permitted = refusal.is_none();
    if let Some(refusal) = refusal.filter(|_| wanted != list || code.is_none()) {
        check_socket(&local, &seen, refusal)?;
    }
    let mut change = settings(&local, &wanted, &place, data(args, &local, &list, id)?);
    match code {
        Some(Code::RECONFIG_DISABLED) => change.settings.remove(|key| key == RECONFIG),
        _ => change.settings.set(RECONFIG, "true"),
    }
    change.check(&local)?;
    if !is_permitted
        && !args.local.dry_run
        && !list.servers.contains_key(&id)
        && local.checks_names()
    {
        be_admitted(args, &list, &seen, &place)?;
    }
    let has_place = |own: &Ensemble| id_in(own, &place.server) == Some(id);
    let follows = change.data == Data::Keep && local.list.as_ref().is_some_and(has_place);
    let local = match follows && !args.local.dry_run && local.serves_as_member() {
        true => Some(local),
        false => change.apply(ctx, &local)?,
    };
    let Some(local) = local else { return Ok(()) };
    match is_permitted {
        _ if wanted == list => {}
        true => enter_as_client(ctx, &place)?,
        false => enter_by_socket(ctx, &local, &place)?,
    }
    local.must_serve(ctx)?;
    let role = if place.server.observer { "an observer beside" } else { "one of" };
    let instead = place.dead.map(|dead| format!(", in place of server {dead}")).unwrap_or_default();
    tell(ctx, &format!("server {id} serves as {role} {} voters{instead}", wanted.voters().count()));
    tell(ctx, "only the list was taken from the members: keep the other settings alike on all");
    if wanted != list && !local.settings.is_on(RECONFIG) {
        tell(ctx, super::save::ADVICE);
    }
    Ok(())
}

/// Fails as a reconfig of this client would. Both requests name a version that does not exist, so
/// they change nothing. A reconfig checks its version before the ACL, and a write after it.
fn may_reconfigure(ctx: &mut Context<'_>, id: i64) -> Result<()> {
    let verified = |failure: Failure| match failure.code {
        Some(Code::BAD_VERSION | Code::RECONFIG_IN_PROGRESS) => Ok(()),
        Some(code) => Err(Failure::server("reconfig", "", code)),
        None => Err(failure),
    };
    reconfig(ctx, None, Some(id), i64::MAX).map(drop).or_else(verified)?;
    ctx.conn()?.set(CONFIG, None, i32::MIN).map(drop).or_else(verified)
}

/// The list in force, with the hosts at which this one reaches its members.
fn members(ctx: &mut Context<'_>) -> Result<Ensemble> {
    let mut list = configuration(ctx)?.ok_or_else(|| standalone(ctx))?;
    let named = addresses(&ctx.target.servers)?;
    let places = list.servers.values_mut().flat_map(|server| &mut server.addresses);
    // Some members have a wildcard in their own line.
    for place in places.filter(|place| is_wildcard(&place.host)) {
        let [only] = &named[..] else {
            return Err(Failure::usage("a member lists itself as 0.0.0.0; name only one in -s"));
        };
        four_letter::host(only).clone_into(&mut place.host);
    }
    Ok(list)
}

/// Whether a serving member accepts clients without TLS. The list may lack a port that a member has, or
/// keep one that was closed; it decides only for Apache's servers and for a port on loopback.
fn has_plain_port(list: &Ensemble, seen: &[Seen]) -> bool {
    let serving = Vec::from_iter(seen.iter().filter(|it| it.status.mode().is_some()));
    let asked = if serving.is_empty() { seen.iter().collect() } else { serving };
    asked.iter().any(|it| match &it.info {
        Some(info) if info.plain_port != PlainPort::Loopback => info.plain_port == PlainPort::Open,
        _ => list.servers[&it.id].client.is_some(),
    })
}

/// Where the members have no plain port, the package's port on loopback is closed instead of opened to all.
fn gets_plain_port(local: &Local<'_>, is_tls_only: bool) -> bool {
    match is_tls_only && local.secure_port().is_some() {
        true => local.plain_port().is_some_and(|place| !is_loopback(&place.host)),
        false => local.is_plain(),
    }
}

fn place(
    args: &Join,
    local: &Local<'_>,
    list: &Ensemble,
    seen: &[Seen],
    dead: Option<i64>,
    is_plain: bool,
) -> Result<Place> {
    let mut server = args.ports.server(&args.host.clone().unwrap_or_else(host::name), is_plain)?;
    // A list may have this host by its address or by a longer name.
    let line_in = |list: &Ensemble| {
        let is_here = |known: &Server| {
            let (known, own) = (&known.addresses[0], &server.addresses[0]);
            args.host.is_none()
                && known.quorum_port == own.quorum_port
                && host::is_here(&known.host)
        };
        let id = id_in(list, &server)
            .or_else(|| Some(*list.servers.iter().find(|it| is_here(it.1))?.0))?;
        Some((id, list.servers[&id].clone()))
    };
    let related = local.list.as_ref().filter(|own| overlap(own, local.id, list));
    let former = related.and_then(line_in);
    let (listed, serving) = (line_in(list), serving(seen));
    let id = match &listed {
        Some((id, _)) if args.id.is_some_and(|given| given != *id) => {
            let what = format!("this host is server {id} of the list already; leave out --id");
            return Err(Failure::new(exit::EXISTS, what));
        }
        Some((id, _)) if serving.contains(id) && local.id != Some(*id) => {
            let what = format!("server {id} serves at this address; check --host and --ports");
            return Err(Failure::new(exit::EXISTS, what));
        }
        Some((id, _)) => *id,
        None => {
            // With reconfigEnabled the file of a removed member has lost its line.
            let unlisted = |id: &i64| related.is_some_and(|own| !own.servers.contains_key(id));
            let former = former.as_ref().map(|(id, _)| *id).or(local.id.filter(unlisted));
            let former = former.filter(|id| !list.servers.contains_key(id));
            free_id(list, args.id.or(former), seen)?
        }
    };
    if let Some((_, known)) = listed.clone().or(former) {
        server.addresses = known.addresses;
        server.client =
            server.client.map(|own| known.client.filter(|_| listed.is_some()).unwrap_or(own));
    }
    server.observer = replaces_observer(list, &serving, id, dead)? || args.observer;
    let dead = dead.filter(|dead| *dead != id && list.servers.contains_key(dead));
    let place = Place { id, server, dead };
    place.within(list).complete(&zoo_cfg::RULES).map_err(|why| {
        Failure::new(exit::NO, format!("{why}; edit the list in the members' files instead"))
    })?;
    Ok(place)
}

/// Whether the member `dead` is an observer. Fails if the server `id` cannot replace it.
fn replaces_observer(
    list: &Ensemble,
    serving: &BTreeSet<i64>,
    id: i64,
    dead: Option<i64>,
) -> Result<bool> {
    Ok(match dead.map(|dead| (dead, list.servers.get(&dead))) {
        None => false,
        Some((dead, Some(_))) if dead != id && serving.contains(&dead) => {
            let what = format!("server {dead} serves; stop it, or use cluster join and remove");
            return Err(Failure::new(exit::NO, what));
        }
        Some((dead, Some(_))) if dead != id && list.voters().any(|voter| voter == id) => {
            let what = format!(
                "this host is server {id} already; run this on the new host, or go on with one \
                 member less: zkctl cluster remove {dead}"
            );
            return Err(Failure::new(exit::EXISTS, what));
        }
        Some((_, Some(line))) => line.observer,
        // An earlier run has replaced it.
        Some((_, None)) if serving.contains(&id) => list.servers[&id].observer,
        Some((dead, None)) => return Err(no_such_member(list, dead)),
    })
}

/// Refuses a name at which the server could not listen.
fn check_address(local: &Local<'_>, host: &str) -> Result<()> {
    let is_bound = !local.args.dry_run && !local.settings.is_on("quorumListenOnAllIPs");
    let is_elsewhere = |error: std::io::Error| error.kind() == ErrorKind::AddrNotAvailable;
    match is_bound && UdpSocket::bind((host, 0)).is_err_and(is_elsewhere) {
        true => Err(Failure::new(
            exit::FAILED,
            format!("{host} is no address of this host; correct --host, or run this there"),
        )),
        false => Ok(()),
    }
}

/// Fails with the `refusal` of a reconfig, unless the socket can do without one.
fn check_socket(local: &Local<'_>, seen: &[Seen], refusal: Failure) -> Result<()> {
    let older = seen.iter().find(|seen| seen.status.mode().is_some() && seen.info.is_none());
    let remedy = match (older, &local.socket) {
        _ if refusal.code.is_none() => return Err(refusal),
        (Some(Seen { id, .. }), _) => format!("upgrade server {id} to this version of zk-agent"),
        (None, None) => format!("set agent.adminSocket in {}", local.args.conf.display()),
        (None, Some(_)) => return Ok(()),
    };
    Err(Failure { what: format!("{refusal}; or {remedy}"), ..refusal })
}

/// A former member keeps its data, which the leader checks. Other znodes need `--set-aside`.
fn data(args: &Join, local: &Local<'_>, list: &Ensemble, id: i64) -> Result<Data> {
    let stored = local.own_data(args.set_aside)?;
    let is_related = local.list.as_ref().is_some_and(|own| overlap(own, local.id, list));
    let is_same = is_related && local.id == Some(id);
    let was_member = stored.zxid.epoch() > 0;
    let (serves, is_standalone) =
        local.running().map_or((false, false), |it| (it.is_member && it.serves, !it.is_member));
    let what = match args.set_aside {
        _ if serves && is_same => return Ok(Data::Keep),
        _ if serves && !is_related => {
            "this host serves in another ensemble; remove it there, and run zkctl cluster reset"
                .to_owned()
        }
        true => return Ok(Data::SetAside),
        false if is_same && was_member && !is_standalone => return Ok(Data::Keep),
        false if stored.znodes > 0 && was_member && !is_standalone => format!(
            "this host has {} znodes from an ensemble; if that is this one, add --set-aside to get \
             its data again. Otherwise save them first, with zk-agent backup",
            stored.znodes
        ),
        false if stored.znodes > 0 => format!(
            "this host has {} znodes of its own; save them with zkctl export, and add --set-aside",
            stored.znodes
        ),
        false if was_member || local.id.is_some_and(|own| own != id) => return Ok(Data::SetAside),
        false => return Ok(Data::Keep),
    };
    Err(Failure::new(exit::NO, what))
}

fn settings(local: &Local<'_>, wanted: &Ensemble, place: &Place, data: Data) -> Change {
    let mut own = wanted.clone();
    own.servers.insert(place.id, place.server.clone());
    let mut change = Change::member(local, &own, place.id, data);
    // A list that is in force may come to stand in the file, so the port needs a key of its own.
    if let (None, Some(client)) = (&wanted.servers[&place.id].client, &place.server.client) {
        change.settings.set("clientPort", &client.port.to_string());
        change.settings.set("clientPortAddress", &client.host);
    }
    if own.voters().count() == 1 {
        change.settings.set("standaloneEnabled", "false");
    }
    change
}

/// Runs `cluster admit` on a member.
fn be_admitted(args: &Join, list: &Ensemble, seen: &[Seen], place: &Place) -> Result<()> {
    let first = serving(seen).into_iter().chain(list.voters()).next().expect("a list has a voter");
    let mut words = vec![place.server.addresses[0].host.clone(), format!("--id={}", place.id)];
    words.extend(args.ports.words());
    let script: Vec<String> = words.iter().map(|word| sh_quoted(word)).collect();
    let remote =
        Remote::new(&list.servers[&first].addresses[0].host, args.ssh.as_deref(), args.sudo)?;
    let ran = remote.run(&format!("zkctl cluster admit {}", script.join(" ")), b"");
    ran.map(|_| ()).map_err(|failure| {
        let what = format!(
            "the members accept only hosts of their list, and adding this one failed ({failure}). \
             Run this on a member, then repeat: zkctl cluster admit {}",
            words.join(" ")
        );
        Failure::new(exit::NO_AUTH, what)
    })
}

fn enter_as_client(ctx: &mut Context<'_>, place: &Place) -> Result<()> {
    let (line, mut done) = (format!("{}={}", place.id, place.server), Ok(()));
    // The new quorum may need this server, which has only just started.
    host::wait_for(patience(ctx), || {
        done = reconfig(ctx, Some(&line), place.dead, -1).map(|_| ());
        let code = done.as_ref().err().and_then(|failure| failure.code);
        !matches!(code, Some(Code::NEW_CONFIG_NO_QUORUM | Code::RECONFIG_IN_PROGRESS))
    });
    done
}

fn enter_by_socket(ctx: &mut Context<'_>, local: &Local<'_>, place: &Place) -> Result<()> {
    // The change may bring an election, during which the session could not be closed.
    ctx.close()?;
    local.must_serve(ctx)?;
    let socket = local.socket.as_ref().expect("check_socket has found one");
    let report = socket.report()?.ok_or_else(|| standalone(ctx))?;
    let list = report.list.ok_or_else(|| standalone(ctx))?;
    let (wanted, mut others) = (place.within(&list), report.synced.unwrap_or_default());
    others.remove(&place.id);
    let observes = list.servers.get(&place.id).is_some_and(|own| own.observer);
    // An observer counts for the new quorum only after an edit of its file has made it a voter.
    if observes && !place.server.observer && !wanted.is_quorum(&others) {
        for (observer, list) in [(true, &list), (false, &wanted)] {
            let step = Place { server: Server { observer, ..place.server.clone() }, ..*place };
            let local = Local::read(ctx, local.args)?;
            settings(&local, list, &step, Data::Keep).apply(ctx, &local)?;
            local.must_serve(ctx)?;
        }
    }
    socket.set_members(&wanted, patience(ctx)).map(|_| ())
}

#[cfg(test)]
mod tests {
    use zk_wire::status::MemberStatus;

    use super::*;
    use crate::ensemble::survey::Status;
    use crate::session::four_letter::Answer;

    #[test]
    fn a_member_knows_better_than_the_list_whether_it_has_a_plain_port() {
        for (listed, port, is_plain) in [
            ("", "open", true),
            (";3", "none", false),
            ("", "loopback", false),
            (";3", "loopback", true),
        ] {
            let list =
                zoo_cfg::parse_members(&format!("server.1=h:1:2{listed}\n")).unwrap().unwrap();
            let said = "Id: 1\nMode: leader\nZxid: 0x1\nEpoch: 1\nZnodes: 0\nHighest id: 1\n";
            let answer = format!("{said}Plain port: {port}\n");
            let status = Status::of(&Answer::Text(answer.clone()));
            let seen = [Seen { id: 1, address: None, status, info: MemberStatus::parse(&answer) }];
            assert_eq!(has_plain_port(&list, &seen), is_plain, "{listed} {port}");
        }
    }
}
