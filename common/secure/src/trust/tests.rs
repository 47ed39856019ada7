//! Tests each validation rule. `tests/tests/interop/chains` also compares the results with
//! ZooKeeper's on random chains.

use std::cell::RefCell;

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, date_time_ymd};

use super::*;

const NOW_S: i64 = 1_800_000_000;

struct TestCertificate {
    der: CertificateDer<'static>,
    issuer: Issuer<'static, KeyPair>,
}

fn issue(
    name: &str,
    serial: u64,
    is_ca: bool,
    signer: Option<&TestCertificate>,
) -> TestCertificate {
    issue_from(CertificateParams::default(), name, serial, is_ca, signer)
}

fn issue_from(
    mut params: CertificateParams,
    name: &str,
    serial: u64,
    is_ca: bool,
    signer: Option<&TestCertificate>,
) -> TestCertificate {
    let key = KeyPair::generate().unwrap();
    params.use_authority_key_identifier_extension = true;
    params.distinguished_name.push(DnType::CommonName, name);
    params.serial_number = Some(serial.into());
    params.is_ca = if is_ca { IsCa::Ca(BasicConstraints::Unconstrained) } else { IsCa::NoCa };
    let certificate = match signer {
        Some(signer) => params.signed_by(&key, &signer.issuer),
        None => params.self_signed(&key),
    };
    TestCertificate { der: certificate.unwrap().der().clone(), issuer: Issuer::new(params, key) }
}

fn list(signer: &TestCertificate, serial: u64) -> RevocationList {
    let day = date_time_ymd(2020, 1, 1);
    let entry = rcgen::RevokedCertParams {
        serial_number: serial.into(),
        revocation_time: day,
        reason_code: Some(rcgen::RevocationReason::KeyCompromise),
        invalidity_date: None,
    };
    let params = rcgen::CertificateRevocationListParams {
        this_update: day,
        next_update: date_time_ymd(2020, 2, 1),
        crl_number: 1.into(),
        issuing_distribution_point: None,
        revoked_certs: vec![entry],
        key_identifier_method: rcgen::KeyIdMethod::Sha256,
    };
    RevocationList::read(params.signed_by(&signer.issuer).unwrap().der()).unwrap()
}

fn check(
    trusted: &[&TestCertificate],
    crls: Vec<RevocationList>,
    chain: &[&TestCertificate],
) -> Result<(), String> {
    let mut trust = TrustStore { crls, ..TrustStore::default() };
    for anchor in trusted {
        trust.add(&anchor.der).unwrap();
    }
    let chain: Vec<_> = chain.iter().map(|certificate| certificate.der.clone()).collect();
    let verdict = trust.check(&chain[0], &chain[1..], TlsPeerRole::Client, NOW_S);
    let verdict = verdict.map(drop).map_err(|fault| fault.to_string());

    // An open connection must be closed exactly if a new one is refused because of a revocation.
    let is_revoked = verdict.as_ref().is_err_and(|error| error.contains("was revoked"));
    let is_closed = trust.check_revocation(&chain, TlsPeerRole::Client, NOW_S).is_err();
    assert_eq!(is_closed, is_revoked, "{verdict:?}");
    verdict
}

/// Goal: removing a CA withdraws its certificates, even if another CA has its name. Expiry does not.
#[test]
fn an_open_connection_loses_its_certificate_with_its_anchor() {
    let [old, new, namesake] = ["old", "new", "old"].map(|name| issue(name, 1, true, None));
    let chain = [issue("bob", 2, false, Some(&old)).der];
    let store = |anchors: &[&TestCertificate]| {
        let mut trust = TrustStore::default();
        for anchor in anchors {
            trust.add(&anchor.der).unwrap();
        }
        trust
    };
    let after_expiry_s = i64::MAX;
    let before = store(&[&old, &new]);
    assert!(before.check(&chain[0], &[], TlsPeerRole::Client, after_expiry_s).is_err());

    for admitted_by in [Some(&before), None] {
        let check = |anchor| {
            let trust = store(&[anchor]);
            trust.check_withdrawal(&chain, TlsPeerRole::Client, after_expiry_s, admitted_by)
        };
        assert_eq!(check(&old), Ok(()));
        for other in [&new, &namesake] {
            assert!(matches!(check(other), Err(CertificateWithdrawal::Untrusted(_))));
        }
    }
}

