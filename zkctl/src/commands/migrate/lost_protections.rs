//! Names the protections of a zk-agent server that ZooKeeper cannot enforce.

use zk_config::names::PRIVATE_SUBTREES;

use super::discovered_settings::{DiscoveredSettings, is_on};
use super::installation::ServerInstallation;
use super::newest_data::ServerProgram;
use super::running_units::LoadedUnit;
use super::service::ServerService;
use super::switch::ServerSwitch;
use crate::base::failure::{Result, exit, fail_with};
use crate::commands::tls::crl::CrlFile;
use crate::ensemble::admin::SessionPasswords;
use crate::session::client_session::ClientSession;
use crate::session::context::CommandContext;
use crate::tree::private_subtrees::describe_loss;

const LINEARIZABLE_READS: &str = "agent.linearizableReads";

/// What a rollback would give up.
pub struct LostProtections {
    /// The protections that the operator has turned on, and must give up explicitly.
    configured: Vec<String>,
    /// Whether session passwords are secret, which zk-agent arranges by itself.
    has_secret_passwords: bool,
}

impl LostProtections {
    pub fn find(ctx: &CommandContext, agent: &ServerInstallation) -> LostProtections {
        let settings = agent.settings.effective_settings(ServerProgram::ZkAgent);
        let mut configured = Vec::new();
        if is_on(&settings, PRIVATE_SUBTREES) {
            let session = ClientSession::open(&agent.connect_options(ctx));
            configured.push(describe_loss(session.as_ref().map_err(Clone::clone), "ZooKeeper"));
            // If closing fails, the session expires on its own.
            let _ = session.and_then(ClientSession::close);
        }
        for (key, path) in settings.iter().filter(|(key, _)| key.ends_with(".crlFile")) {
            let count = std::fs::read(path).ok().and_then(|bytes| CrlFile::count_entries(&bytes));
            if count != Some(0) {
                configured.push(format!(
                    "ZooKeeper has no {key}, so it would accept the certificates that {path} \
                     revokes; to prevent that, rotate the CA first"
                ));
            }
        }
        if is_on(&settings, LINEARIZABLE_READS) {
            configured
                .push(format!("ZooKeeper has no {LINEARIZABLE_READS}, so reads could be stale"));
        }

        let report = agent.admin_socket(ctx).and_then(|client| client.report().ok()?);
        let passwords = report.and_then(|report| report.passwords);
        let has_secret_passwords = passwords.is_some_and(|it| it != SessionPasswords::Formula);
        LostProtections { configured, has_secret_passwords }
    }

    /// Adds the protections that the ZooKeeper on this host lacks, although it could have them.
    pub fn add_local(
        &mut self,
        switch: &ServerSwitch<'_>,
        agent: &DiscoveredSettings,
        zookeeper: &DiscoveredSettings,
    ) {
        let today = agent.effective_settings(ServerProgram::ZkAgent);
        let has_tls = today.keys().any(|key| key.starts_with("ssl."));
        for (key, value) in zookeeper.effective_settings(ServerProgram::ZooKeeper) {
            if has_tls
                && key.ends_with("ostnameVerification")
                && value.eq_ignore_ascii_case("false")
                && !today.contains_key(&key)
            {
                self.configured.push(format!(
                    "ZooKeeper has {key}=false, so it would not check the names in certificates"
                ));
            }
        }
        let denies_addresses = |service: &ServerService| {
            let unit = service.unit.as_deref().and_then(LoadedUnit::query);
            unit.is_some_and(|unit| unit.denies_addresses())
        };
        if denies_addresses(&switch.old) && !denies_addresses(&switch.new) {
            self.configured.push(
                "ZooKeeper's unit has no IPAddressDeny=, so any host could connect; to prevent \
                 that, copy zk-agent's IPAddressDeny= and IPAddressAllow= to that unit"
                    .to_owned(),
            );
        }
    }

    pub fn print(&self) {
        for loss in &self.configured {
            eprintln!("zkctl: warning: {loss}");
        }
        if self.has_secret_passwords {
            eprintln!(
                "zkctl: warning: ZooKeeper has no secret session passwords, so a client that \
                 learns another client's session ID could take over that session"
            );
        }
    }

    /// Fails if the rollback would drop a protection that the operator has turned on.
    pub fn check_is_empty(&self) -> Result<()> {
        if self.configured.is_empty() {
            return Ok(());
        }
        let message = "ZooKeeper would lack the protections in the warnings above; to give \
                       them up, add --drop-protections";
        fail_with(exit::UNCONFIRMED, message)
    }
}
