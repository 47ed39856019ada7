//! Checks that zk-agent's user can read the files that the settings name: key stores, their
//! passwords, the JAAS file and its keytab.
//!
//! A process of that user tests each file, so that groups, ACLs and parent directories apply as
//! they will for the server.

use std::fs::File;
use std::io::{Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::unistd::{Group, Uid, User, chown, geteuid};
use zk_secure::sasl::jaas::{self, Mechanism, Section};
use zk_wire::properties::{Document, is_secret};

use super::found::{Found, JAAS, names_a_file, path_of};
use super::plan::{Disposition, Plan, Row};
use crate::base::failure::{Failure, Result, exit};
use crate::base::host;

/// The user of our unit.
const USER: &str = "zk-agent";

/// Folders that our unit hides from the server (`ProtectHome=`, `PrivateTmp=`).
const HIDDEN: [&str; 5] = ["/home", "/root", "/run/user", "/tmp", "/var/tmp"];

/// At most this much of a JAAS file is read.
const JAAS_BYTES_MAX: u64 = 4 << 20;

/// The user that zk-agent will run as.
pub struct Reader {
    user: User,
    /// It is started by our unit, which hides some folders.
    by_unit: bool,
    /// The user of Apache's server: the owner of its data.
    theirs: Option<u32>,
}

impl Reader {
    /// The unit's user or, with `--start`, the owner of the data. `None` if that user has no name,
    /// or this process may not switch to it.
    pub fn find(data: &Path, by_unit: bool, their_data: &Path) -> Option<Reader> {
        let owner = |path: &Path| std::fs::metadata(path).ok().map(|meta| meta.uid());
        let of_unit = User::from_name(USER).ok().flatten().filter(|_| by_unit);
        let user = match of_unit {
            Some(user) => user,
            // A folder that is not there yet will be made by this process.
            None => User::from_uid(owner(data).map_or_else(geteuid, Uid::from_raw)).ok()??,
        };
        let may_try = geteuid().is_root() || geteuid() == user.uid;
        may_try.then(|| Reader { user, by_unit, theirs: owner(their_data) })
    }

    /// Asks the kernel: `-r` for reading, `-x` for entering a folder.
    fn may(&self, test: &str, path: &Path) -> Result<bool> {
        let mut command = match self.user.uid == geteuid() {
            true => Command::new("test"),
            false => {
                let mut command = Command::new("setpriv");
                command.args([format!("--reuid={}", self.user.uid), "--init-groups".to_owned()]);
                command.args([&format!("--regid={}", self.user.gid), "--", "test"]);
                command
            }
        };
        let ran = host::run(command.arg(test).arg(path))?;
        match (ran.code, ran.error.is_empty()) {
            (0, _) => Ok(true),
            (1, true) => Ok(false),
            _ => Err(Failure::new(exit::FAILED, format!("{}: {}", path.display(), ran.error))),
        }
    }

    /// Why the server could not read a file, with the command that fixes it.
    fn trouble(&self, path: &Path) -> Result<Option<String>> {
        if !path.is_absolute() {
            let why = "it is relative, and zk-agent starts in another folder; write the whole path";
            return Ok(Some(why.to_owned()));
        }
        let real = match path.canonicalize() {
            Ok(real) => real,
            Err(error) => return Ok(Some(format!("{}: {error}; correct it", path.display()))),
        };
        let name = &self.user.name;
        let hidden = HIDDEN.iter().find(|folder| self.by_unit && real.starts_with(folder));
        if let Some(folder) = hidden {
            return Ok(Some(format!(
                "the unit of zk-agent hides {folder}; install -g {name} -m 640 {} /etc/zk-agent/, and \
                 name that file",
                quoted(path)
            )));
        }
        if self.may("-r", path)? {
            return Ok(None);
        }
        // Check the parents from the top, both of the path and of its link target.
        let above = |path: &Path| -> Vec<PathBuf> {
            let folders: Vec<PathBuf> = path.ancestors().skip(1).map(Path::to_owned).collect();
            folders.into_iter().rev().collect()
        };
        for folder in above(path).into_iter().chain(above(&real)) {
            if !self.may("-x", &folder)? {
                let remedy = self.remedy(&folder, 'x', 0o010);
                return Ok(Some(format!("{name} may not enter {}: {remedy}", folder.display())));
            }
        }
        Ok(Some(format!("{name} may not read it: {}", self.remedy(&real, 'r', 0o040))))
    }

    /// The command that grants the user access.
    fn remedy(&self, path: &Path, letter: char, bit: u32) -> String {
        let (name, shown) = (&self.user.name, quoted(path));
        let group = Group::from_gid(self.user.gid).ok().flatten();
        let group = group.map_or_else(|| self.user.gid.to_string(), |group| group.name);
        if let Ok(meta) = std::fs::metadata(path)
            && meta.mode() & bit != 0
            && meta.gid() != 0
            && Some(meta.uid()) != self.theirs
            && let Ok(Some(theirs)) = Group::from_gid(meta.gid().into())
        {
            // Apache's server may read it through this group, which it needs after a migration
            // back.
            return format!("usermod -aG {} {name}", theirs.name);
        }
        format!("chgrp {group} {shown} && chmod g+{letter} {shown}")
    }
}

/// Writes the new settings. With a password in them only root and the server's group may read them.
pub fn write_settings(to: &Path, file: &Document, reader: Option<&Reader>) -> Result<()> {
    if !file.entries().any(|(key, _)| is_secret(key)) {
        return host::write_like(to, &file.bytes(), to);
    }
    let fresh = host::with_suffix(to, ".new");
    // A leftover from an earlier run may be readable by others.
    let _ = std::fs::remove_file(&fresh);
    let write = || -> std::io::Result<()> {
        let options = File::options().write(true).create_new(true).mode(0o640).open(&fresh);
        options?.write_all(&file.bytes())?;
        if let Some(reader) = reader {
            chown(&fresh, None, Some(reader.user.gid))?;
        }
        std::fs::rename(&fresh, to)
    };
    write().map_err(|error| host::of_file(to, &error))
}

/// A path as a word of the shell.
fn quoted(path: &Path) -> String {
    let text = path.display().to_string();
    let plain = |c: char| c.is_ascii_alphanumeric() || "/._-+@,".contains(c);
    if text.chars().all(plain) { text } else { format!("'{}'", text.replace('\'', "'\\''")) }
}

/// Marks each file of the plan that the server could not read.
pub fn check(plan: &mut Plan, found: &Found, reader: &Reader) -> Result<()> {
    for row in &mut plan.rows {
        let Some(key) = row.new_key().filter(|key| names_a_file(key)) else { continue };
        let Some(path) = plan.file.path(key).map(|value| path_of(key, &value)) else { continue };
        if let Some(why) = reader.trouble(&path)? {
            (row.disposition, row.remark) = (Disposition::Unreadable, why);
        }
    }
    let section = section(&plan.file, found).filter(|it| it.mechanism() == Some(Mechanism::Gssapi));
    if let Some(keytab) = section.as_ref().and_then(|section| section.option("keyTab")) {
        let path = keytab.strip_prefix("FILE:").or(keytab.strip_prefix("file:")).unwrap_or(keytab);
        let why = reader.trouble(Path::new(path))?;
        plan.rows.extend(why.map(|why| Row::new("keyTab", path, Disposition::Unreadable, why)));
    }
    Ok(())
}

/// Refuses a password for the user `super` that only zk-agent would accept.
pub fn check_super_user(plan: &mut Plan, found: &Found) {
    const KEY: &str = "SASLAuthenticationProvider.superPassword";
    let section =
        section(&plan.file, found).filter(|it| it.mechanism() == Some(Mechanism::DigestMd5));
    if plan.file.value(KEY).is_some() && section.is_some_and(|it| it.option("user_super").is_none())
    {
        let why = "Apache's server refuses the user super, whom the JAAS file lacks, and zk-agent would admit \
                   that user; remove this setting, or add user_super";
        plan.mark(KEY, Disposition::Unsupported, why);
    }
}

/// The server's section of the JAAS file. `check-config` reports an invalid file.
fn section(file: &Document, found: &Found) -> Option<Section> {
    let mut bytes = Vec::new();
    let jaas = File::open(path_of(JAAS, &file.path(JAAS)?)).ok()?;
    jaas.take(JAAS_BYTES_MAX).read_to_end(&mut bytes).ok()?;
    let property = |name: &str| found.property(name).map(str::to_owned);
    let jaas = jaas::parse(&String::from_utf8_lossy(&bytes), &property).ok()?;
    jaas.section(file.value("sasl.serverconfig").unwrap_or("Server")).cloned()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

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

    fn row(key: &str, value: &Path) -> Row {
        let (key, value) = (key.to_owned(), value.display().to_string());
        Row { key, value, disposition: Disposition::Kept, remark: String::new() }
    }

    /// Goal: each file that another user cannot read is named with a command, and the command helps.
    /// Method: as root, with the user `nobody`; others have no second user to try with.
    #[test]
    #[ignore = "needs root"]
    fn files_of_others_are_named_with_the_command() {
        assert!(geteuid().is_root(), "this test needs root");
        let user = User::from_name("nobody").unwrap().expect("the user nobody");
        let place = TestDir::new();
        let login = "Server { com.sun.security.auth.module.Krb5LoginModule required\n\
                     keyTab=\"HERE/keytab\" principal=\"zookeeper/h@R\"; };";
        let login = login.replace("HERE", &place.0.path().display().to_string());
        let keytab = place.file("keytab", "", 0o600);
        let jaas = place.file("login.conf", &login, 0o644);
        let (key, trust) = (place.file("k 1.pem", "", 0o600), place.file("ca.pem", "", 0o644));
        let none = place.0.path().join("none");
        let rows = vec![
            row("ssl.keyStore.location", &key),
            row("-Dzookeeper.ssl.trustStore.location", &trust),
            row("ssl.trustStore.passwordPath", &none),
            row("-Djava.security.auth.login.config", &jaas),
            row("dataDir", &none),
        ];
        let mut file = Document::default();
        rows.iter().for_each(|row| file.set(row.new_key().unwrap(), &row.value));
        let mut plan = Plan { rows, file, ..Plan::default() };
        let reader = Reader { user, by_unit: false, theirs: None };
        check(&mut plan, &Found::default(), &reader).unwrap();
        let fates: Vec<bool> =
            plan.rows.iter().map(|row| row.disposition == Disposition::Unreadable).collect();
        assert_eq!(fates, [true, false, true, false, false, true], "{plan:?}");
        assert!(plan.stops());
        assert!(plan.rows[2].remark.contains("No such file"), "{plan:?}");
        assert_eq!(plan.rows[5].value, keytab.display().to_string());
        for at in [0, 5] {
            let (_, command) = plan.rows[at].remark.split_once(": ").unwrap();
            assert!(command.starts_with("chgrp "), "{command}");
            host::must(Command::new("sh").args(["-c", command])).unwrap();
        }
        assert_eq!(reader.trouble(&key).unwrap(), None);
        assert_eq!(reader.trouble(&keytab).unwrap(), None);
        // The group of a file may be how Apache's server reads it.
        chown(&trust, None, Some(1.into())).unwrap();
        fs::set_permissions(&trust, fs::Permissions::from_mode(0o640)).unwrap();
        let why = reader.trouble(&trust).unwrap().unwrap();
        assert!(why.contains(": usermod -aG ") && why.ends_with(" nobody"), "{why}");
        fs::set_permissions(place.0.path(), fs::Permissions::from_mode(0o700)).unwrap();
        let why = reader.trouble(&key).unwrap().unwrap();
        assert!(why.contains("may not enter") && why.contains("chmod g+x"), "{why}");
        fs::set_permissions(place.0.path(), fs::Permissions::from_mode(0o755)).unwrap();
        let to = place.0.path().join("zoo.cfg");
        let file = Document::parse(b"dataDir=/d\nssl.keyStore.password : x\n").unwrap();
        write_settings(&to, &file, Some(&reader)).unwrap();
        assert_eq!(fs::metadata(&to).unwrap().mode() & 0o777, 0o640);
        assert_eq!(reader.trouble(&to).unwrap(), None);
    }

    #[test]
    fn paths_are_whole_and_where_the_unit_sees_them() {
        let place = TestDir::new();
        let key = place.file("k.pem", "", 0o644);
        let user = User::from_uid(geteuid()).unwrap().unwrap();
        let mut reader = Reader { user, by_unit: false, theirs: None };
        assert_eq!(reader.trouble(&key).unwrap(), None);
        let why = reader.trouble(Path::new("none.pem")).unwrap().unwrap();
        assert!(why.contains("write the whole path"), "{why}");
        reader.by_unit = true;
        let hidden = tempfile::NamedTempFile::new_in("/tmp").unwrap();
        let why = reader.trouble(hidden.path()).unwrap().unwrap();
        assert!(why.starts_with("the unit of zk-agent hides /tmp;"), "{why}");
        assert_eq!(path_of(JAAS, "=file:///a b"), Path::new("/a b"));
        assert_eq!(quoted(Path::new("/a b'c")), "'/a b'\\''c'");
    }
}
