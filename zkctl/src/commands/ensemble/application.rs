//! Implements `ensemble add-app`. An application logs in with a certificate, so no server reloads.

use std::collections::BTreeSet;
use std::path::Path;
use std::{fs, io};

use zk_config::applications::{ApplicationPaths, is_writable_by_anyone, owner_entry, parse_path};
use zk_config::names::{LOGIN_REQUIREMENTS, PRIVATE_SUBTREES, REQUIRE_SASL};
use zk_wire::Acl;
use zk_wire::ensemble::HostPort;
use zk_wire::path::child;
use zkclient::calls::Mode;

use super::application_record::{ApplicationRecord, has_private_subtrees};
use super::args::AddApplicationArgs;
use super::certificates::{X509_SUPERUSER, check_no_rotation, with_installed_revocations};
use super::client_settings::{
    CERTIFICATE_DIR, ClientSettings, EDITED_SERVERS_WARNING, has_same_settings,
    has_unrooted_clickhouse, set_clickhouse_password, with_servers,
};
use super::credentials::{client_subject, stored_password};
use super::issued_record::IssuedRecord;
use super::job::EnsembleJob;
use super::members::{self, ManagedMember};
use super::server_lists::{has_generated_list, known_servers};
use super::{checks, expiry, newer_ca, stores};
use crate::base::failure::{CommandFailure, Result, refuse};
use crate::base::host;
use crate::commands::quota::{self, QuotaRecord};
use crate::commands::tls::authority::{self, CertificateAuthority, KEY_MODE};
use crate::commands::tls::crl::CrlFile;
use crate::commands::tls::serials;
use crate::commands::user::is_superuser_key;
use crate::output::acl_text;
use crate::output::printer::print_notice;
use crate::session::client_session::ClientSession;
use crate::tree::znode::protect;

/// The subdirectory of the CA's directory that has one directory of settings for each application.
pub const APPS_DIR: &str = "apps";
const CLICKHOUSE_PASSWORD_FILE: &str = "clickhouse.pw";
const CLICKHOUSE_FILE: &str = "clickhouse.xml";
pub const SETTINGS_FILES: [&str; 4] =
    [CLICKHOUSE_FILE, "java.options", "kazoo_client.py", "libzkclient.cpp"];

