//! Checks that zk-agent's user can read the files that the settings name: key stores, their
//! passwords, the JAAS file and its keytab.

use std::path::Path;

use zk_secure::sasl::jaas::{self, JaasSection, SaslMechanism};
use zk_wire::properties::{PropertiesDocument, is_secret};

use super::discovered_settings::{DiscoveredSettings, JAAS_FILE, names_a_file, path_of};
use super::plan::{MigrationPlan, PlanRow, SettingDisposition};
use crate::base::durable_file::{FileAccess, IfExists, write_file};
use crate::base::failure::Result;
use crate::base::host;
use crate::base::read_access::ServerUser;

/// Writes the new configuration file. If it contains a password, only root and the server's group
/// can read it.
pub fn write_settings(
    to: &Path,
    file: &PropertiesDocument,
    server_user: Option<&ServerUser>,
) -> Result<()> {
    if !file.entries().any(|(key, _)| is_secret(key)) {
        return host::write_like(to, &file.bytes(), to);
    }
    let access = server_user.map_or(FileAccess::Mode(0o640), |server_user| {
        FileAccess::Group(server_user.user.gid.as_raw())
    });
    write_file(to, &file.bytes(), access, IfExists::Replace)
        .map_err(|error| host::file_failure(to, &error))
}

/// Marks the rows of the plan that refer to files that the server cannot read.
pub fn check(
    plan: &mut MigrationPlan,
    discovered: &DiscoveredSettings,
    server_user: &ServerUser,
) -> Result<()> {
    for row in &mut plan.rows {
        let Some(key) = row.new_key().filter(|key| names_a_file(key)) else { continue };
        let Some(path) = plan.file.path(key).map(|value| path_of(key, &value)) else { continue };
        if let Some(reason) = server_user.access_problem(&path)? {
            row.disposition = SettingDisposition::Unreadable;
            row.remark = reason;
        }
    }
    let section = section(&plan.file, discovered)
        .filter(|section| section.mechanism() == Some(SaslMechanism::Gssapi));
    if let Some(path) = section.as_ref().and_then(JaasSection::keytab)
        && let Some(reason) = server_user.access_problem(Path::new(path))?
    {
        plan.rows.push(PlanRow::new("keyTab", path, SettingDisposition::Unreadable, reason));
    }
    Ok(())
}

/// Blocks the migration if zk-agent would accept a `super` password that ZooKeeper rejects.
pub fn check_super_user(plan: &mut MigrationPlan, discovered: &DiscoveredSettings) {
    const KEY: &str = "SASLAuthenticationProvider.superPassword";
    let section = section(&plan.file, discovered)
        .filter(|section| section.mechanism() == Some(SaslMechanism::DigestMd5));
    if plan.file.value(KEY).is_some()
        && section.is_some_and(|section| section.option("user_super").is_none())
    {
        let reason = "ZooKeeper rejects the user super because it is not in the JAAS file, but \
                      zk-agent would accept it; remove this setting, or add user_super";
        plan.mark(KEY, SettingDisposition::Unsupported, reason);
    }
}

/// Returns the server's section of the JAAS file. An invalid file is reported by `check-config`.
fn section(file: &PropertiesDocument, discovered: &DiscoveredSettings) -> Option<JaasSection> {
    let jaas = read_jaas(&file.path(JAAS_FILE)?, discovered)?;
    jaas.section(file.value("sasl.serverconfig").unwrap_or("Server")).cloned()
}

