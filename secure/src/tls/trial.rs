//! A handshake in memory, which shows before any connection whether certificates would be accepted.

use super::ends::{Client, Server};
use super::sealed::Sealed;
use super::settings::Settings;

/// Flights of each side in the longest handshake, that of TLS 1.2.
const FLIGHTS: usize = 3;

/// Connects a client and a server that both have these settings, as two members of an ensemble do. That checks the key,
/// the chain, the dates, the usages and the revoked certificates, but no host name: `names` has to be `Unchecked`.
///
/// # Errors
/// The cause and the remedy, as the side that refuses would log them.
pub fn trial(settings: &Settings) -> Result<(), String> {
    connect(settings).map(drop)
}

fn connect(settings: &Settings) -> Result<(Sealed, Sealed), String> {
    let mut server = Server::new(settings).map_err(|refusal| refusal.to_string())?.open();
    let client = Client::new(settings).and_then(|client| client.open(""));
    let mut client = client.map_err(|refusal| refusal.to_string())?;
    for _ in 0..FLIGHTS {
        pass(&mut client, &mut server)?;
        pass(&mut server, &mut client)?;
    }
    Ok((client, server))
}

/// Gives one side all that the other has to send.
fn pass(from: &mut Sealed, to: &mut Sealed) -> Result<(), String> {
    let mut records = Vec::new();
    from.flush(&mut records).expect("a vector takes all bytes");
    let mut rest = &records[..];
    while !rest.is_empty() && to.fetch(&mut rest).is_ok() {
        to.shake().map_err(|error| error.to_string())?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use rcgen::ExtendedKeyUsagePurpose::{self, ClientAuth, ServerAuth};
    use rustls::pki_types::PrivateKeyDer;

    use super::*;
    use crate::tls::Names;

    fn settings(usages: &[ExtendedKeyUsagePurpose]) -> Settings {
        let mut params = rcgen::CertificateParams::new(["zk1".to_owned()]).unwrap();
        params.extended_key_usages = usages.to_vec();
        let key = rcgen::KeyPair::generate().unwrap();
        let chain = vec![params.self_signed(&key).unwrap().der().clone()];
        let key = Some(PrivateKeyDer::Pkcs8(key.serialize_der().into()));
        Settings {
            trusted: chain.clone(),
            chain,
            key,
            names: Names::Unchecked,
            ..Settings::default()
        }
    }

    #[test]
    fn a_member_needs_both_usages_and_a_trusted_issuer() {
        assert_eq!(trial(&settings(&[ServerAuth, ClientAuth])), Ok(()));
        assert!(trial(&settings(&[ServerAuth])).is_err());
        assert!(trial(&settings(&[ClientAuth])).is_err());
        assert!(trial(&Settings { trusted: settings(&[]).trusted, ..settings(&[]) }).is_err());
    }

    /// Goal: a record ends where a frame ends, also after frames that take several calls.
    #[test]
    fn no_two_frames_share_a_record() {
        /// What TLS 1.3 adds inside a record: the type of its content, and the tag.
        const ADDED: usize = 17;
        let (_, mut server) = connect(&settings(&[])).unwrap();
        let (mut frames, mut ends) = (Vec::new(), Vec::new());
        for length in [16u32, 0, 200_000, 16, 65_532, 65_533, 20_000].into_iter().chain([16; 9_000])
        {
            frames.extend(length.to_be_bytes());
            frames.resize(frames.len() + length as usize, 0);
            ends.push(frames.len());
        }
        let (mut records, mut sent) = (Vec::new(), 0);
        while sent < frames.len() {
            sent += server.write_frames(&mut records, &frames[sent..]).unwrap();
        }
        let (mut rest, mut cuts) = (&records[..], vec![0]);
        while let [_, _, _, high, low, body @ ..] = rest {
            let length = usize::from(u16::from_be_bytes([*high, *low]));
            cuts.push(cuts[cuts.len() - 1] + length - ADDED);
            rest = &body[length..];
        }
        assert!(ends.iter().all(|end| cuts.binary_search(end).is_ok()));
        assert!(cuts.len() < ends.len() + 30, "large frames fill their records");
    }
}
