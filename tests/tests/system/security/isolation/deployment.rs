//! A secured ensemble, and what its administrator does to it.

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;

use zk_tests::credentials::TestCredentials;
use zk_tests::ensemble::{TestEnsemble, TestMember};
use zk_tests::fixture::RawSession;
use zk_tests::ports::free_address;
use zk_tests::rolling::with_quorum_certificate;
use zk_tests::server::{NO_SYNC, ServerKind};
use zk_tests::{keeper, record, wait};
use zk_wire::{Acl, Op, perms};

use super::model::{APPLICATIONS, TOP_LEVEL_MARKER, TreeImage, private_marker, shared_marker};
use super::party::{Party, SESSION_MS};

pub const MEMBERS: usize = 3;
/// The application that has a certificate. The other one has a password.
const CERTIFIED: &str = "pay";

/// The settings of `zkctl ensemble create`, and every optional way in: the plaintext port, all
/// four-letter words, Keeper's operations and reconfig.
const SETTINGS: [&str; 15] = [
    "sslQuorum=true",
    "ssl.clientAuth=want",
    "X509AuthenticationProvider.superUser=CN=admin,O=Example",
    "enforce.auth.enabled=true",
    "enforce.auth.schemes=sasl,x509",
    "enforceQuota=true",
    "admin.enableServer=true",
    "admin.rateLimiterIntervalInMS=0",
    keeper::ENABLED,
    "reconfigEnabled=true",
    "agent.slowRequestMs=1",
    "maxSessionTimeout=600000",
    // The model does not expect the server to delete empty containers.
    "znode.container.checkIntervalMs=86400000",
    "audit.enable=true",
    NO_SYNC,
];
/// The admin port of each member. Only the first is as strict as on the secured setup.
const ADMIN_SETTINGS: [&[&str]; MEMBERS] = [
    &["admin.forceHttps=true", "admin.needClientAuth=true"],
    &["admin.forceHttps=true", "admin.console.enabled=true", "admin.console.writes=true"],
    &[
        "admin.portUnification=true",
        "admin.needClientAuth=true",
        "admin.console.enabled=true",
        "admin.console.writes=true",
    ],
];

pub struct Deployment {
    pub ensemble: TestEnsemble,
    pub secure_ports: [SocketAddr; MEMBERS],
    pub admin_ports: [SocketAddr; MEMBERS],
    administrator: Party,
    /// The administrator's session on each member.
    pub sessions: Vec<RawSession>,
    /// The number of credentials that have been issued.
    issued: usize,
    files: TestCredentials,
}

/// Returns whether a member's console lists the sessions for every client that has logged in.
pub fn has_public_console(member: usize) -> bool {
    ADMIN_SETTINGS[member].contains(&"admin.console.enabled=true")
}

fn grant(application: &str, permissions: i32) -> Acl {
    match application {
        CERTIFIED => Acl::new(permissions, "x509", &format!("CN={application},O=Example")),
        _ => Acl::new(permissions, "sasl", application),
    }
}

impl Deployment {
    pub fn start(has_private_subtrees: bool) -> Deployment {
        let files = TestCredentials::new();
        let users = files.write("users", "nobody:nothing\n");
        let crl = files.authority.revoke(&files.client);
        let secure_ports = [(); MEMBERS].map(|()| free_address());
        let admin_ports = [(); MEMBERS].map(|()| free_address());
        let members = TestMember::all(&[(ServerKind::Ours, "participant"); MEMBERS]);
        let members: Vec<_> = members.into_iter().map(TestMember::on_own_host).collect();
        let ensemble = TestEnsemble::start_with(&members, |index, options| {
            let mut options = options.lines(&SETTINGS).lines(ADMIN_SETTINGS[index]);
            options.config.extend([
                format!("agent.privateSubtrees={has_private_subtrees}"),
                format!("secureClientPort={}", secure_ports[index].port()),
                format!("secureClientPortAddress={}", secure_ports[index].ip()),
                format!("admin.serverPort={}", admin_ports[index].port()),
                format!("ssl.keyStore.location={}", files.server.display()),
                format!("ssl.trustStore.location={}", files.ca.display()),
                format!("ssl.crlFile={}", crl.display()),
                format!("sasl.users={}", users.display()),
            ]);
            with_quorum_certificate(&files.authority, index, options)
        });

        let certificate = files.authority.issue_client("admin");
        let administrator = Party::new("admin", &files.ca, Some(&certificate));
        let sessions = Vec::new();
        let mut deployment = Deployment {
            ensemble,
            secure_ports,
            admin_ports,
            administrator,
            sessions,
            issued: 0,
            files,
        };
        deployment.reconnect();
        deployment.create_tree();
        deployment
    }

    fn reconnect(&mut self) {
        self.ensemble.wait_serving(MEMBERS);
        let open = |port: SocketAddr| {
            let address = self.administrator.over_tls(port);
            wait::value("a session", || self.administrator.open(address, SESSION_MS))
        };
        self.sessions = self.secure_ports.map(open).into();
    }

