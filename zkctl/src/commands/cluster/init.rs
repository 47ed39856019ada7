//! cluster init: makes this host's server a member of a new or a recovered ensemble.
//!
//! One host may bring znodes: the first on which the command runs with some.

use std::time::Duration;

use zk_wire::ensemble::{Ensemble, hosts_checksum};
use zk_wire::status::MemberStatus;

use super::alike::check_against;
use super::args::Init;
use super::change::{Change, Data, RECONFIG, tell};
use super::local::{Local, Stored};
use super::others::{self, EPOCH_LEAP, Other, is_just_recovered};
use crate::base::failure::{Failure, Result, exit};
use crate::base::zoo_cfg;
use crate::commands::safe_to_stop;
use crate::output::printer::date;
use crate::session::context::Context;

/// How long the last host waits for the first election, to report its result.
const ELECTION: Duration = Duration::from_secs(10);

/// cluster init
pub fn init(ctx: &mut Context<'_>, args: &Init) -> Result<()> {
    let local = Local::read(ctx, &args.local)?;
    let (list, id) = args.ports.list(&args.hosts, args.id, local.is_plain())?;
    // The others come first: data that this server fetches meanwhile must not look old.
    let others = others::running(ctx, &local, &list, Some(id), true)?;
    compare_lists(ctx, &list, &others)?;
    if !local.serves_as_member() {
        check_against(&local, &others)?.iter().for_each(|warning| tell(ctx, warning));
    }
    let stored = local.own_data(args.set_aside)?;
    let data = match &local.list {
        Some(old) => of_member(args, &local, (old, &list, id), &stored, &others)?,
        None => Data::Keep,
    };
    // Data of epoch 0 has never been in an ensemble, whatever the settings are.
    let is_own = local.list.is_none() || (stored.zxid.epoch() == 0 && !local.serves_as_member());
    let data = match data {
        Data::Keep if is_own => of_standalone(args, id, &stored, &others)?,
        data => data,
    };
    let is_listed = local.list.as_ref().is_some_and(|old| old.same_members(&list));
    let mut change = Change::member(&local, &list, id, data);
    if is_listed && change.data == Data::Keep {
        change.settings = local.settings.clone();
    }
    if args.reconfig && !change.settings.is_on(RECONFIG) {
        change.settings.set(RECONFIG, "true");
    }
    change.check(&local)?;
    if change.data == Data::Keep
        && !args.local.dry_run
        && local.running().is_some_and(|it| it.is_member)
    {
        // A restart could cost the quorum.
        if change.settings == local.settings {
            if !holds_recovery(&stored, &others) {
                local.wait(Duration::ZERO)?;
            }
            let text = format!(
                "server {id} runs and has this list already; nothing was changed. Other edits of \
                 its settings need a reload or a restart"
            );
            tell(ctx, &text);
            return Ok(());
        }
        check_restart(ctx, &local, &list)?;
    }
    let Some(local) = change.apply(ctx, &local)? else { return Ok(()) };
    let brought = match is_own && change.data == Data::Keep && stored.znodes > 0 {
        true => format!(" with its {} znodes", stored.znodes),
        false => String::new(),
    };
    let is_last = !others.is_empty() && others.len() + 1 == list.servers.len();
    let text = match is_last && !holds_recovery(&stored, &others) && local.wait(ELECTION)? {
        true => " and serves; see zkctl cluster status",
        false => "; start the others, then run: zkctl wait --quorum",
    };
    tell(ctx, &format!("server {id} is started{brought}{text}"));
    Ok(())
}

/// Warns of hosts that run with another list. Fails if one of them was just recovered: it would take this
/// host for the member that has the same id there. Fails too if one serves recovered data alone: the
/// others would be a quorum without it.
fn compare_lists(ctx: &Context<'_>, list: &Ensemble, others: &[Other]) -> Result<()> {
    let refuse = |what: String| Err(Failure::new(exit::NO, what));
    if let Some(Other { host, .. }) = others.iter().find(|other| other.serves_alone()) {
        return refuse(format!(
            "{host} serves alone, with data from a recovery or an ensemble; run this command there \
             first, or give up that data with zkctl cluster reset"
        ));
    }
    let own = hosts_checksum(list.servers.iter().map(|(id, it)| (*id, &*it.addresses[0].host)));
    let differs =
        |it: &&MemberStatus| !it.is_standalone() && it.hosts.is_some_and(|sum| sum != own);
    let newest = others.iter().filter_map(Other::found).map(|info| info.last_txn).max();
    for other @ Other { host, serves, .. } in others {
        let Some(&MemberStatus { last_txn, .. }) = other.found().filter(differs) else { continue };
        if is_just_recovered(last_txn) && !serves && Some(last_txn) == newest {
            return refuse(format!(
                "{host} was recovered with other hosts; name the same ones here, or repeat zkctl \
                 cluster recover there with these"
            ));
        }
        let remedy = match serves {
            true => "to add this host to its ensemble, use zkctl cluster join",
            false => "give all the same hosts, in one order",
        };
        tell(ctx, &format!("{host} runs with another list; {remedy}"));
    }
    Ok(())
}

fn check_restart(ctx: &Context<'_>, local: &Local<'_>, list: &Ensemble) -> Result<()> {
    let Some(report) = local.report().filter(|report| report.serves) else { return Ok(()) };
    let verdict = safe_to_stop::by_report(&local.survey(ctx, list)?, &report, report.id);
    // Two voters can never spare one.
    match verdict.safe || report.list.is_some_and(|list| list.voters().count() < 3) {
        true => Ok(()),
        false => {
            Err(Failure::new(exit::NO, format!("it is not safe to restart: {}", verdict.reason())))
        }
    }
}