/// Parses the JAAS file at `location`. Returns `None` if it is unreadable or invalid.
pub fn read_jaas(location: &str, discovered: &DiscoveredSettings) -> Option<jaas::JaasFile> {
    let text = zk_config::text::read_lossy(Path::new(&path_of(JAAS_FILE, location))).ok()?;
    let property = |name: &str| discovered.property(name).map(str::to_owned);
    jaas::parse(&text, &property).ok()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::{MetadataExt, PermissionsExt};
    use std::path::PathBuf;
    use std::process::Command;

    use nix::unistd::{User, geteuid};

    use super::*;

    /// A directory that all users may enter, with no symbolic link in its path.
    struct TestDir(tempfile::TempDir);

    impl TestDir {
        fn new() -> TestDir {
            let dir = tempfile::tempdir_in(std::env::temp_dir().canonicalize().unwrap()).unwrap();
            fs::set_permissions(&dir, fs::Permissions::from_mode(0o755)).unwrap();
            TestDir(dir)
        }

        fn file(&self, name: &str, text: &str, mode: u32) -> PathBuf {
            let path = self.0.path().join(name);
            fs::write(&path, text).unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
            path
        }
    }

    fn row(key: &str, value: &Path) -> PlanRow {
        PlanRow::new(key, &value.display().to_string(), SettingDisposition::Kept, "")
    }

    /// Goal: each unreadable file is reported with a command that makes it readable.
    /// Method: check the files as `nobody`. Switching to that user requires root.
    #[test]
    #[ignore = "needs root"]
    fn files_of_others_are_named_with_the_command() {
        assert!(geteuid().is_root(), "this test needs root");
        let user = User::from_name("nobody").unwrap().expect("the user nobody");
        let dir = TestDir::new();
        let login = "Server { com.sun.security.auth.module.Krb5LoginModule required\n\
                     keyTab=\"HERE/keytab\" principal=\"zookeeper/h@R\"; };";
        let login = login.replace("HERE", &dir.0.path().display().to_string());
        let keytab = dir.file("keytab", "", 0o600);
        let jaas = dir.file("login.conf", &login, 0o644);
        let key = dir.file("k 1.pem", "", 0o600);
        let trust = dir.file("ca.pem", "", 0o644);
        let missing = dir.0.path().join("none");
        let rows = vec![
            row("ssl.keyStore.location", &key),
            row("-Dzookeeper.ssl.trustStore.location", &trust),
            row("ssl.trustStore.passwordPath", &missing),
            row("-Djava.security.auth.login.config", &jaas),
            row("dataDir", &missing),
        ];
        let mut file = PropertiesDocument::default();
        for row in &rows {
            file.set(row.new_key().unwrap(), &row.value);
        }
        let mut plan = MigrationPlan { rows, file, ..MigrationPlan::default() };
        let server_user = ServerUser { user, runs_under_unit: false, zookeeper_uid: None };
        check(&mut plan, &DiscoveredSettings::default(), &server_user).unwrap();

        let unreadable: Vec<bool> =
            plan.rows.iter().map(|row| row.disposition == SettingDisposition::Unreadable).collect();
        assert_eq!(unreadable, [true, false, true, false, false, true], "{plan:?}");
        assert!(plan.is_blocked());
        assert!(plan.rows[2].remark.contains("No such file"), "{plan:?}");
        assert_eq!(plan.rows[5].value, keytab.display().to_string());
        for index in [0, 5] {
            let (_, command) = plan.rows[index].remark.split_once(": ").unwrap();
            assert!(command.starts_with("chgrp "), "{command}");
            host::run_checked(Command::new("sh").args(["-c", command])).unwrap();
        }
        assert_eq!(server_user.access_problem(&key).unwrap(), None);
        assert_eq!(server_user.access_problem(&keytab).unwrap(), None);

        // ZooKeeper may rely on the file's group to read it, so the group must not change.
        nix::unistd::chown(&trust, None, Some(1.into())).unwrap();
        fs::set_permissions(&trust, fs::Permissions::from_mode(0o640)).unwrap();
        let reason = server_user.access_problem(&trust).unwrap().unwrap();
        assert!(reason.contains(": usermod -aG ") && reason.ends_with(" nobody"), "{reason}");
        fs::set_permissions(dir.0.path(), fs::Permissions::from_mode(0o700)).unwrap();
        let reason = server_user.access_problem(&key).unwrap().unwrap();
        assert!(reason.contains("may not enter") && reason.contains("chmod g+x"), "{reason}");
        fs::set_permissions(dir.0.path(), fs::Permissions::from_mode(0o755)).unwrap();

        let to = dir.0.path().join("zoo.cfg");
        let file = PropertiesDocument::parse(b"dataDir=/d\nssl.keyStore.password : x\n").unwrap();
        write_settings(&to, &file, Some(&server_user)).unwrap();
        assert_eq!(fs::metadata(&to).unwrap().mode() & 0o777, 0o640);
        assert_eq!(server_user.access_problem(&to).unwrap(), None);
    }

    #[test]
    fn a_jaas_file_may_be_named_by_its_url() {
        assert_eq!(path_of(JAAS_FILE, "=file:///a b"), Path::new("/a b"));
    }
}
