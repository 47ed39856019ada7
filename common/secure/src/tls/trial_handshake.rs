//! Runs an in-memory handshake to check certificates before any real connection depends on them.

use super::endpoint::{TlsClient, TlsServer};
use super::settings::TlsConfig;
use super::stream::TlsStream;
use crate::trust::TlsPeerRole;

/// The number of message flights per side that is enough for any handshake, including TLS 1.2.
const FLIGHTS: usize = 3;

/// Connects a client and a server that both use these settings, like two members of an ensemble.
///
/// This checks the key, the chain, validity periods, key usages and revocation. It cannot check a
/// host name, so host name verification must be disabled in the settings.
///
/// # Errors
///
/// Returns the message that the rejecting side would log.
pub fn trial(settings: &TlsConfig) -> Result<(), String> {
    trial_between(settings, settings).map_err(|(_, message)| message)
}

/// Runs a [`trial`] between a client and a server that have different settings.
///
/// # Errors
///
/// Returns the side whose certificate or settings were rejected, and the message.
pub fn trial_between(client: &TlsConfig, server: &TlsConfig) -> Result<(), (TlsPeerRole, String)> {
    connect(client, server).map(drop)
}

fn connect(
    client: &TlsConfig,
    server: &TlsConfig,
) -> Result<(TlsStream, TlsStream), (TlsPeerRole, String)> {
    let blame_client = |message| (TlsPeerRole::Client, message);
    let blame_server = |message| (TlsPeerRole::Server, message);
    let server = TlsServer::new(server).map_err(|refusal| blame_server(refusal.to_string()))?;
    let mut server = server.open();
    let client = TlsClient::new(client).and_then(|client| client.open(""));
    let mut client = client.map_err(|refusal| blame_client(refusal.to_string()))?;
    for _ in 0..FLIGHTS {
        transfer(&mut client, &mut server).map_err(blame_client)?;
        transfer(&mut server, &mut client).map_err(blame_server)?;
    }
    Ok((client, server))
}