/// What happens to data that this host has from its time as a standalone server.
fn of_standalone(args: &Init, id: i64, stored: &Stored, others: &[Other]) -> Result<Data> {
    if args.set_aside {
        return Ok(Data::SetAside);
    }
    let rival = |other: &Other| match &other.info {
        Some(info) if info.znodes > 0 => Some(format!("has {} too", info.znodes)),
        _ if other.serves => Some("serves in an ensemble already".to_owned()),
        Some(info) if info.zxid.epoch() > 0 => Some("has the data of an ensemble".to_owned()),
        None if id != 1 => Some("runs and does not report whether it has some".to_owned()),
        _ => None,
    };
    let found = others.iter().find_map(|other| Some((other, rival(other)?)));
    let Some((other, why)) = found.filter(|_| stored.znodes > 0) else { return Ok(Data::Keep) };
    // Nobody is advised to empty a member of an ensemble, or a recovered server.
    let is_new = !other.serves && other.info.as_ref().is_some_and(|info| info.zxid.epoch() == 0);
    let what = format!(
        "this host has {} znodes, and {} {why}; only one host can bring data. Save these with \
         zkctl export and add --set-aside{}",
        stored.znodes,
        other.host,
        if is_new { ", or run zkctl cluster reset there" } else { "" }
    );
    Err(Failure::new(exit::NO, what))
}

/// What happens to the data of a host whose settings have members already.
fn of_member(
    args: &Init,
    local: &Local<'_>,
    (old, new, id): (&Ensemble, &Ensemble, i64),
    stored: &Stored,
    others: &[Other],
) -> Result<Data> {
    let info = others.iter().filter_map(|other| other.info.as_ref());
    let lead = info.map(|info| info.zxid.epoch() - stored.zxid.epoch()).max().unwrap_or(0);
    // This host may have seen some elections that the recovered one has not.
    let is_recovered = lead > EPOCH_LEAP / 2;
    let serves = local.serves_as_member();
    let is_dynamic = local.settings.value(zoo_cfg::DYNAMIC).is_some();
    let fits = old.same_members(new)
        || (!is_dynamic && old.servers.iter().all(|(id, it)| new.servers.get(id) == Some(it)));
    // Settings that were copied from a member come without data and `myid`.
    let is_copy = zoo_cfg::my_id(&local.data).is_none() && stored.zxid.epoch() == 0 && !serves;
    let has_own_znodes = stored.zxid.epoch() == 0 && stored.znodes > 0;
    let is_refused = || {
        !holds_recovery(stored, others) && local.running().is_some_and(|it| it.trouble.is_some())
    };
    let state = if serves { "it serves in a quorum; " } else { "" };
    let newest = format!("{state}newest write: {}", date(stored.time_ms));
    let successor = successor(stored, serves, others).filter(|_| !is_recovered);
    if let Some(Other { host, .. }) = successor.filter(|_| !args.set_aside) {
        let what = format!(
            "{host} has the data of another ensemble, and this host's may be newer ({newest}); to give \
             that up, add --set-aside and restart the clients. After a recovery there you can instead \
             repeat it with --epoch {}",
            stored.epoch + EPOCH_LEAP
        );
        return Err(Failure::new(exit::EXISTS, what));
    }
    let why = match args.set_aside {
        _ if is_copy || (fits && has_own_znodes) => return Ok(Data::Keep),
        true if is_recovered || successor.is_some() || !serves && (!fits || is_refused()) => {
            return Ok(Data::SetAside);
        }
        false
            if is_recovered
                && !serves
                && !has_own_znodes
                && others::overlap(old, local.id, new) =>
        {
            return Ok(Data::SetAside);
        }
        false if is_recovered => &format!(
            "has the members of an ensemble other than the recovered one, and its data may be \
                 newer ({newest}); to give that up, add --set-aside"
        ),
        _ if fits => return Ok(Data::Keep),
        // The server still waits for its first election, so a mistyped list can be corrected.
        _ if stored.epoch == 0 && local.running().is_some_and(|it| it.is_member && !it.serves) => {
            let keeps = has_own_znodes || local.id == Some(id);
            return Ok(if keeps { Data::Keep } else { Data::SetAside });
        }
        _ if !serves => {
            "has members already; if they will never have a quorum, zkctl cluster recover with these \
             hosts keeps this one's data, and cluster reset gives it up"
        }
        _ => {
            "has members already; change them with cluster join and remove, or start over with \
             cluster reset"
        }
    };
    Err(Failure::new(exit::EXISTS, format!("{} {why}", local.args.conf.display())))
}

/// Whether this host was just recovered while old members still run. Its server then reports that they
/// refuse it, but its data is the one to keep.
fn holds_recovery(stored: &Stored, others: &[Other]) -> bool {
    let epochs =
        others.iter().filter_map(|other| other.info.as_ref()).map(|info| info.zxid.epoch());
    let is_older = |epoch: i64| epoch > 0 && epoch < stored.zxid.epoch() - EPOCH_LEAP / 2;
    is_just_recovered(stored.zxid) && epochs.max().is_some_and(is_older)
}

/// The host whose ensemble this host's data does not belong to, if that ensemble was just recovered, or
/// serves while this host does not. Its epoch may be lower: a recovery cannot ask stopped members for theirs.
fn successor<'a>(stored: &Stored, serves: bool, others: &'a [Other]) -> Option<&'a Other> {
    let own = stored.ensemble.as_ref().filter(|_| serves || !is_just_recovered(stored.zxid))?;
    others.iter().find(|other| {
        other.info.as_ref().is_some_and(|info| {
            let is_foreign = info.ensemble.as_ref().is_some_and(|id| id != own);
            is_foreign && (is_just_recovered(info.last_txn) || (other.serves && !serves))
        })
    })
}
