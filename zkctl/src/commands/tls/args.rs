//! The arguments of `tls init`, `host`, `client`, `renew` and `enable`.

use std::path::PathBuf;

/// Certificates for hosts.
#[derive(Clone, Debug, clap::Args)]
pub struct Init {
    /// The servers' hosts, by the names that clients and servers connect to
    #[arg(required = true)]
    pub hosts: Vec<String>,
    /// Another name in each host's certificate, such as that of a Service; may be repeated
    #[arg(long, value_name = "NAME")]
    pub also: Vec<String>,
    /// The directory for the new files
    #[arg(long, value_name = "DIR", default_value = "zk-tls")]
    pub dir: PathBuf,
    /// Validity of the certificates in days; the CA is valid for ten years
    #[arg(long, value_name = "DAYS", default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..3650))]
    pub days: u32,
}

/// Another client.
#[derive(Clone, Debug, clap::Args)]
pub struct Client {
    /// The client's name; its id in ACLs is x509:CN=NAME
    pub name: String,
    /// The folder of the CA
    #[arg(long, value_name = "DIR", default_value = "zk-tls")]
    pub dir: PathBuf,
    /// Days for which the certificate is valid
    #[arg(long, value_name = "DAYS", default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..3650))]
    pub days: u32,
}

/// New certificates for the same names.
#[derive(Clone, Debug, clap::Args)]
pub struct Renew {
    /// Only these hosts or clients (default: all)
    pub names: Vec<String>,
    /// The folder of the CA
    #[arg(long, value_name = "DIR", default_value = "zk-tls")]
    pub dir: PathBuf,
    /// Days for which certificates are valid
    #[arg(long, value_name = "DAYS", default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..3650))]
    pub days: u32,
}

/// Switches TLS on.
#[derive(Clone, Debug, clap::Args)]
pub struct Enable {
    /// The directory that tls init has created
    #[arg(long, value_name = "DIR", default_value = "zk-tls")]
    pub dir: PathBuf,
    /// The port for clients with TLS
    #[arg(long, value_name = "PORT", default_value_t = 2281, value_parser = clap::value_parser!(u16).range(1..))]
    pub port: u16,
    /// The servers' settings, on each host
    #[arg(long, value_name = "FILE", default_value = "/etc/zk-agent/zoo.cfg")]
    pub conf: String,
    /// Run commands on a host by COMMAND HOST SCRIPT (default: ssh, and directly on this host)
    #[arg(long, value_name = "COMMAND")]
    pub ssh: Option<String>,
    /// Become root on the hosts by sudo, which must not ask for a password
    #[arg(long)]
    pub sudo: bool,
    /// The command that restarts the server of a host
    #[arg(long, value_name = "COMMAND", default_value = "systemctl restart zk-agent")]
    pub restart: String,
    /// How long to wait until a server may be stopped, and until it is back
    #[arg(long, value_name = "DURATION", default_value = "300s", value_parser = crate::base::duration::whole_seconds)]
    pub wait: u32,
    /// Only print the steps
    #[arg(short = 'n', long)]
    pub dry_run: bool,
    /// Restart a standalone server without asking; its clients wait meanwhile
    #[arg(short = 'y', long)]
    pub yes: bool,
}