/// Creates an application's subtrees, certificate and settings, keeping those that already exist.
pub fn add(job: &mut EnsembleJob<'_>, args: &AddApplicationArgs) -> Result<()> {
    let name = &args.name;
    let dir = &args.issuer.dir;
    check_no_rotation(dir)?;
    let authority = CertificateAuthority::open(dir)?;
    let subject = client_subject(dir, name)?;
    let members::AvailableMembers { members, missed } = members::reach_available(job)?;
    let mut record = IssuedRecord::merged(dir, &members)?;
    let mut servers = Vec::new();
    for member in &members {
        check_name(member, name)?;
        stores::certificates(member, &[authority.info()])?;
        let Some(HostPort { port, .. }) = member.endpoints.secure else {
            let name = member.name();
            return refuse(format!("{name} has no TLS port; run zkctl ensemble secure start"));
        };
        servers.push(HostPort { host: member.name().to_owned(), port });
    }
    // A host that is down presumably uses the same port as the others.
    let port = servers[0].port;
    servers.extend(missed.into_iter().map(|(member, _)| HostPort { host: member.host, port }));
    if job.ctx.target.servers.contains('/') {
        return refuse("the subtree belongs below the real root; use a context without a chroot");
    }
    let mut applications = ApplicationRecord::merged(&members)?;
    let paths = choose_paths(args, &applications.paths)?;
    applications.paths.set(name, &paths);
    let session = members::open_session(job, &members)?;
    let subtrees = Subtrees::check(&session, name, &paths, &members)?;
    let is_revoked = has_revoked_certificate(&authority, &record, name, &members)?;
    if is_revoked {
        job.confirm(&format!(
            "the certificate of {name} is revoked or from an earlier CA, and a new one would \
             restore the application's access"
        ))?;
    }
    warn_of_rotation(&members, &authority, name);
    warn_of_gaps(&session, &members, &paths, &subtrees)?;

    applications.publish(job)?;
    subtrees.create_missing(job, &session, &applications.paths)?;
    if args.hard_count.is_some() || args.hard_bytes.is_some() {
        for path in &paths {
            job.step(path, "set the quota", |_| set_quota(&session, path, args))?;
        }
        if !members.iter().all(|member| member.conf.document.is_on("enforceQuota")) {
            print_notice(
                "to enforce the quota, run: zkctl ensemble restart --set enforceQuota=true",
            );
        }
    }
    let root = if let [only] = &paths[..] { only } else { "/" };
    let settings_dir = dir.join(APPS_DIR).join(name);
    // A ClickHouse that uses the existing file would not find its tables with another root.
    let has_unrooted_clickhouse = match lacks_clickhouse_root(&settings_dir) {
        Some(lacks_root) => lacks_root,
        None if has_unrooted_clickhouse(&session, root)? => {
            print_notice(&format!("ClickHouse already uses {root}, so it gets no root"));
            true
        }
        None => false,
    };
    let settings = ClientSettings {
        name,
        root,
        servers: &servers,
        has_unrooted_clickhouse,
        is_existing_application: subtrees.suggests_existing_application(args, &paths),
    };
    let dir = dir.display().to_string();
    job.step(&dir, "write the certificate and the client settings", |_| {
        let days = record.days(&authority, name, args.issuer.days);
        if is_revoked {
            authority.issue(&subject, days, true)?;
        } else {
            authority.issue_unless_valid(&subject, days)?;
        }
        let known = known_servers(authority.dir(), &servers, &members);
        write_settings(&settings_dir, &settings, &known)
    })?;
    record.publish(job, authority.dir(), &members)?;
    let reminder =
        expiry::reminder(&authority.file_of(name), &format!("zkctl ensemble renew {name}"));
    job.finish(&format!(
        "{reminder}Copy {dir}/ca.pem and {dir}/{name}.pem to {CERTIFICATE_DIR} on the application's hosts.\n\
         Connect to {} with the settings in {}.{}",
        settings.connection_string(),
        settings_dir.display(),
        subtrees.describe_next_steps(root)
    ))
}

/// Returns the paths from the command line, or else the recorded ones, or else `/NAME`.
fn choose_paths(args: &AddApplicationArgs, record: &ApplicationPaths) -> Result<Vec<String>> {
    if !args.paths.is_empty() {
        return Ok(Vec::from_iter(BTreeSet::from_iter(args.paths.iter().cloned())));
    }
    if let Some(recorded) = record.paths_of(&args.name) {
        return Ok(recorded.to_vec());
    }
    let path = format!("/{}", args.name);
    let path = parse_path(&path).map_err(|error| CommandFailure::usage(format!("{path}: {error}")));
    Ok(vec![path?])
}

/// The state of an application's top-level znodes before the job.
struct Subtrees<'a> {
    missing: Vec<&'a str>,
    /// The paths that anyone can write to after the job. Instances without a certificate may be
    /// using them, even if they are missing at the moment, as the parents of a free lock are.
    open: Vec<&'a str>,
    /// Whether one of the open paths has data or children.
    is_in_use: bool,
}

