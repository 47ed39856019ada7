//! The settings that the commands on a server's files use. They need no secret, which may be given to
//! the server's unit alone, and no `myid`.

use std::net::SocketAddr;
use std::path::PathBuf;

use zk_config::membership::DynamicSearch;
use zk_config::shared_options::skip_unusable;
use zk_core::Config;

use crate::settings::ensemble::{Locations, ensemble};
use crate::settings::load::read;
use crate::settings::{PortKind, Refusal, SecureSettings, Source, client, secure};

/// Where a server's files are, and how to ask it.
pub struct Offline {
    pub data_dir: PathBuf,
    pub log_dir: PathBuf,
    /// What decides how a tree is loaded; the rest has its defaults.
    pub core: Config,
    /// The port for clients, with its TLS if it has only that; `None` if this process cannot use it.
    pub port: Option<(SocketAddr, Option<SecureSettings>)>,
}

/// Reads them. `asks`: the port is wanted, for which names may be looked up.
pub fn load(source: &Source, needs_port: bool) -> Result<Offline, Refusal> {
    skip_unusable(source, &|source| assemble(source, needs_port)).map(|(offline, _)| offline)
}

fn assemble(source: &Source, needs_port: bool) -> Result<Offline, Refusal> {
    let config = read(source)?;
    let values = config.values();
    let (data_dir, log_dir) = config.directories()?;
    let port = if needs_port {
        let mut list = config.members(DynamicSearch::Server)?;
        let locations = Locations { file: source.file.as_deref(), data_dir: &data_dir };
        let member = ensemble(values, locations, &mut list, source.own_addresses)?;
        let client =
            client::ports(values, source, &list, member.as_ref().map(|member| &member.line))?;
        if client.kind == PortKind::Secure {
            secure::read(values, None, source).ok().map(|tls| (client.address, Some(tls)))
        } else {
            Some((client.address, None))
        }
    } else {
        None
    };

    let core = Config {
        digest_enabled: values.flag("digest.enabled"),
        emulate_353_ttl: values.flag("emulate353TTLNodes"),
        ..Config::default()
    };
    Ok(Offline { data_dir, log_dir, core, port })
}
