//! Goal: the access rules hold for the callers that a loopback test cannot imitate, such as other
//! hosts, untrusted local users and holders of certificates, and on a member that repairs itself.
//!
//! Method: each row describes a caller in words, and lists everything that the caller is granted.
//! Queries run in the test's thread, on a server whose tree the test replaces.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use zk_core::provenance::RepairPhase;
use zk_core::trouble::{Trouble, TroubleExample};
use zk_core::{Config, Now, Replica};
use zk_wire::{Acl, Id, Op, perms};

use super::access::{AdminCaller, HttpRefusal, is_cross_site};
use super::login::digest_ids;
use super::origin::CallerOrigin;
use super::rights::AccessRights;
use super::shared::AdminState;
use super::{passwords, status};
use crate::admin::format::estimate_memory_bytes;
use crate::admin::http::HttpRequest;
use crate::admin::queries::{self, QueryQueue, lock};
use crate::json::Json;
use crate::metrics::meters::slow_requests::SlowRequest;
use crate::settings::ServerSettings;
use crate::settings::admin::ConsoleAccess;
use crate::test_server::{SASL_USERS, TestServer};
use crate::testing::{logged, set_acl, state_with};
use crate::worker::WakeFn;

const REMOTE: &str = "203.0.113.9";
/// The time of the event loop's last turn, with which it never counts as stalled.
const FAR_FUTURE_MS: i64 = i64::MAX;

thread_local! {
    /// The server that answers this thread's queries, and the queue in which they arrive.
    static SERVED: RefCell<Option<(TestServer, Option<QueryQueue>)>> = const { RefCell::new(None) };
}

fn answer_query() {
    SERVED.with_borrow_mut(|served| {
        let (test, queue) = served.as_mut().unwrap();
        let query = queue.as_mut().unwrap().next(FAR_FUTURE_MS).unwrap();
        query(&mut test.server.view());
    });
}

#[derive(Clone, Copy, Debug)]
enum Root {
    Open,
    /// The root is open, but only because the member has no data yet.
    Repairing,
    /// Only this identity has access, with these permissions.
    Grants(i32, &'static str, &'static str),
}

struct AdminPort(ServerSettings);

impl Drop for AdminPort {
    fn drop(&mut self) {
        SERVED.take();
    }
}

impl AdminPort {
    fn new(root: Root) -> AdminPort {
        let mut test = TestServer::member(SASL_USERS);
        let lines = format!("{SASL_USERS}superUser=bob");
        let mut settings = test.host.configure(&lines).1;
        settings.core.x509_super = Some("CN=root".to_owned());

        let core = test.server.view().core;
        let mut config = core.config().clone();
        let mut state = state_with(&config, &[]);
        match root {
            Root::Open => {}
            Root::Repairing => {
                config.ensemble.as_mut().unwrap().provenance.repair = Some(RepairPhase::Fetching);
            }
            Root::Grants(permissions, "digest", login) => {
                let id = digest_ids(&config, login).remove(0);
                set_acl(&mut state.tree, "/", &[Acl::new(permissions, "digest", id.id())]);
            }
            Root::Grants(permissions, scheme, id) => {
                set_acl(&mut state.tree, "/", &[Acl::new(permissions, scheme, id)]);
            }
        }
        *core = Replica::new(config, state, Now::default());
        SERVED.set(Some((test, None)));
        AdminPort(settings)
    }

    /// Returns the port's state under the settings that `words` name.
    fn state(&self, words: &str) -> AdminState {
        let has = |word| words.split(' ').any(|other| other == word);
        let (queue, queries) = queries::open(&(Arc::new(answer_query) as WakeFn));
        if !has("starting") {
            queue.mark_responsive(FAR_FUTURE_MS);
        }
        let tls_metrics = SERVED.with_borrow_mut(|served| {
            let (test, served_queue) = served.as_mut().unwrap();
            *served_queue = Some(queue);
            test.server.view().info.tls_metrics.clone()
        });

        let mut state = AdminState::new(&self.0, tls_metrics, queries);
        state.settings.needs_read = true;
        state.settings.snapshot = !has("no-snapshots");
        state.settings.trusts_open_root = has("open-root-allowed");
        state.settings.proxies = vec!["192.0.2.0/24".to_owned()];
        if has("public") {
            state.settings.console = ConsoleAccess::On;
        }
        if has("sasl-required") {
            state.config.enforced_schemes = vec!["sasl".to_owned()];
        }
        lock(&state.clients).need_certificates = has("certificate-required");
        state
    }

