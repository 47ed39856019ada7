//! Finds the members of the ensemble, and reads their configuration.
//!
//! The membership comes from a server's admin socket instead of a client session, so that a job can
//! repair expired certificates or a lost password.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;

use serde_json::Value;
use zk_config::client::ClientEndpoints;
use zk_config::hosts::is_wildcard;
use zk_config::names::{DATA_DIR, LEADER_SERVES};
use zk_config::{ServerConfig, membership};
use zk_wire::ensemble::Ensemble;
use zk_wire::properties::PropertiesDocument;

use super::job::EnsembleJob;
use crate::base::failure::{CommandFailure, Result, refuse};
use crate::base::quoting::sh_quoted;
use crate::base::zoo_cfg::{self, DYNAMIC_CONFIG_FILE, SERVICE_CONFIG};
use crate::ensemble::client_addresses::join_host_port;
use crate::ensemble::remote::{RemoteHost, last_lines};
use crate::ensemble::remote_config::RemoteConfig;
use crate::output::printer::print_notice;
use crate::session::client_session::{ClientSession, DEFAULT_SERVERS, addresses};
use crate::session::four_letter::host;

/// The packaged unit's environment file, which can contain settings.
pub const ENVIRONMENT_FILE: &str = "/etc/zk-agent/zoo.env";

/// The port that `-s` implies. It also selects a server that accepts only TLS.
const DEFAULT_PORT: u16 = 2181;
/// Exits with an explanation unless the script runs as root.
pub const ROOT_SCRIPT: &str =
    "[ \"$(id -u)\" = 0 ] || { echo 'this job needs root; add --sudo' >&2; exit 1; }";
/// Exits with an explanation unless the host has both packages.
const PACKAGES_SCRIPT: &str = "{ command -v zk-agent && command -v zkctl; } > /dev/null || \
    { echo install the zk-agent and zkctl packages first >&2; exit 1; }";

/// A row of `zkctl members`.
#[derive(Clone, Default)]
pub struct ListedMember {
    pub id: i64,
    pub host: String,
    /// The quorum port and the election port.
    pub peer_ports: [u16; 2],
    pub is_voter: bool,
    pub is_leader: bool,
    pub is_serving: bool,
}

/// A member whose host has been reached.
pub struct ManagedMember {
    pub listed: ListedMember,
    /// The configuration at the start of the job.
    pub conf: RemoteConfig,
    pub endpoints: ClientEndpoints,
    /// The membership in the member's own files, which may be outdated.
    pub configured: Vec<ListedMember>,
}

/// Returns whether two names are the same. An IPv6 address has several spellings.
pub fn is_same_host(one: &str, other: &str) -> bool {
    match (one.parse::<IpAddr>(), other.parse::<IpAddr>()) {
        (Ok(one), Ok(other)) => one == other,
        _ => one == other,
    }
}

impl ListedMember {
    /// Returns whether the member runs on this host.
    pub fn is_on(&self, host: &str) -> bool {
        is_same_host(&self.host, host)
    }

    /// Lists the members in a configuration on `own_host`, as if none of them were serving.
    fn all_in(membership: &Ensemble, own_host: &str) -> Vec<ListedMember> {
        let members = membership.servers.iter().map(|(id, server)| {
            let address = &server.addresses[0];
            ListedMember {
                id: *id,
                host: if is_wildcard(&address.host) { own_host } else { &address.host }.to_owned(),
                peer_ports: [address.quorum_port, address.election_port],
                is_voter: !server.observer,
                is_leader: false,
                is_serving: false,
            }
        });
        members.collect()
    }

    fn from_json(row: &Value, asked_host: &str) -> Option<ListedMember> {
        let (rest, election_port) = row["quorum"][0].as_str()?.rsplit_once(':')?;
        let (host, quorum_port) = rest.rsplit_once(':')?;
        let mode = row["mode"].as_str()?;
        Some(ListedMember {
            id: row["id"].as_i64()?,
            host: if is_wildcard(host) { asked_host } else { host }.to_owned(),
            peer_ports: [quorum_port.parse().ok()?, election_port.parse().ok()?],
            is_voter: row["role"] == "participant",
            is_leader: mode == "leader",
            is_serving: matches!(mode, "leader" | "follower" | "observer"),
        })
    }
}

