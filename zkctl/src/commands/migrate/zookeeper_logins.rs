//! Turns zk-agent's `sasl.users` file into the JAAS section that ZooKeeper needs instead.

use std::path::Path;

use zk_config::names::{JAAS_FILE, SASL_USERS};
use zk_config::text;
use zk_secure::sasl::digest::DigestUsers;
use zk_secure::sasl::jaas::{self, JaasFile};

use super::discovered_settings::{DiscoveredSettings, path_of};
use super::file_access::read_jaas;
use super::newest_data::ServerProgram;
use crate::base::failure::{Result, refuse};
use crate::base::host::{file_failure, invalid_file};

const DIGEST_MODULE: &str = "org.apache.zookeeper.server.auth.DigestLoginModule";

/// The JAAS file that gives ZooKeeper the users of zk-agent.
#[derive(Debug, PartialEq, Eq)]
pub enum JaasForUsers {
    /// ZooKeeper's own file already has exactly these users.
    Existing,
    New(String),
}

/// Returns the JAAS file for ZooKeeper, or `None` if zk-agent has no users file.
pub fn convert(
    agent: &DiscoveredSettings,
    zookeeper: &DiscoveredSettings,
) -> Result<Option<JaasForUsers>> {
    let settings = agent.effective_settings(ServerProgram::ZkAgent);
    let Some(users_file) = settings.get(SASL_USERS).map(Path::new) else { return Ok(None) };
    let section = settings.get("sasl.serverconfig").map_or("Server", String::as_str);
    let read = |path: &Path| text::read_lossy(path).map_err(|error| file_failure(path, &error));
    let users_in =
        |file: Option<JaasFile>| Some(DigestUsers::from_section(file?.section(section)?));

    let agent_jaas = settings.get(JAAS_FILE);
    let jaas_users = users_in(agent_jaas.and_then(|location| read_jaas(location, agent)));
    let mut users = jaas_users.clone().unwrap_or_default();
    users.add_lines(&read(users_file)?).map_err(|reason| invalid_file(users_file, reason))?;
    let is_complete = |other: DigestUsers| other.iter().eq(users.iter());

    let existing = zookeeper.effective_settings(ServerProgram::ZooKeeper).remove(JAAS_FILE);
    if users_in(existing.and_then(|path| read_jaas(&path, zookeeper))).is_some_and(is_complete) {
        return Ok(Some(JaasForUsers::Existing));
    }
    if jaas_users.is_some() {
        return refuse(format!(
            "ZooKeeper does not read {}; add its users to the section {section} of ZooKeeper's \
             JAAS file, as user_NAME=\"PASSWORD\"",
            users_file.display()
        ));
    }
    let other_sections = agent_jaas.map(|location| read(&path_of(JAAS_FILE, location)));
    let text = other_sections.transpose()?.unwrap_or_default() + &section_text(section, &users)?;
    Ok(Some(JaasForUsers::New(text)))
}

/// Writes a JAAS section. Fails if Java would not read one of the users back.
fn section_text(name: &str, users: &DigestUsers) -> Result<String> {
    let section =
        |options: &str| format!("\n{name} {{\n    {DIGEST_MODULE} required{options};\n}};\n");
    let mut options = String::new();
    for (user, password) in users.iter() {
        let escaped = password.replace('\\', "\\\\").replace('"', "\\\"");
        let option = format!("\n    user_{user}=\"{escaped}\"");
        let parsed = jaas::parse(&section(&option), &|_| None).ok();
        let read_back =
            parsed.and_then(|file| Some(DigestUsers::from_section(file.section(name)?)));
        let is_word = user.chars().all(|c| c.is_alphanumeric() || "_-.$*".contains(c));
        if !is_word || read_back.is_none_or(|it| it.password(user) != Some(password)) {
            return refuse(format!(
                "a JAAS file cannot hold the user {user:?}; use only letters, digits, dots, \
                 hyphens and underscores in the name, and no ${{ in the password"
            ));
        }
        options += &option;
    }
    Ok(section(&options))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::migrate::discovered_settings::tests::discovered;

    #[test]
    fn zookeeper_gets_exactly_the_current_users() {
        let dir = tempfile::tempdir().unwrap();
        let [users, jaas] = ["users", "jaas"].map(|name| dir.path().join(name));
        let agent = discovered(&format!("sasl.users={}", users.display()), "");
        let zookeeper = discovered("", &format!("-D{JAAS_FILE}={}", jaas.display()));
        let converted = |lines: &str| {
            std::fs::write(&users, lines).unwrap();
            convert(&agent, &zookeeper)
        };

        let both = "shop:a \"b\" \\n:c\nreports:gr\u{fc}n\n";
        let Some(JaasForUsers::New(text)) = converted(both).unwrap() else { panic!() };
        std::fs::write(&jaas, text).unwrap();
        assert_eq!(converted(both).unwrap(), Some(JaasForUsers::Existing));
        let Some(JaasForUsers::New(text)) = converted("shop:x\n").unwrap() else { panic!() };
        assert!(!text.contains("reports"), "a removed user returns: {text}");

        for line in ["shop:${hidden}\n", "a@b:hidden\n"] {
            let refusal = converted(line).unwrap_err().message;
            assert!(refusal.contains("cannot hold") && !refusal.contains("hidden"), "{refusal}");
        }
        assert_eq!(convert(&discovered("", ""), &zookeeper).unwrap(), None);
    }
}