#[test]
fn a_list_revokes_an_anchor_that_was_added_before_it() {
    let root = issue("root", 1, true, None);
    let ca = issue("ca", 2, true, Some(&root));
    let chain = [issue("bob", 3, false, Some(&ca)).der];
    let mut trust = TrustStore::default();
    trust.add(&root.der).unwrap();
    trust.add(&ca.der).unwrap();

    trust.add_crl(list(&root, 9));
    assert!(trust.check_revocation(&chain, TlsPeerRole::Client, NOW_S).is_ok());
    trust.add_crl(list(&root, 2));
    assert!(trust.check_revocation(&chain, TlsPeerRole::Client, NOW_S).is_err());
}

#[test]
fn a_trusted_certificate_that_is_no_ca_vouches_only_for_itself() {
    let ca = issue("ca", 1, true, None);
    let alice = issue("alice", 2, false, Some(&ca));
    let bob = issue("bob", 3, false, Some(&ca));
    let forged = issue("root", 4, false, Some(&alice));
    assert_eq!(check(&[&alice], vec![], &[&alice, &ca]), Ok(()));
    assert!(check(&[&alice], vec![], &[&bob, &ca]).unwrap_err().contains("which is not in"));
    for trusted in [&alice, &ca] {
        let refusal = check(&[trusted], vec![], &[&forged, &alice]).unwrap_err();
        assert!(refusal.contains("may not sign certificates"), "{refusal}");
    }
}

/// Goal: a revoked certificate invalidates every path through it, regardless of the chain order and
/// the trust anchor.
#[test]
fn revocation_counts_along_the_whole_path() {
    let root = issue("root", 1, true, None);
    let upper = issue("upper", 2, true, Some(&root));
    let lower = issue("lower", 3, true, Some(&upper));
    let leaf = issue("leaf", 4, false, Some(&lower));
    let path = [&root, &upper, &lower, &leaf];
    for chain in [[&leaf, &lower, &upper], [&leaf, &upper, &lower]] {
        for trusted in 0..4 {
            for (revoked, signer) in
                (1..4).flat_map(|revoked| (0..3).map(move |signer| (revoked, signer)))
            {
                let lists = vec![list(path[signer], revoked as u64 + 1)];
                let verdict = check(&[path[trusted]], lists, &chain);
                let applies = signer + 1 == revoked && revoked >= trusted;
                let is_revoked = verdict.as_ref().is_err_and(|error| error.contains("was revoked"));
                assert_eq!(
                    (verdict.is_err(), is_revoked),
                    (applies, applies),
                    "{trusted} {revoked} {signer}"
                );
            }
        }
    }
}

#[test]
fn a_revoked_issuer_counts_even_if_only_the_trust_store_has_it() {
    let root = issue("root", 1, true, None);
    let [revoked, other] =
        [("revoked", 2), ("other", 3)].map(|(name, serial)| issue(name, serial, true, Some(&root)));
    let [eve, alice] = [&revoked, &other].map(|signer| issue("client", 7, false, Some(signer)));
    let trusted = [&root, &revoked, &other];
    assert!(check(&trusted, vec![list(&root, 2)], &[&eve]).unwrap_err().contains("was revoked"));
    assert_eq!(check(&trusted, vec![list(&root, 2)], &[&alice]), Ok(()));
}

