//! Group J, SASL: clients that prove a password by DIGEST-MD5, and what follows when they do not.
//!
//! The responses are computed here and not by the library, so that each field of one can be wrong while its
//! hash is right.

use zk_agent::settings::digest::by_name;
use zk_tests::fixture::RawSession;
use zk_tests::raw::RawReply;
use zk_tests::server::{ServerKind, TestServer, TestServerOptions};
use zk_tests::{fixture, record, wait};
use zk_wire::acl::perms;
use zk_wire::{Acl, Code, Op, Reader, Writer};

const REALM: &str = "zk-sasl-md5";
const URI: &str = "zookeeper/zk-sasl-md5";
const PROVIDER: &str = "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider";
const MODULE: &str = "org.apache.zookeeper.server.auth.DigestLoginModule required";

/// A server with the users bob, ann and super.
fn with_users(options: TestServerOptions) -> TestServerOptions {
    let users = "user_bob=\"bobsecret\"\n user_ann=\"annsecret\" user_super=\"s1\"";
    with_jaas(options, &format!("Server {{\n {MODULE}\n {users};\n}};\n"))
}

fn with_jaas(options: TestServerOptions, text: &str) -> TestServerOptions {
    let options = options.file("jaas.conf", text.as_bytes().to_vec()).line(PROVIDER);
    options.allow_digest_md5().property("java.security.auth.login.config", "data/jaas.conf")
}

/// A response of a client. Its hash fits these fields.
#[derive(Clone, Copy)]
struct Response<'a> {
    user: &'a str,
    password: &'a str,
    realm: &'a str,
    nonce: Option<&'a str>,
    count: &'a str,
    uri: &'a str,
    qop: Option<&'a str>,
    authzid: Option<&'a str>,
    /// Fields before and after the others.
    more: (&'a str, &'a str),
}

const BOB: Response<'static> = Response {
    user: "bob",
    password: "bobsecret",
    realm: REALM,
    nonce: None,
    count: "00000001",
    uri: URI,
    qop: Some("auth"),
    authzid: None,
    more: ("charset=utf-8,", ""),
};
const ANN: Response<'static> = Response { user: "ann", password: "annsecret", ..BOB };

impl Response<'_> {
    fn text(&self, challenge: &str) -> String {
        let nonce = challenge.split("nonce=\"").nth(1).and_then(|rest| rest.split('"').next());
        let nonce = self.nonce.or(nonce).expect("a challenge has a nonce");
        let Response { user, password, realm, count, uri, .. } = self;
        let mut a1 = md5(format!("{user}:{realm}:{password}").as_bytes());
        a1.extend_from_slice(format!(":{nonce}:c0ffee").as_bytes());
        let mut fields = String::new();
        if let Some(authzid) = self.authzid {
            a1.extend_from_slice(format!(":{authzid}").as_bytes());
            fields = format!(",authzid=\"{authzid}\"");
        }
        let a1 = hex(&md5(&a1));
        let a2 = hex(&md5(format!("AUTHENTICATE:{uri}").as_bytes()));
        let qop = self.qop.unwrap_or("auth");
        let hash = hex(&md5(format!("{a1}:{nonce}:{count}:c0ffee:{qop}:{a2}").as_bytes()));
        if self.qop.is_some() {
            fields.push_str(&format!(",qop={qop}"));
        }
        let (before, after) = self.more;
        format!(
            "{before}realm=\"{realm}\",digest-uri=\"{uri}\",nonce=\"{nonce}\",nc={count},\
             cnonce=\"c0ffee\",response={hash},username=\"{user}\"{fields}{after}"
        )
    }
}

