//! Implements `ensemble add-app`. An application logs in with a certificate, so no server reloads.

use std::path::Path;
use std::{fs, io};

use zk_wire::Acl;
use zk_wire::ensemble::HostPort;
use zkclient::calls::Mode;

use super::args::AddApplicationArgs;
use super::certificates::{X509_SUPERUSER, check_no_rotation, with_installed_revocations};
use super::client_settings::{
    CERTIFICATE_DIR, ClientSettings, EDITED_SERVERS_WARNING, has_unrooted_clickhouse,
    set_clickhouse_password, with_servers,
};
use super::credentials::{client_subject, stored_password};
use super::issued_record::IssuedRecord;
use super::job::{EnsembleJob, refuse};
use super::members::{self, ManagedMember};
use super::{checks, expiry, stores};
use crate::base::failure::Result;
use crate::base::host;
use crate::commands::quota::{self, QuotaRecord};
use crate::commands::tls::authority::{self, CertificateAuthority, KEY_MODE};
use crate::commands::tls::crl::CrlFile;
use crate::commands::tls::serials;
use crate::commands::user::is_superuser_key;
use crate::output::acl_text;
use crate::output::printer::print_notice;
use crate::session::client_session::ClientSession;
use crate::session::context::child;

/// The subdirectory of the CA's directory that has one directory of settings for each application.
pub const APPS_DIR: &str = "apps";
const CLICKHOUSE_PASSWORD_FILE: &str = "clickhouse.pw";
const CLICKHOUSE_FILE: &str = "clickhouse.xml";
pub const SETTINGS_FILES: [&str; 4] =
    [CLICKHOUSE_FILE, "java.options", "kazoo_client.py", "libzkclient.cpp"];

/// Creates an application's subtree, certificate and settings, keeping those that already exist.
pub fn add(job: &mut EnsembleJob<'_, '_>, args: &AddApplicationArgs) -> Result<()> {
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
            return refuse(format!("{} has no TLS port; run zkctl tls enable", member.name()));
        };
        servers.push(HostPort { host: member.name().to_owned(), port });
    }
    // A host that is down presumably uses the same port as the others.
    let port = servers[0].port;
    servers.extend(missed.into_iter().map(|(member, _)| HostPort { host: member.host, port }));
    if job.ctx.target.servers.contains('/') {
        return refuse("the subtree belongs below the real root; use a context without a chroot");
    }
    let path = format!("/{name}");
    let acl_entry = format!("x509:CN={name}:cdrwa");
    let acl = acl_text::parse(&acl_entry)?;
    let session = job.ctx.conn()?;
    session.sync("/")?;
    let exists = session.exists(&path, false)?.is_some();
    if exists && !session.get_acl(&path)?.0.contains(&acl[0]) {
        return refuse(format!(
            "{path} exists and belongs to someone else; choose another name, or add {acl_entry} \
             to its ACL with zkctl acl set, keeping the entries that its current users need"
        ));
    }
    let is_revoked = has_revoked_certificate(&authority, &record, name, &members)?;
    if is_revoked {
        job.confirm(&format!(
            "the certificate of {name} is revoked or from an earlier CA, and a new one would \
             restore the application's access"
        ))?;
    }
    if session.get_acl("/")?.0 == Acl::open() {
        print_notice(&format!(
            "any client can delete {path} while it is empty; restrict the ACL of /"
        ));
    }
    if members.iter().any(|member| member.conf.document.is_on("sessionRequireClientSASLAuth")) {
        print_notice("the members require SASL, so the application also needs a user");
    }

    if !exists {
        job.step(&path, &format!("create with the ACL {acl_entry}"), |_| {
            session.create(&path, Some(b""), &acl, Mode::Persistent).map(drop)
        })?;
    }
    if args.hard_count.is_some() || args.hard_bytes.is_some() {
        job.step(&path, "set the quota", |_| set_quota(&session, &path, args))?;
        if !members.iter().all(|member| member.conf.document.is_on("enforceQuota")) {
            print_notice(
                "to enforce the quota, run: zkctl ensemble restart --set enforceQuota=true",
            );
        }
    }
    let settings_dir = dir.join(APPS_DIR).join(name);
    // A ClickHouse that uses the existing file would not find its tables with another root.
    let has_unrooted_clickhouse = match lacks_clickhouse_root(&settings_dir) {
        Some(lacks_root) => lacks_root,
        None => has_unrooted_clickhouse(&session, &path)?,
    };
    let settings = ClientSettings { name, servers: &servers, has_unrooted_clickhouse };
    let dir = dir.display().to_string();
    job.step(&dir, "write the certificate and the client settings", |_| {
        let days = record.days(&authority, name, args.issuer.days);
        if is_revoked {
            authority.issue(&subject, days, true)?;
        } else {
            authority.issue_unless_valid(&subject, days)?;
        }
        write_settings(&settings_dir, &settings)
    })?;
    record.publish(job, authority.dir(), &members)?;
    let reminder =
        expiry::reminder(&authority.file_of(name), &format!("zkctl ensemble renew {name}"));
    job.finish(&format!(
        "{reminder}Copy {dir}/ca.pem and {dir}/{name}.pem to {CERTIFICATE_DIR} on the application's hosts.\n\
         Connect to {} with the settings in {}.\n\
         Java code must create znodes with CREATOR_ALL_ACL, or other applications can change them.",
        settings.connection_string(),
        settings_dir.display()
    ))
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

/// Makes a znode read-only for everyone but the administrators, unless it is already restricted.
pub fn protect(session: &ClientSession, path: &str) -> Result<()> {
    if session.get_acl(path)?.0 == Acl::open() {
        session.set_acl(path, &acl_text::parse("world:anyone:r")?, -1)?;
    }
    Ok(())
}

/// Sets a quota that the application cannot change.
fn set_quota(session: &ClientSession, path: &str, args: &AddApplicationArgs) -> Result<()> {
    let mut limits = QuotaRecord::none();
    if let Some(count) = args.hard_count {
        limits.set_count_hard(count.into());
    }
    if let Some(bytes) = args.hard_bytes {
        limits.set_bytes_hard(bytes);
    }
    for warning in quota::set_limits(session, path, &limits)? {
        print_notice(&warning);
    }
    let base = quota::quota_path(path);
    protect(session, &base)?;
    protect(session, &child(&base, quota::LIMITS))?;
    protect(session, &child(&base, quota::USAGE))
}

fn write_settings(dir: &Path, settings: &ClientSettings<'_>) -> Result<()> {
    host::create_dir(dir)?;
    let password = stored_password(&dir.join(CLICKHOUSE_PASSWORD_FILE))?;
    let texts =
        [settings.clickhouse(&password), settings.java(), settings.kazoo(), settings.libzkclient()];
    for (file, generated) in SETTINGS_FILES.into_iter().zip(texts) {
        let path = dir.join(file);
        let name = path.display().to_string();
        let mut text = match read_settings(&path) {
            Ok(None) => generated.clone(),
            Ok(Some(existing)) => with_servers(&existing, settings.servers).unwrap_or_else(|| {
                checks::warn(&name, EDITED_SERVERS_WARNING);
                existing
            }),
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
        if text != generated {
            print_notice(&format!(
                "{name} keeps its settings, which differ from this release's; to compare them, \
                 rename the file and repeat this job"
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