    /// Authenticates the caller that `words` describe. `headers` are separated by `|`.
    fn caller(&self, words: &str, headers: &str) -> AdminCaller {
        let has = |word| words.split(' ').any(|other| other == word);
        let address = if has("remote") {
            REMOTE
        } else if has("proxy") {
            "192.0.2.1"
        } else {
            "127.0.0.1"
        };
        let certificate = words.split(' ').find(|word| word.starts_with("CN="));
        let origin = CallerOrigin {
            address: format!("{address}:1").parse().unwrap(),
            is_socket: has("socket"),
            distrust_reason: has("stranger").then(|| "the user is not trusted".to_owned()),
            is_server_user: has("owner"),
            has_tls: has("tls") || certificate.is_some(),
            certificate: certificate.map(str::to_owned),
        };
        AdminCaller::authenticate(&Arc::new(self.state(words)), &request(headers), &origin)
    }

    /// Checks rows of a caller, its `Authorization` header, and its grants.
    fn check(&self, rows: &[(&str, &str, &str)]) {
        let mut faults = Vec::new();
        for (words, authorization, expected) in rows {
            let mut headers = String::new();
            if words.contains("via") {
                headers += "Via: 1.1 proxy|";
            }
            if !authorization.is_empty() {
                headers += &format!("Authorization: {authorization}");
            }
            let actual = grants(&self.caller(words, &headers));
            if actual != *expected {
                faults.push(format!("{words:?} {authorization:?}: {actual:?}, not {expected:?}"));
            }
        }
        assert!(faults.is_empty(), "{}", faults.join("\n"));
    }
}

fn request(headers: &str) -> HttpRequest {
    request_for("/", headers)
}

fn request_for(target: &str, headers: &str) -> HttpRequest {
    let head = format!("GET {target} HTTP/1.0\r\n{}\r\n\r\n", headers.replace('|', "\r\n"));
    HttpRequest::parse(head.as_bytes()).unwrap()
}

fn grants(caller: &AdminCaller) -> String {
    let decisions = [
        ("read", caller.refusal_as_reader().unwrap().is_none()),
        ("names", caller.may_list_root().unwrap()),
        ("clients", caller.may_list_clients().unwrap()),
        ("tree", caller.check_tree().is_ok()),
        ("operate", caller.may_see_logins().unwrap()),
        ("snapshot", caller.refusal_as_administrator().unwrap().is_none()),
        ("history", caller.may_read_history().unwrap()),
    ];
    let granted = decisions.into_iter().filter(|(_, is_granted)| *is_granted);
    Vec::from_iter(granted.map(|(name, _)| name)).join(" ")
}

const EVERYTHING: &str = "read names clients tree operate snapshot history";

#[test]
fn an_open_root_makes_only_trusted_callers_administrators() {
    AdminPort::new(Root::Open).check(&[
        ("local", "", "read names clients tree"),
        ("local", "ip", "read names clients tree operate snapshot"),
        ("owner", "", "read names clients tree"),
        ("owner", "ip", EVERYTHING),
        ("owner", "digest ann:secret", "read names clients tree operate snapshot"),
        ("owner no-snapshots", "ip", "read names clients tree operate snapshot"),
        ("owner sasl-required", "ip", "read names clients operate snapshot"),
        ("owner via public open-root-allowed", "ip", "read names clients tree operate snapshot"),
        ("stranger", "ip", "read names clients"),
        ("stranger", "digest ann:secret", "read names clients"),
        ("stranger", "digest bob:secret", EVERYTHING),
        ("stranger public", "ip", "read names clients tree"),
        ("stranger CN=app", "", "read names clients tree"),
        ("stranger open-root-allowed", "ip", "read names clients operate snapshot"),
        ("remote", "ip", "read names clients"),
        ("remote open-root-allowed", "ip", "read names clients operate snapshot"),
        ("remote CN=root", "", "read names clients operate history"),
        ("remote CN=root", "x509", "read names clients operate snapshot history"),
        ("socket via", "", EVERYTHING),
    ]);
}

#[test]
fn the_empty_tree_of_a_repairing_member_grants_nothing_to_untrusted_callers() {
    AdminPort::new(Root::Repairing).check(&[
        ("remote", "ip", ""),
        ("remote open-root-allowed", "ip", ""),
        ("stranger open-root-allowed", "ip", ""),
        ("local", "ip", "read clients tree operate snapshot"),
        ("remote tls", "digest bob:secret", "read names clients operate snapshot history"),
    ]);
}

