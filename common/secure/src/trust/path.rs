//! Finds a path from a certificate to the trust store, and checks it (RFC 5280, section 6).
//!
//! As in Java, if the peer sent its chain in order, no other path is tried.

use std::fmt::Display;

use super::error::{ChainError, ChainErrorKind};
use super::names::{DotlessCommonNamePolicy, GeneralName};
use super::parsed_certificate::{ANY_POLICY, ParsedCertificate};
use super::revocation::REVOKED;
use super::{TlsPeerRole, TrustStore};
use crate::certificate::{UnsupportedAlgorithm, format_date, printable};

/// The maximum number of signatures that are verified while searching for a path.
const SIGNATURES_MAX: u32 = 32;
/// The maximum number of intermediate CAs in a chain that was sent out of order. Java has the same
/// limit.
const UNORDERED_INTERMEDIATES_MAX: usize = 5;
/// The maximum number of names in a certificate that is subject to name constraints.
const NAMES_MAX: usize = 1000;

type PathCheckResult = Result<(), ChainError>;

/// The state of the search for a valid path. A path starts with the peer's certificate and excludes
/// the trust anchor.
pub struct CertificatePathSearch<'a> {
    trust: &'a TrustStore,
    intermediates: &'a [ParsedCertificate],
    role: TlsPeerRole,
    /// The time at which the path must be valid, or `None` to ignore validity periods.
    now_s: Option<i64>,
    signatures_left: u32,
}