#[test]
fn each_of_two_cas_with_one_name_revokes_only_its_own() {
    let [old, new] = [1, 2].map(|serial| issue("ca", serial, true, None));
    let [alice, eve] = [&old, &new].map(|signer| issue("client", 7, false, Some(signer)));
    assert_eq!(check(&[&old, &new], vec![list(&new, 7)], &[&alice]), Ok(()));
    assert!(check(&[&old, &new], vec![list(&old, 8), list(&new, 7)], &[&eve]).is_err());
}

#[test]
fn a_list_covers_both_keys_of_an_intermediate_ca() {
    let root = issue("root", 1, true, None);
    let [old, new] = [2, 3].map(|serial| issue("ca", serial, true, Some(&root)));
    let eve = issue("eve", 7, false, Some(&old));
    for trusted in [&[&root][..], &[&old], &[&old, &new], &[&root, &new], &[&eve]] {
        assert_eq!(check(trusted, vec![list(&new, 8)], &[&eve, &old]), Ok(()));
        let verdict = check(trusted, vec![list(&old, 8), list(&new, 7)], &[&eve, &old]);
        assert!(verdict.unwrap_err().contains("was revoked"));
    }
}

#[test]
fn a_list_covers_both_keys_of_a_root_ca_with_random_serial_numbers() {
    const SERIAL: u64 = 0x5c1e_93a7;
    let [old, new] = [1, 2].map(|serial| issue("ca", serial, true, None));
    let eve = issue("eve", SERIAL, false, Some(&old));
    for trusted in [&[&old][..], &[&old, &new]] {
        assert_eq!(check(trusted, vec![list(&new, SERIAL + 1)], &[&eve]), Ok(()));
        let verdict = check(trusted, vec![list(&new, SERIAL)], &[&eve]);
        assert!(verdict.unwrap_err().contains("was revoked"));
    }
}

#[test]
fn a_trusted_ca_constrains_a_single_word_only_as_a_host_name() {
    let mut params = CertificateParams::default();
    params.name_constraints = Some(rcgen::NameConstraints {
        permitted_subtrees: vec![rcgen::GeneralSubtree::DnsName("corp.example".into())],
        excluded_subtrees: Vec::new(),
    });
    let ca = issue_from(params, "ca", 1, true, None);
    // The verdicts are for a client, a connecting member and a server.
    for (common_name, dns_name, expected) in [
        ("kafka", None, [true, false, false]),
        ("kafka", Some("kafka.corp.example"), [true; 3]),
        ("kafka", Some("kafka"), [false; 3]),
        ("kafka.other.example", None, [false; 3]),
    ] {
        let params = CertificateParams::new(Vec::from_iter(dns_name.map(String::from))).unwrap();
        let leaf = issue_from(params, common_name, 2, false, Some(&ca));
        let uses = [
            (TlsPeerRole::Client, false),
            (TlsPeerRole::Client, true),
            (TlsPeerRole::Server, false),
        ];
        let verdicts = uses.map(|(role, clients_are_hosts)| {
            let mut trust = TrustStore { clients_are_hosts, ..TrustStore::default() };
            trust.add(&ca.der).unwrap();
            trust.check(&leaf.der, &[], role, NOW_S).is_ok()
        });
        assert_eq!(verdicts, expected, "{common_name} {dns_name:?}");
    }
}

#[test]
fn a_damaged_policy_list_is_ignored_unless_it_is_critical() {
    let ca = issue("ca", 1, true, None);
    for is_critical in [false, true] {
        let mut policies = rcgen::CustomExtension::from_oid_content(&[2, 5, 29, 32], vec![5, 0]);
        policies.set_criticality(is_critical);
        let mut params = CertificateParams::default();
        params.custom_extensions.push(policies);
        let leaf = issue_from(params, "leaf", 2, false, Some(&ca));
        assert_eq!(check(&[&ca], vec![], &[&leaf]).is_err(), is_critical);
    }
}

