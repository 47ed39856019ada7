//! Reads the Java client's TLS and SASL settings from `-client-configuration` and `-D` options.
//!
//! Unusable TLS settings are an error, because ignoring them would weaken security. An unusable
//! JAAS login only causes a warning. `JVMFLAGS` often points to the server's JAAS file, which other
//! users cannot read, and a client gains no permissions by skipping the login.

use std::path::{Path, PathBuf};

use zk_config::keys;
use zk_config::tls_stores::TlsDirection;
use zk_secure::sasl::gssapi::{GssapiInitiator, KerberosLibrary};
use zk_secure::sasl::jaas::{self, SaslMechanism};
use zk_wire::properties::PropertiesDocument;
use zkclient::{Sasl, Tls};

use crate::base::failure::{CommandFailure, Result, misuse};
use crate::base::{host, zoo_cfg};
use crate::output::printer::print_notice;
use crate::session::secure::{password, system_cas};

/// The environment variables that zkCli.sh passes to Java, in the same order.
const JVM_FLAG_VARIABLES: [&str; 2] = ["CLIENT_JVMFLAGS", "JVMFLAGS"];

const JAAS: &str = "java.security.auth.login.config";
const KRB5_CONF: &str = "java.security.krb5.conf";

/// The Java system properties, merged with the client configuration file.
struct JavaProperties(PropertiesDocument);

/// Returns the TLS and SASL settings that zkCli.sh would use. The file overrides the `-D` options.
pub fn security(file: Option<&Path>) -> Result<(Option<Tls>, Option<Sasl>)> {
    let mut properties = PropertiesDocument::default();
    for name in JVM_FLAG_VARIABLES {
        let options =
            keys::JavaOptions::of_variable(name, &std::env::var(name).unwrap_or_default());
        for option in &options.properties {
            properties.set(&option.name, &option.value);
        }
        for option in options.ignored.iter().filter(|option| !option.is_for_monitoring()) {
            print_notice(&format!("${name}: {}: {}", option.subject, option.reason));
        }
    }
    if let Some(file) = file {
        let file = zoo_cfg::read(file)
            .map_err(|error| CommandFailure::usage(format!("-client-configuration {error}")))?;
        for (key, value) in file.entries() {
            properties.set(key, value);
        }
    }

    let properties = JavaProperties(properties);
    let tls = properties.tls()?;
    let sasl = properties.sasl().unwrap_or_else(|failure| {
        print_notice(&format!("{}; continuing without the JAAS login", failure.message));
        None
    });
    Ok((tls, sasl))
}

impl JavaProperties {
    fn get(&self, key: &str) -> Option<String> {
        self.0.path(&format!("zookeeper.{key}"))
    }

    fn has_value(&self, key: &str, expected: &str) -> bool {
        self.get(key).is_some_and(|value| value.eq_ignore_ascii_case(expected))
    }

    fn password(&self, store: &str) -> Result<String> {
        match self.get(&format!("ssl.{store}.passwordPath")) {
            Some(path) => password(Some(Path::new(&path))),
            None => Ok(self.get(&format!("ssl.{store}.password")).unwrap_or_default()),
        }
    }

    fn tls(&self) -> Result<Option<Tls>> {
        if !self.has_value("client.secure", "true") {
            return Ok(None);
        }
        let unsupported = ["ssl.crl", "ssl.ocsp", "ssl.context.supplier.class"];
        if let Some(key) =
            unsupported.iter().find(|key| self.get(key).is_some() && !self.has_value(key, "false"))
        {
            let reason =
                "zkctl cannot fetch revocation lists or load Java classes; remove the setting";
            return misuse(format!("zookeeper.{key}: {reason}"));
        }

        let ca = self.get("ssl.trustStore.location").map(PathBuf::from).or_else(system_cas);
        let Some(ca) = ca else {
            return misuse("this system has no CA bundle; set zookeeper.ssl.trustStore.location");
        };
        let location = |store: &str| self.get(&format!("ssl.{store}.location"));
        let [key_store, _] = TlsDirection::Outgoing.store_names(|store| location(store).is_some());
        Ok(Some(Tls {
            ca_password: self.password("trustStore")?,
            certificate: location(key_store).map(Into::into),
            password: self.password(key_store)?,
            checks_names: !self.has_value("ssl.hostnameVerification", "false"),
            ..Tls::new(ca)
        }))
    }

    fn sasl(&self) -> Result<Option<Sasl>> {
        let Some(path) = self.0.path(JAAS) else { return Ok(None) };
        if self.has_value("sasl.client", "false") {
            return Ok(None);
        }

        let path = Path::new(jaas::config_path(&path));
        let invalid =
            |reason: String| CommandFailure::usage(format!("{JAAS}={}: {reason}", path.display()));
        let text = zk_config::text::read_lossy(path).map_err(|error| {
            CommandFailure::usage(format!("{JAAS}={}", host::file_failure(path, &error)))
        })?;
        let property = |name: &str| match name {
            "user.home" => std::env::var("HOME").ok(),
            name => self.0.path(name),
        };
        let file = jaas::parse(&text, &property).map_err(|error| invalid(error.to_string()))?;

        let named = self.get("sasl.clientconfig");
        let name = named.as_deref().unwrap_or("Client");
        let section = match file.section(name) {
            Some(section) => section,
            // A server's JAAS file may have no `Client` section.
            None if named.is_none() => return Ok(None),
            None => {
                return Err(invalid(format!(
                    "has no section {name}; correct the property zookeeper.sasl.clientconfig"
                )));
            }
        };

        let option = |key| section.option(key).map(str::to_owned);
        if section.mechanism() == Some(SaslMechanism::Gssapi) {
            let krb5_conf = self.0.path(KRB5_CONF);
            if krb5_conf.is_some() && krb5_conf != std::env::var("KRB5_CONFIG").ok() {
                eprintln!(
                    "zkctl: {KRB5_CONF} has no effect; set $KRB5_CONFIG to that file instead"
                );
            }
            let service = self.get("server.principal").or_else(|| self.get("sasl.client.username"));
            let has_keytab =
                option("useKeyTab").is_some_and(|value| value.eq_ignore_ascii_case("true"));
            let service = service.unwrap_or_else(|| "zookeeper".to_owned());
            let keytab = if has_keytab { section.keytab() } else { None };
            let library = KerberosLibrary::load().map_err(invalid)?;
            let initiator =
                GssapiInitiator::new(library, &service, keytab, section.option("principal"));
            initiator.check().map_err(invalid)?;
            let keytab = keytab.map(PathBuf::from);
            return Ok(Some(Sasl::Kerberos { service, keytab, principal: option("principal") }));
        }

        match option("username").filter(|user| !user.is_empty()).zip(option("password")) {
            Some((user, password)) => Ok(Some(Sasl::Digest { user, password })),
            None => Err(invalid(format!(
                "section {name} has no login; add the `username` and `password` options to the \
                 section"
            ))),
        }
    }
}
