//! Closes the connections of clients whose certificates have been revoked.

use std::collections::HashMap;
use std::sync::Arc;

use zk_secure::tls::TlsServer;

use super::ClientTable;
use crate::log_events::CLIENT_REVOKED;

impl ClientTable {
    /// Closes every connection whose certificate the revocation lists of `server` reject, and logs
    /// one line for each certificate. Requests that have not been handled yet are discarded.
    pub(super) fn close_revoked(&mut self, server: &TlsServer) {
        let mut revoked = HashMap::new();
        for certificate in self.certificates.iter() {
            if let Err(reason) = server.check_revocation(&certificate.chain) {
                revoked.insert(Arc::as_ptr(certificate), (reason, Vec::new()));
            }
        }
        if revoked.is_empty() {
            return;
        }

        for (slot, conn) in self.iter() {
            let key = conn.certificate.as_ref().map(Arc::as_ptr);
            if let Some((_, slots)) = key.and_then(|key| revoked.get_mut(&key)) {
                slots.push(slot);
            }
        }
        for (reason, slots) in revoked.into_values() {
            let count = slots.len();
            log::warn!("{CLIENT_REVOKED} connections={count} reason={:?}", reason.to_string());
            for slot in slots {
                self.drop_now(slot);
            }
        }
    }
}
