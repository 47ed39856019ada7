//! The sections and login modules of a parsed JAAS file.

use std::fmt;

/// A parsed JAAS file.
#[derive(Clone, Debug, Default)]
pub struct JaasFile {
    /// The sections in file order. Their names are unique.
    pub sections: Vec<JaasSection>,
    /// Warnings about syntax that Java would reject or misread, each with its position and a fix.
    pub warnings: Vec<String>,
}

impl JaasFile {
    pub fn section(&self, name: &str) -> Option<&JaasSection> {
        self.sections.iter().find(|section| section.name == name)
    }
}

/// One login configuration, such as `Server`.
#[derive(Clone, Debug)]
pub struct JaasSection {
    pub name: String,
    pub modules: Vec<LoginModule>,
}

/// The SASL mechanism that a section configures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SaslMechanism {
    DigestMd5,
    Gssapi,
}

impl JaasSection {
    /// Returns the mechanism of the first recognized login module.
    ///
    /// ZooKeeper ignores the class name, so any other module with passwords, such as Kafka's
    /// `PlainLoginModule`, implies DIGEST-MD5.
    pub fn mechanism(&self) -> Option<SaslMechanism> {
        let mut keys = self.modules.iter().flat_map(|module| &module.options).map(|(key, _)| key);
        let has_passwords = keys.any(|key| key.starts_with("user_") || key == "password");
        let known = self.modules.iter().find_map(LoginModule::mechanism);
        match known {
            None if has_passwords => Some(SaslMechanism::DigestMd5),
            mechanism => mechanism,
        }
    }

    /// Returns the value of an option from the first module that sets it.
    pub fn option(&self, key: &str) -> Option<&str> {
        self.modules.iter().find_map(|module| module.option(key))
    }

    /// Returns the `keyTab` option, converting a `file:` URL to a path.
    pub fn keytab(&self) -> Option<&str> {
        self.option("keyTab").map(without_file_scheme)
    }
}

/// Returns the path in a value of `java.security.auth.login.config`. Java accepts a `file:` URL,
/// and a leading `=`, which means that no other file applies.
pub fn config_path(value: &str) -> &str {
    let value = value.strip_prefix('=').unwrap_or(value);
    value.strip_prefix("file://").unwrap_or(without_file_scheme(value))
}

fn without_file_scheme(value: &str) -> &str {
    match value.split_once(':') {
        Some((scheme, path)) if scheme.eq_ignore_ascii_case("file") => {
            path.strip_prefix("//").filter(|rest| rest.starts_with('/')).unwrap_or(path)
        }
        _ => value,
    }
}

/// A login module within a section. Its `Debug` output omits the option values.
#[derive(Clone)]
pub struct LoginModule {
    /// The fully qualified Java class name.
    pub class: String,
    /// The options as key-value pairs with unique keys.
    pub options: Vec<(String, String)>,
}

impl LoginModule {
    pub fn option(&self, key: &str) -> Option<&str> {
        self.options.iter().find(|(known, _)| known == key).map(|(_, value)| value.as_str())
    }

    fn mechanism(&self) -> Option<SaslMechanism> {
        match self.class.rsplit('.').next()? {
            "DigestLoginModule" => Some(SaslMechanism::DigestMd5),
            "Krb5LoginModule" => Some(SaslMechanism::Gssapi),
            _ => None,
        }
    }
}

impl fmt::Debug for LoginModule {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        let keys: Vec<&str> = self.options.iter().map(|(key, _)| key.as_str()).collect();
        out.debug_struct("LoginModule").field("class", &self.class).field("options", &keys).finish()
    }
}
