//! Detects a CA rotation that another copy of the CA's directory may have begun.

use zk_secure::certificate::CertificateInfo;

use super::members::ManagedMember;
use super::stores;
use crate::commands::tls::authority;

/// Returns the CAs of zkctl that a member trusts, and that were created after the CA `own`.
pub fn trusted_by(member: &ManagedMember, own: &CertificateInfo) -> Vec<CertificateInfo> {
    // A rotation cannot change a store that a job cannot read, such as a systemd credential.
    let trusted = stores::trust_stores(&member.conf).into_iter().flatten();
    let newer = trusted.filter(|ca| {
        authority::is_zkctl_ca(&ca.subject)
            && ca.subject_der != own.subject_der
            && ca.not_before >= own.not_before
    });
    newer.collect()
}
