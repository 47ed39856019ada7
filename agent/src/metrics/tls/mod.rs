//! TLS metrics and warnings, covering certificate expiry and handshakes.
//!
//! A server without TLS reports none of these metrics. An expired certificate does not affect
//! readiness.

mod prometheus;

use std::sync::Arc;

use zk_core::Now;
use zk_secure::certificate;
use zk_secure::tls::TlsStats;
use zk_status::warning::{Warning, codes};

use crate::net::certificates::days_left;
use crate::settings::ServerSettings;

pub use prometheus::count_sasl;

/// How many days before a certificate expires the status line starts to warn about it.
const WARNING_DAYS: i64 = 30;

/// The TLS statistics of each of this server's ports.
#[derive(Clone, Debug, Default)]
pub struct TlsMetrics {
    /// The statistics for client connections.
    clients: Option<Arc<TlsStats>>,
    /// The statistics for connections between members.
    servers: Option<Arc<TlsStats>>,
    /// The statistics for the admin port, which are reported only to Prometheus.
    admin: Option<Arc<TlsStats>>,
    /// This server's ID, or `None` for a standalone server.
    me: Option<i64>,
    /// Whether clients can use SASL.
    has_sasl: bool,
}

impl TlsMetrics {
    /// Obtains the statistics from the TLS configurations that were loaded with the settings.
    pub fn new(settings: &ServerSettings) -> TlsMetrics {
        let clients = settings.secure.as_ref().and_then(|secure| secure.opened.as_ref());
        let servers = settings.peers.as_ref().and_then(|peers| peers.tls.as_ref()?.opened.as_ref());
        TlsMetrics {
            clients: clients.map(|(server, _)| Arc::clone(server.stats())),
            servers: servers.map(|(endpoints, _)| Arc::clone(endpoints.server.stats())),
            admin: None,
            me: settings.core.ensemble.as_ref().map(|ensemble| ensemble.me),
            has_sasl: settings.sasl.is_some(),
        }
    }

    /// Adds the admin port's TLS statistics.
    pub fn with_admin(self, stats: Arc<TlsStats>) -> TlsMetrics {
        TlsMetrics { admin: Some(stats), ..self }
    }

    /// Returns the checksums of the active client and quorum trust stores, in that order.
    pub fn trust_checksums(&self) -> [Option<u64>; 2] {
        [&self.clients, &self.servers].map(|stats| Some(stats.as_ref()?.trust_checksum()))
    }

    /// Returns the number of failed client handshakes.
    pub fn failed_handshakes(&self) -> u64 {
        self.clients.as_ref().map_or(0, |stats| stats.failed())
    }

    /// Returns the names and values of the TLS metrics for `mntr`.
    ///
    /// `exceeded` is the number of clients that were refused because too many handshakes were in
    /// progress.
    pub fn mntr_values(&self, exceeded: u64, now: Now) -> Vec<(&'static str, i64)> {
        let mut out = Vec::new();
        let days =
            |name, expires_s: Option<i64>| Some((name, days_left(expires_s?, now.wall_ms / 1000)));
        let mut add_port = |stats: &Option<Arc<TlsStats>>, names: [&'static str; 3]| {
            let Some(stats) = stats else { return };
            out.extend(days(names[0], stats.expires_s.get()));
            out.extend([(names[1], stats.succeeded() as i64), (names[2], stats.failed() as i64)]);
        };

        // The names `unsuccessful_handshake` and `tls_handshake_exceeded` come from ZooKeeper.
        let names = ["tls_certificate_days", "tls_handshakes", "unsuccessful_handshake"];
        add_port(&self.clients, names);
        let names = [
            "quorum_tls_certificate_days",
            "quorum_tls_handshakes",
            "quorum_unsuccessful_handshake",
        ];
        add_port(&self.servers, names);
        if self.clients.is_some() {
            out.push(("tls_handshake_exceeded", exceeded as i64));
        }

        for (stats, refused, crl_days) in [
            (&self.clients, "tls_files_refused", "tls_crl_days"),
            (&self.servers, "quorum_tls_files_refused", "quorum_tls_crl_days"),
        ] {
            let Some(stats) = stats else { continue };
            out.push((refused, i64::from(stats.files_refused())));
            out.extend(days(crl_days, stats.revoked_until_s.get()));
        }
        out
    }

