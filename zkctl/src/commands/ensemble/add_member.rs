//! Implements `ensemble add-member`, which sets up a host like the leader and lets it join.
//!
//! The host is admitted only after it has all of its files. A repeated job therefore skips the
//! setup of a host that is both in the membership and configured as a member.

use std::collections::BTreeMap;

use zk_config::hosts::is_wildcard;
use zk_config::keys::is_membership_key;
use zk_config::names::{
    CLIENT_PORT, CLIENT_PORT_ADDRESS, DYNAMIC_CONFIG_FILE, SASL_USERS, SECURE_CLIENT_PORT,
    STANDALONE_ENABLED,
};
use zk_status::diagnosis::compare_users;
use zk_wire::properties::PropertiesDocument;
use zkclient::Sasl;

use super::application_record::{self, ApplicationRecord};
use super::args::AddMemberArgs;
use super::credentials::host_subject;
use super::issued_record::IssuedRecord;
use super::job::EnsembleJob;
use super::members::{self, ENVIRONMENT_FILE, ListedMember, ManagedMember, command_line, zkctl};
use super::stores::{self, CRL_FILE, KEY_STORE, TRUST_STORE};
use super::{checks, new_host, revocation, saved_applications, saved_context, users};
use crate::base::failure::{Result, refuse};
use crate::base::host;
use crate::base::quoting::sh_quoted;
use crate::commands::cluster::is_loopback;
use crate::commands::tls::authority::{self, CertificateAuthority};
use crate::ensemble::client_addresses::join_host_port;
use crate::ensemble::remote::RemoteHost;
use crate::ensemble::remote_config::RemoteConfig;

/// The endings of the keys whose files are the same on all members.
const SHARED_FILES: [&str; 5] =
    [TRUST_STORE, CRL_FILE, SASL_USERS, "passwordPath", "java.security.auth.login.config"];
const MANUAL_REMEDY: &str = "prepare the host yourself, and run zkctl cluster join there";

/// The endings of the keys whose values are addresses to listen on.
const ADDRESS_KEY_ENDINGS: [&str; 3] = ["PortAddress", ".serverAddress", ".httpHost"];

/// Adds the host, and writes the new membership to every member's configuration file.
pub fn add(job: &mut EnsembleJob<'_>, args: &AddMemberArgs) -> Result<()> {
    let name = &args.host;
    let mut listed = members::list(job)?;
    let own_entry = listed.iter().find(|member| member.is_on(name)).cloned();
    if let Some(id) = args.replace {
        check_replaceable(&listed, id, own_entry.as_ref())?;
    }
    if args.observer && own_entry.as_ref().is_some_and(|member| member.is_voter) {
        job.confirm(&format!("{name} is a voter, and would become an observer"))?;
    }
    // A replacement takes over the failed member's role.
    let is_observer = args.observer
        || listed.iter().any(|member| Some(member.id) == args.replace && !member.is_voter);
    let replaced =
        listed.iter().filter(|member| Some(member.id) == args.replace && !member.is_on(name));
    let replaced: Vec<_> = replaced.map(|member| member.host.clone()).collect();
    listed.retain(|member| !member.is_on(name) && Some(member.id) != args.replace);
    let others = members::reach(job, listed)?;
    let serving = others.iter().filter(|member| member.listed.is_serving);
    let Some(model) = serving.clone().max_by_key(|member| member.listed.is_leader) else {
        return refuse("no other member is serving; see zkctl cluster status");
    };
    let mut conf = members::read_host(job, name)?;
    new_host::check_not_zookeeper(&conf)?;
    checks::check_membership_change(others.iter().map(|member| &member.conf).chain([&conf]))?;
    if own_entry.is_none() || !new_host::has_membership(&conf.document) {
        set_up(job, args, is_observer, model, &others, &mut conf)?;
    }

    let ports = port_options(model);
    job.step(model.name(), &format!("admit {name}"), |_| {
        model.remote().execute(&format!("{} {ports}", zkctl(&["cluster", "admit", name])))
    })?;
    job.step(name, "join the ensemble, and start the timers", |job| {
        // A leader may refuse sessions.
        let contact =
            serving.max_by_key(|member| (!member.listed.is_leader, member.listed.is_voter));
        join(job, args, model, contact.unwrap_or(model), &conf.remote)?;
        members::wait_until_synced(job, &conf.remote)?;
        copy_standalone_setting(model, &conf)?;
        new_host::enable_units(&conf.remote)
    })?;
    let (serving, stopped): (Vec<_>, Vec<_>) =
        others.iter().partition(|member| member.listed.is_serving);
    for remote in serving.into_iter().map(ManagedMember::remote).chain([&conf.remote]) {
        members::save_membership(job, remote)?;
    }
    let uses_tls = job.ctx.target.tls().is_some();
    let address = join_host_port(name, model.client_port(uses_tls));
    saved_context::follow_membership(job, Some(&address), &replaced, &address)?;
    let mut hosts: Vec<&str> = others.iter().map(ManagedMember::name).collect();
    let own_id = own_entry.as_ref().map_or(i64::MAX, |member| member.id);
    hosts.insert(others.iter().filter(|member| member.listed.id < own_id).count(), name);
    saved_applications::follow_membership(job, &args.issuer.dir, &hosts, &others)?;
    checks::confirm_in_sync(job, &others)?;
    checks::confirm_new_members(job, &[&conf.remote])?;
    for member in stopped {
        job.report(member.name(), "not serving; once it is back, run this job again to update it")?;
    }
    job.finish(&format!("{name} is serving. Add it to the clients' connection strings."))
}

