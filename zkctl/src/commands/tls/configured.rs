//! `tls check zoo.cfg`: checks the stores that the settings name, and TLS to each other member.

use std::path::{Path, PathBuf};

use zk_config::stores::{MemberNameCheck, member_name_check};
use zk_config::zookeeper::names_a_file;
use zk_config::{ServerConfig, keys, paths};
use zk_secure::certificate::{self, Info, printable};
use zk_secure::store;
use zk_secure::tls::{ClientCertificates, Names, Server, Settings, trial};
use zk_wire::properties::Document;

use super::probe::{self, Found, verified};
use super::refused;
use super::steps::{State, Step};
use crate::base::failure::{Failure, Result, exit};
use crate::base::readable::Reader;
use crate::base::{host, zoo_cfg};
use crate::ensemble::stores;
use crate::output::printer::remark;

const CLIENTS: &str = "ssl.";
const SERVERS: &str = "ssl.quorum.";

/// A `zoo.cfg` as the server interprets it.
struct Configured(ServerConfig);

/// Checks everything that the file names. Each result is labelled with its key.
pub fn check(path: &Path) -> Result<Vec<(String, Found)>> {
    let document = zoo_cfg::read(path)?;
    let file = Configured(ServerConfig::of_document(path, &document));
    let state = State::of(&document);
    file.warn_of_unreadable(path, &state);
    let mut found = Vec::new();
    if state.clients || state.shown.is_some() {
        found.push((format!("{CLIENTS}keyStore"), file.check_for_clients()));
    }
    if state.step != Step::Plain || state.own.is_some() {
        match file.open(SERVERS) {
            Ok(settings) => found.extend(file.check_members(path, &settings, &state)?),
            Err(failure) => found.push((format!("{SERVERS}keyStore"), Err(failure))),
        }
    }
    let refused =
        refused_in(&document).into_iter().map(|(key, why)| (key.replace(".location", ""), why));
    for (store, why) in refused {
        match found.iter_mut().find(|(own, _)| *own == store) {
            Some((_, Ok((_, fault)))) => *fault = Some(why),
            Some(_) => {}
            None => found.push((store, Err(Failure::new(exit::NO, why)))),
        }
    }
    match found.is_empty() {
        true => {
            Err(Failure::new(exit::NO, "it has no settings for TLS; see zkctl tls init".to_owned()))
        }
        false => Ok(found),
    }
}

/// The stores in use with certificates that Java accepts and zk-agent refuses: key, cause and remedy. A
/// store that cannot be opened is left to the checks of the start.
pub fn refused_in(settings: &Document) -> Vec<(String, String)> {
    let file = Configured(ServerConfig::of_document(Path::new("zoo.cfg"), settings));
    let state = State::of(settings);
    let clients = state.clients || settings.is_on("client.portUnification");
    let families = [(CLIENTS, clients), (SERVERS, state.step != Step::Plain)];
    let mut all = Vec::new();
    for (family, _) in families.into_iter().filter(|(_, is_used)| *is_used) {
        let own = file.open(family).ok().and_then(|settings| refused::of_chain(&settings, true));
        all.extend(own.map(|why| (format!("{family}keyStore.location"), why)));
        let is_asked = family == SERVERS || !file.is(family, "clientAuth", "none");
        if let Ok(Some((path, password))) = file.store(family, "trustStore")
            && let Ok(store) = probe::read(&path, |bytes| store::trusted(bytes, &password))
            && let faults = refused::of_trusted(&store)
            && is_asked
            && !faults.is_empty()
        {
            all.push((format!("{family}trustStore.location"), faults.join("; ")));
        }
    }
    all
}

impl Configured {
    fn is(&self, family: &str, key: &str, wanted: &str) -> bool {
        self.0.values().word(&format!("{family}{key}")).eq_ignore_ascii_case(wanted)
    }

    fn store(&self, family: &str, name: &str) -> Result<Option<(PathBuf, String)>> {
        stores::configured(&self.0, family, name)
    }

    fn open(&self, family: &str) -> Result<Settings> {
        let (key_path, key_password) = self.store(family, "keyStore")?.ok_or_else(|| {
            let what = format!("{family}keyStore.location is not in this file; add it, or check the store by its path");
            Failure::new(exit::NO, what)
        })?;
        let (trust_path, trust_password) = self.store(family, "trustStore")?.unzip();
        let trust = trust_path.as_deref().zip(trust_password);
        let mut settings = probe::open(trust, Some((&key_path, key_password)))?;
        if let Some(path) = paths::file(self.0.values(), &format!("{family}crlFile")) {
            settings.revoked = probe::read(&path, store::revoked)?;
        }
        if self.is(family, "clientAuth", "none") {
            settings.clients = ClientCertificates::None;
        }
        Ok(Settings { names: Names::Unchecked, ..settings })
    }

