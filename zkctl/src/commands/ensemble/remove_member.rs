//! Implements `ensemble remove-member`, which also works if the removed host is dead.
//!
//! A repeated job finds the host outside the membership. It then touches that host only if the
//! host's files show that it has belonged to this ensemble, so that a mistyped name does no harm.

use super::args::RemoveHostArgs;
use super::certificates::check_no_rotation;
use super::issued_record::IssuedRecord;
use super::job::EnsembleJob;
use super::members::{self, AvailableMembers, ListedMember, ManagedMember, zkctl};
use super::revocation::Revocation;
use super::stores::{self, KEY_STORE};
use super::{checks, new_host, saved_applications, saved_context};
use crate::base::ansible_role;
use crate::base::failure::{Result, refuse};
use crate::commands::tls::authority::{self, CertificateAuthority};
use crate::ensemble::remote_config::RemoteConfig;

/// Removes the host from the membership and from every file, and takes away its access.
pub fn remove(job: &mut EnsembleJob<'_>, args: &RemoveHostArgs) -> Result<()> {
    let name = &args.host;
    let (removed, remaining): (Vec<_>, Vec<_>) =
        members::list(job)?.into_iter().partition(|member| member.is_on(name));
    if !removed.is_empty() {
        check_quorum(job, name, &removed[0], &remaining)?;
    }
    let available = AvailableMembers::reach(job, remaining.clone())?;
    available.warn_of_missed();
    check_role(&available.members, &removed, &remaining)?;
    let (serving, stopped): (Vec<_>, Vec<_>) =
        available.members.iter().partition(|member| member.listed.is_serving);
    let Some(model) = serving.iter().max_by_key(|member| member.listed.is_leader) else {
        return refuse("no other member is serving; see zkctl ensemble status");
    };
    let conf = members::read_host(job, name);
    if removed.is_empty()
        && let Ok(conf) = &conf
    {
        if let Some(ListedMember { id, host, .. }) = members::find_by_id(conf, &remaining)? {
            return refuse(format!(
                "{name} is server {id}, which the membership calls {host}; to remove it, run zkctl \
                 ensemble remove-member {host}"
            ));
        }
        let configured = members::configured_on(job, name)?;
        if !configured.iter().any(|other| remaining.iter().any(|member| member.is_on(&other.host)))
        {
            return refuse(format!("{name} is not a member; see zkctl ensemble status"));
        }
    } else if removed.is_empty() {
        checks::warn(name, "this host is not a member, so the job only removes its traces");
    }
    let authority = open_authority(args, model);
    let revocation = match &authority {
        Ok(Some(authority)) => {
            let subject = certificate_name(authority, &available.members, name, conf.as_ref().ok());
            if let Ok(host) = &subject
                && removed.is_empty()
                && conf.is_err()
                && remaining.iter().any(|member| member.is_on(host))
            {
                return refuse(format!(
                    "{name} has the certificate of the member {host}; to remove that member, run \
                     zkctl ensemble remove-member {host}"
                ));
            }
            subject
                .and_then(|name| Revocation::prepare(authority, &available, &[name], false))
                .map(Some)
        }
        Ok(None) => Ok(None),
        Err(failure) => Err(failure.clone()),
    };

    if matches!(revocation, Ok(Some(_))) {
        stores::confirm_crl_settings(job, &available.members)?;
    }

    for member in &removed {
        let id = member.id.to_string();
        job.step(model.name(), &format!("remove server {id} from the membership"), |_| {
            model.remote().execute(&zkctl(&["cluster", "remove", &id]))
        })?;
    }
    for member in serving.iter().filter(|member| !ansible_role::manages(&member.conf.document)) {
        members::save_membership(job, member.remote())?;
    }
    for host in stopped.iter().map(|member| member.name()).chain(available.missed_hosts()) {
        job.leave(format!("{host} keeps the old membership in its file until it is serving and you repeat this job"));
    }
    match &conf {
        Ok(conf) => job.step(name, "stop the server and its timers", |_| {
            new_host::disable_units(&conf.remote)
        })?,
        Err(failure) if removed.iter().any(|member| member.is_serving) => job.leave(format!(
            "the server on {name} keeps running until you repeat this job ({failure})"
        )),
        Err(failure) => checks::warn(
            name,
            &format!("if this host comes back, repeat this job to stop its server ({failure})"),
        ),
    }
    let address = model.client_address(job.ctx.target.tls().is_some());
    saved_context::follow_membership(job, None, std::slice::from_ref(name), &address)?;
    let hosts: Vec<&str> = remaining.iter().map(|member| member.host.as_str()).collect();
    saved_applications::follow_membership(job, &args.dir, &hosts, &available.members)?;
    match revocation {
        Ok(Some(revocation)) => revocation.run(job)?,
        Ok(None) => {}
        Err(failure) => job.leave(format!("the certificate of {name} is not revoked ({failure})")),
    }
    checks::confirm_in_sync(job, &available.members)?;
    if removed.is_empty() && conf.is_err() {
        return job.finish(&format!("No member is named {name}, so the membership is unchanged."));
    }
    job.finish(&format!(
        "{name} is no longer a member. Remove it from the clients' connection strings."
    ))
}

