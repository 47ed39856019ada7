use super::*;

/// Encodes one attribute of a distinguished name.
fn attribute(oid: &[u8], tag: u8, value: &[u8]) -> Vec<u8> {
    der::write(der::SEQUENCE, &[&der::write(der::OID, &[oid]), &der::write(tag, &[value])])
}

fn name_of(parts: &[&[Vec<u8>]]) -> String {
    let sets: Vec<Vec<u8>> =
        parts.iter().map(|set| der::write(der::SET, &[&set.concat()])).collect();
    name(&der::write(der::SEQUENCE, &[&sets.concat()])).unwrap()
}

const CN: &[u8] = &[85, 4, 3];
const O: &[u8] = &[85, 4, 10];
const UID: &[u8] = &[0x09, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 0x64, 1, 1];
const EMAIL: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 9, 1];

#[test]
fn a_subject_is_printed_as_java_prints_it() {
    assert_eq!(name_of(&[]), "");
    let several = name_of(&[
        &[attribute(O, 12, "Söhne, Inc.".as_bytes())],
        &[attribute(CN, 19, b"alice"), attribute(UID, 12, b"u1")],
    ]);
    assert_eq!(several, "CN=alice+UID=u1,O=Söhne\\, Inc.");
    let email = name_of(&[&[attribute(EMAIL, 22, b"a@b")], &[attribute(CN, 12, b"x")]]);
    assert_eq!(email, "CN=x,1.2.840.113549.1.9.1=#1603614062");
    for (tag, value, printed) in [
        (12, &b" a  b "[..], "\\ a  b\\ "),
        (12, b"  ", "\\ \\ "),
        (12, b"a\r", "a\\\r"),
        (12, b"\ta\n", "\ta\n"),
        (12, b"a\0b", "a\\00b"),
        (12, b"+<>#;\"\\=", "\\+\\<\\>\\#\\;\\\"\\\\\\="),
        (20, b"M\xfcller", "Müller"),
        (20, b"M\xf6ller", "Möller"),
        (22, "ü".as_bytes(), "Ã¼"),
        (12, b"a\xed\xa0\x80\xed\xbf", "a\u{fffd}\u{fffd}"),
        (30, b"\0a\x20\xac", "a€"),
        (30, b"\0a\0", "a\u{fffd}"),
        (18, b"12", "#12023132"),
    ] {
        assert_eq!(name_of(&[&[attribute(CN, tag, value)]]), format!("CN={printed}"));
    }
}

#[test]
fn object_identifiers_have_large_numbers_and_ends() {
    assert_eq!(der::format_oid(&[0x88, 0x37]).unwrap(), "2.999");
    assert_eq!(der::format_oid(&[0x2a, 3]).unwrap(), "1.2.3");
    assert!(der::format_oid(&[]).is_err());
    assert!(der::format_oid(&[0x2a, 0x83]).is_err());
    assert!(der::format_oid(&[0xff; 40]).is_err());
}

#[test]
fn a_certificate_states_its_names_and_dates() {
    let names = ["zk1.example".into(), "*.zk.example".into(), "10.0.0.7".into(), "::1".into()];
    let mut parameters = rcgen::CertificateParams::new(names).unwrap();
    parameters.distinguished_name.push(rcgen::DnType::OrganizationName, "Example");
    parameters.not_before = rcgen::date_time_ymd(2026, 2, 28);
    parameters.not_after = rcgen::date_time_ymd(2056, 12, 31);
    let uri = "spiffe://example/zk1".try_into().unwrap();
    parameters.subject_alt_names.push(rcgen::SanType::URI(uri));
    let key = rcgen::KeyPair::generate().unwrap();
    let certificate = parameters.self_signed(&key).unwrap();
    let info = read(certificate.der()).unwrap();

    assert_eq!(info.subject, "O=Example,CN=rcgen self signed cert");
    assert_eq!(info.subject, subject(certificate.der()).unwrap());
    assert_eq!(format_date(info.not_before), "2026-02-28");
    assert_eq!(format_date(info.not_after), "2056-12-31");
    assert_eq!(info.uris, ["spiffe://example/zk1"]);
    assert_eq!((info.version, info.problem, info.is_ca), (3, None, false));
    for (host, expected) in [
        ("zk1.example", true),
        ("ZK1.example.", true),
        ("zk2.example", false),
        ("a.zk.example", true),
        ("a.b.zk.example", false),
        ("zk.example", false),
        (".zk.example", false),
        ("10.0.0.7", true),
        ("10.0.0.8", false),
        ("0:0::1", true),
        ("[::1]", true),
        ("", false),
        ("rcgen self signed cert", false),
    ] {
        assert_eq!(matches_host(&info, host), expected, "{host}");
    }
}