#[test]
fn an_address_in_the_root_acl_counts_only_if_it_is_the_callers_own() {
    AdminPort::new(Root::Grants(perms::ALL, "ip", "127.0.0.1")).check(&[
        ("local", "ip", "read names clients tree operate snapshot"),
        ("local", "digest eve:guess", "read names clients tree"),
        ("stranger", "ip", "read names clients"),
        ("local via", "ip", ""),
        ("remote", "ip", ""),
    ]);
    AdminPort::new(Root::Grants(perms::ALL, "ip", REMOTE)).check(&[
        ("remote", "", "read names clients"),
        ("remote", "ip", "read names clients operate snapshot"),
        ("remote via", "ip", ""),
        ("remote CN=app", "", "read names clients operate"),
        ("remote sasl-required", "", "read"),
        ("local", "ip", "clients tree"),
    ]);
}

#[test]
fn a_certificate_or_a_login_grants_what_the_root_acl_gives_it() {
    AdminPort::new(Root::Grants(perms::ALL, "x509", "CN=app")).check(&[
        ("remote CN=app", "", "read names clients operate"),
        ("remote CN=app", "x509", "read names clients operate snapshot"),
        ("remote CN=app", "ip", "read names clients operate"),
        ("remote CN=other", "x509", ""),
        ("remote tls", "x509", ""),
    ]);
    AdminPort::new(Root::Grants(perms::ALL, "digest", "eve:secret")).check(&[
        ("stranger", "digest eve:secret", "read names clients tree operate snapshot"),
        ("stranger", "digest eve:wrong", ""),
        ("stranger", "basic eve:secret", ""),
    ]);
}

#[test]
fn an_administrator_needs_each_of_the_five_permissions() {
    for missing in [perms::READ, perms::WRITE, perms::CREATE, perms::DELETE, perms::ADMIN] {
        let expected = if missing == perms::READ { "" } else { "read names" };
        let port = AdminPort::new(Root::Grants(perms::ALL & !missing, "x509", "CN=app"));
        port.check(&[("remote CN=app", "x509", expected)]);
    }
}

/// Goal: a SASL password works only on a private connection, never replaces a required certificate,
/// and does not let an ordinary user bypass the ACLs with a snapshot.
#[test]
fn a_sasl_password_grants_no_more_than_on_the_client_port() {
    const ANN: &str = "digest ann:secret";
    AdminPort::new(Root::Grants(perms::ALL, "sasl", "ann")).check(&[
        ("local", ANN, "read names clients tree"),
        ("local", "digest ann:wrong", "clients tree"),
        ("local certificate-required", ANN, "read names clients"),
        ("stranger", ANN, "read names clients"),
        ("stranger certificate-required", ANN, ""),
        ("remote", ANN, ""),
        ("remote tls", ANN, "read names clients"),
        ("remote tls public sasl-required", ANN, "read names clients tree"),
        ("remote tls public sasl-required", "digest ann:wrong", ""),
        ("remote tls certificate-required", ANN, ""),
        ("remote tls certificate-required", "digest bob:secret", ""),
        ("remote CN=app certificate-required", ANN, "read names clients"),
    ]);
}

#[test]
fn a_refusal_distinguishes_a_missing_login_from_an_insufficient_one() {
    let port = AdminPort::new(Root::Grants(perms::ALL, "ip", "127.0.0.1"));
    let missing = Some((401, "Auth info is missing for the command".to_owned()));
    let invalid = Some((401, "Not authenticated".to_owned()));
    let denied: Option<HttpRefusal> = Some((403, "Not authorized".to_owned()));
    for (words, headers, expected) in [
        ("remote", "", missing),
        ("remote", "Authorization: digest ", invalid.clone()),
        ("remote", "Authorization: x509", invalid),
        ("remote", "Authorization: ip", denied.clone()),
        ("remote CN=app", "", denied),
    ] {
        let caller = port.caller(words, headers);
        assert_eq!(caller.refusal_as_reader().unwrap(), expected, "{words} {headers}");
        assert_eq!(caller.refusal_as_operator().unwrap(), expected, "{words} {headers}");
    }

    let refusal = port.caller("stranger", "Authorization: ip").refusal_as_administrator();
    let (_, reason) = refusal.unwrap().unwrap();
    assert!(reason.starts_with("Not authorized by IP address: the user is not"), "{reason}");
}