#[test]
fn two_certificates_with_their_issuers_name_must_come_in_order() {
    let root = issue("root", 1, true, None);
    let upper = issue("same", 2, true, Some(&root));
    let lower = issue("same", 3, true, Some(&upper));
    let leaf = issue("same", 4, false, Some(&lower));
    assert_eq!(check(&[&root], vec![], &[&leaf, &lower, &upper]), Ok(()));
    assert!(check(&[&root], vec![], &[&leaf, &root, &lower, &upper]).is_err());
}

#[test]
fn no_changed_byte_passes() {
    let ca = issue("ca", 1, true, None);
    let leaf = issue("leaf", 2, false, Some(&ca)).der;
    let mut trust = TrustStore::default();
    trust.add(&ca.der).unwrap();
    assert!(trust.check(&leaf, &[], TlsPeerRole::Server, NOW_S).is_ok());
    for index in 0..leaf.len() {
        let mut changed = leaf.to_vec();
        changed[index] ^= 1 << (index % 8);
        assert!(trust.check(&changed, &[], TlsPeerRole::Server, NOW_S).is_err(), "byte {index}");
    }
}

thread_local! {
    static WARNINGS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// A logger that collects warnings per thread, so that concurrent tests do not interfere.
struct WarningCollector;

impl log::Log for WarningCollector {
    fn enabled(&self, metadata: &log::Metadata<'_>) -> bool {
        metadata.level() == log::Level::Warn
    }

    fn log(&self, record: &log::Record<'_>) {
        if self.enabled(record.metadata()) {
            WARNINGS.with_borrow_mut(|warnings| warnings.push(record.args().to_string()));
        }
    }

    fn flush(&self) {}
}

#[test]
fn a_skipped_crl_entry_is_logged_once() {
    log::set_logger(&WarningCollector).unwrap();
    log::set_max_level(log::LevelFilter::Warn);

    let [old, new] = [1, 2].map(|serial| issue("ca", serial, true, None));
    let mut trust = TrustStore::default();
    trust.add(&old.der).unwrap();
    trust.add(&new.der).unwrap();
    trust.add_crl(list(&new, 7));
    let accepts =
        |leaf: &TestCertificate| trust.check(&leaf.der, &[], TlsPeerRole::Client, NOW_S).is_ok();

    // Neither an unlisted certificate nor a revoked one causes a warning.
    assert!(accepts(&issue("bob", 8, false, Some(&old))));
    assert!(!accepts(&issue("eve", 7, false, Some(&new))));
    assert!(WARNINGS.take().is_empty());

    let alice = issue("alice", 7, false, Some(&old));
    assert!(accepts(&alice));
    assert!(accepts(&alice));
    let warnings = WARNINGS.take();
    assert_eq!(warnings.len(), 1, "{warnings:?}");
    let event = r#"certificates: crl_not_applied certificate="CN=alice" issuer="CN=ca" "#;
    assert!(warnings[0].starts_with(event), "{warnings:?}");
}

#[test]
fn a_remembered_signature_vouches_for_no_other_certificate_and_hides_no_revocation() {
    let root = issue("root", 1, true, None);
    let issuer = issue("issuer", 2, true, Some(&root));
    let leaf = issue("leaf", 3, false, Some(&issuer));
    let mut trust = TrustStore::default();
    trust.add(&root.der).unwrap();
    let passes = |trust: &TrustStore, issuer: &[u8]| {
        trust.check(&leaf.der, &[issuer.into()], TlsPeerRole::Client, NOW_S).is_ok()
    };
    assert!(passes(&trust, &issuer.der));

    let mut forged = issuer.der.to_vec();
    *forged.last_mut().unwrap() ^= 1;
    assert!(!passes(&trust, &forged));
    assert!(!passes(&trust, &forged), "a failure must not be remembered as a success");
    let signed = SignedData::read(&issuer.der, "certificate").unwrap();
    let other_key = certificate::read(&leaf.der).unwrap().key;
    assert!(!trust.issuer_signatures.is_signed_by(&signed, &other_key));

    assert!(passes(&trust, &issuer.der));
    trust.add_crl(list(&root, 2));
    assert!(!passes(&trust, &issuer.der));
}