#[test]
fn days_are_those_of_the_calendar() {
    for (unix_s, printed) in [
        (0, "1970-01-01"),
        (-1, "1969-12-31"),
        (951_782_400, "2000-02-29"),
        (951_868_800, "2000-03-01"),
        (1_798_761_599, "2026-12-31"),
        (1_798_761_600, "2027-01-01"),
        (253_402_300_799, "9999-12-31"),
        (i64::MAX, "9223372036854775807 s"),
        (i64::MIN, "-9223372036854775808 s"),
    ] {
        assert_eq!(format_date(unix_s), printed);
    }
    let parse_date = |text: &str| {
        let parts: Vec<i64> = text.split('-').map(|part| part.parse().unwrap()).collect();
        days_since_1970(parts[0], parts[1], parts[2])
    };
    for days in 0..100_000 {
        assert_eq!(parse_date(&format_date(days * 86_400 + 5)), days);
    }
}

#[test]
fn text_of_a_certificate_cannot_break_a_log_line() {
    assert_eq!(printable("CN=a\nERROR b\u{1b}[0m\u{202e}"), "CN=a\\nERROR b\\u{1b}[0m\\u{202e}");
    assert_eq!(printable("CN=Жанна 漢"), "CN=Жанна 漢");
    assert_eq!(printable(&"ü".repeat(300)).chars().count(), 201);
}

#[test]
fn damaged_certificates_are_errors() {
    let key = rcgen::KeyPair::generate().unwrap();
    let parameters = rcgen::CertificateParams::new(["zk1.example".into()]).unwrap();
    let good = parameters.self_signed(&key).unwrap().der().to_vec();
    for length in 0..good.len() {
        assert!(read(&good[..length]).is_err(), "cut to {length} bytes");
    }
    for index in 0..good.len() {
        for value in [0, 1, 0x30, 0x7f, 0x80, 0x84, 0xff] {
            let mut damaged = good.clone();
            damaged[index] = value;
            let _ = read(&damaged);
            let _ = subject(&damaged);
        }
    }
}

#[test]
fn a_common_name_counts_alone_and_cannot_be_made_up_in_another_part() {
    let info_with = |subject: &str, dns_names: &[&str]| CertificateInfo {
        subject: subject.to_owned(),
        issuer: String::new(),
        serial: String::new(),
        not_before: 0,
        not_after: 0,
        dns_names: dns_names.iter().map(|name| (*name).to_owned()).collect(),
        addresses: Vec::new(),
        emails: Vec::new(),
        uris: Vec::new(),
        version: 3,
        key: Vec::new(),
        is_ca: false,
        subject_der: Vec::new(),
        issuer_der: Vec::new(),
        problem: None,
    };
    for (subject, dns_names, named) in [
        ("CN=zk1,O=Example", &["zk2"][..], &["zk2"][..]),
        ("CN=zk1,O=Example", &[], &["zk1"]),
        ("OU=a+CN=zk1,CN=old", &[], &["zk1"]),
        (r"O=a\,CN\=zk1", &[], &[]),
        ("O=Example", &[], &[]),
    ] {
        assert_eq!(host_names(&info_with(subject, dns_names)), named, "{subject}");
    }
}