impl<'a> Subtrees<'a> {
    /// Fails if one of the `paths` has another owner, or cannot hold a subtree.
    fn check(
        session: &ClientSession,
        name: &str,
        paths: &'a [String],
        members: &[ManagedMember],
    ) -> Result<Subtrees<'a>> {
        let admits_anonymous = members.iter().any(|member| {
            member.endpoints.plain.is_some()
                && !LOGIN_REQUIREMENTS.iter().any(|key| member.conf.document.is_on(key))
        });
        let owner = owner_entry(name);
        let mut subtrees = Subtrees { missing: Vec::new(), open: Vec::new(), is_in_use: false };
        session.sync("/")?;
        for path in paths {
            let (acl, stat) = match session.get_acl(path) {
                Err(failure) if failure.is_no_node() => {
                    subtrees.missing.push(path);
                    subtrees.open.extend(admits_anonymous.then_some(path.as_str()));
                    continue;
                }
                result => result?,
            };
            if stat.ephemeral_owner != 0 {
                return refuse(format!(
                    "{path} is ephemeral, and a persistent znode in its place would break the \
                     application; leave this path out"
                ));
            }
            if is_writable_by_anyone(&acl) {
                subtrees.open.push(path);
                subtrees.is_in_use |= stat.data_length > 0 || stat.version > 0 || stat.cversion > 0;
            } else if !acl.contains(&owner) {
                return refuse(format!(
                    "{path} exists and belongs to someone else; choose another path, or add {} to \
                     its ACL with zkctl acl set, keeping the entries that its current users need",
                    acl_text::entry(&owner)
                ));
            }
        }
        Ok(subtrees)
    }

    /// Returns whether instances without a certificate may be using the paths. An unused `/NAME`
    /// that the administrator has not listed belongs to a new application.
    fn suggests_existing_application(&self, args: &AddApplicationArgs, paths: &[String]) -> bool {
        let are_listed = !args.paths.is_empty() || paths != [format!("/{}", args.name)];
        self.is_in_use || (are_listed && !self.open.is_empty())
    }

    fn create_missing(
        &self,
        job: &mut EnsembleJob<'_>,
        session: &ClientSession,
        record: &ApplicationPaths,
    ) -> Result<()> {
        let private_acls = record.private_acls();
        for path in &self.missing {
            let acl = if self.open.contains(path) { &Acl::open() } else { &private_acls[path] };
            let text = Vec::from_iter(acl.iter().map(acl_text::entry)).join(",");
            job.step(path, &format!("create with the ACL {text}"), |_| {
                session.create(path, Some(b""), acl, Mode::Persistent).map(drop)
            })?;
        }
        Ok(())
    }

    fn describe_next_steps(&self, root: &str) -> String {
        let mut text = String::new();
        if root != "/" {
            text += &format!(
                "\nAn existing application must keep its present root: replace {root} with its \
                 chroot, or remove {root} if it has none."
            );
        }
        if !self.open.is_empty() {
            text += &format!(
                "\nAnyone can still write to {}. Once all instances use the certificate, end that \
                 with: zkctl ensemble secure finish",
                self.open.join(", ")
            );
        }
        text
    }
}

/// Warns if the generated settings are not enough to log in, or if the servers would not keep the
/// application's paths.
fn warn_of_gaps(
    session: &ClientSession,
    members: &[ManagedMember],
    paths: &[String],
    subtrees: &Subtrees<'_>,
) -> Result<()> {
    if members.iter().any(|member| member.conf.document.is_on(REQUIRE_SASL)) {
        print_notice("the members require SASL, so the application also needs a user");
    }
    if subtrees.open.is_empty() && session.get_acl("/")?.0 == Acl::open() {
        print_notice(&format!(
            "any client can delete {} while it is empty; restrict the ACL of /, as zkctl ensemble \
             secure finish does",
            paths.join(" or ")
        ));
    }
    for member in members {
        if has_private_subtrees(&member.conf)? {
            continue;
        }
        let mut notice = format!(
            "until zkctl ensemble secure finish has turned on {PRIVATE_SUBTREES}, other \
             applications can use the znodes that have the open ACL"
        );
        let existing = paths.iter().filter(|path| !subtrees.missing.contains(&path.as_str()));
        let existing = Vec::from_iter(existing.map(String::as_str)).join(" or ");
        if !existing.is_empty() {
            notice += &format!(
                "; if {existing} is a container and disappears before then, that job creates it \
                 again"
            );
        }
        print_notice(&notice);
        break;
    }
    Ok(())
}

/// Warns if another copy of the directory may be replacing the CA, without knowing this client.
fn warn_of_rotation(members: &[ManagedMember], authority: &CertificateAuthority, name: &str) {
    for member in members {
        if let Some(ca) = newer_ca::trusted_by(member, authority.info()).first() {
            let warning = format!(
                "trusts a newer CA ({}); if another copy of {} is rotating the CA, {name} loses \
                 its access when that rotation finishes, so repeat this job in that copy afterward",
                ca.subject,
                authority.dir().display()
            );
            return checks::warn(member.name(), &warning);
        }
    }
}

