//! Tests DIGEST-MD5 against exchanges that were recorded from Java's client with a fixed nonce.

use super::*;

const NONCE: &[u8; 30] = b"thirty bytes of a fixed nonce!";
const CAROL: [&str; 4] = [
    "carol",
    "ring the bell",
    "7ULLUMbUWSWq88xz5GVBfRh2TVIB5L+7tIJ4ZmLS",
    "8e5442786fafad1b8f80cc7c0827d114",
];
/// The user, password, cnonce and response of each recorded exchange. The credentials cover ASCII,
/// ISO 8859-1, other Unicode, mixed encodings and characters that need escaping.
const JAVA_EXCHANGES: [[&str; 4]; 5] = [
    CAROL,
    [
        "müller",
        "straße",
        "nSy7dlwL3SBbLDa1cc2BuIA+M+SIfhE2vXfYrTcs",
        "09d8aacbe1ff1a4985c054e7633ef9fd",
    ],
    [
        "łukasz",
        "zażółć",
        "tJYgHda+UJUoDmumtlianms+N8L6/XWO+sVGButw",
        "9f88066070058cf91adef44cf20d7088",
    ],
    ["éric", "ł", "2AGdpyBfjZWT2Znk3nCPFdVve0vbOp/WWYuVlFhr", "0262d3a90442226a5210211dc6bba765"],
    [
        "a\"b\\c",
        "x",
        "dKhHdXu0n7vSfWYodw6x1RT3U4y7vHE3ZSNwwOER",
        "d3204c81451d517a14269a9b371f188d",
    ],
];

fn users() -> DigestUsers {
    let mut users = DigestUsers::default();
    for [user, password, ..] in JAVA_EXCHANGES {
        users.passwords.insert(user.to_string(), password.to_string());
    }
    users
}

fn challenge(server: &mut DigestServer) -> Vec<u8> {
    match server.step(&users(), b"") {
        SaslServerStep::Continue(token) => token,
        other => panic!("no challenge but {other:?}"),
    }
}

/// Builds the token that Java's client sent in a recorded exchange.
fn response([user, _, cnonce, response]: [&str; 4]) -> String {
    let user = escape_quotes(user);
    let nonce = "dGhpcnR5IGJ5dGVzIG9mIGEgZml4ZWQgbm9uY2Uh";
    format!(
        "charset=utf-8,username=\"{user}\",realm=\"zk-sasl-md5\",nonce=\"{nonce}\",nc=00000001,\
         cnonce=\"{cnonce}\",digest-uri=\"zookeeper/zk-sasl-md5\",maxbuf=65536,\
         response={response},qop=auth,authzid=\"{user}\""
    )
}

/// Passes a response to a new server and returns the result.
fn verify(response: &str) -> SaslServerStep {
    let mut server = DigestServer::new(*NONCE);
    challenge(&mut server);
    server.step(&users(), response.as_bytes())
}

fn refusal(response: &str) -> String {
    match verify(response) {
        SaslServerStep::Refused(reason) => reason,
        other => panic!("{response} gave {other:?}"),
    }
}

fn cnonce(text: &str) -> [u8; 30] {
    base64::engine::general_purpose::STANDARD.decode(text).unwrap().try_into().unwrap()
}

/// Builds a correctly hashed response for the given credentials, and appends `rest` to it.
fn signed(user: &str, password: &str, authzid: Option<&str>, rest: &str) -> String {
    let nonce = "dGhpcnR5IGJ5dGVzIG9mIGEgZml4ZWQgbm9uY2Uh";
    let secret = secret(user.as_bytes(), b"zk-sasl-md5", password.as_bytes());
    let a1 = a1(&secret, nonce.as_bytes(), b"c", authzid.map(str::as_bytes));
    let response = response_hash(&a1, nonce, b"c", "AUTHENTICATE:", "zookeeper/zk-sasl-md5");
    let authzid = authzid.map(|id| format!(",authzid=\"{id}\"")).unwrap_or_default();
    format!(
        "username=\"{user}\",realm=\"zk-sasl-md5\",nonce=\"{nonce}\",nc=00000001,cnonce=\"c\",\
         digest-uri=\"zookeeper/zk-sasl-md5\",response={response}{authzid}{rest}"
    )
}