fn check_replaceable(
    listed: &[ListedMember],
    id: i64,
    own_entry: Option<&ListedMember>,
) -> Result<()> {
    match listed.iter().find(|member| member.id == id) {
        Some(member) if member.is_serving && own_entry.is_none_or(|own| own.id != id) => {
            refuse(format!("server {id} is still serving; stop it, or omit --replace"))
        }
        None if own_entry.is_none() => {
            refuse(format!("there is no server {id}; see zkctl members"))
        }
        _ => Ok(()),
    }
}

/// Checks that the host and the serving members can reach each other. Returns whether the host maps
/// its own name to a loopback address, unlike the members.
fn check_network(
    remote: &RemoteHost,
    is_observer: bool,
    model: &ManagedMember,
    others: &[ManagedMember],
) -> Result<bool> {
    let name = remote.name.as_str();
    let ports = &model.listed.peer_ports;
    let own_address = checks::resolve_names(remote, &[name])?[0];
    let mut has_loopback_name = false;
    for member in others.iter().filter(|member| member.listed.is_serving) {
        // Observers do not connect to each other.
        if is_observer && !member.listed.is_voter {
            continue;
        }
        let address = checks::resolve_names(member.remote(), &[name])?[0];
        has_loopback_name |= own_address.is_loopback() && !address.is_loopback();
        checks::resolve_names(remote, &[member.name()])?;
        // An observer makes its own connections to the voters.
        if member.listed.is_voter {
            checks::check_routes(remote, &[member.name()], &member.listed.peer_ports)?;
        }
        if !is_observer {
            checks::check_routes(member.remote(), &[name], ports)?;
        }
    }
    Ok(has_loopback_name)
}

/// Gives the host its own certificate, and the settings and shared files of `model`.
fn set_up(
    job: &mut EnsembleJob<'_>,
    args: &AddMemberArgs,
    is_observer: bool,
    model: &ManagedMember,
    others: &[ManagedMember],
    conf: &mut RemoteConfig,
) -> Result<()> {
    let key_store = conf.sibling_path(&format!("{}.pem", args.host));
    let has_loopback_name = check_network(&conf.remote, is_observer, model, others)?;
    let settings_like = |model: &ManagedMember| -> Result<PropertiesDocument> {
        let mut settings = adapted_settings(model, &args.host, &key_store);
        if has_loopback_name {
            listen_on_all_addresses(&mut settings, &args.host, is_observer)?;
        }
        Ok(settings)
    };
    let next = settings_like(model)?;
    new_host::check(conf, &next)?;
    if application_record::has_private_subtrees(&model.conf)? {
        application_record::check_support(conf, "upgrade its packages")?;
    }
    new_host::check_ports(conf, &next, model.listed.peer_ports)?;
    shared_files(model)?;
    confirm_users(job, &args.host, model, others)?;

    let has_key_store = !stores::paths(&model.conf, KEY_STORE).is_empty();
    let record = has_key_store.then(|| issue_certificate(job, args, model, others)).transpose()?;
    let applications = ApplicationRecord::merged(others)?;
    let description = format!("install the users and settings of {}", model.name());
    job.step(&args.host, &description, |job| {
        // Merging the revocation lists may have changed the files and the settings.
        let model = ManagedMember::read(job, model.listed.clone())?;
        for (path, bytes) in shared_files(&model)? {
            conf.remote.install(&path, &bytes)?;
        }
        if let Some(record) = record {
            let own = host::read(&args.issuer.dir.join(format!("{}.pem", args.host)))?;
            conf.remote.install(&key_store, own.as_bytes())?;
            record.install(conf)?;
        }
        if applications.exists() {
            application_record::install(conf, &applications.paths)?;
        }
        new_host::configure(conf, &settings_like(&model)?)
    })
}