/// Returns whether a client's current certificate is revoked. That includes a certificate from an
/// earlier CA, because a rotation reissues all certificates that are not revoked.
fn has_revoked_certificate(
    authority: &CertificateAuthority,
    record: &IssuedRecord,
    name: &str,
    members: &[ManagedMember],
) -> Result<bool> {
    let file = authority.file_of(name);
    let revoked = with_installed_revocations(CrlFile::open(authority)?, members)?;
    if !file.exists() {
        // Deleting the file is how the copy that issued a certificate asks for a new one.
        let dir = authority.dir();
        let own =
            serials::all(dir).map_err(|error| host::file_failure(&serials::path(dir), &error))?;
        return Ok(record.newest(name).is_some_and(|newest| {
            revoked.has_serial(&newest.serial)
                && own.iter().all(|(serial, _)| *serial != newest.serial)
        }));
    }
    let current = authority::read(&file)?;
    Ok(!authority.has_issued(&current) || revoked.contains(&current))
}

fn check_name(member: &ManagedMember, name: &str) -> Result<()> {
    let is_administrator = member.conf.document.entries().any(|(key, value)| {
        (key == X509_SUPERUSER || is_superuser_key(key))
            && value.trim_start_matches("CN=").eq_ignore_ascii_case(name)
    });
    let holder = match name {
        _ if is_administrator => "an administrator",
        _ if member.name().eq_ignore_ascii_case(name) => "a member",
        "client" => "the shared client certificate",
        "zookeeper" => "the servers' own subtree",
        _ => return Ok(()),
    };
    refuse(format!("{name} is the name of {holder}; choose another name"))
}

/// Sets a quota that the application cannot change.
fn set_quota(session: &ClientSession, path: &str, args: &AddApplicationArgs) -> Result<()> {
    let limits = QuotaRecord::hard(args.hard_count, args.hard_bytes);
    for warning in quota::set_limits(session, path, &limits)? {
        print_notice(&warning);
    }
    // The quota root, whose ACL the quota has copied, is open until the ensemble is secured.
    let base = quota::quota_path(path);
    protect(session, &[&child(&base, quota::LIMITS), &child(&base, quota::USAGE), &base])
}

/// Writes or updates the settings. `known` are the servers that a generated list can contain.
fn write_settings(dir: &Path, settings: &ClientSettings<'_>, known: &[HostPort]) -> Result<()> {
    host::create_dir(dir)?;
    let password = stored_password(&dir.join(CLICKHOUSE_PASSWORD_FILE))?;
    let texts =
        [settings.clickhouse(&password), settings.java(), settings.kazoo(), settings.libzkclient()];
    for (file, generated) in SETTINGS_FILES.into_iter().zip(texts) {
        let path = dir.join(file);
        let name = path.display().to_string();
        let mut text = match read_settings(&path) {
            Ok(None) => generated.clone(),
            Ok(Some(existing)) => match with_servers(&existing, settings.servers) {
                Some(updated) if updated == existing || has_generated_list(&existing, known) => {
                    updated
                }
                _ => {
                    checks::warn(&name, EDITED_SERVERS_WARNING);
                    existing
                }
            },
            Err(error) => {
                checks::warn(&name, &format!("cannot be read, so it is not updated: {error}"));
                continue;
            }
        };
        if file == CLICKHOUSE_FILE && set_clickhouse_password(&mut text, settings.name, &password) {
            print_notice(&format!(
                "the identity in {name} now has the password from {CLICKHOUSE_PASSWORD_FILE}; a \
                 ClickHouse that already has tables must keep its earlier identity"
            ));
        }
        if !has_same_settings(&text, &generated) {
            print_notice(&format!(
                "{name} keeps its settings, which differ from those of a new file; to compare \
                 them, rename the file and repeat this job"
            ));
        }
        if file == CLICKHOUSE_FILE {
            authority::write(&path, &text, KEY_MODE, true)?;
        } else {
            host::write(&path, &text)?;
        }
    }
    Ok(())
}

/// Reads a file of settings, or returns `None` if it is missing or blank.
fn read_settings(path: &Path) -> io::Result<Option<String>> {
    match fs::read_to_string(path) {
        Ok(text) => Ok(Some(text).filter(|text| !text.trim().is_empty())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Returns whether the existing settings in `dir` give ClickHouse no root, or `None` if there are
/// no such settings.
fn lacks_clickhouse_root(dir: &Path) -> Option<bool> {
    let existing = read_settings(&dir.join(CLICKHOUSE_FILE)).ok().flatten()?;
    Some(!existing.contains("<root>"))
}
