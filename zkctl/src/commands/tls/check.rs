//! Implements `tls check`, which finds problems with certificates before they are used.

use std::path::{Path, PathBuf};

use serde_json::json;
use zk_secure::certificate::{self, CertificateInfo};
use zk_secure::store;
use zk_secure::tls::{TlsClient, TlsConfig};

use super::authority::alternative_names;
use super::probe::{self, CertificateCheck, with_expiry_check};
use super::{check_config, crl, rejections};
use crate::base::failure::{CommandFailure, Result, exit, fail_with, refuse};
use crate::ensemble::tls_stores;
use crate::output::printer::print_notice;
use crate::session::context::CommandContext;

const DEFAULT_CA: &str = "zk-tls/ca.pem";

/// The arguments of `tls check`.
#[derive(Clone, Debug, clap::Args)]
pub struct TlsCheckArgs {
    /// What to check: a file with a certificate and key, a configuration file (NAME.cfg), or a
    /// server (host:port)
    #[arg(required = true, value_name = "FILE|HOST:PORT")]
    pub what: Vec<String>,
    /// The CA certificate. If the default does not exist, ca.pem next to the checked file is used
    #[arg(long, value_name = "FILE", default_value = DEFAULT_CA)]
    pub ca: PathBuf,
    /// A client certificate and key, for servers that request one
    #[arg(long, value_name = "FILE")]
    pub cert: Option<PathBuf>,
    /// Read the password of the checked files from this file
    #[arg(long, value_name = "FILE")]
    pub password_file: Option<PathBuf>,
    /// Read the password of the --ca file from this file
    #[arg(long, value_name = "FILE")]
    pub ca_password_file: Option<PathBuf>,
}

/// Checks each argument, and fails if any has a problem.
pub fn run(ctx: &mut CommandContext, args: &TlsCheckArgs) -> Result<()> {
    let mut rows = Vec::new();
    let mut problem_count = 0;
    for (target, result) in args.what.iter().flat_map(|target| check(args, target)) {
        let (info, fault) = match result {
            Ok((info, fault)) => (Some(info), fault),
            Err(failure) => (None, Some(failure.message)),
        };
        if info.as_ref().is_some_and(|info| info.subject.is_empty()) {
            print_notice(&format!(
                "{target}: the certificate has no subject, so a client that presents it gets no \
                 x509 identity; add a common name, or set ssl.x509.clientCertIdType=SAN on the \
                 servers"
            ));
        }

        problem_count += usize::from(fault.is_some());

        let cell = |field: fn(&CertificateInfo) -> String| json!(info.as_ref().map(field));
        rows.push(vec![
            json!(target),
            cell(|info| certificate::printable(&info.subject)),
            cell(|info| certificate::format_date(info.not_after)),
            cell(|info| certificate::printable(&alternative_names(info).join(" "))),
            json!(fault.as_deref().unwrap_or("ok")),
        ]);
    }

    ctx.printer.rows(&["what", "subject", "ends", "names", "state"], rows)?;
    if problem_count > 0 {
        return refuse(String::new());
    }
    Ok(())
}

/// Checks one argument, and returns a labeled result for each certificate that it refers to.
fn check(args: &TlsCheckArgs, target: &str) -> Vec<(String, CertificateCheck)> {
    let path = Path::new(target);
    let single = |result| vec![(target.to_owned(), result)];
    let extension = path.extension().unwrap_or_default();
    if extension.eq_ignore_ascii_case("cfg") || extension == "properties" {
        return check_config::check(path).unwrap_or_else(|failure| single(Err(failure)));
    }
    single(if path.exists() { check_file(args, path) } else { check_server(args, target) })
}

