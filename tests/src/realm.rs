//! A realm of Kerberos for tests: a KDC on loopback whose files are in a folder of its own.

use std::ffi::OsStr;
use std::fs;
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// The variable that names the folder of the realm.
pub const FOLDER: &str = "ZK_KERBEROS_FOLDER";
const KDC_STARTS_MAX: usize = 5;
const KDC_START: Duration = Duration::from_secs(20);

/// A folder and a KDC that end with the test.
pub struct Realm {
    pub folder: PathBuf,
    kdc: Option<Child>,
}

impl Drop for Realm {
    fn drop(&mut self) {
        self.stop();
        let _ = fs::remove_dir_all(&self.folder);
    }
}

impl Realm {
    /// The realm `EXAMPLE.TEST` with a server `zookeeper/localhost` and some users; each has a keytab.
    pub fn new() -> Realm {
        let name = format!("zk-kerberos-{}", std::process::id());
        let folder = std::env::temp_dir().join(name);
        fs::create_dir_all(&folder).unwrap();
        let mut realm = Realm { folder, kdc: None };
        realm.configure(0);
        realm.run("kdb5_util", &["create", "-s", "-P", "master"]);
        for (principal, keytab) in [
            ("zookeeper/localhost", "server"),
            ("other/localhost", "other"),
            ("alice", "alice"),
            ("bob/host1", "bob"),
        ] {
            realm.run("kadmin.local", &["-q", &format!("addprinc -randkey {principal}")]);
            realm.add_keys(principal, keytab);
        }
        realm.start();
        realm
    }

    /// Makes new keys for a principal and writes them to a keytab.
    pub fn add_keys(&self, principal: &str, keytab: &str) {
        let keytab = self.folder.join(format!("{keytab}.keytab"));
        self.run("kadmin.local", &["-q", &format!("ktadd -k {} {principal}", keytab.display())]);
    }

    fn configure(&self, port: u16) {
        let folder = self.folder.display();
        let text = format!(
            "[libdefaults]\n default_realm = EXAMPLE.TEST\n dns_lookup_kdc = false\n \
             dns_lookup_realm = false\n dns_canonicalize_hostname = false\n rdns = false\n \
             qualify_shortname = \"\"\n udp_preference_limit = 1\n\
             [realms]\n EXAMPLE.TEST = {{\n  kdc = 127.0.0.1:{port}\n }}\n"
        );
        fs::write(self.folder.join("krb5.conf"), text).unwrap();
        let text = format!(
            "[kdcdefaults]\n kdc_listen = 127.0.0.1:{port}\n kdc_tcp_listen = 127.0.0.1:{port}\n\
             [realms]\n EXAMPLE.TEST = {{\n  database_name = {folder}/principal\n  \
             key_stash_file = {folder}/stash\n  acl_file = {folder}/acl\n }}\n\
             [logging]\n kdc = FILE:{folder}/kdc.log\n"
        );
        fs::write(self.folder.join("kdc.conf"), text).unwrap();
    }

    /// What the Kerberos library reads from the environment of a process.
    pub fn environment(&self) -> [(&'static str, String); 5] {
        let folder = self.folder.display();
        [
            ("KRB5_CONFIG", format!("{folder}/krb5.conf")),
            ("KRB5_KDC_PROFILE", format!("{folder}/kdc.conf")),
            ("KRB5CCNAME", format!("{folder}/tickets")),
            ("KRB5RCACHENAME", format!("file2:{folder}/replays")),
            (FOLDER, folder.to_string()),
        ]
    }

    /// A command that uses the realm.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(program);
        command.envs(self.environment()).stdin(Stdio::null());
        command
    }

    /// Runs a tool, which must succeed.
    pub fn run(&self, tool: &str, arguments: &[&str]) {
        let output = self.command(find(tool).unwrap()).args(arguments).output().unwrap();
        let text = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{tool} {arguments:?}: {text}");
    }

    /// Starts the KDC on a free port, and on another if that one is taken meanwhile.
    fn start(&mut self) {
        for _ in 0..KDC_STARTS_MAX {
            let free = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
            let port = free.local_addr().unwrap().port();
            drop(free);
            self.configure(port);
            let output = fs::File::create(self.folder.join("kdc.out")).unwrap();
            let mut kdc = self.command(find("krb5kdc").unwrap());
            kdc.arg("-n").stdout(output.try_clone().unwrap()).stderr(output);
            let kdc = self.kdc.insert(kdc.spawn().unwrap());
            let deadline = Instant::now() + KDC_START;
            while kdc.try_wait().unwrap().is_none() && Instant::now() < deadline {
                if TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_ok() {
                    return;
                }
                std::thread::sleep(Duration::from_millis(10));
            }
            self.stop();
        }
        let output = fs::read_to_string(self.folder.join("kdc.out")).unwrap();
        panic!("the KDC did not start, {KDC_STARTS_MAX} times: {output}");
    }

    fn stop(&mut self) {
        if let Some(mut kdc) = self.kdc.take() {
            let _ = kdc.kill();
            let _ = kdc.wait();
        }
    }
}

/// Whether the tools of a KDC are installed; if not, how to install them.
pub fn need_tools() -> Result<(), String> {
    let tools = ["krb5kdc", "kdb5_util", "kadmin.local", "kinit"];
    match tools.iter().all(|tool| find(tool).is_some()) {
        true => Ok(()),
        false => Err("a KDC or the Kerberos library is missing: apt-get install krb5-kdc \
                      krb5-admin-server krb5-user libgssapi-krb5-2"
            .to_string()),
    }
}

/// The path of a tool. Those of the KDC are not in every user's search path.
fn find(tool: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let folders = std::env::split_paths(&path).chain(["/usr/sbin".into(), "/sbin".into()]);
    folders.map(|folder| folder.join(tool)).find(|path| path.is_file())
}