impl<'a> CertificatePathSearch<'a> {
    pub fn new(
        trust: &'a TrustStore,
        intermediates: &'a [ParsedCertificate],
        role: TlsPeerRole,
        now_s: Option<i64>,
    ) -> CertificatePathSearch<'a> {
        CertificatePathSearch { trust, intermediates, role, now_s, signatures_left: SIGNATURES_MAX }
    }

    pub fn run(mut self, leaf: &'a ParsedCertificate) -> PathCheckResult {
        if let Some(problem) = leaf.info.problem.filter(|problem| problem.affects_key()) {
            return Err(fault(
                &[leaf],
                ChainErrorKind::Untrusted,
                format_args!("is refused: {problem}"),
            ));
        }
        self.check_dates(&[leaf])?;
        if self.trust.has_anchor(leaf) {
            return self.check_revocation(&[leaf]);
        }

        match self.ordered_path(leaf) {
            Some(path) => {
                for end in 1..path.len() {
                    self.check_intermediate(&path[..end], path[end])?;
                }
                self.check_anchors(&path, true)?;
            }
            None => self.extend(&mut vec![leaf])?,
        }

        let usage = "has the wrong usage: if present, the extended key usage must include \
             clientAuth for a client or serverAuth for a server, and the key usage must include \
             digitalSignature; reissue it";
        if leaf.allows_role(self.role) {
            Ok(())
        } else {
            Err(fault(&[leaf], ChainErrorKind::Usage, usage))
        }
    }

    /// Returns the path to a trust anchor if the peer sent its chain in order.
    fn ordered_path(&self, leaf: &'a ParsedCertificate) -> Option<Vec<&'a ParsedCertificate>> {
        let mut path = vec![leaf];
        for next in self.intermediates {
            if next.subject != last(&path).issuer {
                return None;
            }
            if self
                .trust
                .with_subject(&next.subject)
                .iter()
                .any(|anchor| anchor.info.key == next.info.key)
            {
                break;
            }
            path.push(next);
        }
        (!self.trust.with_subject(&last(&path).issuer).is_empty()).then_some(path)
    }

    /// Searches for an issuer of the last certificate in `path`, first in the trust store and then
    /// among the intermediates.
    fn extend(&mut self, path: &mut Vec<&'a ParsedCertificate>) -> PathCheckResult {
        self.check_ambiguous_issuers(path)?;
        let top = last(path);
        let mut result = self.check_anchors(path, false);
        let anchors = self.trust.with_subject(&top.issuer);
        let mut has_reason = !anchors.is_empty();

        for next in self.intermediates {
            let is_new = path.iter().all(|cert| cert.info.key != next.info.key);
            let name_matches = next.subject == top.issuer;
            if result.is_err()
                && is_new
                && name_matches
                && path.len() <= UNORDERED_INTERMEDIATES_MAX
            {
                let link = self.check_intermediate(path, next);
                // Prefer the error about the issuer that actually signed the certificate,
                // especially if that issuer is trusted.
                let is_better =
                    link.is_ok() && anchors.iter().all(|anchor| anchor.info.key != next.info.key);
                let extended = link.and_then(|()| {
                    path.push(next);
                    let outcome = self.extend(path);
                    path.pop();
                    outcome
                });
                result = if has_reason && !is_better { extended.or(result) } else { extended };
                has_reason |= is_better;
            }
        }
        result
    }

    /// Rejects a self-issued certificate if the peer also sent another with the same name. Java
    /// abandons its search in this case, even if the trusted issuer would be its next candidate.
    fn check_ambiguous_issuers(&self, path: &[&ParsedCertificate]) -> PathCheckResult {
        let top = last(path);
        let is_rival = |cert: &ParsedCertificate| {
            cert.subject == top.subject
                && cert.is_self_issued()
                && cert.signed != top.signed
                && !self.trust.has_anchor(cert)
        };
        if top.is_self_issued() && self.intermediates.iter().any(is_rival) {
            let text =
                "has several possible issuers that share its subject name; send the chain in order";
            return Err(fault(path, ChainErrorKind::Untrusted, text));
        }
        Ok(())
    }

    /// Tries each trust anchor as the issuer of the last certificate in `path`.
    ///
    /// Like Java, this compares key identifiers only if the chain is in order, and checks the
    /// anchor's validity period only if intermediates were sent out of order.
    fn check_anchors(&mut self, path: &[&ParsedCertificate], is_in_order: bool) -> PathCheckResult {
        let top = last(path);
        let mut best_error = None;
        let anchors = self.trust.with_subject(&top.issuer).iter();
        for root in anchors
            .filter(|anchor| !is_in_order || anchor.matches_authority_id(&top.extensions.authority))
        {
            let full_path = [path, &[root]].concat();
            let result = self.check_issuer(path, root, true).and_then(|()| {
                if !is_in_order && path.len() != 1 {
                    self.check_dates(&full_path)?;
                }
                self.check_revocation(&full_path)?;
                // Check name constraints only once the path is trusted, because they can be
                // expensive.
                for index in 1..path.len() {
                    check_names(&path[..index], path[index], DotlessCommonNamePolicy::HostName)?;
                }
                check_names(path, root, self.single_label_for_root(path[0]))?;
                check_policies(path)
            });
            let Err(fault) = result else { return Ok(()) };
            // If two CAs share a name, report the error for the one that signed the certificate.
            if best_error.is_none()
                || (self.signatures_left > 0 && top.signed.is_signed_by(&root.info.key))
            {
                best_error = Some(fault);
            }
        }
        Err(best_error.unwrap_or_else(|| self.unknown_issuer(path)))
    }

    /// Java ignores the name constraints of a trusted CA, so they apply to a common name without a
    /// dot only where that name would identify a host.
    fn single_label_for_root(&self, leaf: &ParsedCertificate) -> DotlessCommonNamePolicy {
        let is_host = self.role == TlsPeerRole::Server || self.trust.clients_are_hosts;
        if is_host && leaf.info.dns_names.is_empty() && leaf.info.addresses.is_empty() {
            DotlessCommonNamePolicy::HostName
        } else {
            DotlessCommonNamePolicy::Unconstrained
        }
    }

    fn unknown_issuer(&self, path: &[&ParsedCertificate]) -> ChainError {
        let top = last(path);
        let issuer = printable(&top.info.issuer);
        let text = match self.trust.with_subject(&top.issuer) {
            _ if path.len() == 1 && top.is_self_issued() => {
                "is self-signed and not in the trust store; add it there".to_owned()
            }
            [] => format!(
                "was issued by \"{issuer}\", which is not in the trust store; add the \
                 issuer's certificate or this certificate itself"
            ),
            _ => format!(
                "was issued by \"{issuer}\", but the trust store has a different certificate \
                 with that name; add the issuing certificate"
            ),
        };
        fault(&path[..1], ChainErrorKind::Untrusted, text)
    }

    /// Validates an intermediate as the issuer of the last certificate in `path`.
    fn check_intermediate(
        &mut self,
        path: &[&ParsedCertificate],
        issuer: &ParsedCertificate,
    ) -> PathCheckResult {
        self.check_issuer(path, issuer, false)?;
        let extended = [path, &[issuer]].concat();
        let below = path[1..].iter().filter(|cert| !cert.is_self_issued()).count() as u64;
        if issuer.extensions.path_length.is_some_and(|limit| below > limit) {
            let text = "allows fewer CAs below it than the chain contains; issue the \
                 certificate directly from that CA";
            return Err(fault(&extended, ChainErrorKind::Untrusted, text));
        }
        self.check_dates(&extended)
    }

    /// Runs the issuer checks that apply to both intermediates and trust anchors.
    fn check_issuer(
        &mut self,
        path: &[&ParsedCertificate],
        issuer: &ParsedCertificate,
        is_trusted: bool,
    ) -> PathCheckResult {
        let top = last(path);
        let extended = [path, &[issuer]].concat();
        let refuse = |path, text: &dyn Display| Err(fault(path, ChainErrorKind::Untrusted, text));

        if let Some(problem @ UnsupportedAlgorithm::WeakSignature) = top.info.problem {
            return refuse(path, &format_args!("is refused: {problem}"));
        }
        if let Some(problem) = issuer.info.problem.filter(|problem| problem.affects_key()) {
            return refuse(&extended, &format_args!("is refused: {problem}"));
        }
        if let Some(name) = top.signed.unsupported_algorithm() {
            let remedy = "reissue it with SHA-256 (openssl x509 -req -sha256)";
            return refuse(
                path,
                &format_args!("is signed with {name}, which is not supported; {remedy}"),
            );
        }
        if let Some(oid) = &top.extensions.unsupported_critical {
            let remedy = "reissue it without this unsupported extension";
            return refuse(path, &format_args!("has the critical extension {oid}; {remedy}"));
        }

        let Some(left) = self.signatures_left.checked_sub(1) else {
            return refuse(&path[..1], &"has too many possible issuers; send the chain in order");
        };
        self.signatures_left = left;
        let is_signed = if path.len() > 1 {
            self.trust.issuer_signatures.is_signed_by(&top.signed, &issuer.info.key)
        } else {
            top.signed.is_signed_by(&issuer.info.key)
        };
        if !is_signed {
            return refuse(path, &"was not signed by the key of its stated issuer; reissue it");
        }
        if !issuer.is_authority(is_trusted) {
            let text = "may not sign certificates because it lacks CA:true or keyCertSign; use a \
                        certificate that a CA has issued";
            return refuse(&extended, &text);
        }
        self.check_revocation(path)
    }

    /// Checks the validity period of the last certificate in `path`.
    fn check_dates(&self, path: &[&ParsedCertificate]) -> PathCheckResult {
        let info = &last(path).info;
        let text = match self.now_s {
            Some(now_s) if now_s > info.not_after => {
                format!("expired on {}; replace it", format_date(info.not_after))
            }
            Some(now_s) if now_s < info.not_before => {
                format!(
                    "is not valid until {}; check the system clocks, or wait until then",
                    format_date(info.not_before)
                )
            }
            _ => return Ok(()),
        };
        Err(fault(path, ChainErrorKind::Dates, text))
    }

    /// Checks that the last certificate in `path` has not been revoked.
    fn check_revocation(&self, path: &[&ParsedCertificate]) -> PathCheckResult {
        if self.trust.is_revoked(last(path)) {
            return Err(fault(path, ChainErrorKind::Untrusted, REVOKED));
        }
        Ok(())
    }
}