impl ManagedMember {
    pub fn read(job: &EnsembleJob<'_>, listed: ListedMember) -> Result<ManagedMember> {
        let conf = read_host(job, &listed.host)?;
        let config = server_config(&conf)?;
        let lines = membership::static_membership(config.values())?;
        let endpoints = config.client_endpoints(&lines, Some(listed.id))?;
        let configured = ListedMember::all_in(&lines.ensemble, &listed.host);
        Ok(ManagedMember { listed, conf, endpoints, configured })
    }

    pub fn name(&self) -> &str {
        &self.listed.host
    }

    pub fn remote(&self) -> &RemoteHost {
        &self.conf.remote
    }

    /// Returns the address for clients that use TLS, or for clients that do not.
    pub fn client_address(&self, uses_tls: bool) -> String {
        join_host_port(self.name(), self.client_port(uses_tls))
    }

    pub fn client_port(&self, uses_tls: bool) -> u16 {
        let secure = self.endpoints.secure.as_ref();
        let plain = self.endpoints.plain.as_ref();
        let endpoint = if uses_tls { secure.or(plain) } else { plain.or(secure) };
        endpoint.map_or(DEFAULT_PORT, |endpoint| endpoint.port)
    }

    /// Returns whether the member's own files list exactly these members.
    pub fn is_configured_with<'a>(&self, listed: impl Iterator<Item = &'a ListedMember>) -> bool {
        let role = |member: &ListedMember| (member.id, member.is_voter);
        BTreeMap::from_iter(self.configured.iter().map(role)) == listed.map(role).collect()
    }

    /// Makes the server reload its files, if it is running.
    pub fn reload(&self) -> Result<()> {
        control_server(self.remote(), "try-reload-or-restart")
    }
}

/// Interprets a configuration file together with its dynamic configuration file.
fn server_config(conf: &RemoteConfig) -> Result<ServerConfig> {
    let mut settings = conf.document.clone();
    if let Some(path) = settings.path(DYNAMIC_CONFIG_FILE) {
        let dynamic = RemoteConfig::read(&conf.remote, &conf.sibling_path(&path))?;
        for (key, value) in dynamic.document.entries() {
            settings.set(key, value);
        }
    }
    Ok(ServerConfig::of_document(Path::new(SERVICE_CONFIG), &settings))
}

/// Returns the membership in a configuration file and its dynamic configuration file.
pub fn configured_membership(conf: &RemoteConfig) -> Result<Ensemble> {
    Ok(membership::static_membership(server_config(conf)?.values())?.ensemble)
}

/// Returns the script that fails unless a job can manage a host.
pub fn access_script() -> String {
    format!("{ROOT_SCRIPT}; {PACKAGES_SCRIPT}")
}

/// Returns the script that asks a host's server for the members.
pub fn list_script() -> String {
    format!("{}; {}", access_script(), zkctl(&["members"]))
}

/// Checks that a job can manage a host, and reads its configuration file.
pub fn read_host(job: &EnsembleJob<'_>, name: &str) -> Result<RemoteConfig> {
    job.ctx.check_interrupt()?;
    let remote = job.args.remote.host(name)?;
    remote.execute(&access_script())?;
    RemoteConfig::read(&remote, SERVICE_CONFIG)
}

/// Joins words into a command line on which the shell interprets none of them.
pub fn command_line(words: &[&str]) -> String {
    words.iter().map(|word| sh_quoted(word)).collect::<Vec<_>>().join(" ")
}

/// Returns a script that runs zkctl for a host's own server, ignoring any context saved there.
pub fn zkctl(words: &[&str]) -> String {
    format!("zkctl -s {DEFAULT_SERVERS} -o json {}", command_line(words))
}

/// Runs a script that prints JSON, and interprets its output.
pub fn query<T>(
    remote: &RemoteHost,
    script: &str,
    interpret: impl FnOnce(Value) -> Option<T>,
) -> Result<T> {
    serde_json::from_slice(&remote.run(script, b"")?).ok().and_then(interpret).ok_or_else(|| {
        let name = &remote.name;
        CommandFailure::failed(format!(
            "{name}: unexpected output from {script}; upgrade the packages"
        ))
    })
}