#[test]
fn a_login_is_rejected_if_it_is_exposed_or_cannot_be_checked() {
    let port = AdminPort::new(Root::Open);
    const ANN: &str = "Authorization: digest ann:secret";
    for (words, headers, status) in [
        ("local", ANN, None),
        ("stranger", ANN, None),
        ("remote tls", ANN, None),
        ("remote", ANN, Some(403)),
        ("local", "Host: example.invalid|Authorization: digest ann:secret", Some(403)),
        ("remote", "Authorization: ip", None),
        ("local", "Authorization: Basic YTpi", Some(401)),
        ("local starting", ANN, Some(503)),
        ("socket starting", ANN, None),
    ] {
        let refusal = port.caller(words, headers).check_login().err();
        assert_eq!(refusal.map(|response| response.status), status, "{words} {headers}");
    }
}

#[test]
fn only_a_wrong_password_of_a_sasl_user_is_logged() {
    let port = AdminPort::new(Root::Open);
    let wrong = "WARN admin: login_failed peer=127.0.0.1:1 reason=\"wrong password for the SASL \
                 user ann\"";
    for (login, user, expected) in
        [("ann:secret", Some("ann"), None), ("ann:x", None, Some(wrong)), ("eve:x", None, None)]
    {
        let lines = logged(|| {
            let caller = port.caller("local", &format!("Authorization: digest {login}"));
            assert_eq!(caller.sasl_user(), user);
        });
        assert_eq!(lines, Vec::from_iter(expected));
    }
}

#[test]
fn only_a_trusted_proxy_can_name_the_callers_address() {
    let port = AdminPort::new(Root::Open);
    for (words, headers, expected) in [
        ("proxy", "X-Forwarded-For: 10.0.0.1", "10.0.0.1"),
        ("proxy", "X-Forwarded-For: 127.0.0.1, 10.0.0.1", "10.0.0.1"),
        ("proxy", "X-Forwarded-For: 127.0.0.1|X-Forwarded-For: 10.0.0.1", "10.0.0.1"),
        ("proxy", "X-Forwarded-For: 10.0.0.1, unknown", "192.0.2.1"),
        ("remote", "X-Forwarded-For: 10.0.0.1", REMOTE),
    ] {
        let caller = port.caller(words, headers);
        assert_eq!(caller.rights.ids(), [Id::new("ip", expected)], "{words} {headers}");
    }
    let caller = port.caller("proxy", "X-Forwarded-For: 127.0.0.1");
    assert!(caller.check_console().is_err(), "a forwarded caller is never local");
}

#[test]
fn a_request_is_cross_site_if_the_browser_names_another_site() {
    for (headers, expected) in [
        ("", false),
        ("Sec-Fetch-Site: same-origin|Origin: http://other", false),
        ("Sec-Fetch-Site: same-site", true),
        ("Sec-Fetch-Site: cross-site|X-Requested-With: x", true),
        ("Origin: http://ZK:1", false),
        ("Origin: null", true),
        ("Origin: http://zk:1|Referer: http://other/zk:1", true),
        ("Origin: http://other|X-Requested-With: x", false),
        ("Origin: http://proxy|X-Forwarded-Host: proxy", false),
    ] {
        assert_eq!(
            is_cross_site(&request(&format!("Host: zk:1|{headers}"))),
            expected,
            "{headers}"
        );
    }
}

#[test]
fn a_path_is_visible_only_if_the_caller_may_list_all_of_its_ancestors() {
    let port = AdminPort::new(Root::Open);
    let mut tree = state_with(&Config::default(), &["/a", "/a/b", "/a/b/c", "/a/b/c/d"]).tree;
    set_acl(&mut tree, "/a/b", &[Acl::new(perms::READ, "sasl", "ann")]);
    let paths = ["/", "/a", "/a/b", "/a/none/x", "/a/b/c", "/a/b/c/d", "/a/b/none/x"];
    for (words, headers, visible) in [
        ("remote", "", 4),
        ("remote sasl-required", "", 1),
        ("local sasl-required", "", 4),
        ("remote tls sasl-required", "Authorization: digest ann:secret", 7),
    ] {
        let rights = port.caller(words, headers).rights;
        let seen = Vec::from_iter(paths.iter().filter_map(|path| rights.visible_path(&tree, path)));
        assert_eq!(seen, paths[..visible], "{words}");
        for path in ["/a", "/a/b", "/a/b/c", "/a/b/c/d"] {
            let by_number = rights.visible_znode_path(&tree, tree.find(path).unwrap());
            assert_eq!(by_number, rights.visible_path(&tree, path), "{words}");
        }
    }
}

