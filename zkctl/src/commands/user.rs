//! The `user` commands, which manage SASL users and administrators in the local server's files.
//!
//! Users are not replicated, so the commands must be run on each member. Every change is validated
//! with `zk-agent check-config`, and is rolled back if the check fails.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::unistd;
use serde_json::json;
use zk_config::ServerConfig;
use zk_config::names::SASL_USERS;
use zk_config::packaged_unit::default_admin_socket;
use zk_secure::sasl::digest::user_lines;
use zk_wire::properties::PropertiesDocument;

use crate::base::durable_file::{FileAccess, IfExists, write_file};
use crate::base::failure::{Result, fail, refuse};
use crate::base::host::{self, file_failure};
use crate::base::password::{PasswordArgs, parse_user_name};
use crate::base::zoo_cfg;
use crate::ensemble::admin::AdminClient;
use crate::output::printer::print_notice;
use crate::session::context::CommandContext;

/// How long to wait for the server to report its settings.
const REPLY_TIMEOUT: Duration = Duration::from_secs(3);

/// Manages the users of this host's server.
#[derive(Clone, Debug, clap::Subcommand)]
pub enum UserCommand {
    /// Add a user or change a user's password; run this on each member
    Add(AddUserArgs),
    /// Remove a user; run this on each member
    Remove(UserArgs),
    /// List the users of this host's server
    List(UserConfigArgs),
}

/// The option that selects the servers' configuration files.
#[derive(Clone, Debug, clap::Args)]
pub struct UserConfigArgs {
    /// The server's configuration file. If this host runs several servers, give one file for each
    #[arg(long, value_name = "FILE", default_value = zoo_cfg::SERVICE_CONFIG, num_args = 1..)]
    pub conf: Vec<PathBuf>,
}

/// The arguments that identify a user on this host's servers.
#[derive(Clone, Debug, clap::Args)]
pub struct UserArgs {
    /// The user name. Its identity in ACLs is sasl:NAME
    #[arg(value_parser = parse_user_name)]
    pub name: String,
    #[command(flatten)]
    pub conf: UserConfigArgs,
}

/// Adds a user or changes a user's password.
#[derive(Clone, Debug, clap::Args)]
pub struct AddUserArgs {
    #[command(flatten)]
    pub user: UserArgs,
    /// Make the user an administrator, who bypasses all ACLs
    #[arg(long = "super")]
    pub is_super: bool,
    #[command(flatten)]
    pub password: PasswordArgs,
}

/// A server's configuration file and its users file, which may not exist yet.
#[derive(Clone)]
struct UserFiles {
    conf: PathBuf,
    settings: PropertiesDocument,
    path: PathBuf,
    lines: Vec<String>,
}

/// Returns whether a setting names a SASL user who is an administrator.
pub fn is_superuser_key(key: &str) -> bool {
    key.split('.').next() == Some("superUser")
}

fn user_in_line(line: &str) -> Option<&str> {
    if line.starts_with('#') {
        return None;
    }
    line.split_once(':').map(|(name, _)| name)
}

impl UserFiles {
    fn read(conf: &Path) -> Result<UserFiles> {
        let conf = std::path::absolute(conf).map_err(|error| file_failure(conf, &error))?;
        if conf.try_exists().is_ok_and(|exists| !exists) {
            return fail(format!(
                "{} does not exist; specify the server's configuration file with --conf",
                conf.display()
            ));
        }

        let settings = zoo_cfg::read(&conf)?;
        // The instances of zk-agent@.service share a directory, so each needs its own file name.
        let default_path = if conf.ends_with("zoo.cfg") {
            conf.with_file_name("users")
        } else {
            conf.with_extension("users")
        };
        let path = settings.path(SASL_USERS).map_or(default_path, PathBuf::from);
        let refused = |reason: String| Err(host::invalid_file(&conf, reason));
        if path.is_relative() {
            return refused(format!(
                "{SASL_USERS} depends on the server's working directory; use an absolute \
                 path"
            ));
        }

        let exists = path.try_exists().map_err(|error| file_failure(&path, &error))?;
        let text = if exists { zk_config::text::read(&path) } else { Ok(String::new()) };
        let text = text.map_err(|error| file_failure(&path, &error))?;
        if settings.value(SASL_USERS).is_none() && !text.is_empty() {
            return refused(format!(
                "{} exists but is not in use; set {SASL_USERS} to this file, or move the file elsewhere",
                path.display()
            ));
        }
        let lines = user_lines(&text).map(str::to_owned).collect();
        Ok(UserFiles { conf, settings, path, lines })
    }

    /// Returns the configuration keys that make this user an administrator.
    fn super_keys(&self, name: &str) -> Vec<String> {
        let entries = self.settings.entries();
        let keys = entries.filter(|(key, value)| is_superuser_key(key) && value.trim() == name);
        keys.map(|(key, _)| key.to_owned()).collect()
    }

    fn add(&mut self, name: &str, password: &str, is_super: bool) -> Result<()> {
        self.lines.retain(|line| user_in_line(line) != Some(name));
        self.lines.push(format!("{name}:{password}"));
        if self.settings.value(SASL_USERS).is_none() {
            self.settings.set(SASL_USERS, &self.path.to_string_lossy());
        }
        if is_super && self.super_keys(name).is_empty() {
            let is_free =
                |key: &String| !self.settings.entries().any(|(used, _)| used.ends_with(key));
            let key = (1..).map(|number| format!("superUser.{number}")).find(is_free);
            self.settings.set(&key.expect("an unused number always exists"), name);
        }
        Ok(())
    }

