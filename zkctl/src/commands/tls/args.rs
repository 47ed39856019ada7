//! The arguments of `tls init`, `host`, `client`, `renew`, `revoke` and `enable`.

use std::path::PathBuf;

use clap::value_parser;

use crate::base::duration::whole_seconds;
use crate::ensemble::remote::SshArgs;

/// The arguments of `tls init`, which `tls host` also accepts.
#[derive(Clone, Debug, clap::Args)]
pub struct TlsInitArgs {
    /// The host names that clients and other servers use to reach the servers
    #[arg(required = true)]
    pub hosts: Vec<String>,
    /// Add this name, such as a Kubernetes Service name, to each host's certificate. You can repeat
    /// this option
    #[arg(long, value_name = "NAME")]
    pub also: Vec<String>,
    /// The directory for the new files
    #[arg(long, value_name = "DIR", default_value = "zk-tls")]
    pub dir: PathBuf,
    /// How many days the certificates are valid. The CA is valid for ten years
    #[arg(long, value_name = "DAYS", default_value_t = 365)]
    #[arg(value_parser = value_parser!(u32).range(1..3650))]
    pub days: u32,
}

/// The arguments of `tls host`.
#[derive(Clone, Debug, clap::Args)]
pub struct HostArgs {
    #[command(flatten)]
    pub certificates: TlsInitArgs,
    /// Replace a host's existing certificate, for example after its address has changed. Repeat
    /// any --also names that you want to keep
    #[arg(long)]
    pub replace: bool,
}

/// The arguments of `tls client`.
#[derive(Clone, Debug, clap::Args)]
pub struct ClientCertificateArgs {
    /// The client's name. Its identity in ACLs is x509:CN=NAME
    pub name: String,
    /// The directory that contains the CA
    #[arg(long, value_name = "DIR", default_value = "zk-tls")]
    pub dir: PathBuf,
    /// How many days the certificate is valid
    #[arg(long, value_name = "DAYS", default_value_t = 365)]
    #[arg(value_parser = value_parser!(u32).range(1..3650))]
    pub days: u32,
}

/// The arguments of `tls renew`.
#[derive(Clone, Debug, clap::Args)]
pub struct RenewArgs {
    /// The hosts or clients whose certificates to renew (default: all that are not revoked)
    pub names: Vec<String>,
    /// The directory that contains the CA
    #[arg(long, value_name = "DIR", default_value = "zk-tls")]
    pub dir: PathBuf,
    /// How many days the certificates are valid (default: 365, or longer if they lasted longer)
    #[arg(long, value_name = "DAYS", value_parser = value_parser!(u32).range(1..3650))]
    pub days: Option<u32>,
}

/// The arguments of `tls revoke`.
#[derive(Clone, Debug, clap::Args)]
pub struct RevokeArgs {
    /// A host or client whose certificates to revoke, or a file with a single certificate to
    /// revoke. If you give none, the command only creates the revocation list or signs it again
    #[arg(value_name = "NAME|FILE")]
    pub certificates: Vec<String>,
    /// The directory that contains the CA
    #[arg(long, value_name = "DIR", default_value = "zk-tls")]
    pub dir: PathBuf,
}

/// The arguments of `tls enable`.
#[derive(Clone, Debug, clap::Args)]
pub struct TlsEnableArgs {
    /// The directory created by tls init
    #[arg(long, value_name = "DIR", default_value = "zk-tls")]
    pub dir: PathBuf,
    /// The TLS client port
    #[arg(long, value_name = "PORT", default_value_t = 2281)]
    #[arg(value_parser = value_parser!(u16).range(1..))]
    pub port: u16,
    /// The path of the configuration file on each host
    #[arg(long, value_name = "FILE", default_value = crate::base::zoo_cfg::SERVICE_CONFIG)]
    pub conf: String,
    #[command(flatten)]
    pub remote: SshArgs,
    /// The command that restarts the server on each host
    #[arg(long, value_name = "COMMAND", default_value = "systemctl restart zk-agent")]
    pub restart: String,
    /// How long to wait for each server to become safe to stop, and then to come back
    #[arg(long, value_name = "DURATION", default_value = "300s", value_parser = whole_seconds)]
    pub wait: u32,
    /// Print the steps without running them
    #[arg(short = 'n', long)]
    pub dry_run: bool,
    /// Restart a standalone server without asking for confirmation. Its clients have to wait during
    /// the restart
    #[arg(short = 'y', long)]
    pub yes: bool,
}