    /// Returns the purpose of each certificate, and the days until it expires.
    pub fn certificate_days(&self, now: Now) -> Vec<(String, i64)> {
        let now_s = now.wall_ms / 1000;
        self.certificates()
            .map(|(purpose, expires_s)| (purpose.to_owned(), days_left(expires_s, now_s)))
            .collect()
    }

    /// Returns a status line warning if a certificate has expired or will expire soon, or if new
    /// certificate files were rejected. The earliest expiry takes precedence.
    pub fn warning(&self, now: Now) -> Option<Warning> {
        let (purpose, expires_s) = self.certificates().min_by_key(|(_, expires_s)| *expires_s)?;
        let day = certificate::format_date(expires_s);
        let expiry = |verb| {
            let cause = format!("CERTIFICATE for {purpose} {verb} on {day}");
            Warning::new(codes::OWN_CERTIFICATE, cause, "renew it")
        };
        match days_left(expires_s, now.wall_ms / 1000) {
            ..0 => Some(expiry("expired")),
            0..=WARNING_DAYS => Some(expiry("expires")),
            _ => {
                let refused =
                    self.clients.iter().chain(&self.servers).any(|stats| stats.files_refused());
                let cause = "CERTIFICATE files refused, see the log";
                refused.then(|| Warning::new("certificate_files_refused", cause, "correct them"))
            }
        }
    }

    /// Returns the purpose and expiry time of each certificate.
    fn certificates(&self) -> impl Iterator<Item = (&'static str, i64)> {
        let ports = [("clients", &self.clients), ("servers", &self.servers)];
        ports
            .into_iter()
            .filter_map(|(purpose, stats)| Some((purpose, stats.as_ref()?.expires_s.get()?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_S: i64 = 86_400;

    /// Returns statistics for a certificate that expires at the given Unix time.
    fn expiring_at(expires_s: i64) -> Option<Arc<TlsStats>> {
        let stats = TlsStats::default();
        stats.expires_s.set(Some(expires_s));
        Some(Arc::new(stats))
    }

    fn at_day(day: i64) -> Now {
        Now { mono_ms: 0, wall_ms: day * DAY_S * 1000 }
    }

    #[test]
    fn the_certificate_that_ends_first_is_named() {
        let secured = TlsMetrics {
            clients: expiring_at(100 * DAY_S),
            servers: expiring_at(90 * DAY_S),
            ..TlsMetrics::default()
        };
        assert_eq!(secured.warning(at_day(59)), None);
        let soon = "CERTIFICATE for servers expires on 1970-04-01";
        assert_eq!(secured.warning(at_day(60)).map(|warning| warning.cause).as_deref(), Some(soon));
        assert_eq!(
            secured.warning(at_day(90)).map(|warning| warning.cause).as_deref(),
            Some(soon),
            "not expired yet"
        );
        let over = "CERTIFICATE for servers expired on 1970-04-01";
        assert_eq!(secured.warning(at_day(91)).map(|warning| warning.cause).as_deref(), Some(over));
        let days = [("clients".to_owned(), 9), ("servers".to_owned(), -1)];
        assert_eq!(secured.certificate_days(at_day(91)), days);
    }

    #[test]
    fn without_tls_nothing_is_told() {
        let secured = TlsMetrics::default();
        assert!(secured.mntr_values(0, at_day(0)).is_empty());
        assert!(secured.certificate_days(at_day(0)).is_empty());
        let secured = TlsMetrics { clients: expiring_at(DAY_S), ..TlsMetrics::default() };
        let metrics = secured.mntr_values(3, at_day(0));
        assert_eq!(metrics[0], ("tls_certificate_days", 1));
        assert_eq!(metrics[3..], [("tls_handshake_exceeded", 3), ("tls_files_refused", 0)]);
    }
}
