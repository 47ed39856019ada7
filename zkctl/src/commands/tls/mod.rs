//! Implements `zkctl tls`, which issues and checks certificates offline.
//!
//! One directory holds a CA, its key, its revocation list and all certificates that it has issued.
//! Only `renew` and `host --replace` overwrite certificates. Hosts and clients receive copies of
//! their own files, but never the CA's key. `enable` changes servers, so it is implemented
//! with the `ensemble` jobs.

mod args;
pub mod serials;
pub mod authority;
pub mod crl;
pub mod revoke;
pub mod config_state;
mod probe;
mod rejections;
mod check_config;
pub mod check;

use std::net::{IpAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};

use serde_json::json;
use zk_secure::certificate;

use crate::base::failure::{Result, misuse};
use crate::base::host::invalid_file;
use crate::output::printer::print_notice;
use crate::session::client_session::addresses;
use crate::session::context::CommandContext;
use args::{ClientCertificateArgs, HostArgs, RenewArgs, RevokeArgs, TlsInitArgs};
use authority::{CertificateAuthority, CertificateSubject};
use crl::CrlFile;

pub use args::TlsEnableArgs;
pub use check_config::find_rejected_certificates;

/// The subcommands that manage TLS certificates.
#[derive(Clone, Debug, clap::Subcommand)]
pub enum TlsCommand {
    /// Create a CA, a certificate for each host and a client certificate
    Init(TlsInitArgs),
    /// Enable TLS in a running ensemble, both for clients and between servers
    Enable(TlsEnableArgs),
    /// Issue certificates for additional hosts, using the CA created by tls init
    Host(HostArgs),
    /// Issue a certificate for another client
    Client(ClientCertificateArgs),
    /// Renew the certificates in a directory, keeping their names
    Renew(RenewArgs),
    /// Revoke certificates, and write the revocation list for the servers
    Revoke(RevokeArgs),
    /// Check the certificates in a file, or those used by a zoo.cfg or a running server
    Check(check::TlsCheckArgs),
}

pub fn run(ctx: &mut CommandContext, command: &TlsCommand) -> Result<()> {
    match command {
        TlsCommand::Init(args) => init(ctx, args),
        TlsCommand::Enable(_) => unreachable!("tls enable is dispatched as an ensemble job"),
        TlsCommand::Host(args) => host(ctx, args),
        TlsCommand::Client(args) => client(ctx, args),
        TlsCommand::Renew(args) => renew(ctx, args),
        TlsCommand::Revoke(args) => revoke::run(ctx, args),
        TlsCommand::Check(args) => check::run(ctx, args),
    }
}

fn server_subjects(args: &TlsInitArgs) -> Result<Vec<CertificateSubject>> {
    let mut subjects: Vec<CertificateSubject> = Vec::new();
    let also = args.also.iter().map(|name| validate_name(name)).collect::<Result<Vec<_>>>()?;
    for host in &args.hosts {
        let hosts = [names_and_addresses(host), also.clone()].concat();
        let subject = CertificateSubject { name: validate_name(host)?, hosts, is_server: true };
        if subjects.iter().any(|other| other.name == subject.name) {
            return misuse(format!("tls: {host} is given twice"));
        }
        subjects.push(subject);
    }
    if subjects.iter().any(|subject| subject.name == "client") {
        return misuse("tls: the name `client` is reserved for the client's certificate");
    }
    Ok(subjects)
}

/// Creates a CA in `dir`, and issues `localhost.pem` for servers on loopback and `client.pem`.
pub fn for_localhost(dir: &Path) -> Result<()> {
    let authority = CertificateAuthority::create(dir)?;
    let hosts = vec!["localhost".to_owned(), "127.0.0.1".to_owned()];
    let server = CertificateSubject { name: "localhost".to_owned(), hosts, is_server: true };
    for subject in [server, CertificateSubject::client("client".to_owned())] {
        authority.issue(&subject, 365, false)?;
    }
    Ok(())
}

fn init(ctx: &mut CommandContext, args: &TlsInitArgs) -> Result<()> {
    let mut subjects = server_subjects(args)?;
    subjects.push(CertificateSubject::client("client".to_owned()));
    let named = addresses(&ctx.target.servers)?;
    let port = named[0].rsplit(':').next().expect("an address has a port");
    let authority = CertificateAuthority::create(&args.dir)?;
    let mut files = vec![authority.path()];
    for subject in &subjects {
        files.push(authority.issue(subject, args.days, false)?);
    }

    if ctx.printer.is_json() {
        return ctx.printer.list(files.iter().map(|file| json!(file)).collect());
    }
    let dir = args.dir.display();
    let first = &subjects[0].name;
    ctx.printer.text(&format!(
        "{dir}/ca.key is the CA's private key. Keep a safe copy, and keep it off the servers.\n\
         If your servers do not use TLS yet, enable it with:\n\n\
         zkctl -s {first}:{port} tls enable --dir {dir}\n\n\
         Without SSH, copy {dir}/ca.pem and each host's own certificate to that host, and let \
         only the zk-agent user read them.\n\
         Then add these lines to zoo.cfg, shown here for {first}:\n\n\
         secureClientPort=2281\n\
         ssl.keyStore.location=/etc/zk-agent/{first}.pem\n\
         ssl.trustStore.location=/etc/zk-agent/ca.pem\n\n\
         Clients need ca.pem and client.pem:\n\n\
         zkctl -s {first}:2281 --ca {dir}/ca.pem --cert {dir}/client.pem ls /\n"
    ))
}