/// Asks before `host` gets a user or a password that may be outdated on `model`.
fn confirm_users(
    job: &EnsembleJob<'_>,
    host: &str,
    model: &ManagedMember,
    others: &[ManagedMember],
) -> Result<()> {
    let users = others.iter().map(users::password_checksums).collect::<Result<Vec<_>>>()?;
    let differences =
        compare_users(&Vec::from_iter(others.iter().map(ManagedMember::name).zip(&users)));
    if differences.is_empty() {
        return Ok(());
    }
    let descriptions = Vec::from_iter(differences.iter().map(ToString::to_string));
    let problem = format!("the members' users differ ({})", descriptions.join("; "));
    job.confirm(&format!("{problem}, and {host} would get those of {}", model.name()))
}

/// Lets the members reach a host that maps its own name to a loopback address.
fn listen_on_all_addresses(
    settings: &mut PropertiesDocument,
    host: &str,
    is_observer: bool,
) -> Result<()> {
    // Without TLS, listening on every network would let more hosts act as members.
    let requires_tls = settings.is_on("sslQuorum") && !settings.is_on("portUnification");
    if requires_tls && settings.value(new_host::LISTEN_ON_ALL).is_none() {
        settings.set(new_host::LISTEN_ON_ALL, "true");
    }
    // An observer makes its own connections to the voters.
    if is_observer || settings.is_on(new_host::LISTEN_ON_ALL) {
        return Ok(());
    }
    refuse(format!(
        "{host} maps its own name to a loopback address, where the members cannot reach it; \
         correct its /etc/hosts"
    ))
}

/// Issues the host's certificate, and brings the members' records and revocation lists up to date.
fn issue_certificate(
    job: &mut EnsembleJob<'_>,
    args: &AddMemberArgs,
    model: &ManagedMember,
    others: &[ManagedMember],
) -> Result<IssuedRecord> {
    let dir = &args.issuer.dir;
    let authority = CertificateAuthority::open(dir)?;
    let key_store_count = stores::paths(&model.conf, KEY_STORE).len();
    if stores::certificates(model, &[authority.info()])?.len() < key_store_count {
        let name = model.name();
        return refuse(format!("{name} has a certificate from another CA; {MANUAL_REMEDY}"));
    }
    let mut subject = host_subject(dir, &args.host)?;
    if let Ok(previous) = authority::read(&authority.file_of(&subject.name)) {
        for alias in previous.dns_names {
            if !subject.hosts.contains(&alias) {
                subject.hosts.push(alias);
            }
        }
    }
    let mut record = IssuedRecord::merged(dir, others)?;

    revocation::merge_lists(job, &authority, others)?;
    job.step(dir.display(), &format!("issue a certificate for {}", args.host), |_| {
        let days = record.days(&authority, &subject.name, args.issuer.days);
        // A replacement must not get the key that is still on the failed host's disk.
        authority.issue(&subject, days, true).map(drop)
    })?;
    record.publish(job, dir, others)?;
    Ok(record)
}

fn shared_files(model: &ManagedMember) -> Result<BTreeMap<String, Vec<u8>>> {
    stores::check_separate(model)?;
    if model.remote().has_file("/run/credentials/zk-agent.service")? {
        return refuse(format!("{} uses systemd credentials; {MANUAL_REMEDY}", model.name()));
    }
    let mut paths: Vec<_> =
        SHARED_FILES.iter().flat_map(|ending| stores::paths(&model.conf, ending)).collect();
    if model.remote().has_file(ENVIRONMENT_FILE)? {
        paths.push(ENVIRONMENT_FILE.to_owned());
    }
    let mut files = BTreeMap::new();
    for path in paths {
        let bytes = model.remote().run(&command_line(&["cat", "--", &path]), b"")?;
        if zk_config::text::decode_unchecked(&bytes).0.contains("Krb5LoginModule") {
            return refuse(format!(
                "with Kerberos, each host needs its own keytab; {MANUAL_REMEDY}"
            ));
        }
        files.insert(path, bytes);
    }
    Ok(files)
}

