//! Goal: each page of the admin port answers exactly the callers that the access rules admit.
//! Method: request the pages with every combination of origin, login and root ACL, and compare the
//! status codes with a model of the rules. Headers imitate a proxy and a remote caller.

use zk_wire::request::encode_set_acl;
use zk_wire::{Acl, Op, perms};

use crate::admin_server::{AdminServer, digest};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Origin {
    Socket,
    Local,
    /// A proxy that does not report its caller's address.
    Proxy,
    /// Another host behind a trusted proxy.
    Remote,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Login {
    None,
    Invalid,
    Address,
    /// A user who may only read a protected root.
    Reader,
    /// A user with all permissions on a protected root, as the loopback address has.
    Owner,
    Super,
}

const CONSOLE_ON: &str = "admin.console.enabled=true";
const CONSOLE_OFF: &str = "admin.console.enabled=false";
const NEEDS_READ: &str = "admin.authRequired=true";
const TRUSTS_OPEN_ROOT: &str = "admin.openRootAcl=allow";
const NEEDS_LOGIN: &str = "enforce.auth.enabled=true\nenforce.auth.schemes=digest";

#[derive(Debug)]
struct Case {
    settings: &'static [&'static str],
    is_root_open: bool,
    origin: Origin,
    login: Login,
}

impl Case {
    fn has(&self, setting: &str) -> bool {
        self.settings.contains(&setting)
    }

    fn is_administrator(&self) -> bool {
        match self.login {
            _ if self.origin == Origin::Socket => true,
            Login::Super => true,
            Login::None | Login::Invalid => false,
            _ if self.is_root_open => self.origin == Origin::Local || self.has(TRUSTS_OPEN_ROOT),
            Login::Address => self.origin == Origin::Local,
            Login::Reader => false,
            Login::Owner => true,
        }
    }

    /// Returns the pages, and whether this caller gets each of them.
    fn expected(&self) -> [(&'static str, bool); 7] {
        let is_local = matches!(self.origin, Origin::Socket | Origin::Local);
        let is_super = self.origin == Origin::Socket || self.login == Login::Super;
        let has_password = matches!(self.login, Login::Reader | Login::Owner | Login::Super);
        let owns_root = self.is_root_open || is_local || is_super || self.login == Login::Owner;
        let reads = !self.has(NEEDS_READ) || owns_root || self.login == Login::Reader;
        let is_client = !self.has(NEEDS_LOGIN) || has_password || is_super;
        let is_administrator = self.is_administrator();

        let uses_api = self.login != Login::Invalid && (is_local || !has_password);
        let uses_console = self.origin == Origin::Socket
            || self.has(CONSOLE_ON)
            || is_local && !self.has(CONSOLE_OFF);
        let browses = uses_console && is_client;
        let owns_history = self.origin == Origin::Local && !has_password && is_administrator;
        let lists_clients = !self.has(NEEDS_LOGIN) || is_local || browses || is_client && owns_root;
        [
            ("/api/log", uses_api && is_administrator),
            ("/api/whoami", uses_api && uses_console),
            ("/api/settings", uses_api && reads),
            ("/api/znode?path=/zookeeper", uses_api && browses && reads),
            ("/api/history", uses_api && uses_console && (is_super || owns_history && browses)),
            ("/commands/cons", reads && lists_clients),
            ("/commands/snapshot?streaming=false", is_administrator),
        ]
    }

    fn headers(&self) -> String {
        let origin = match self.origin {
            Origin::Socket | Origin::Local => "",
            Origin::Proxy => "Via: 1.1 proxy\r\n",
            Origin::Remote => "X-Forwarded-For: 203.0.113.9\r\n",
        };
        let login = match self.login {
            Login::None => return origin.to_owned(),
            Login::Invalid => "digest",
            Login::Address => "ip",
            Login::Reader => "digest reader:secret",
            Login::Owner => "digest owner:secret",
            Login::Super => "digest super:secret",
        };
        format!("{origin}Authorization: {login}\r\n")
    }
}

fn check_all_callers(settings: &'static [&'static str]) {
    use Login::{Address, Invalid, Owner, Reader, Super};
    let server = AdminServer::start(settings);
    let protected = vec![
        Acl::new(perms::READ, "digest", &digest("reader")),
        Acl::new(perms::ALL, "digest", &digest("owner")),
        Acl::new(perms::ALL, "ip", "127.0.0.1"),
    ];
    for (is_root_open, acl) in [(true, Acl::open()), (false, protected)] {
        server.write(Op::SET_ACL, |out| encode_set_acl(out, "/", &acl, -1));
        for origin in [Origin::Socket, Origin::Local, Origin::Proxy, Origin::Remote] {
            for login in [Login::None, Invalid, Address, Reader, Owner, Super] {
                let case = Case { settings, is_root_open, origin, login };
                for (target, is_admitted) in case.expected() {
                    let head = format!("GET {target} HTTP/1.0\r\n{}", case.headers());
                    let (status, body) = server.request(origin == Origin::Socket, &head);
                    let is_refused = matches!(status, 401 | 403);
                    assert_eq!(is_refused, !is_admitted, "{target} for {case:?}: {body}");
                }
            }
        }
    }
}

#[test]
fn the_default_rules() {
    check_all_callers(&[]);
}

#[test]
fn a_public_console_that_needs_read_permission() {
    check_all_callers(&[CONSOLE_ON, NEEDS_READ]);
}

#[test]
fn a_public_console_of_a_server_that_requires_a_login() {
    check_all_callers(&[CONSOLE_ON, NEEDS_LOGIN]);
}

#[test]
fn a_disabled_console_of_a_server_that_requires_a_login_and_trusts_an_open_root() {
    check_all_callers(&[CONSOLE_OFF, NEEDS_LOGIN, TRUSTS_OPEN_ROOT]);
}

#[test]
fn even_the_superuser_changes_the_ensemble_only_through_the_socket() {
    let server = AdminServer::start(&[]);
    for (page, status_on_socket) in [
        ("members", 409),
        ("leader?id=1", 409),
        ("passwords?use=other", 400),
        ("passwords?use=new-key", 200),
        ("passwords?use=formula", 200),
    ] {
        let head = format!(
            "POST /api/ensemble/{page} HTTP/1.0\r\nX-Requested-With: test\r\n\
             Authorization: digest super:secret\r\n"
        );
        let statuses = [false, true].map(|uses_socket| server.request(uses_socket, &head).0);
        assert_eq!(statuses, [403, status_on_socket], "{page}");
    }
}

#[test]
fn a_loopback_listener_answers_only_to_its_own_names() {
    let server = AdminServer::start(&[]);
    for (host, status) in [
        ("localhost:1", 200),
        ("LOCALHOST", 200),
        ("127.0.0.2:1", 200),
        ("[::1]:1", 200),
        ("203.0.113.9", 403),
        ("example.invalid", 403),
    ] {
        let head = format!("GET /commands/ruok HTTP/1.0\r\nHost: {host}\r\n");
        assert_eq!(server.request(false, &head).0, status, "{host}");
    }
}
