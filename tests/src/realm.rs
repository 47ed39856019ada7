//! A Kerberos realm for tests, with a KDC that listens on loopback.

use std::ffi::OsStr;
use std::fs;
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

use crate::ports::free_address;
use crate::process::{self, TestProcess};
use crate::scratch::ScratchDir;
use crate::tools::tool;
use crate::wait;

/// The environment variable that contains the path of the realm's directory.
pub const DIR_VARIABLE: &str = "ZK_KERBEROS_FOLDER";

/// A running KDC and its temporary directory, both of which are cleaned up on drop.
pub struct KerberosRealm {
    kdc: Option<TestProcess>,
    home: ScratchDir,
}

impl KerberosRealm {
    /// Starts the realm `EXAMPLE.TEST` with the service principal `zookeeper/localhost` and several
    /// other principals. Each principal has its own keytab.
    pub fn start() -> KerberosRealm {
        let mut realm = KerberosRealm { kdc: None, home: ScratchDir::new("kerberos") };
        let address = free_address();
        realm.configure(address.port());
        realm.run("kdb5_util", &["create", "-s", "-P", "master"]);
        for (principal, keytab) in [
            ("zookeeper/localhost", "server"),
            ("other/localhost", "other"),
            ("zookeeper/127.0.0.1", "numeric"),
            ("alice", "alice"),
            ("bob/host1", "bob"),
        ] {
            realm.run("kadmin.local", &["-q", &format!("addprinc -randkey {principal}")]);
            realm.add_keys(principal, keytab);
        }

        let log = realm.dir().join("kdc.out");
        realm.kdc = Some(TestProcess::spawn(realm.command(tool("krb5kdc")).arg("-n"), &log));
        wait::until("the KDC listens", || TcpStream::connect(address).is_ok());
        realm
    }

    /// Returns the directory that contains the realm's configuration and keytabs.
    pub fn dir(&self) -> &Path {
        self.home.path()
    }

    /// Generates new keys for a principal and writes them to a keytab.
    pub fn add_keys(&self, principal: &str, keytab: &str) {
        let keytab = self.dir().join(format!("{keytab}.keytab"));
        self.run("kadmin.local", &["-q", &format!("ktadd -k {} {principal}", keytab.display())]);
    }

    fn configure(&self, port: u16) {
        let folder = self.dir().display();
        let text = format!(
            "[libdefaults]\n default_realm = EXAMPLE.TEST\n dns_lookup_kdc = false\n \
             dns_lookup_realm = false\n udp_preference_limit = 1\n\
             [domain_realm]\n .elsewhere.test = ELSEWHERE.TEST\n\
             [realms]\n EXAMPLE.TEST = {{\n  kdc = 127.0.0.1:{port}\n }}\n"
        );
        fs::write(self.dir().join("krb5.conf"), text).unwrap();

        let text = format!(
            "[kdcdefaults]\n kdc_listen = 127.0.0.1:{port}\n kdc_tcp_listen = 127.0.0.1:{port}\n\
             [realms]\n EXAMPLE.TEST = {{\n  database_name = {folder}/principal\n  \
             key_stash_file = {folder}/stash\n  acl_file = {folder}/acl\n }}\n\
             [logging]\n kdc = FILE:{folder}/kdc.log\n"
        );
        fs::write(self.dir().join("kdc.conf"), text).unwrap();
    }

    /// Returns the environment variables that point the Kerberos library to this realm.
    pub fn environment(&self) -> [(&'static str, String); 5] {
        let folder = self.dir().display();
        [
            ("KRB5_CONFIG", format!("{folder}/krb5.conf")),
            ("KRB5_KDC_PROFILE", format!("{folder}/kdc.conf")),
            ("KRB5CCNAME", format!("{folder}/tickets")),
            // Prevent the library from writing a replay cache, as a read-only root file system
            // would.
            ("KRB5RCACHEDIR", "/proc".to_owned()),
            (DIR_VARIABLE, folder.to_string()),
        ]
    }

    /// Returns a command whose environment is set up for this realm.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = process::command(program);
        command.envs(self.environment());
        command
    }

    /// Runs a Kerberos tool and asserts that it succeeds.
    pub fn run(&self, name: &str, arguments: &[&str]) {
        let output = self.command(tool(name)).args(arguments).output().unwrap();
        let text = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{name} {arguments:?}: {text}");
    }
}