#[test]
fn the_hash_is_that_of_the_rfc() {
    let nonce = "OA6MG9tEQGm2hh";
    let cnonce = b"OA6MHXh6VqTrRk";
    let a1 =
        a1(&secret(b"chris", b"elwood.innosoft.com", b"secret"), nonce.as_bytes(), cnonce, None);
    let uri = "imap/elwood.innosoft.com";
    let response = response_hash(&a1, nonce, cnonce, "AUTHENTICATE:", uri);
    assert_eq!(response, "d388dad90d4bbd760a152321f2143af7");
    assert_eq!(response_hash(&a1, nonce, cnonce, ":", uri), "ea40f60335c427b5527b84dbabcdfffd");
}

#[test]
fn the_server_takes_what_java_clients_send() {
    let mut server = DigestServer::new(*NONCE);
    let expected = "realm=\"zk-sasl-md5\",nonce=\"dGhpcnR5IGJ5dGVzIG9mIGEgZml4ZWQgbm9uY2Uh\",\
                    charset=utf-8,algorithm=md5-sess";
    assert_eq!(challenge(&mut server), expected.as_bytes());
    for user in JAVA_EXCHANGES {
        let step = verify(&response(user));
        assert!(
            matches!(&step, SaslServerStep::Done { token: Some(_), id } if id == user[0]),
            "{step:?}"
        );
    }
}

#[test]
fn the_client_sends_what_java_clients_send() {
    for user in JAVA_EXCHANGES {
        let mut server = DigestServer::new(*NONCE);
        let mut client = DigestClient::new(user[0], user[1], cnonce(user[2]), CLIENTS);
        assert_eq!(client.step(b""), ClientStep::Continue(Vec::new()));
        let sent = client.step(&challenge(&mut server));
        assert_eq!(sent, ClientStep::Continue(response(user).into_bytes()));
        let SaslServerStep::Done { token: Some(answer), .. } =
            server.step(&users(), response(user).as_bytes())
        else {
            panic!("the server refused {user:?}");
        };
        assert_eq!(client.step(&answer), ClientStep::Done);
        assert!(matches!(client.step(&answer), ClientStep::Refused(_)));
    }
}

#[test]
fn order_unknown_fields_blanks_and_missing_options_do_not_matter() {
    let plain = signed("carol", "ring the bell", None, "");
    let mut fields: Vec<&str> = plain.split(',').collect();
    fields.reverse();
    for text in [
        plain.clone(),
        fields.join(",\r\n "),
        format!(",, what=\"a,b\\\"c\" , maxbuf=1,{plain},"),
        plain.replace("nc=00000001", "NC = \"00000001\""),
        format!("{plain},charset=UTF-8,qop=auth"),
        signed("carol", "ring the bell", Some("dave"), ",qop=\"auth\""),
    ] {
        let step = verify(&text);
        assert!(
            matches!(&step, SaslServerStep::Done { id, .. } if id == "carol"),
            "{text}: {step:?}"
        );
    }
}

/// Some clients hash credentials as UTF-8 where Java would use ISO 8859-1.
#[test]
fn hashes_of_utf_8_are_taken_too() {
    let step = verify(&signed("müller", "straße", None, ",charset=utf-8"));
    assert!(matches!(&step, SaslServerStep::Done { id, .. } if id == "müller"), "{step:?}");
    assert!(refusal(&signed("müller", "straße", None, "")).starts_with("no such user"));
}

#[test]
fn a_first_token_with_text_is_answered_with_the_challenge() {
    let mut server = DigestServer::new(*NONCE);
    assert!(matches!(server.step(&users(), b"hello"), SaslServerStep::Continue(_)));
}

