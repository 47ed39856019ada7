//! Finds certificates that Java accepts but zk-agent rejects, using zk-secure's chain validation.

use zk_secure::certificate::{self, CertificateInfo, printable};
use zk_secure::store::LoadedStore;
use zk_secure::tls::TlsConfig;
use zk_secure::trust::{ChainErrorKind, TlsPeerRole, TrustStore};

use super::authority::now_s;

/// Returns an explanation for each certificate in a trust store whose holder would be rejected.
pub fn trust_store_problems(store: &LoadedStore<Vec<impl AsRef<[u8]>>>) -> Vec<String> {
    let trust = trust(&store.value);
    let refused = store.value.iter().filter_map(|der| {
        let fault = trust.check(der.as_ref(), &[], TlsPeerRole::Client, now_s()).err()?;
        // The validity period of a trusted issuer is ignored, but a self-signed certificate may
        // also be presented by a client.
        let is_intermediate =
            |parsed: CertificateInfo| parsed.is_ca && parsed.issuer_der != parsed.subject_der;
        let is_harmless = fault.kind == ChainErrorKind::Dates
            && certificate::read(der.as_ref()).is_ok_and(is_intermediate);
        (!is_harmless).then(|| fault.to_string())
    });
    refused
        .chain(store.skipped.iter().cloned())
        .map(|reason| format!("{reason}, or remove it from the store if nobody uses it"))
        .collect()
}

/// Returns the reason why a peer with the trust store in `settings` would reject its chain.
///
/// With `trust_chain_top`, the last issuer in the chain is trusted too. Validity periods and key
/// usage are left to the caller, because Java also enforces those.
pub fn chain_problem(settings: &TlsConfig, trust_chain_top: bool) -> Option<String> {
    let (leaf, intermediates) = settings.chain.split_first()?;
    let mut issuers: Vec<_> = settings.trusted.iter().collect();
    if trust_chain_top && let Some(top) = intermediates.last() {
        issuers.push(top);
    }
    let info = certificate::read(leaf).ok()?;
    let is_issuer =
        |der| certificate::read(der).is_ok_and(|parsed| parsed.subject_der == info.issuer_der);

    // Chain validation skips the signature of a trusted certificate, so check it separately.
    if trust_chain_top
        && let Some(CertificateInfo { subject, problem: Some(problem), .. }) = chain_top(settings)
    {
        return Some(format!("{}: {problem}", printable(&subject)));
    }
    if trust_chain_top && intermediates.is_empty() && !issuers.iter().any(|der| is_issuer(der)) {
        return None;
    }
    let fault = trust(&issuers).check(leaf, intermediates, TlsPeerRole::Server, now_s()).err()?;
    (fault.kind == ChainErrorKind::Untrusted).then(|| fault.to_string())
}

/// Returns whether key usage is the only reason why the chain cannot authenticate a client.
pub fn is_not_for_clients(settings: &TlsConfig) -> bool {
    let Some((leaf, intermediates)) = settings.chain.split_first() else { return false };
    let checked = trust(&settings.trusted).check(leaf, intermediates, TlsPeerRole::Client, now_s());
    checked.is_err_and(|fault| fault.kind == ChainErrorKind::Usage)
}

/// Returns the last certificate in the chain, unless it is a root or is in the trust store.
fn chain_top(settings: &TlsConfig) -> Option<CertificateInfo> {
    let top = settings.chain.last().filter(|top| !settings.trusted.contains(top))?;
    certificate::read(top).ok().filter(|parsed| parsed.issuer_der != parsed.subject_der)
}

fn trust(certificates: &[impl AsRef<[u8]>]) -> TrustStore {
    let mut trust = TrustStore::default();
    for der in certificates {
        // Certificates that cannot be added were already reported when the store was read.
        let _ = trust.add(der.as_ref());
    }
    trust
}