/// Waits until a host's server has caught up with the leader.
pub fn wait_until_synced(job: &mut EnsembleJob<'_>, remote: &RemoteHost) -> Result<()> {
    job.retry(&remote.name, |_| remote.execute(&zkctl(&["--timeout=10", "wait", "--synced"])))
        .map_err(|failure| with_server_log(remote, failure))
}

/// Returns whether a host's server is the leader, and has `leaderServes=no`.
pub fn refuses_sessions(job: &EnsembleJob<'_>, conf: &RemoteConfig) -> Result<bool> {
    let remote = &conf.remote;
    let is_off = conf.document.value(LEADER_SERVES) == Some("no")
        || String::from_utf8_lossy(&remote.read_file(ENVIRONMENT_FILE)?)
            .lines()
            .any(|line| !line.starts_with('#') && line.contains(&format!("{LEADER_SERVES}=no")));
    if !is_off {
        return Ok(false);
    }
    let listed = MembershipSurvey::default().ask(job, &remote.name)?;
    Ok(listed.iter().any(|member| member.is_leader && member.is_on(&remote.name)))
}

/// Opens a session with the job's login. The context may name only a leader that refuses sessions,
/// in which case another member is used.
pub fn open_session(job: &EnsembleJob<'_>, members: &[ManagedMember]) -> Result<ClientSession> {
    let target = &job.ctx.target;
    let (leaders, others): (Vec<_>, Vec<_>) =
        members.iter().partition(|member| member.listed.is_leader);
    if let Some(leader) = leaders.first()
        && !others.is_empty()
        && refuses_sessions(job, &leader.conf)?
    {
        let servers = others.iter().map(|member| member.client_address(target.tls().is_some()));
        return ClientSession::open_at(target, &Vec::from_iter(servers).join(","));
    }
    ClientSession::open(target)
}

/// Adds a server's last warnings and errors to a failure, because they usually name its cause.
pub fn with_server_log(remote: &RemoteHost, mut failure: CommandFailure) -> CommandFailure {
    // Together with --since, -n selects the oldest lines in some versions of systemd.
    let script = "journalctl -q -o cat -p warning --since -5min -u zk-agent | tail -n 3";
    let lines = last_lines(&remote.run(script, b"").unwrap_or_default());
    if !lines.is_empty() && !failure.message.is_empty() {
        failure.message += &format!("; the server's log ends with: {}", lines.join("; "));
    }
    failure
}

/// Runs a systemctl command for a host's server, such as `restart`.
pub fn control_server(remote: &RemoteHost, command: &str) -> Result<()> {
    let script = format!("systemctl {command} zk-agent");
    remote.execute(&script).map_err(|failure| with_server_log(remote, failure))
}

/// Writes the active membership to a serving member's configuration file.
pub fn save_membership(job: &mut EnsembleJob<'_>, remote: &RemoteHost) -> Result<()> {
    job.step(&remote.name, "save the membership", |job| {
        job.retry(&remote.name, |_| remote.execute(&zkctl(&["cluster", "save-list"])))
    })
}

/// Returns the hosts in a file's `server.N` lines, in ID order.
pub fn configured_hosts(settings: &PropertiesDocument) -> Result<Vec<String>> {
    let membership = zoo_cfg::static_members(settings)?.unwrap_or_default();
    Ok(membership.servers.values().map(|server| server.addresses[0].host.clone()).collect())
}

/// Asks hosts for the membership. Each host is asked at most once, because a question to a failed
/// host or to a server without a quorum takes seconds.
#[derive(Default)]
struct MembershipSurvey {
    answers: BTreeMap<String, Result<Vec<ListedMember>>>,
}

impl MembershipSurvey {
    fn ask(&mut self, job: &EnsembleJob<'_>, name: &str) -> Result<Vec<ListedMember>> {
        let ask = || {
            query(&job.args.remote.host(name)?, &list_script(), |rows| {
                rows.as_array()?.iter().map(|row| ListedMember::from_json(row, name)).collect()
            })
        };
        self.answers.entry(name.to_owned()).or_insert_with(ask).clone()
    }