#[test]
fn each_wrong_field_is_refused_by_name() {
    let good = response(CAROL);
    for (from, to, reason) in [
        ("username=\"carol\",", "", "username is missing"),
        ("username=\"carol\"", "username=\"zoe\"", "no such user: zoe"),
        ("username=\"carol\"", "username=\"łukasz\"", "wrong password: łukasz"),
        ("response=8e", "response=8f", "wrong password: carol"),
        ("response=8e", "response=8E", "wrong password: carol"),
        ("27d114", "27d11", "wrong password: carol"),
        ("27d114", "27d1144", "wrong password: carol"),
        ("realm=\"zk-sasl-md5\",", "", "realm is missing"),
        ("realm=\"zk-sasl-md5\"", "realm=\"other\"", "realm is not zk-sasl-md5"),
        ("nonce=\"dGhp", "nonce=\"AGhp", "nonce is not dGhpcnR5IGJ5dGVzIG9mIGEgZml4ZWQgbm9uY2Uh"),
        ("nc=00000001", "nc=00000002", "nc is not 00000001"),
        ("nc=00000001", "nc=1", "nc is not 00000001"),
        ("zookeeper/zk", "imap/zk", "digest-uri is not zookeeper/zk-sasl-md5"),
        ("qop=auth", "qop=auth-int", "qop is not auth"),
        ("qop=auth", "qop=auth,qop=auth", "qop appears twice"),
        ("nc=0", "username=\"bob\",nc=0", "username appears twice"),
        ("cnonce=", "other=", "cnonce is missing"),
        ("response=", "other=", "response is missing"),
        ("charset=utf-8", "charset=latin", "the response's charset is not utf-8"),
        ("authzid=\"carol\"", "authzid=\"carol", "the value of authzid has no closing quote"),
        ("authzid=\"carol\"", "authzid=\"carol\\", "the value of authzid has no closing quote"),
        ("\"carol\",realm", "\"carol\"realm", "no comma after username"),
        ("qop=auth", "qop", "qop has no value"),
        ("maxbuf=65536", "maxbuf", "an unknown field has no value"),
    ] {
        let bad = good.replacen(from, to, 1);
        assert_ne!(bad, good, "{from} is not there");
        assert_eq!(refusal(&bad), reason, "{to}");
    }
    assert_eq!(refusal(""), "username is missing");
}

#[test]
fn any_bytes_are_refused_and_none_panic() {
    for bytes in
        [&b"username=\"\xff\",charset=utf-8"[..], b"=", b"\0", b"\\", b"\"", b"username=\""]
    {
        let mut server = DigestServer::new(*NONCE);
        challenge(&mut server);
        assert!(matches!(server.step(&users(), bytes), SaslServerStep::Refused(_)), "{bytes:?}");
    }
}

#[test]
fn a_connection_authenticates_once() {
    for first in [response(CAROL), "nonsense".to_string()] {
        let mut server = DigestServer::new(*NONCE);
        challenge(&mut server);
        server.step(&users(), first.as_bytes());
        let again = server.step(&users(), response(CAROL).as_bytes());
        assert!(matches!(again, SaslServerStep::Refused(_)), "{again:?}");
    }
}

#[test]
fn the_password_that_stands_in_for_unknown_users_is_refused() {
    assert_eq!(refusal(&signed("zoe", "no such user", None, "")), "no such user: zoe");
}

#[test]
fn a_server_may_not_act_as_another_user() {
    let mut users = DigestUsers::default();
    users.add_lines("zk:peers").unwrap();
    let exchange = |change: fn(String) -> String| {
        let mut server = DigestServer::quorum([7; 30]);
        let mut client = DigestClient::new("zk", "peers", [8; 30], QUORUM);
        client.step(b"");
        let SaslServerStep::Continue(challenge) = server.step(&users, b"") else {
            panic!("no challenge")
        };
        let ClientStep::Continue(response) = client.step(&challenge) else { panic!("no response") };
        server.step(&users, change(String::from_utf8(response).unwrap()).as_bytes())
    };
    let done = exchange(|response| response);
    assert!(matches!(&done, SaslServerStep::Done { id, .. } if id == "zk"), "{done:?}");
    let other = exchange(|_| {
        let nonce = base64::engine::general_purpose::STANDARD.encode([7; 30]);
        let uri = QUORUM.uri();
        let a1 =
            a1(&secret(b"zk", b"zk-quorum-sasl-md5", b"peers"), nonce.as_bytes(), b"c", Some(b"x"));
        let response = response_hash(&a1, &nonce, b"c", "AUTHENTICATE:", &uri);
        format!(
            "username=zk,realm={},nonce=\"{nonce}\",nc=00000001,cnonce=c,digest-uri=\"{uri}\",\
             response={response},authzid=x",
            QUORUM.host
        )
    });
    assert_eq!(other, SaslServerStep::Refused("zk tried to act as another user".to_string()));
}