/// Returns whether a listening address is valid on only one host.
fn is_host_specific(address: &str) -> bool {
    !is_wildcard(address) && !is_loopback(address)
}

/// Returns the settings of `model` without its membership, and with the new host's own values.
fn adapted_settings(model: &ManagedMember, host: &str, key_store: &str) -> PropertiesDocument {
    let mut settings = model.conf.document.clone();
    settings.remove(|key| {
        is_membership_key(key)
            || [DYNAMIC_CONFIG_FILE, STANDALONE_ENABLED, "peerType"].contains(&key)
    });
    // The client ports may have been defined only in the `server.N` line.
    if let Some(plain) = &model.endpoints.plain {
        settings.set(CLIENT_PORT, &plain.port.to_string());
        settings.set(CLIENT_PORT_ADDRESS, &plain.host);
    }
    if let Some(secure) = &model.endpoints.secure {
        settings.set(SECURE_CLIENT_PORT, &secure.port.to_string());
    }
    let mut adapted = settings.clone();
    for (key, _) in settings.entries() {
        let Some(value) = settings.value(key) else { continue };
        let is_address = ADDRESS_KEY_ENDINGS.iter().any(|ending| key.ends_with(ending));
        if key.ends_with(KEY_STORE) {
            adapted.set(key, key_store);
        } else if is_address && is_host_specific(value) {
            adapted.set(key, host);
        }
    }
    adapted
}

/// Copies `standaloneEnabled`, which may be false only after the host has its `server.N` lines.
fn copy_standalone_setting(model: &ManagedMember, conf: &RemoteConfig) -> Result<()> {
    let Some(value) = model.conf.document.value(STANDALONE_ENABLED) else { return Ok(()) };
    let mut conf = conf.read_again()?;
    if conf.document.value(STANDALONE_ENABLED).is_some() {
        return Ok(());
    }
    let mut next = conf.document.clone();
    next.set(STANDALONE_ENABLED, value);
    conf.write(&next)
}

/// Returns the quoted options that give a new member the same ports as `model`.
fn port_options(model: &ManagedMember) -> String {
    let [quorum_port, election_port] = model.listed.peer_ports;
    let mut options = format!("--ports {quorum_port}:{election_port}");
    if let Some(plain) = &model.endpoints.plain {
        options += &format!(" --client-port={}", plain.port);
        if is_host_specific(&plain.host) {
            options += " --listen=host";
        }
    }
    options
}

/// Runs `cluster join` or `cluster replace` on the new host, with the job's SASL login if any.
/// The host gets the ports of `model`, and connects to `contact`.
fn join(
    job: &EnsembleJob<'_>,
    args: &AddMemberArgs,
    model: &ManagedMember,
    contact: &ManagedMember,
    remote: &RemoteHost,
) -> Result<()> {
    // Without a port, the command finds the TLS port and certificate in the host's configuration.
    let server = match &contact.endpoints.plain {
        Some(plain) if !is_loopback(&plain.host) => contact.client_address(false),
        _ if contact.name().contains(':') => format!("[{}]", contact.name()),
        _ => contact.name().to_owned(),
    };
    let action = args.replace.map_or_else(|| "join".to_owned(), |id| format!("replace {id}"));
    let mut script = format!(
        "zkctl -s {} --timeout={} cluster {action} --host={} {}",
        sh_quoted(&server),
        job.args.wait,
        sh_quoted(&args.host),
        port_options(model)
    );
    if args.observer {
        script += " --observer";
    }
    let Some(Sasl::Digest { user, password }) = &job.ctx.target.sasl else {
        return remote.execute(&script);
    };
    script += &format!(" --user={} --password-file=/dev/stdin", sh_quoted(user));
    // sshd may provide standard input as a socket, which cannot be opened by name.
    remote.run(&format!("cat | {script}"), password.as_bytes()).map(drop)
}
