//! Collects and checks all servers for `tls enable`, before any of them is changed.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use zk_wire::ensemble::{Ensemble, MemberSpec, is_wildcard};

use super::settings::DesiredTlsSettings;
use crate::base::failure::{CommandFailure, Result, exit, fail, refuse};
use crate::commands::ensemble::rolling_change::ConfiguredServer;
use crate::commands::tls::TlsEnableArgs;
use crate::commands::tls::authority::{self, now_s};
use crate::commands::tls::config_state::{CLIENT_PORT_KEY_STORE, QUORUM_KEY_STORE, has_client_tls};
use crate::ensemble::member_probe::{MemberProber, ObservedMember};
use crate::ensemble::remote_config::RemoteConfig;
use crate::ensemble::servers::{CONFIG_ZNODE, configuration_at, parse_config};
use crate::session::client_session::addresses;
use crate::session::context::CommandContext;
use crate::session::four_letter::{forbidden_message, host};
use crate::session::server_condition::{ServerCondition, query_status};

/// A server on which TLS is being enabled.
pub struct RolloutMember {
    /// The server ID, or 0 for a standalone server.
    pub id: i64,
    /// The client address.
    pub address: String,
    pub conf: RemoteConfig,
    /// The TLS settings to apply.
    pub target: DesiredTlsSettings,
    /// The local certificate and key file, if it still has to be copied to the host.
    pub certificate_to_copy: Option<PathBuf>,
}

impl ConfiguredServer for RolloutMember {
    fn id(&self) -> i64 {
        self.id
    }

    fn conf(&self) -> &RemoteConfig {
        &self.conf
    }
}

/// All servers of the ensemble, or the standalone server.
pub struct RolloutMembers {
    /// The membership, or `None` for a standalone server.
    pub ensemble: Option<Ensemble>,
    /// The servers in ID order.
    pub servers: Vec<RolloutMember>,
}

/// Returns the name of the certificate in `dir` that covers every name in `hosts`.
fn find_certificate(dir: &Path, hosts: &[&str], all_hosts: &[&str]) -> Result<String> {
    let init_command = format!("zkctl tls init {} --dir {}", all_hosts.join(" "), dir.display());
    if !dir.join("ca.pem").exists() {
        return fail(format!("{}: no certificates; create them: {init_command}", dir.display()));
    }

    let is_same_host = |a: &str, b: &str| match (a.parse::<IpAddr>(), b.parse::<IpAddr>()) {
        (Ok(a), Ok(b)) => a == b,
        _ => a.eq_ignore_ascii_case(b),
    };
    let mut issued = authority::issued(dir)?;
    issued.retain(|(subject, _)| subject.is_server);
    let covers_hosts = |named: &[String]| {
        hosts.iter().all(|host| named.iter().any(|name| is_same_host(host, name)))
    };
    let matching = issued.iter().find(|(subject, _)| covers_hosts(&subject.hosts));
    match matching {
        Some((subject, expires_at_s)) if *expires_at_s > now_s() => Ok(subject.name.clone()),
        Some((subject, _)) => {
            let name = &subject.name;
            fail(format!(
                "{}/{name}.pem has expired; renew it: zkctl tls renew {name} --dir {0}",
                dir.display()
            ))
        }
        None => fail(format!(
            "{}: no certificate is valid for {} as listed in the membership; create \
                 certificates in a new directory: {init_command}-2",
            dir.display(),
            hosts.join(" and ")
        )),
    }
}

/// Fails if the server is ZooKeeper, which uses different files and a different systemd unit.
fn check_is_zk_agent(ctx: &CommandContext, address: &str) -> Result<()> {
    let (condition, status) = query_status(&ctx.target.endpoint(address));
    let message = if condition == ServerCondition::Forbidden {
        forbidden_message("srvr")
    } else if status.version.is_some() && !status.is_zk_agent() {
        "this server is not zk-agent; enable TLS manually (see \
         docs/reference/manual-security-setup.md)"
            .to_owned()
    } else {
        // The quorum is checked before each restart.
        return Ok(());
    };
    fail(format!("tls enable {address}: {message}"))
}

impl RolloutMember {
    fn find(
        args: &TlsEnableArgs,
        (id, address): (i64, String),
        hosts: &[&str],
        all_hosts: &[&str],
    ) -> Result<RolloutMember> {
        let remote = args.remote.host(hosts[0])?;
        let conf = RemoteConfig::read(&remote, &args.conf)?;
        let settings = &conf.document;
        let needs_quorum_certificate = settings.path(QUORUM_KEY_STORE).is_none() && id != 0;
        let needs_certificate = needs_quorum_certificate
            || !has_client_tls(settings) && settings.path(CLIENT_PORT_KEY_STORE).is_none();
        let name = match find_certificate(&args.dir, hosts, all_hosts) {
            Ok(name) => name,
            Err(failure) if needs_certificate => return Err(failure),
            // The server already has its own certificates.
            Err(_) => hosts[0].to_owned(),
        };
        let file = format!("{name}.pem");
        let key_store = conf.sibling_path(&file);
        let ca = conf.sibling_path("ca.pem");
        let certificate_to_copy = needs_certificate.then(|| args.dir.join(&file));
        let target = DesiredTlsSettings { port: args.port, key_store, ca };
        Ok(RolloutMember { id, address, conf, target, certificate_to_copy })
    }
}