#[test]
fn responses_share_their_memory_and_stay_failed_after_exceeding_it() {
    let port = AdminPort::new(Root::Open);
    let tree = state_with(&Config::default(), &["/a"]).tree;
    let building_bytes_max = 2 * estimate_memory_bytes(1, 2);
    let shared = Arc::new(AdminState { building_bytes_max, ..port.state("") });
    let [first, second, third] = [(); 3].map(|()| AccessRights::new(&shared, Vec::new()));
    assert!(first.reserve(1, 2) && first.reserve(1, 2));
    assert_eq!(second.visible_path(&tree, "/a"), None);
    assert_eq!(third.visible_znode_path(&tree, tree.find("/a").unwrap()), None);
    assert!(first.check_size().is_ok());

    drop(first);
    assert_eq!(shared.building_bytes.load(Relaxed), 0);
    assert!(!second.reserve(1, 2), "an incomplete response must not continue");
    assert_eq!(second.check_size().unwrap_err().status, 503);
}

/// Goal: the diagnostic pages show deleted paths, clients and logins only to callers with permission
/// to see them, and show an existing path only to callers whose ACL permissions would reveal it.
#[test]
fn diagnostics_name_only_the_paths_and_clients_that_the_caller_may_see() {
    let port = AdminPort::new(Root::Grants(perms::ALL, "x509", "CN=admin"));
    let setup = port.state("").queries.ask(|view| {
        let config = view.core.config().clone();
        let mut state = state_with(&config, &["/open", "/closed", "/closed/secret"]);
        let admin = Acl::new(perms::ALL, "x509", "CN=admin");
        set_acl(&mut state.tree, "/", &[admin.clone(), Acl::new(perms::READ, "world", "anyone")]);
        set_acl(&mut state.tree, "/closed", &[admin]);
        *view.core = Replica::new(config, state, Now::default());

        let kinds = [Trouble::Stall, Trouble::ConnectionLimit, Trouble::DescriptorLimit];
        for (kind, path) in kinds.into_iter().zip(["/open", "/closed/secret", "/deleted"]) {
            let example = TroubleExample::of_request(Some(path), &[Id::new("sasl", "carol")]);
            view.core.metrics().trouble.add(kind, view.now.mono_ms, example.with_detail("why-so"));

            let client = (0xabc, Some(([10, 9, 8, 7], 6).into()));
            let op = Op::GET_DATA;
            let slow = SlowRequest { at_ms: 0, op, client, path: path.into(), stages_us: vec![] };
            view.meters.slow.requests.push_back(slow);
            let mut frame = Vec::new();
            zk_wire::header::RequestHeader { xid: 1, op }.encode(&mut frame);
            zk_wire::request::encode_path_watch(&mut frame, path, false);
            view.meters.traffic.count(&frame);
            view.meters.traffic.sample(&frame, client, view.core.tree());
        }
    });
    setup.unwrap();

    let shown = |page: Json| {
        let text = page.compact();
        let secrets =
            ["/open", "/closed/secret", "/deleted", "0xabc", "10.9.8.7", "carol", "why-so"];
        Vec::from_iter(secrets.into_iter().filter(|secret| text.contains(secret))).join(" ")
    };
    for (words, in_status, in_traffic) in [
        ("remote", "/open", "/open"),
        ("remote sasl-required", "", ""),
        ("local", "/open", "/open /deleted 0xabc 10.9.8.7"),
        (
            "remote CN=admin",
            "/open /closed/secret /deleted carol why-so",
            "/open /closed/secret /deleted 0xabc 10.9.8.7",
        ),
    ] {
        let caller = port.caller(words, "");
        let shared = caller.rights.shared();
        assert_eq!(shown(status::status(shared, &caller).unwrap()), in_status, "{words}");
        assert_eq!(shown(status::slow(shared, &caller).unwrap()), in_traffic, "{words}");
        assert_eq!(shown(status::top(shared, &caller).unwrap()), in_traffic, "{words}");
    }
}

#[test]
fn a_member_without_a_leader_does_not_change_the_session_passwords() {
    let port = AdminPort::new(Root::Open);
    for target in ["/?use=formula", "/?use=new-key"] {
        let caller = port.caller("socket", "");
        let answer = passwords::change(caller.rights.shared(), &caller, &request_for(target, ""));
        let refusal = format!("{:?}", answer.unwrap_err());
        assert!(refusal.contains("503") && refusal.contains("has no leader"), "{refusal}");
    }
}