fn host(ctx: &mut CommandContext, args: &HostArgs) -> Result<()> {
    let subjects = server_subjects(&args.certificates)?;
    let authority = CertificateAuthority::open(&args.certificates.dir)?;
    let mut files = Vec::new();
    for subject in &subjects {
        let file = if args.replace && authority.file_of(&subject.name).exists() {
            replace_host(&authority, subject, args.certificates.days)?
        } else {
            authority.issue(subject, args.certificates.days, false)?
        };
        files.push(json!(file));
    }
    ctx.printer.list(files)
}

/// Replaces a host's certificate, and warns about the names and addresses that it loses.
fn replace_host(
    authority: &CertificateAuthority,
    subject: &CertificateSubject,
    days: u32,
) -> Result<PathBuf> {
    let file = authority.file_of(&subject.name);
    let previous = authority::read(&file)?;
    if !authority::is_for_host(&previous) || !authority.has_issued(&previous) {
        let reason = "this is not a host certificate of this CA; move it out of the directory";
        return Err(invalid_file(&file, reason));
    }
    authority.issue(subject, days, true)?;
    let current = authority::read(&file)?;
    let mut dropped = certificate::host_names(&previous);
    dropped.retain(|host| !certificate::matches_host(&current, host));
    if !dropped.is_empty() {
        print_notice(&format!(
            "{} no longer contains {}; use --also to keep a name or address",
            file.display(),
            dropped.join(", ")
        ));
    }
    Ok(file)
}

fn client(ctx: &mut CommandContext, args: &ClientCertificateArgs) -> Result<()> {
    let subject = CertificateSubject::client(validate_name(&args.name)?);
    let file = CertificateAuthority::open(&args.dir)?.issue(&subject, args.days, false)?;
    ctx.printer.list(vec![json!(file)])
}

fn renew(ctx: &mut CommandContext, args: &RenewArgs) -> Result<()> {
    let authority = CertificateAuthority::open(&args.dir)?;
    let mut issued = authority::issued(&args.dir)?;
    for name in &args.names {
        if !issued.iter().any(|(subject, _)| subject.name == *name) {
            return misuse(format!("tls renew {name}: {} has no {name}.pem", args.dir.display()));
        }
    }
    issued.retain(|(subject, _)| args.names.is_empty() || args.names.contains(&subject.name));

    let mut rows = Vec::new();
    // Renewing everything must not give a revoked client its access back.
    let revoked = if args.names.is_empty() { Some(CrlFile::open(&authority)?) } else { None };
    for (subject, old_expiry) in issued {
        let name = &subject.name;
        let previous = authority::read(&authority.file_of(name))?;
        if let Some(revoked) = &revoked
            && revoked.contains(&previous)
        {
            print_notice(&format!(
                "skipped {name}, which is revoked; to reissue it, renew it by name"
            ));
            continue;
        }
        let default_days = authority.renewal_days(previous.not_after - previous.not_before);
        let file = authority.issue(&subject, args.days.unwrap_or(default_days), true)?;
        let new_expiry = certificate::format_date(authority::read(&file)?.not_after);
        let old_expiry = certificate::format_date(old_expiry);
        rows.push(vec![json!(file), json!(old_expiry), json!(new_expiry)]);
    }
    ctx.printer.rows(&["file", "old_expiry", "new_expiry"], rows)
}

/// Checks that a name can be used as a file name.
pub fn validate_name(name: &str) -> Result<String> {
    if name == "ca" {
        return misuse(
            "tls: \"ca\" is not a valid certificate name, because ca.pem belongs to the CA",
        );
    }
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.:".contains(c);
    if name.is_empty() || name.starts_with('.') || !name.chars().all(is_allowed) {
        return misuse(format!(
            "tls: {name:?} is not a valid certificate name; use letters, digits, dots and dashes"
        ));
    }
    Ok(name.to_owned())
}

/// Returns `host`, followed by the IP addresses that it resolves to on this machine.
pub fn names_and_addresses(host: &str) -> Vec<String> {
    let mut hosts = vec![host.to_owned()];
    if host.parse::<IpAddr>().is_err()
        && let Ok(resolved) = (host, 0).to_socket_addrs()
    {
        for address in resolved {
            let text = address.ip().to_string();
            if !hosts.contains(&text) {
                hosts.push(text);
            }
        }
    }
    hosts
}