    fn create_tree(&mut self) {
        let conn = &mut self.sessions[0];
        let readable = [Acl::new(perms::READ, "world", "anyone")];
        let top = format!("/{TOP_LEVEL_MARKER}");
        conn.ok(Op::CREATE, &record::create_acl(&top, None, &readable, 0));
        conn.set_quota(&top, "count=5,bytes=-1");
        for name in APPLICATIONS {
            let owner = [grant(name, perms::ALL)];
            let private = private_marker(name);
            let shared = shared_marker(name);
            for (path, data, acl) in [
                (format!("/{name}"), &private, &owner[..]),
                (format!("/{name}/config"), &private, &Acl::open()),
                (format!("/{name}/config/{private}"), &private, &Acl::open()),
                (format!("/{name}/shared"), &shared, &owner),
                (format!("/{name}/shared/doc"), &shared, &Acl::open()),
            ] {
                conn.ok(Op::CREATE, &record::create_acl(&path, Some(data.as_bytes()), acl, 0));
            }
            conn.set_quota(&format!("/{name}"), "count=-1,bytes=-1=;countHardLimit=40");
        }
        // The znodes of the quotas keep the open ACL.
        for path in ["/", "/zookeeper", "/zookeeper/quota"] {
            conn.ok(Op::SET_ACL, &record::set_acl(path, &readable, -1));
        }
    }

    pub fn stranger(&self) -> Party {
        Party::new("stranger", &self.files.ca, None)
    }

    /// Gives an application a new certificate or password, and waits until all members accept it.
    pub fn add_access(&mut self, name: &'static str) -> Party {
        self.issued += 1;
        let certificate = (name == CERTIFIED).then(|| self.files.authority.issue_client(name));
        let mut party = Party::new(name, &self.files.ca, certificate.as_deref());
        if certificate.is_none() {
            let password = format!("password-{}", self.issued);
            self.set_users(&format!("{name}:{password}\n"));
            party.password = Some(password);
        }
        self.reload_until_admitted(&mut party, true);
        party
    }

    /// Revokes a certificate or removes a user, and waits until all members refuse it.
    pub fn withdraw_access(&mut self, party: &mut Party) {
        if party.name == CERTIFIED {
            self.files.authority.revoke(&self.file(&format!("{CERTIFIED}.pem")));
        } else {
            self.set_users("");
        }
        self.reload_until_admitted(party, false);
    }

    fn file(&self, name: &str) -> PathBuf {
        self.files.home().join(name)
    }

    fn set_users(&self, lines: &str) {
        let partial = self.files.write("partial", &format!("nobody:nothing\n{lines}"));
        fs::rename(partial, self.file("users")).unwrap();
    }

    fn reload_until_admitted(&self, party: &mut Party, is_admitted: bool) {
        for (server, port) in self.ensemble.servers.iter().zip(self.secure_ports) {
            server.signal("HUP");
            let address = party.over_tls(port);
            wait::until("the reload", || party.open(address, 0).is_some() == is_admitted);
        }
    }

    /// Lets the other application read the `shared` subtree of `owner`, or ends that access.
    pub fn set_sharing(&mut self, owner: &str, is_shared: bool) {
        let readers = APPLICATIONS.into_iter().filter(|name| is_shared && *name != owner);
        let mut acl = vec![grant(owner, perms::ALL)];
        acl.extend(readers.map(|name| grant(name, perms::READ)));
        let conn = &mut self.sessions[0];
        conn.ok(Op::SET_ACL, &record::set_acl(&format!("/{owner}/shared"), &acl, -1));
        // This triggers the watches that were set while the subtree was shared.
        let path = format!("/{owner}/shared/doc");
        conn.ok(Op::SET_DATA, &record::set_data(&path, Some(shared_marker(owner).as_bytes()), -1));
    }

    pub fn restart(&mut self, member: usize, is_crash: bool) {
        if !is_crash {
            self.ensemble.servers[member].terminate();
        }
        self.ensemble.servers[member].respawn_keeping_config();
        self.reconnect();
    }

    /// Brings all members up to date, and reads the tree except for the usage of quotas.
    pub fn read_tree(&mut self) -> TreeImage {
        for conn in &mut self.sessions {
            conn.ok(Op::SYNC, &record::path("/"));
        }
        let conn = &mut self.sessions[0];
        let mut image = TreeImage::new();
        let mut pending = vec!["/".to_owned()];
        while let Some(path) = pending.pop() {
            conn.send(Op::GET_DATA, &record::path_watch(&path, false));
            conn.send(Op::GET_ACL, &record::path(&path));
            let state = [conn.receive().record, conn.receive().record].concat();
            let names = conn.children(&path).into_iter().filter(|name| name != "zookeeper_stats");
            pending.extend(names.map(|name| format!("{}/{name}", path.trim_end_matches('/'))));
            image.insert(path, state);
        }
        image
    }
}