fn md5(bytes: &[u8]) -> Vec<u8> {
    const DIGITS: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let text = by_name("MD5").expect("MD5 is known")(bytes);
    let digits = text.bytes().filter_map(|c| DIGITS.iter().position(|digit| *digit == c));
    let mut bits = 0;
    let mut count = 0;
    let mut out = Vec::new();
    for digit in digits {
        bits = bits << 6 | digit;
        count += 6;
        if count >= 8 {
            count -= 8;
            out.push((bits >> count) as u8);
        }
    }
    out
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Sends a token; returns error number and token of the answer.
fn token(conn: &mut RawSession, token: &[u8]) -> (Code, Option<String>) {
    let mut record = Vec::new();
    record.put_buffer(Some(token));
    let RawReply { header, record } = conn.call(Op::SASL, &record);
    assert_eq!(header.zxid.0, 0);
    let token = Reader::new(&record).buffer("token").expect("a token");
    (header.code, token.map(|token| String::from_utf8(token.to_vec()).expect("text")))
}

fn respond(conn: &mut RawSession, response: &Response<'_>) -> (Code, Option<String>) {
    let (code, challenge) = token(conn, b"");
    assert_eq!(code, Code::OK);
    token(conn, response.text(&challenge.expect("a challenge")).as_bytes())
}

/// A client that has authenticated.
fn client(server: &TestServer, response: &Response<'_>) -> RawSession {
    let mut conn = RawSession::open(server.address());
    let (code, answer) = respond(&mut conn, response);
    assert_eq!(code, Code::OK);
    assert!(answer.expect("a proof of the server").starts_with("rspauth="));
    conn
}

/// The identities of a connection, as `scheme:name`.
fn identities(conn: &mut RawSession) -> Vec<String> {
    let body = conn.ok(Op::WHO_AM_I, &[]);
    let mut reader = Reader::new(&body);
    let count = reader.count("list").expect("a list").expect("not null");
    let mut one = || {
        let scheme = reader.string("scheme").expect("a scheme").into_owned();
        format!("{scheme}:{}", reader.string("user").expect("a user"))
    };
    let mut list: Vec<String> = (0..count).map(|_| one()).collect();
    list.sort();
    list
}

fn create(conn: &mut RawSession, path: &str, scheme: &str, id: &str) -> Code {
    let acl = [Acl::new(perms::ALL, scheme, id)];
    conn.code(Op::CREATE, &record::create_acl(path, Some(b""), &acl, 0))
}

fn readable(conn: &mut RawSession, path: &str) -> bool {
    match conn.code(Op::GET_DATA, &record::path_watch(path, false)) {
        Code::OK => true,
        Code::NO_AUTH => false,
        other => panic!("{path}: {other}"),
    }
}

/// J16: a client that has proven a password has the identity of its user, in ACLs too.
#[test]
fn a_password_proves_a_user() {
    let server = fixture::server_with(with_users);
    let mut conn = RawSession::open(server.address());
    let (_, challenge) = token(&mut conn, b"");
    let challenge = challenge.expect("a challenge");
    let nonce = challenge.split('"').nth(3).expect("a nonce");
    assert_eq!(nonce.len(), 40);
    let expected = format!("realm=\"{REALM}\",nonce=\"{nonce}\",charset=utf-8,algorithm=md5-sess");
    assert_eq!(challenge, expected);
    let mut bob = client(&server, &BOB);
    assert_eq!(identities(&mut bob), ["ip:127.0.0.1", "sasl:bob"]);
    assert_eq!(create(&mut bob, "/bob", "auth", ""), Code::OK);
    assert_eq!(create(&mut bob, "/ann", "sasl", "ann"), Code::OK);
    assert_eq!(create(&mut bob, "/bad", "sasl", "a@b@c"), Code::INVALID_ACL);
    assert!(readable(&mut bob, "/bob") && !readable(&mut bob, "/ann"));
    let mut ann = client(&server, &ANN);
    assert!(readable(&mut ann, "/ann") && !readable(&mut ann, "/bob"));
}

/// J16: what differs from one client to the other and does not matter.
#[test]
fn responses_may_differ() {
    let server = fixture::server_with(with_users);
    for response in [
        Response { more: ("", ""), ..BOB },
        Response { more: ("charset=utf-8,maxbuf=65536,", ",colour=\"blue\""), ..BOB },
        Response { qop: None, ..BOB },
        Response { authzid: Some("bob"), ..BOB },
    ] {
        let mut conn = client(&server, &response);
        assert_eq!(identities(&mut conn), ["ip:127.0.0.1", "sasl:bob"]);
    }
    // ZooKeeper refuses another user's authorization ID.
    if !server.kind().is_apache() {
        let mut conn = client(&server, &Response { authzid: Some("ann"), ..BOB });
        assert_eq!(identities(&mut conn), ["ip:127.0.0.1", "sasl:bob"]);
    }
    let mut conn = RawSession::open(server.address());
    let (code, challenge) = token(&mut conn, b"not empty");
    assert_eq!(code, Code::OK);
    let response = BOB.text(&challenge.expect("a challenge"));
    assert_eq!(token(&mut conn, response.as_bytes()).0, Code::OK);
}

/// J16: each field that is wrong, while the hash fits it, ends the connection.
#[test]
fn wrong_responses_are_refused() {
    let server = fixture::server_with(with_users);
    for (what, response) in [
        ("password", Response { password: "annsecret", ..BOB }),
        ("user", Response { user: "eve", ..BOB }),
        ("realm", Response { realm: "other", ..BOB }),
        ("nonce", Response { nonce: Some("AAAA"), ..BOB }),
        ("count", Response { count: "00000002", ..BOB }),
        ("uri", Response { uri: "zookeeper/localhost", ..BOB }),
        ("qop", Response { qop: Some("auth-int"), ..BOB }),
        ("field twice", Response { more: ("", ",cnonce=\"c0ffee\""), ..BOB }),
        ("charset", Response { more: ("charset=latin1,", ""), ..BOB }),
    ] {
        let mut conn = RawSession::open(server.address());
        assert_eq!(respond(&mut conn, &response), (Code::AUTH_FAILED, None), "{what}");
        conn.raw.assert_closed();
    }
    let mut conn = RawSession::open(server.address());
    token(&mut conn, b"");
    assert_eq!(token(&mut conn, b"\xff\0=,,\""), (Code::AUTH_FAILED, None));
    conn.raw.assert_closed();
}

/// J16: a connection authenticates once.
#[test]
fn a_second_authentication_is_refused() {
    let server = fixture::server_with(with_users);
    let mut conn = client(&server, &BOB);
    assert_eq!(token(&mut conn, b""), (Code::AUTH_FAILED, None));
    conn.raw.assert_closed();
}

/// J20: a client that has failed may stay, by setting, without an identity; further tokens fail as well.
#[test]
fn failed_clients_may_stay() {
    let server = fixture::server_with(|options| {
        with_users(options).property("zookeeper.allowSaslFailedClients", "true")
    });
    let mut conn = RawSession::open(server.address());
    let wrong = Response { password: "wrong", ..BOB };
    assert_eq!(respond(&mut conn, &wrong), (Code::OK, None));
    assert_eq!(token(&mut conn, b""), (Code::OK, None));
    assert_eq!(identities(&mut conn), ["ip:127.0.0.1"]);
}

/// J20: if authentication is enforced, no unauthenticated client stays connected, regardless of the
/// other setting.
#[test]
fn an_identity_can_be_enforced() {
    let enforced = |options: TestServerOptions| {
        let options = with_users(options).property("zookeeper.allowSaslFailedClients", "true");
        let options = options.property("zookeeper.enforce.auth.enabled", "true");
        options.property("zookeeper.enforce.auth.schemes", "sasl")
    };
    let required = |options: TestServerOptions| {
        with_users(options).property("zookeeper.sessionRequireClientSASLAuth", "true")
    };
    for options in [&enforced as &dyn Fn(TestServerOptions) -> TestServerOptions, &required] {
        let server = fixture::server_with(options);
        let code = Code::SESSION_CLOSED_REQUIRE_SASL_AUTH;
        for op in [Op::PING, Op::CLOSE_SESSION, Op::WHO_AM_I] {
            let mut conn = RawSession::open(server.address());
            assert_eq!(conn.code(op, &[]), code, "{op:?}");
            conn.raw.assert_closed();
        }
        let mut conn = RawSession::open(server.address());
        assert_eq!(respond(&mut conn, &Response { password: "wrong", ..BOB }), (code, None));
        conn.raw.assert_closed();
        assert_eq!(client(&server, &BOB).create("/a", 0), "/a");
    }
}

/// J19: users that may do everything, by their names.
#[test]
fn users_can_be_super_users() {
    let server = fixture::server_with(|options| {
        let options = with_users(options).property("zookeeper.superUser", "ann");
        options.property("zookeeper.superUser.2", "bob")
    });
    for user in [ANN, BOB] {
        let mut conn = client(&server, &user);
        let path = format!("/{}", user.user);
        assert_eq!(create(&mut conn, &path, "digest", "x:y"), Code::OK);
        assert!(readable(&mut conn, &path));
        assert_eq!(identities(&mut conn)[2..], ["super:"]);
    }
}

/// J19: the user `super` has its own password, and matches every ACL of the scheme. Another special
/// name matches every user.
#[test]
fn super_and_anyone_are_let_in_by_acls() {
    let server = fixture::server_with(|options| {
        let options = with_users(options)
            .property("zookeeper.SASLAuthenticationProvider.superPassword", "s3");
        options.property("zookeeper.letAnySaslUserDoX", "anyone")
    });
    let mut ann = client(&server, &ANN);
    for (path, scheme, id) in
        [("/ann", "sasl", "ann"), ("/any", "sasl", "anyone"), ("/digest", "digest", "a:b")]
    {
        assert_eq!(create(&mut ann, path, scheme, id), Code::OK);
    }
    let mut bob = client(&server, &BOB);
    assert!(readable(&mut bob, "/any") && !readable(&mut bob, "/ann"));
    let mut admin = client(&server, &Response { user: "super", password: "s3", ..BOB });
    assert_eq!(identities(&mut admin), ["ip:127.0.0.1", "sasl:super"]);
    assert!(readable(&mut admin, "/any") && readable(&mut admin, "/ann"));
    assert!(!readable(&mut admin, "/digest"));
}

/// J17: zk-agent refuses to start if MD5 is forbidden. ZooKeeper 3.9 still serves such clients.
#[test]
fn md5_can_be_forbidden() {
    let options = with_users(TestServerOptions::new(ServerKind::Ours))
        .property("zookeeper.fips-mode", "true");
    let output = TestServer::expect_startup_failure(options);
    assert!(output.contains("fips-mode=true: clients authenticate with DIGEST-MD5"), "{output}");
}

/// J16, zk-agent only: users can be in a separate file, which is reloaded while clients are
/// connected.
#[test]
fn a_reload_takes_new_users() {
    let options =
        TestServerOptions::new(ServerKind::Ours).file("users", b"bob:bobsecret\n".to_vec());
    let server = TestServer::start(options.line("sasl.users=data/users"));
    let mut bob = client(&server, &BOB);
    let mut late = RawSession::open(server.address());
    let (_, challenge) = token(&mut late, b"");
    std::fs::write(server.home().join("data/users"), "ann:annsecret\n").expect("a file");
    server.signal("HUP");
    wait::until("the reload", || server.output().contains("reloaded users of SASL"));
    client(&server, &ANN);
    assert_eq!(respond(&mut RawSession::open(server.address()), &BOB), (Code::AUTH_FAILED, None));
    // The removal also affects a login in progress, and one that is complete.
    let response = BOB.text(&challenge.expect("a challenge"));
    assert_eq!(token(&mut late, response.as_bytes()).0, Code::AUTH_FAILED);
    assert_eq!(bob.receive_or_end(), None);
    assert!(!server.output().contains("secret"), "{}", server.output());
}

#[test]
fn a_changed_file_of_users_needs_no_reload() {
    let options =
        TestServerOptions::new(ServerKind::Ours).file("users", b"bob:bobsecret\n".to_vec());
    let server = TestServer::start(options.line("sasl.users=data/users"));
    let file = server.home().join("data/users");
    std::fs::remove_file(&file).expect("a file");
    server.wait_line("users_refused");
    client(&server, &BOB);
    std::fs::write(file, "ann:annsecret\n").expect("a file");
    server.wait_line("reloaded users of SASL");
    client(&server, &ANN);
    assert_eq!(respond(&mut RawSession::open(server.address()), &BOB), (Code::AUTH_FAILED, None));
}

/// J18: the settings for principals of Kerberos leave users with passwords as they are.
#[test]
fn users_keep_their_names() {
    let server = fixture::server_with(|options| {
        let rules = "RULE:[1:$1@$0](.*)s/@.*/Y/";
        with_users(options)
            .property("zookeeper.kerberos.removeHostFromPrincipal", "true")
            .property("zookeeper.kerberos.removeRealmFromPrincipal", "true")
            .property("zookeeper.security.auth_to_local", rules)
    });
    assert_eq!(identities(&mut client(&server, &BOB)), ["ip:127.0.0.1", "sasl:bob"]);
}

/// J21: a JAAS file for others alone. Tokens are answered as without SASL, and ACLs may name users.
#[test]
fn without_users_the_scheme_is_known() {
    let server = fixture::server_with(|options| {
        with_jaas(options, &format!("Client {{\n {MODULE} username=\"a\" password=\"b\";\n}};\n"))
    });
    let mut conn = RawSession::open(server.address());
    assert_eq!(token(&mut conn, b""), (Code::OK, None));
    assert_eq!(token(&mut conn, b"more"), (Code::OK, None));
    assert_eq!(create(&mut conn, "/a", "sasl", "ann"), Code::OK);
    assert!(!readable(&mut conn, "/a"));
}