#[test]
fn the_client_refuses_a_server_that_does_not_know_the_password() {
    let start = || {
        let mut client = DigestClient::new("carol", "ring the bell", cnonce(CAROL[2]), CLIENTS);
        client.step(b"");
        client
    };
    let refused = |step| match step {
        ClientStep::Refused(reason) => reason,
        other => panic!("not refused: {other:?}"),
    };
    let good = String::from_utf8(challenge(&mut DigestServer::new(*NONCE))).unwrap();
    let mut client = start();
    client.step(good.as_bytes());
    let answer = b"rspauth=00000000000000000000000000000000";
    assert!(refused(client.step(answer)).contains("does not know the password"));
    let mut client = start();
    client.step(good.as_bytes());
    assert!(refused(client.step(b"")).contains("refused user carol"));

    assert!(refused(start().step(b"")).contains("no challenge"));
    for (from, to, reason) in [
        ("nonce=", "other=", "nonce is missing"),
        ("md5-sess", "sha", "algorithm is not md5-sess"),
        ("charset", "qop=\"auth-int,auth-conf\",charset", "requires signed"),
    ] {
        let reasons = refused(start().step(good.replace(from, to).as_bytes()));
        assert!(reasons.contains(reason), "{reasons}");
    }
    let several = good.replace("charset", "qop=\"auth-int, auth\",charset");
    assert!(matches!(start().step(several.as_bytes()), ClientStep::Continue(_)));
}

#[test]
fn users_come_from_sections_lines_and_the_super_password() {
    let text =
        "Server { a.DigestLoginModule required user_bob=\"b1\" user_super=\"s1\" other=\"x\"; };";
    let file = jaas::parse(text, &|_| None).unwrap();
    let mut users = DigestUsers::from_section(&file.sections[0]);
    users.set_super_password("s2");
    users.add_lines("# operators\n\ncarol:with: colon \r\nbob:b2").unwrap();
    let known: Vec<_> =
        users.passwords.iter().map(|(name, password)| (&**name, &**password)).collect();
    assert_eq!(known, [("bob", "b2"), ("carol", "with: colon "), ("super", "s2")]);
    assert_eq!(format!("{users:?}"), r#"{"bob", "carol", "super"}"#);

    for (line, reason) in [
        ("secret", "line 2: no colon; use the format name:password"),
        (
            ":secret",
            "line 2: the name is empty or has surrounding spaces; use the format name:password",
        ),
        (
            "dave :secret",
            "line 2: the name is empty or has surrounding spaces; use the format name:password",
        ),
        ("dave:", "line 2: no password; use the format name:password"),
    ] {
        assert_eq!(users.add_lines(&format!("eve:x\n{line}")), Err(reason.to_string()));
    }
    assert!(!users.passwords.contains_key("eve"), "a file with a fault adds no user");
}

#[test]
fn a_users_file_can_have_any_line_endings() {
    for text in ["#\na:1\n\nb:2\n", "#\r\na:1\r\nb:2\r\n", "#\ra:1\r\rb:2\r", "#\ra:1\r\nb:2"] {
        let mut users = DigestUsers::default();
        users.add_lines(text).unwrap();
        assert_eq!(Vec::from_iter(users.iter()), [("a", "1"), ("b", "2")], "{text:?}");
    }
    assert_eq!(Vec::from_iter(user_lines("a:x\ry\n")), ["a:x\ry"]);
}