/// Returns the distinct hosts in a member's `server.N` line. The first is used to run commands.
fn hosts_of(ensemble: &Ensemble, id: i64) -> Vec<&str> {
    let mut known = BTreeSet::new();
    let hosts = ensemble.servers[&id].addresses.iter().map(|address| address.host.as_str());
    hosts.filter(|host| known.insert(*host)).collect()
}

/// Gives a member that lists itself as 0.0.0.0 the addresses by which the other members know it.
/// Those members will check its certificate against them.
fn replace_wildcards(ctx: &CommandContext, ensemble: &mut Ensemble) -> Result<()> {
    let has_wildcard =
        |server: &MemberSpec| server.addresses.iter().any(|address| is_wildcard(&address.host));
    let prober = MemberProber::new(ctx)?;
    let peers = ensemble.servers.values().filter(|server| !has_wildcard(server));
    let peers: Vec<String> = peers.map(|server| prober.address_of(server)).collect();
    for (id, server) in ensemble.servers.iter_mut().filter(|(_, server)| has_wildcard(server)) {
        let known =
            configuration_at(&ctx.target, &peers.join(","))?.unwrap_or_default().servers.remove(id);
        let Some(known) = known.filter(|known| !has_wildcard(known)) else {
            return refuse(format!(
                "tls enable: the other members have no address for server {id}; put its host name \
                 in their server.{id} lines"
            ));
        };
        server.addresses = known.addresses;
    }
    Ok(())
}

/// Finds all servers, and checks that TLS can be enabled on each of them.
pub fn members(ctx: &mut CommandContext, args: &TlsEnableArgs) -> Result<RolloutMembers> {
    let named = addresses(&ctx.target.servers)?;
    let (data, _) = ctx.conn()?.get(CONFIG_ZNODE, false)?;
    // Close the session, because its server is about to be restarted.
    ctx.close()?;
    let Some(mut ensemble) = parse_config(&data.unwrap_or_default())? else {
        check_is_zk_agent(ctx, &named[0])?;
        let name = match host(&named[0]) {
            // Other machines cannot use "localhost".
            "localhost" => nix::unistd::gethostname().unwrap_or_default().display().to_string(),
            name => name.to_owned(),
        };
        let member = RolloutMember::find(args, (0, named[0].clone()), &[&name], &[&name])?;
        return Ok(RolloutMembers { ensemble: None, servers: vec![member] });
    };

    let voters = ensemble.voters().count();
    if voters < 3 {
        return refuse(format!(
            "tls enable: the ensemble has {voters} voters, so restarting one would break the \
             quorum; add a voter with zkctl cluster join, or enable TLS manually (see \
             docs/reference/manual-security-setup.md)"
        ));
    }

    replace_wildcards(ctx, &mut ensemble)?;
    let all_hosts = Vec::from_iter(ensemble.servers.keys().flat_map(|id| hosts_of(&ensemble, *id)));
    let mut servers = Vec::new();
    for ObservedMember { id, address, status, .. } in MemberProber::new(ctx)?.members(&ensemble) {
        let address = address.ok_or_else(|| {
            let reason = status.fault().unwrap_or_default();
            CommandFailure::new(exit::CHECK_FAILED, format!("tls enable: server {id} is {reason}"))
        })?;
        check_is_zk_agent(ctx, &address)?;
        let hosts = hosts_of(&ensemble, id);
        servers.push(RolloutMember::find(args, (id, address), &hosts, &all_hosts)?);
    }
    check_stores(&servers)?;
    Ok(RolloutMembers { ensemble: Some(ensemble), servers })
}

/// Fails if only some servers have their own quorum certificates, because those servers would
/// reject the certificates issued by this CA.
fn check_stores(list: &[RolloutMember]) -> Result<()> {
    let key_stores: Vec<_> =
        list.iter().map(|member| member.conf.document.path(QUORUM_KEY_STORE)).collect();
    let custom = list.iter().zip(&key_stores).find(|(member, key_store)| {
        key_store.as_ref().is_some_and(|key_store| *key_store != member.target.key_store)
    });
    let unconfigured = list.iter().zip(&key_stores).find(|(_, key_store)| key_store.is_none());
    match (custom, unconfigured) {
        (Some((custom, key_store)), Some((unconfigured, _))) => refuse(format!(
            "tls enable: server {} has ssl.quorum.keyStore.location={} and server {} has \
                 none; configure certificates from the same CA on all servers, or on none",
            custom.id,
            key_store.as_deref().unwrap_or_default(),
            unconfigured.id
        )),
        _ => Ok(()),
    }
}