fn check_file(args: &TlsCheckArgs, path: &Path) -> CertificateCheck {
    let settings = settings(args, Some(path)).map_err(|failure| {
        // A file without a key may be a trust store.
        let password = password(args).unwrap_or_default();
        let store = probe::read(path, |bytes| store::load_trusted(bytes, &password));
        let faults =
            store.map(|store| rejections::trust_store_problems(&store)).unwrap_or_default();
        if faults.is_empty() {
            failure
        } else {
            CommandFailure::new(exit::CHECK_FAILED, faults.join("; "))
        }
    })?;
    if rejections::is_not_for_clients(&settings) {
        eprintln!(
            "zkctl: {}: the key usage extensions do not allow its use as a client certificate",
            path.display()
        );
    }

    let unusable = TlsClient::new(&settings).err().map(|refusal| refusal.to_string());
    let leaf = probe::leaf(&settings.chain)?;
    remark_if_revoked(path, &args.ca, &leaf);
    with_expiry_check(leaf, unusable.or_else(|| rejections::chain_problem(&settings, false)))
}

/// Warns if a CRL next to the certificate or the CA revokes `leaf`. This is not an error, because
/// the servers may use a different CRL.
fn remark_if_revoked(path: &Path, ca: &Path, leaf: &CertificateInfo) {
    let mut dirs: Vec<&Path> = [path, ca].into_iter().filter_map(Path::parent).collect();
    dirs.dedup();
    for dir in dirs {
        match crl::revoking_file(dir, leaf) {
            Ok(None) => {}
            Ok(Some(list)) => {
                print_notice(&format!("{} is revoked by {}", path.display(), list.display()))
            }
            Err(failure) => print_notice(&format!("cannot check for revocation: {failure}")),
        }
    }
}

fn password(args: &TlsCheckArgs) -> Result<String> {
    let password = args.password_file.as_deref().map(tls_stores::password).transpose()?;
    Ok(password.unwrap_or_default().trim_end().to_owned())
}

/// Returns the CA's file. An application's host has it next to the application's certificate.
fn ca_file(args: &TlsCheckArgs, key_store: Option<&Path>) -> Result<PathBuf> {
    if args.ca != Path::new(DEFAULT_CA) || args.ca.exists() {
        return Ok(args.ca.clone());
    }
    let sibling = key_store.map(|path| path.with_file_name("ca.pem")).filter(|path| path.exists());
    sibling.ok_or_else(|| {
        let message = format!("{DEFAULT_CA} does not exist; specify the CA certificate with --ca");
        CommandFailure::failed(message)
    })
}

fn settings(args: &TlsCheckArgs, key_store: Option<&Path>) -> Result<TlsConfig> {
    let password = password(args)?;
    let ca = ca_file(args, key_store)?;
    let key = key_store.map(|path| (path, password.clone()));
    let open = |ca_password: &str| probe::open(Some((&ca, ca_password.to_owned())), key.clone());
    match &args.ca_password_file {
        Some(file) => open(&tls_stores::password(file)?),
        // Try the CA file without a password first, and then with the key store's password.
        None => open("").or_else(|_| open(&password)),
    }
}

/// Connects with the client certificate `cert`, and returns any problem with the server's
/// certificate.
pub fn server(ca: PathBuf, cert: PathBuf, address: &str) -> Result<Option<String>> {
    let args = TlsCheckArgs {
        what: Vec::new(),
        ca,
        cert: Some(cert),
        password_file: None,
        ca_password_file: None,
    };
    check_server(&args, address).map(|(_, fault)| fault)
}

/// Connects to `address`, and checks that the server's certificate is valid for its host name.
fn check_server(args: &TlsCheckArgs, address: &str) -> CertificateCheck {
    let Some((host, Ok(port))) = address.rsplit_once(':').map(|(host, port)| (host, port.parse()))
    else {
        let reason = "there is no such file, and it does not read host:port";
        return fail_with(exit::UNREACHABLE, reason);
    };
    let settings = settings(args, args.cert.as_deref())?;
    let info = probe::fetch_certificate(&settings, host.trim_matches(['[', ']']), port, b"ruok")?;
    with_expiry_check(info, None)
}