    /// Returns a host's membership, unless other members contradict it. A replaced server that has
    /// come back still reports its old membership, which would make a job skip the new member.
    fn confirmed(&mut self, job: &EnsembleJob<'_>, name: &str) -> Result<Vec<ListedMember>> {
        let listed = self.ask(job, name)?;
        let is_any_serving = listed.iter().any(|member| member.is_serving);
        if listed.iter().any(|member| member.is_serving && member.is_on(name)) {
            return Ok(listed);
        }
        // A host whose certificate is revoked or has expired sees no serving member.
        let witnesses = listed
            .iter()
            .filter(|member| !member.is_on(name) && (member.is_serving || !is_any_serving));
        let mut is_contradicted = false;
        for witness in witnesses {
            let Ok(other) = self.ask(job, &witness.host) else { continue };
            let other_hosts = other.iter().map(|member| &member.host);
            if other_hosts.eq(listed.iter().map(|member| &member.host)) {
                return Ok(listed);
            }
            is_contradicted |= !other.is_empty();
        }
        if is_contradicted {
            return refuse(format!(
                "{name} has an outdated membership; select a current member with --context or -s"
            ));
        }
        Ok(listed)
    }

    /// Asks `hosts`, and prefers the answer of a server that has a leader.
    fn list(&mut self, job: &EnsembleJob<'_>, hosts: &[String]) -> Result<Vec<ListedMember>> {
        let mut answer =
            refuse("no member could be asked; select the ensemble with --context or -s");
        for name in hosts {
            job.ctx.check_interrupt()?;
            match self.confirmed(job, name) {
                Ok(listed) if listed.iter().any(|member| member.is_leader) => return Ok(listed),
                _ if answer.is_ok() => {}
                Ok(listed) if listed.is_empty() => {
                    answer = refuse(format!(
                        "{name} is standalone; select an ensemble with --context or -s"
                    ));
                }
                listed => answer = listed,
            }
        }
        answer
    }
}

/// Asks `hosts` for the membership.
pub fn list_from(job: &EnsembleJob<'_>, hosts: &[String]) -> Result<Vec<ListedMember>> {
    MembershipSurvey::default().list(job, hosts)
}

/// Lists the members of the ensemble that the context or `-s` selects.
pub fn list(job: &EnsembleJob<'_>) -> Result<Vec<ListedMember>> {
    let named = addresses(&job.ctx.target.servers)?;
    let hosts: Vec<String> = named.iter().map(|address| host(address).to_owned()).collect();
    let mut survey = MembershipSurvey::default();
    survey.list(job, &hosts).or_else(|failure| {
        // The configuration file of a stopped server still leads to the other members.
        read_host(job, &hosts[0])
            .and_then(|conf| survey.list(job, &configured_hosts(&conf.document)?))
            .map_err(|_| failure)
    })
}

/// Like [`list`], but falls back to a configuration file if no server is running.
pub fn list_even_if_stopped(job: &EnsembleJob<'_>) -> Result<Vec<ListedMember>> {
    list(job).or_else(|failure| {
        for address in addresses(&job.ctx.target.servers)? {
            if let Ok(configured) = configured_on(job, host(&address))
                && !configured.is_empty()
            {
                return Ok(configured);
            }
        }
        Err(failure)
    })
}

/// Returns the membership in a host's files.
pub fn configured_on(job: &EnsembleJob<'_>, name: &str) -> Result<Vec<ListedMember>> {
    Ok(ListedMember::all_in(&configured_membership(&read_host(job, name)?)?, name))
}

/// Returns the output of `safe-to-stop` for a host's own server, or null if it does not answer.
pub fn own_stop_verdict(remote: &RemoteHost) -> Result<Value> {
    let output = remote.run(&format!("{} || true", zkctl(&["safe-to-stop"])), b"")?;
    Ok(serde_json::from_slice(&output).unwrap_or_default())
}

