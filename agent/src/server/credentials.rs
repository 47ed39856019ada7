//! Decides whether an open client connection may keep its identities.
//!
//! A reload and a restart apply the same check. It fails only if an operator has withdrawn a
//! certificate or a login, and never because a certificate or a ticket has expired.

use std::collections::{BTreeSet, HashMap, HashSet};

use zk_secure::certificate::printable;
use zk_secure::tls::{CertificateChain, TlsServer};
use zk_secure::trust::CertificateWithdrawal;
use zk_wire::Id;

use super::clients::ClientFrontend;
use crate::net::clients::client_certificates::ClientCertificate;
use crate::settings::admission::{SaslLogins, user_hashes};
use crate::settings::sasl::SaslVerifier;

/// The certificates and passwords that the client ports accept at one time.
pub struct AcceptedCredentials {
    tls: Option<TlsServer>,
    /// A hash of each SASL user's name and password.
    pub users: BTreeSet<u64>,
    /// The users' IDs in ACLs, or `None` if the server has no list of users, as with Kerberos.
    user_ids: Option<HashSet<String>>,
}

/// The reason why a connection must be closed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct IdentityWithdrawal {
    /// Whether the client has lost its access, so that its session must end too. Otherwise it may
    /// resume the session with a new password, or with a certificate from another CA.
    pub ends_session: bool,
    pub reason: String,
}

/// Checks connections that were valid under the `previous` credentials against the `current` ones.
pub struct WithdrawalCheck<'a> {
    previous: &'a AcceptedCredentials,
    current: &'a AcceptedCredentials,
    /// The verdict for each chain that has been checked, since many connections can share one.
    chains: HashMap<CertificateChain, Option<IdentityWithdrawal>>,
}

impl AcceptedCredentials {
    pub fn of(clients: &ClientFrontend) -> AcceptedCredentials {
        let sasl = clients.sasl.settings();
        let user_ids = sasl.and_then(|sasl| match &sasl.verifier {
            SaslVerifier::DigestMd5(users) => {
                Some(users.iter().map(|(name, _)| sasl.naming.id(name)).collect())
            }
            _ => None,
        });
        AcceptedCredentials { tls: clients.table.tls_server(), users: user_hashes(sasl), user_ids }
    }

    /// Describes the previous process, which hands over only its users.
    ///
    /// The check then finds revoked certificates but not distrusted ones. Those are left to the
    /// readmission, which has to verify every chain anyway, and does so within a time limit.
    pub fn before_restart(&self, users: BTreeSet<u64>) -> AcceptedCredentials {
        AcceptedCredentials { tls: self.tls.clone(), users, user_ids: None }
    }
}

impl<'a> WithdrawalCheck<'a> {
    pub fn new(previous: &'a AcceptedCredentials, current: &'a AcceptedCredentials) -> Self {
        WithdrawalCheck { previous, current, chains: HashMap::new() }
    }

    /// Returns the most serious reason for closing a connection, if there is any.
    pub fn find(
        &mut self,
        certificate: Option<&ClientCertificate>,
        logins: &SaslLogins,
        ids: &[Id],
    ) -> Option<IdentityWithdrawal> {
        let of_certificate = certificate.and_then(|certificate| self.of_chain(&certificate.chain));
        of_certificate.max(self.of_logins(logins, ids))
    }

    fn of_chain(&mut self, chain: &CertificateChain) -> Option<IdentityWithdrawal> {
        let tls = self.current.tls.as_ref()?;
        let verdict = self.chains.entry(chain.clone()).or_insert_with(|| {
            let withdrawal = tls.check_withdrawal(chain, self.previous.tls.as_ref()).err()?;
            let ends_session = matches!(withdrawal, CertificateWithdrawal::Revoked(_));
            Some(IdentityWithdrawal { ends_session, reason: withdrawal.to_string() })
        });
        verdict.clone()
    }

    fn of_logins(&self, logins: &SaslLogins, ids: &[Id]) -> Option<IdentityWithdrawal> {
        let passwords = match logins {
            SaslLogins::Known(passwords) => passwords,
            SaslLogins::Unknown => &self.previous.users,
        };
        if passwords.is_subset(&self.current.users) {
            return None;
        }

        let is_removed = |id: &&Id| {
            let user_ids = self.current.user_ids.as_ref();
            id.scheme() == "sasl" && user_ids.is_some_and(|users| !users.contains(id.id()))
        };
        let removed = ids.iter().find(is_removed);
        let reason = match removed {
            Some(user) => format!("the SASL user {} was removed", printable(user.id())),
            None => "the client's SASL password is no longer valid".to_owned(),
        };
        Some(IdentityWithdrawal { ends_session: removed.is_some(), reason })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn credentials(users: &[u64], names: Option<&[&str]>) -> AcceptedCredentials {
        let user_ids = names.map(|names| names.iter().map(|name| (*name).to_owned()).collect());
        AcceptedCredentials { tls: None, users: users.iter().copied().collect(), user_ids }
    }

    /// Method: the passwords 1 and 2 were valid, and the client is logged in as `ann`.
    #[test]
    fn a_withdrawn_password_ends_the_session_only_if_the_user_is_known_to_be_removed() {
        let known = |hashes: &[u64]| SaslLogins::Known(hashes.iter().copied().collect());
        let previous = credentials(&[1, 2], Some(&["ann", "bob"]));
        let ids = [Id::new("ip", "127.0.0.1"), Id::new("sasl", "ann")];
        for (logins, current, ends_session) in [
            (known(&[1]), credentials(&[1], Some(&["ann"])), None),
            (known(&[]), credentials(&[], Some(&[])), None),
            (known(&[1]), credentials(&[2, 3], Some(&["ann", "bob"])), Some(false)),
            (known(&[1, 2]), credentials(&[1], Some(&["ann"])), Some(false)),
            (known(&[1]), credentials(&[2], Some(&["bob"])), Some(true)),
            (known(&[1]), credentials(&[], None), Some(false)),
            (SaslLogins::Unknown, credentials(&[1, 2, 3], Some(&["ann", "bob", "cat"])), None),
            (SaslLogins::Unknown, credentials(&[1], Some(&["ann"])), Some(false)),
            (SaslLogins::Unknown, credentials(&[2], Some(&["bob"])), Some(true)),
        ] {
            let withdrawal = WithdrawalCheck::new(&previous, &current).find(None, &logins, &ids);
            let actual = withdrawal.map(|withdrawal| withdrawal.ends_session);
            assert_eq!(actual, ends_session, "{logins:?} with {:?}", current.users);
        }
    }
}