    fn remove(&mut self, name: &str) -> Result<()> {
        if !self.lines.iter().any(|line| user_in_line(line) == Some(name)) {
            let file = self.path.display();
            return refuse(format!("{file} has no user {name}; see zkctl user list"));
        }
        self.lines.retain(|line| user_in_line(line) != Some(name));
        let keys = self.super_keys(name);
        self.settings.remove(|key| keys.iter().any(|super_key| super_key == key));
        Ok(())
    }

    /// Creates an empty users file that only its owner and the server can read.
    fn create(&self) -> std::io::Result<()> {
        let access = self.server_group()?.map_or(FileAccess::PRIVATE, FileAccess::Group);
        write_file(&self.path, b"", access, IfExists::Fail)
    }

    /// Returns the group of the data directory's owner, or `None` if the current user is the owner.
    ///
    /// The packaged service creates the directory, or takes over a mounted one, when it first
    /// starts. Until then, root uses the group of the service account.
    fn server_group(&self) -> std::io::Result<Option<u32>> {
        let data = ServerConfig::of_document(&self.conf, &self.settings).data_dir();
        let data = data.ok().flatten().and_then(|dir| {
            let is_used = dir.join("zk-agent").exists();
            std::fs::metadata(dir).ok().filter(|data| is_used || data.uid() != 0)
        });
        let group = |user: unistd::User| user.gid.as_raw();
        Ok(match data {
            Some(data) if data.uid() == unistd::geteuid().as_raw() => None,
            Some(data) => {
                Some(unistd::User::from_uid(data.uid().into())?.map_or(data.gid(), group))
            }
            None if unistd::geteuid().is_root() => {
                unistd::User::from_name(host::SERVICE_USER)?.map(group)
            }
            None => None,
        })
    }

    fn write(&self, previous: &UserFiles) -> Result<()> {
        let text: String = self.lines.iter().map(|line| format!("{line}\n")).collect();
        host::write(&self.path, &text)?;
        let bytes = self.settings.bytes();
        if bytes != previous.settings.bytes() {
            host::write_like(&self.conf, &bytes, &self.conf)?;
        }
        Ok(())
    }

    /// Returns whether the server reports that it is running without a users file.
    fn is_unknown_to_server(&self) -> bool {
        let configured = self.settings.path("agent.adminSocket").map(PathBuf::from);
        configured
            .or_else(|| default_admin_socket(&self.conf))
            .and_then(|socket| AdminClient::for_socket(&socket, REPLY_TIMEOUT).settings().ok())
            .and_then(|text| PropertiesDocument::parse(text.as_bytes()).ok())
            .is_some_and(|running| running.value(SASL_USERS).is_none())
    }

    fn check(&self) -> Result<()> {
        let output = host::check_config(&self.conf, &self.conf, &[])?;
        match output.code {
            0 => Ok(()),
            _ => fail(format!(
                "the server would reject the new configuration, so nothing was changed: {}",
                output.stderr
            )),
        }
    }
}

fn change(confs: &[PathBuf], edit: impl Fn(&mut UserFiles) -> Result<()>) -> Result<()> {
    let mut needs_restart = false;
    for conf in confs {
        let old = UserFiles::read(conf)?;
        let mut new = old.clone();
        edit(&mut new)?;

        let is_new = !new.path.exists();
        if is_new {
            new.create().map_err(|error| file_failure(&new.path, &error))?;
        }
        if let Err(failure) = new.write(&old).and_then(|()| new.check()) {
            old.write(&new)?;
            if is_new {
                host::remove(&new.path)?;
            }
            return Err(failure);
        }
        needs_restart |= new.settings.bytes() != old.settings.bytes() || new.is_unknown_to_server();
    }

    if needs_restart {
        print_notice(
            "the change takes effect at the server's next start; run the same command on the \
             other members' hosts, then restart the members one at a time",
        );
    } else {
        print_notice(
            "a running server applies the change within ten seconds; run the same command on the \
             other members' hosts",
        );
    }
    Ok(())
}

pub fn run(ctx: &mut CommandContext, command: &UserCommand) -> Result<()> {
    match command {
        UserCommand::Add(AddUserArgs { user, is_super, password }) => {
            if user.name == "super" && !is_super {
                return refuse(
                    "as in ZooKeeper, a user named super matches every sasl entry in an ACL; \
                     choose another name, or add --super for an administrator",
                );
            }
            // Report unreadable files before prompting for the password.
            for conf in &user.conf.conf {
                UserFiles::read(conf)?;
            }
            let password = password.read()?;
            change(&user.conf.conf, |files| files.add(&user.name, &password, *is_super))
        }
        UserCommand::Remove(user) => change(&user.conf.conf, |files| files.remove(&user.name)),
        UserCommand::List(UserConfigArgs { conf }) => {
            let mut rows = Vec::new();
            for path in conf {
                let files = UserFiles::read(path)?;
                let row = |name| {
                    vec![json!(name), json!(!files.super_keys(name).is_empty()), json!(files.path)]
                };
                rows.extend(files.lines.iter().filter_map(|line| user_in_line(line)).map(row));
            }
            ctx.printer.rows(&["user", "super", "file"], rows)
        }
    }
}