/// Fails if the Ansible role would add the host again. Once the playbook has removed the host, this
/// job only takes away its access.
fn check_role(
    members: &[ManagedMember],
    removed: &[ListedMember],
    remaining: &[ListedMember],
) -> Result<()> {
    let listing = members
        .iter()
        .filter(|member| !removed.is_empty() || !member.is_configured_with(remaining.iter()));
    checks::check_membership_change(listing.map(|member| &member.conf))
}

/// Fails if the remaining voters would have no quorum, and asks before they lose their redundancy.
fn check_quorum(
    job: &EnsembleJob<'_>,
    name: &str,
    removed: &ListedMember,
    remaining: &[ListedMember],
) -> Result<()> {
    let voters = remaining.iter().filter(|member| member.is_voter);
    let voter_count = voters.clone().count();
    let serving_count = voters.filter(|member| member.is_serving).count();
    if serving_count * 2 <= voter_count {
        return refuse(format!(
            "without {name}, only {serving_count} of {voter_count} voters would be serving, which \
             is no quorum; see zkctl ensemble status"
        ));
    }
    if voter_count < 3 && removed.is_voter && removed.is_serving {
        job.confirm("with fewer than three voters, any failure interrupts the service")?;
    }
    Ok(())
}

/// Opens the CA of the members' certificates. Returns `None` if zkctl has not issued them.
fn open_authority(
    args: &RemoveHostArgs,
    model: &ManagedMember,
) -> Result<Option<CertificateAuthority>> {
    let key_stores = stores::paths(&model.conf, KEY_STORE);
    for path in &key_stores {
        let own = stores::read_certificates(model.remote(), path)?;
        if own.first().is_some_and(|info| authority::is_zkctl_ca(&info.issuer)) {
            check_no_rotation(&args.dir)?;
            return CertificateAuthority::open(&args.dir).map(Some);
        }
    }
    if !key_stores.is_empty() {
        checks::warn(&args.host, "revoke this host's certificate with your own CA");
    }
    Ok(None)
}

/// Returns the common name of a host's certificate, which differs if the host has been renamed.
fn certificate_name(
    authority: &CertificateAuthority,
    members: &[ManagedMember],
    host: &str,
    conf: Option<&RemoteConfig>,
) -> Result<String> {
    if let Some(conf) = conf {
        for path in stores::paths(conf, KEY_STORE) {
            if let Some(own) = stores::read_certificates(&conf.remote, &path)?.first()
                && authority.has_issued(own)
            {
                return Ok(own.subject.trim_start_matches("CN=").to_owned());
            }
        }
    }
    if let Some(newest) = IssuedRecord::merged(authority.dir(), members)?.newest(host) {
        let is_client = !newest.is_host && newest.not_after_s != 0;
        return if is_client { refuse(format!("{host} is a client")) } else { Ok(host.to_owned()) };
    }
    let mut issued = authority::issued(authority.dir())?;
    issued.retain(|(subject, _)| subject.covers(host));
    Ok(if let [(subject, _)] = &issued[..] { &subject.name } else { host }.to_owned())
}
