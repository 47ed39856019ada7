//! Loads the subset of the settings needed by commands that work directly on a server's files.
//!
//! These commands need neither `myid` nor secrets, which may be available only to the server's
//! systemd unit.

use std::net::SocketAddr;
use std::path::PathBuf;

use zk_config::applications::enforced_record;
use zk_config::membership::DynamicFileLookup;
use zk_config::names::PRIVATE_SUBTREES;
use zk_config::packaged_unit::PackagedUnit;
use zk_config::shared_options::skip_unusable;
use zk_core::Config;

use crate::settings::ensemble::ensemble;
use crate::settings::load::read;
use crate::settings::{
    ClientTlsSettings, PortTlsMode, SettingError, SettingsSource, client, client_tls,
};

/// The location of a server's data, and the information needed to connect to the server.
pub struct OfflineToolSettings {
    pub data_dir: PathBuf,
    pub log_dir: PathBuf,
    /// The core configuration. Only the settings that affect reading the tree are filled in.
    pub core: Config,
    /// The client address, with the TLS settings if the port requires TLS. This is `None` if the
    /// port was not requested or this process cannot use it.
    pub port: Option<(SocketAddr, Option<ClientTlsSettings>)>,
    /// The path of the admin socket, if it is known.
    pub admin_socket: Option<PathBuf>,
    /// The record of the applications' paths, if the server has the secured setup.
    pub application_record: Option<PathBuf>,
}

/// Loads the offline settings. If `needs_port` is true, also determines the client port, which may
/// require DNS lookups.
pub fn load(
    source: &SettingsSource,
    needs_port: bool,
) -> Result<OfflineToolSettings, SettingError> {
    skip_unusable(source, &|source| assemble(source, needs_port)).map(|(offline, _)| offline)
}

fn assemble(
    source: &SettingsSource,
    needs_port: bool,
) -> Result<OfflineToolSettings, SettingError> {
    let config = read(source)?;
    let values = config.values();
    let (data_dir, log_dir) = config.directories()?;
    let port = if needs_port {
        let mut list = config.members(DynamicFileLookup::Server)?;
        let member = ensemble(values, source, &data_dir, &mut list)?;
        let client =
            client::ports(values, source, &list, member.as_ref().map(|member| &member.line))?;
        if client.kind == PortTlsMode::Secure {
            client_tls::read(values, None, source).ok().map(|tls| (client.address, Some(tls)))
        } else {
            Some((client.address, None))
        }
    } else {
        None
    };

    let core = Config {
        digest_enabled: values.flag("digest.enabled"),
        emulate_353_ttl: values.flag("emulate353TTLNodes"),
        private_subtrees: values.flag(PRIVATE_SUBTREES),
        ..Config::default()
    };
    let admin_socket = match values.text("agent.adminSocket") {
        Some(path) => Some(PathBuf::from(path)),
        None => {
            source.file.as_deref().and_then(PackagedUnit::of_config).map(|unit| unit.admin_socket)
        }
    };
    let application_record =
        source.file.as_deref().and_then(|file| enforced_record(file, |key| values.flag(key)));
    Ok(OfflineToolSettings { data_dir, log_dir, core, port, admin_socket, application_record })
}
