//! The settings of Java's client for TLS and SASL: `-client-configuration FILE`, and `-D` options.
//!
//! Unusable TLS settings are an error, because ignoring them would drop a protection. An unusable
//! JAAS login only causes a warning: `JVMFLAGS` often names the server's file, which other users
//! cannot read, and a client gains no permissions by not logging in.

use std::path::{Path, PathBuf};

use zk_config::keys;
use zk_secure::sasl::gssapi::{Initiator, Library};
use zk_secure::sasl::jaas::{self, Mechanism};
use zk_wire::properties::Document;
use zkclient::{Sasl, Tls};

use crate::base::failure::{Failure, Result};
use crate::base::{host, zoo_cfg};
use crate::output::printer::remark;
use crate::session::secure::{password, system_cas};

/// The variables that zkCli.sh passes to Java, in its order.
const VARIABLES: [&str; 2] = ["CLIENT_JVMFLAGS", "JVMFLAGS"];

const JAAS: &str = "java.security.auth.login.config";
const KRB5_CONF: &str = "java.security.krb5.conf";

/// The client's properties.
struct Properties(Document);

/// TLS and SASL as zkCli.sh would use them. The file wins over the options.
pub fn security(file: Option<&Path>) -> Result<(Option<Tls>, Option<Sasl>)> {
    let flags = VARIABLES.map(|name| std::env::var(name).unwrap_or_default()).join(" ");
    let mut all = Document::default();
    keys::defined(&flags).for_each(|(key, value)| all.set(key, value));
    if let Some(file) = file {
        let file = zoo_cfg::read(file)
            .map_err(|it| Failure::usage(format!("-client-configuration {it}")))?;
        file.entries().for_each(|(key, value)| all.set(key, value));
    }
    let all = Properties(all);
    let tls = all.tls()?;
    let sasl = all.sasl().unwrap_or_else(|failure| {
        remark(&format!("{}; continuing without the JAAS login", failure.what));
        None
    });
    Ok((tls, sasl))
}

impl Properties {
    fn get(&self, key: &str) -> Option<String> {
        self.0.path(&format!("zookeeper.{key}"))
    }

    fn is(&self, key: &str, wanted: &str) -> bool {
        self.get(key).is_some_and(|value| value.eq_ignore_ascii_case(wanted))
    }

    fn password(&self, store: &str) -> Result<String> {
        match self.get(&format!("ssl.{store}.passwordPath")) {
            Some(path) => password(Some(Path::new(&path))),
            None => Ok(self.get(&format!("ssl.{store}.password")).unwrap_or_default()),
        }
    }

    fn tls(&self) -> Result<Option<Tls>> {
        if !self.is("client.secure", "true") {
            return Ok(None);
        }
        let lacking = ["ssl.crl", "ssl.ocsp", "ssl.context.supplier.class"];
        if let Some(key) =
            lacking.iter().find(|key| self.get(key).is_some() && !self.is(key, "false"))
        {
            let why =
                "zkctl fetches no revocation lists and loads no Java class; remove the setting";
            return Err(Failure::usage(format!("zookeeper.{key}: {why}")));
        }
        let ca = self.get("ssl.trustStore.location").map(PathBuf::from).or_else(system_cas);
        let ca = ca.ok_or_else(|| {
            Failure::usage("this system has no CA bundle; set zookeeper.ssl.trustStore.location")
        })?;
        Ok(Some(Tls {
            ca_password: self.password("trustStore")?,
            certificate: self.get("ssl.keyStore.location").map(Into::into),
            password: self.password("keyStore")?,
            checks_names: !self.is("ssl.hostnameVerification", "false"),
            ..Tls::new(ca)
        }))
    }

    fn sasl(&self) -> Result<Option<Sasl>> {
        let Some(path) = self.0.path(JAAS).filter(|_| !self.is("sasl.client", "false")) else {
            return Ok(None);
        };
        let path = Path::new(jaas::config_path(&path));
        let wrong = |why: String| Failure::usage(format!("{JAAS}={}: {why}", path.display()));
        let text = std::fs::read(path)
            .map_err(|it| Failure::usage(format!("{JAAS}={}", host::of_file(path, &it))))?;
        let property = |name: &str| match name {
            "user.home" => std::env::var("HOME").ok(),
            name => self.0.path(name),
        };
        let file = jaas::parse(&String::from_utf8_lossy(&text), &property)
            .map_err(|it| wrong(it.to_string()))?;
        let named = self.get("sasl.clientconfig");
        let name = named.as_deref().unwrap_or("Client");
        let section = match file.section(name) {
            Some(section) => section,
            // The file may be that of a server.
            None if named.is_none() => return Ok(None),
            None => {
                return Err(wrong(format!(
                    "has no section {name}; correct zookeeper.sasl.clientconfig"
                )));
            }
        };
        let option = |key| section.option(key).map(str::to_owned);
        if section.mechanism() == Some(Mechanism::Gssapi) {
            let wanted = self.0.path(KRB5_CONF);
            if wanted.is_some() && wanted != std::env::var("KRB5_CONFIG").ok() {
                eprintln!("zkctl: {KRB5_CONF} has no effect; name that file in $KRB5_CONFIG");
            }
            let service = self.get("server.principal").or_else(|| self.get("sasl.client.username"));
            let has_keytab = option("useKeyTab").is_some_and(|it| it.eq_ignore_ascii_case("true"));
            let service = service.unwrap_or_else(|| "zookeeper".to_owned());
            let keytab = if has_keytab { section.keytab() } else { None };
            let library = Library::load().map_err(wrong)?;
            let initiator = Initiator::new(library, &service, keytab, section.option("principal"));
            initiator.check().map_err(wrong)?;
            let keytab = keytab.map(PathBuf::from);
            return Ok(Some(Sasl::Kerberos { service, keytab, principal: option("principal") }));
        }
        match option("username").filter(|user| !user.is_empty()).zip(option("password")) {
            Some((user, password)) => Ok(Some(Sasl::Digest { user, password })),
            None => {
                Err(wrong(format!("section {name} has no login; add username and password to it")))
            }
        }
    }
}