    /// Root reads files that the packaged server may not. It is only a warning, since a drop-in of
    /// the unit may give the server other groups; so a probe that cannot run is passed over too.
    fn warn_of_unreadable(&self, conf: &Path, state: &State) {
        let folder = host::parent(Path::new(zoo_cfg::PACKAGED));
        let is_packaged = conf.canonicalize().is_ok_and(|conf| conf.starts_with(folder));
        let data = Path::new(state.data.as_deref().unwrap_or_default());
        let Some(reader) = Reader::find(data, true, data).filter(|_| is_packaged) else {
            return;
        };
        let files = keys::all()
            .map(|key| key.name)
            .filter(|key| key.contains(CLIENTS) && names_a_file(key));
        for key in files {
            if let Some(path) = paths::file(self.0.values(), key)
                && path.exists()
                && let Ok(Some(why)) = reader.trouble(&path)
            {
                remark(&format!("{key}: the server cannot use this file: {why}"));
            }
        }
    }

    /// Clients have trust stores of their own, so the server's need not lead to its certificate. If it
    /// does, the certificate must also be for servers, and not revoked.
    fn check_for_clients(&self) -> Found {
        let settings = self.open(CLIENTS)?;
        let fault = Server::new(&settings).err().map(|refusal| refusal.to_string());
        let settings = Settings { clients: ClientCertificates::None, ..settings };
        let (info, fault) = verified(probe::leaf(&settings.chain)?, fault)?;
        let is_trusted =
            !settings.trusted.is_empty() && refused::of_chain(&settings, false).is_none();
        Ok((info, fault.or_else(|| is_trusted.then(|| trial(&settings).err())?)))
    }

    /// Checks this server's certificate and, once it accepts TLS, those at the other members'
    /// election ports.
    fn check_members(
        &self,
        path: &Path,
        settings: &Settings,
        state: &State,
    ) -> Result<Vec<(String, Found)>> {
        let servers = zoo_cfg::members(path)?.unwrap_or_default().servers;
        // Without an id, as on another host, the certificate may be that of any member.
        let me = self.0.data_dir().ok().flatten().and_then(|data| zoo_cfg::my_id(&data));
        let own = servers.iter().filter(|(id, _)| me.is_none_or(|me| me == **id));
        let hosts: Vec<&str> =
            own.flat_map(|(_, server)| &server.addresses).map(|a| a.host.as_str()).collect();
        let info = probe::leaf(&settings.chain)?;
        let fault = trial(settings).err().or_else(|| self.unnamed(&info, &hosts));
        let mut found = vec![(format!("{SERVERS}keyStore"), verified(info, fault))];
        for (id, server) in
            servers.iter().filter(|(id, _)| state.step != Step::Plain && me != Some(**id))
        {
            let hosts: Vec<&str> = server.addresses.iter().map(|a| a.host.as_str()).collect();
            for address in &server.addresses {
                let (host, port) = (&address.host, address.election_port);
                let shown = probe::dial(settings, host, port, b"").and_then(|info| {
                    let fault = self.unnamed(&info, &hosts);
                    verified(info, fault)
                });
                found.push((format!("server.{id}={host}:{port}"), shown));
            }
        }
        Ok(found)
    }

    /// The fault if a certificate names none of these hosts, unless the settings ignore names.
    fn unnamed(&self, info: &Info, hosts: &[&str]) -> Option<String> {
        let is_checked = member_name_check(self.0.values()) != Ok(MemberNameCheck::Ignored);
        // Servers use the common name of a certificate that has no alternative names.
        let names = certificate::hosts_named(info);
        let info = Info { dns_names: names.clone(), ..info.clone() };
        let fits =
            |host: &&str| certificate::named(&info, host) || names.iter().any(|name| name == host);
        (is_checked && !hosts.iter().any(fits)).then(|| {
            let (names, hosts) = (printable(&names.join(", ")), hosts.join(", "));
            format!("it names {names}, and the server list has {hosts}; issue one with that name, unless this host has yet to join")
        })
    }
}