/// Delivers all pending output from one stream to the other.
fn transfer(from: &mut TlsStream, to: &mut TlsStream) -> Result<(), String> {
    let mut records = Vec::new();
    from.flush(&mut records).expect("writing to a Vec cannot fail");
    let mut rest = &records[..];
    while !rest.is_empty() && to.fetch(&mut rest).is_ok() {
        to.process_handshake().map_err(|error| error.to_string())?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use rcgen::ExtendedKeyUsagePurpose::{self, ClientAuth, ServerAuth};
    use rustls::pki_types::PrivateKeyDer;

    use super::*;
    use crate::tls::verify::RESUMPTION_CLOCK_OFFSET_S;
    use crate::tls::{HostnameVerification, Outcome, TlsStats, TlsVersions};

    fn settings(usages: &[ExtendedKeyUsagePurpose]) -> TlsConfig {
        let mut params = rcgen::CertificateParams::new(["zk1".to_owned()]).unwrap();
        params.extended_key_usages = usages.to_vec();
        issued(&params)
    }

    /// Returns settings with a certificate from a new CA. A self-signed one would not do, because
    /// key usages are not checked for a directly trusted certificate.
    fn issued(params: &rcgen::CertificateParams) -> TlsConfig {
        let [key, ca_key] = [(); 2].map(|()| rcgen::KeyPair::generate().unwrap());
        let mut ca = rcgen::CertificateParams::default();
        ca.distinguished_name.push(rcgen::DnType::CommonName, "CA");
        ca.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        let trusted = vec![ca.self_signed(&ca_key).unwrap().der().clone()];
        let leaf = params.signed_by(&key, &rcgen::Issuer::new(ca, ca_key)).unwrap();
        TlsConfig {
            trusted,
            chain: vec![leaf.der().clone()],
            key: Some(PrivateKeyDer::Pkcs8(key.serialize_der().into())),
            hostname_verification: HostnameVerification::Unchecked,
            ..TlsConfig::default()
        }
    }

    #[test]
    fn a_member_needs_both_usages_and_a_trusted_issuer() {
        assert_eq!(trial(&settings(&[ServerAuth, ClientAuth])), Ok(()));
        assert!(trial(&settings(&[ServerAuth])).is_err());
        assert!(trial(&settings(&[ClientAuth])).is_err());
        assert!(trial(&TlsConfig { trusted: settings(&[]).trusted, ..settings(&[]) }).is_err());
    }

    #[test]
    fn the_side_with_the_rejected_certificate_is_named() {
        let rejected = |client_usage, server_usage| {
            let mut client = settings(&[client_usage]);
            let mut server = settings(&[server_usage]);
            std::mem::swap(&mut client.trusted, &mut server.trusted);
            trial_between(&client, &server).err().map(|(role, _)| role)
        };
        assert_eq!(rejected(ClientAuth, ServerAuth), None);
        assert_eq!(rejected(ServerAuth, ServerAuth), Some(TlsPeerRole::Client));
        assert_eq!(rejected(ClientAuth, ClientAuth), Some(TlsPeerRole::Server));
    }

    /// Goal: every frame boundary is a record boundary, even after frames that take several calls
    /// to write.
    #[test]
    fn no_two_frames_share_a_record() {
        /// The size of the content type and authentication tag that TLS 1.3 adds to a record.
        const RECORD_OVERHEAD: usize = 17;
        let settings = settings(&[]);
        let (_, mut server) = connect(&settings, &settings).unwrap();
        let mut frames = Vec::new();
        let mut ends = Vec::new();
        for length in [16u32, 0, 200_000, 16, 65_532, 65_533, 20_000].into_iter().chain([16; 9_000])
        {
            frames.extend(length.to_be_bytes());
            frames.resize(frames.len() + length as usize, 0);
            ends.push(frames.len());
        }

        let mut records = Vec::new();
        let mut sent = 0;
        while sent < frames.len() {
            sent += server.write_frames(&mut records, &frames[sent..]).unwrap();
        }

        let mut rest = &records[..];
        let mut record_ends = vec![0];
        while let [_, _, _, high, low, body @ ..] = rest {
            let length = usize::from(u16::from_be_bytes([*high, *low]));
            record_ends.push(record_ends[record_ends.len() - 1] + length - RECORD_OVERHEAD);
            rest = &body[length..];
        }
        assert!(ends.iter().all(|end| record_ends.binary_search(end).is_ok()));
        assert!(record_ends.len() < ends.len() + 30, "large frames fill their records");
    }

    /// Returns a `result version` string for each counted handshake.
    fn counted(stats: &TlsStats) -> Vec<String> {
        let mut labels = Vec::new();
        for (outcome, name) in Outcome::ALL {
            for (version, count) in stats.handshakes(outcome) {
                labels.extend((0..count).map(|_| format!("{name} {version}")));
            }
        }
        labels
    }

    /// Runs one handshake, and returns the outcomes that the server and the client recorded. The
    /// server trusts the client's CA if `is_trusted` is set.
    fn outcomes(mut client: TlsConfig, is_trusted: bool) -> [Vec<String>; 2] {
        let mut server = settings(&[]);
        if is_trusted {
            server.trusted.extend(client.trusted.iter().cloned());
        }
        client.trusted = server.chain.clone();
        let server = TlsServer::new(&server).unwrap();
        let mut client = TlsClient::new(&client).unwrap();
        let stats = Arc::default();
        client.set_stats(&stats);
        let mut accepted = server.open();
        let mut dialed = client.open("zk2").unwrap();
        for _ in 0..FLIGHTS {
            let _ = transfer(&mut dialed, &mut accepted);
            let _ = transfer(&mut accepted, &mut dialed);
        }
        drop((accepted, dialed));
        [counted(server.stats()), counted(&stats)]
    }

    #[test]
    fn each_handshake_is_counted_once_by_its_outcome() {
        let mut expired = rcgen::CertificateParams::new(["zk1".to_owned()]).unwrap();
        expired.not_after = rcgen::date_time_ymd(2001, 1, 1);
        let tls12 = TlsVersions { tls13: false, tls12: true };
        for (client, is_trusted, expected) in [
            (settings(&[]), true, "ok TLSv1.3"),
            (TlsConfig { protocols: tls12, ..settings(&[]) }, true, "ok TLSv1.2"),
            (TlsConfig { key: None, ..settings(&[]) }, true, "no_certificate TLSv1.3"),
            (settings(&[]), false, "unknown_ca TLSv1.3"),
            (issued(&expired), true, "expired TLSv1.3"),
            (settings(&[ServerAuth]), true, "usage TLSv1.3"),
        ] {
            assert_eq!(outcomes(client, is_trusted)[0], [expected]);
        }
        let checks_names =
            TlsConfig { hostname_verification: HostnameVerification::default(), ..settings(&[]) };
        assert_eq!(outcomes(checks_names, true)[1], ["name TLSv1.3"]);
    }

    #[test]
    fn a_handshake_that_never_ends_is_counted_by_what_came() {
        let partial_record: &[u8] = &[0x16, 3, 1];
        for (mut bytes, is_closed, expected) in [
            (&[][..], true, &[][..]),
            (&b"ruok"[..], false, &["plain_text none"][..]),
            (partial_record, false, &["timeout none"][..]),
            (partial_record, true, &["protocol none"][..]),
        ] {
            let server = TlsServer::new(&settings(&[])).unwrap();
            let mut stream = server.open();
            let reads = if is_closed { 2 } else { 1 };
            for _ in 0..reads {
                let _ = stream.fetch(&mut bytes);
                let _ = stream.process_handshake();
            }
            drop(stream);
            assert_eq!(counted(server.stats()), expected);
        }
    }

    /// Goal: neither side resumes a session after one of the peer's issuers has expired. An expired
    /// certificate that is sent but is not part of the path has no effect.
    #[test]
    fn an_expired_issuer_ends_resumption() {
        use std::time::{Duration, UNIX_EPOCH};
        const LIFETIME_S: u32 = 24 * 60 * 60;
        let issue =
            |name: &str, expiry: Duration, ca: Option<&rcgen::Issuer<'_, rcgen::KeyPair>>| {
                let mut params = rcgen::CertificateParams::default();
                let key = rcgen::KeyPair::generate().unwrap();
                params.distinguished_name.push(rcgen::DnType::CommonName, name);
                params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
                params.not_after = rcgen::date_time_ymd(1970, 1, 1) + expiry;
                let certificate = match ca {
                    Some(ca) => params.signed_by(&key, ca),
                    None => params.self_signed(&key),
                };
                (certificate.unwrap().der().clone(), rcgen::Issuer::new(params, key))
            };

        let now = UNIX_EPOCH.elapsed().unwrap();
        let root = issue("root", now * 2, None);
        let old = issue("old", now / 2, None);
        let [brief, lasting] =
            [now + Duration::from_secs(LIFETIME_S.into()), now * 2].map(|expiry| {
                let middle = issue("middle", expiry, Some(&root.1));
                let leaf = issue("leaf", now * 2, Some(&middle.1));
                TlsConfig {
                    chain: vec![leaf.0, middle.0, old.0.clone()],
                    key: Some(leaf.1.key().serialize_der().try_into().unwrap()),
                    trusted: vec![root.0.clone()],
                    ..TlsConfig::default()
                }
            });

        let ends =
            |client, server| (TlsClient::new(client).unwrap(), TlsServer::new(server).unwrap());
        let handshake = |(client, server): &(TlsClient, TlsServer)| {
            let mut client = client.open("leaf").unwrap();
            let mut server = server.open();
            let result = transfer(&mut client, &mut server)
                .and_then(|()| transfer(&mut server, &mut client))
                .and_then(|()| transfer(&mut client, &mut server));
            let mut ticket = Vec::new();
            server.flush(&mut ticket).unwrap();
            assert!(client.read(&mut &ticket[..], &mut [0]).is_ok() || result.is_err());
            (client.was_resumed(), result)
        };

        let pairs = [ends(&brief, &lasting), ends(&lasting, &brief)];
        for is_resumed in [false, true, true] {
            for pair in &pairs {
                assert_eq!(handshake(pair), (is_resumed, Ok(())));
            }
        }

        RESUMPTION_CLOCK_OFFSET_S.set(i64::from(LIFETIME_S) + 1);
        let outcomes = pairs.each_ref().map(handshake);
        RESUMPTION_CLOCK_OFFSET_S.set(0);
        for (is_resumed, result) in outcomes {
            let refusal = result.unwrap_err();
            assert!(
                is_resumed && refusal.contains("\"CN=middle\", whose certificate expired on"),
                "{refusal}"
            );
        }
    }
}