fn last<'a>(path: &[&'a ParsedCertificate]) -> &'a ParsedCertificate {
    path.last().expect("a path begins with the other side's certificate")
}

/// Builds an error in which `problem` describes the last certificate in `path`.
fn fault(path: &[&ParsedCertificate], kind: ChainErrorKind, problem: impl Display) -> ChainError {
    let name = printable(&last(path).info.subject);
    match path {
        [leaf] => ChainError::new(&leaf.info, kind, problem),
        _ => {
            let problem = format!("has an issuer, \"{name}\", whose certificate {problem}");
            ChainError::new(&path[0].info, kind, problem)
        }
    }
}

fn check_names(
    path: &[&ParsedCertificate],
    issuer: &ParsedCertificate,
    single_label: DotlessCommonNamePolicy,
) -> PathCheckResult {
    let Some(constraints) = &issuer.extensions.constraints else { return Ok(()) };
    for (index, cert) in path.iter().enumerate() {
        if index > 0 && cert.is_self_issued() {
            continue;
        }
        let names = GeneralName::constrained_names(
            &cert.info.subject_der,
            &cert.extensions.alt_names,
            single_label,
        )?;
        if names.len() > NAMES_MAX || !names.iter().all(|name| constraints.allow(name)) {
            let issuer = printable(&issuer.info.subject);
            let text = format!(
                "has a name that \"{issuer}\" may not issue; see the issuer's name constraints"
            );
            return Err(fault(&path[..=index], ChainErrorKind::Untrusted, text));
        }
    }
    Ok(())
}

/// Checks that all certificates share a policy if any of them requires one. This is stricter than
/// RFC 5280, but avoids building a policy tree.
fn check_policies(path: &[&ParsedCertificate]) -> PathCheckResult {
    let is_common = |policy: &Vec<u8>| {
        policy != ANY_POLICY
            && path.iter().all(|cert| {
                cert.extensions.policies.contains(policy) && !cert.extensions.maps_policies
            })
    };
    if path.iter().any(|cert| cert.extensions.requires_policy)
        && !last(path).extensions.policies.iter().any(is_common)
    {
        let text =
            "lacks the policy that an issuer requires; use the same policy throughout the chain";
        return Err(fault(&path[..1], ChainErrorKind::Untrusted, text));
    }
    Ok(())
}
