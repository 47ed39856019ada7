//! Certificates in a store that Java accepts and zk-agent refuses. The check of zk-secure decides.

use zk_secure::certificate::{self, Info, printable};
use zk_secure::store::Loaded;
use zk_secure::tls::Settings;
use zk_secure::trust::{Kind, Role, Trust};

use super::authority::now_s;

/// The certificates of a trust store whose holders would be refused, each with cause and remedy.
pub fn of_trusted(store: &Loaded<Vec<impl AsRef<[u8]>>>) -> Vec<String> {
    let trust = trust(&store.value);
    let refused = store.value.iter().filter_map(|der| {
        let fault = trust.check(der.as_ref(), &[], Role::Client, now_s()).err()?;
        // The dates of a trusted issuer do not count, but a self-signed one may be a client's own.
        let is_intermediate =
            |parsed: Info| parsed.is_authority && parsed.issuer_der != parsed.subject_der;
        let is_harmless =
            fault.kind == Kind::Dates && certificate::read(der.as_ref()).is_ok_and(is_intermediate);
        (!is_harmless).then(|| fault.to_string())
    });
    refused
        .chain(store.skipped.iter().cloned())
        .map(|reason| format!("{reason}, or remove it from the store if nobody uses it"))
        .collect()
}

/// Why a side that trusts these issuers would refuse a chain. With `whoever` the chain's last issuer is
/// trusted too. Its dates and usages are left to the caller: Java refuses for them as well.
pub fn of_chain(settings: &Settings, trust_chain_top: bool) -> Option<String> {
    let (leaf, intermediates) = settings.chain.split_first()?;
    let mut issuers: Vec<_> = settings.trusted.iter().collect();
    if trust_chain_top && let Some(top) = intermediates.last() {
        issuers.push(top);
    }
    let info = certificate::read(leaf).ok()?;
    let is_issuer =
        |der| certificate::read(der).is_ok_and(|parsed| parsed.subject_der == info.issuer_der);

    // The check does not look at the signature of a certificate that it trusts.
    if trust_chain_top
        && let Some(Info { subject, problem: Some(problem), .. }) = chain_top(settings)
    {
        return Some(format!("{}: {problem}", printable(&subject)));
    }
    if trust_chain_top && intermediates.is_empty() && !issuers.iter().any(|der| is_issuer(der)) {
        return None;
    }
    let fault = trust(&issuers).check(leaf, intermediates, Role::Server, now_s()).err()?;
    (fault.kind == Kind::Untrusted).then(|| fault.to_string())
}

/// Whether a chain is refused as a client's only for its usages.
pub fn is_not_for_clients(settings: &Settings) -> bool {
    let Some((leaf, intermediates)) = settings.chain.split_first() else { return false };
    let checked = trust(&settings.trusted).check(leaf, intermediates, Role::Client, now_s());
    checked.is_err_and(|fault| fault.kind == Kind::Usage)
}

/// The last certificate of a chain, unless it is a root or in the trust store.
fn chain_top(settings: &Settings) -> Option<Info> {
    let top = settings.chain.last().filter(|top| !settings.trusted.contains(top))?;
    certificate::read(top).ok().filter(|parsed| parsed.issuer_der != parsed.subject_der)
}

fn trust(certificates: &[impl AsRef<[u8]>]) -> Trust {
    let mut trust = Trust::default();
    for der in certificates {
        // The reader of the store has named what cannot be added.
        let _ = trust.add(der.as_ref());
    }
    trust
}