/// Returns the member that runs on a host, which the job may have reached by another name.
pub fn find_by_id<'a>(
    conf: &RemoteConfig,
    listed: &'a [ListedMember],
) -> Result<Option<&'a ListedMember>> {
    let id_file = conf.document.path(DATA_DIR).map(|dir| format!("{dir}/myid"));
    let bytes = id_file.map(|path| conf.remote.read_file(&path)).transpose()?.unwrap_or_default();
    let id = match zk_config::membership::first_line(&bytes).parse::<i64>() {
        Ok(id) => Some(id),
        Err(_) => own_stop_verdict(&conf.remote)?["id"].as_i64(),
    };
    // A former member's ID may have been given to another host. Its files still have its own name.
    let configured = ListedMember::all_in(&configured_membership(conf)?, "");
    if configured.iter().any(|own| Some(own.id) == id && own.is_on(&conf.remote.name)) {
        return Ok(None);
    }
    Ok(listed.iter().find(|member| Some(member.id) == id))
}

/// The members of an ensemble, divided by whether the job could read their hosts.
pub struct AvailableMembers {
    pub members: Vec<ManagedMember>,
    pub missed: Vec<(ListedMember, CommandFailure)>,
}

impl AvailableMembers {
    /// Reaches as many of the listed members as possible. Fails if it reaches none.
    pub fn reach(job: &mut EnsembleJob<'_>, listed: Vec<ListedMember>) -> Result<Self> {
        let mut members = Vec::new();
        let mut missed = Vec::new();
        for member in listed {
            match ManagedMember::read(job, member.clone()) {
                Ok(member) => members.push(member),
                Err(failure) => missed.push((member, failure)),
            }
        }
        job.ctx.check_interrupt()?;
        if members.is_empty() && !missed.is_empty() {
            return Err(missed.remove(0).1);
        }
        check_port(job, &members)?;
        job.reached = members.iter().map(|member| member.conf.clone()).collect();
        Ok(AvailableMembers { members, missed })
    }

    /// Prints why each missed host could not be read.
    pub fn warn_of_missed(&self) {
        for (_, failure) in &self.missed {
            print_notice(&format!("warning: {failure}"));
        }
    }

    pub fn missed_hosts(&self) -> impl Iterator<Item = &str> {
        self.missed.iter().map(|(member, _)| member.host.as_str())
    }
}

/// Reaches each of the listed members.
pub fn reach(job: &mut EnsembleJob<'_>, listed: Vec<ListedMember>) -> Result<Vec<ManagedMember>> {
    let has_leader = listed.iter().any(|member| member.is_leader);
    let AvailableMembers { members, missed } = AvailableMembers::reach(job, listed)?;
    let Some((member, mut failure)) = missed.into_iter().next() else { return Ok(members) };
    if has_leader && !member.is_serving {
        failure.message += &format!(
            "; if it has failed permanently, first run zkctl ensemble remove-member {}",
            member.host
        );
    }
    Err(failure)
}

/// Fails if the context or `-s` names a port that no member uses.
fn check_port(job: &EnsembleJob<'_>, members: &[ManagedMember]) -> Result<()> {
    // Another port may belong to a demo or a tunnel, and thus to another ensemble.
    let named = &addresses(&job.ctx.target.servers)?[0];
    let ports =
        members.iter().flat_map(|member| member.endpoints.iter()).map(|endpoint| endpoint.port);
    if !ports.chain([DEFAULT_PORT]).any(|port| named.ends_with(&format!(":{port}"))) {
        return refuse(format!(
            "{named} is not a client port of zk-agent.service; correct the context or -s"
        ));
    }
    Ok(())
}

/// Reaches all members. Fails if any host is unreachable.
pub fn reach_all(job: &mut EnsembleJob<'_>) -> Result<Vec<ManagedMember>> {
    reach(job, list(job)?)
}

/// Reaches the members whose hosts are up, and warns about the others.
pub fn reach_available(job: &mut EnsembleJob<'_>) -> Result<AvailableMembers> {
    let available = AvailableMembers::reach(job, list(job)?)?;
    available.warn_of_missed();
    Ok(available)
}
