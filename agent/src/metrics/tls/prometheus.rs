//! Formats the TLS and SASL metrics for Prometheus. This is safe to do from any thread.
//!
//! Counters are reported even when they are zero, because Prometheus would miss the first increment
//! of a series that starts at 1.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use zk_core::{EnsembleMembership, host_matches_name};
use zk_secure::tls::{Outcome, TlsStats};

use super::TlsMetrics;
use crate::metrics::exposition::PrometheusWriter;
use crate::metrics::table::Metric;
use crate::settings::sasl::SaslVerifier;

/// The values of the `mechanism` label. `none` is used if the server has no SASL users.
const MECHANISMS: [&str; 3] = ["DIGEST-MD5", "GSSAPI", "none"];

/// The numbers of successful and failed client SASL exchanges for each of the [`MECHANISMS`].
static EXCHANGES: [[AtomicU64; 2]; 3] = [const { [const { AtomicU64::new(0) }; 2] }; 3];

/// Records the result of a client's SASL exchange.
pub fn count_sasl(verifier: Option<&SaslVerifier>, is_ok: bool) {
    let mechanism = match verifier {
        Some(SaslVerifier::DigestMd5(_)) => 0,
        Some(SaslVerifier::Gssapi(_)) => 1,
        _ => 2,
    };
    let [succeeded, failed] = &EXCHANGES[mechanism];
    let counter = if is_ok { succeeded } else { failed };
    counter.fetch_add(1, Relaxed);
}

impl TlsMetrics {
    /// Writes the `zk_agent_tls_*` metrics if any port uses TLS, and `zk_agent_sasl_total` if
    /// clients can use SASL. `members` is the active membership.
    pub fn write_metrics(&self, out: &mut PrometheusWriter, members: Option<&EnsembleMembership>) {
        let all_ports =
            [("client", &self.clients), ("quorum", &self.servers), ("admin", &self.admin)];
        let ports: Vec<(&str, &TlsStats)> = all_ports
            .into_iter()
            .filter_map(|(port, stats)| Some((port, stats.as_deref()?)))
            .collect();
        if !ports.is_empty() {
            write_certificates(out, &ports);
            write_handshakes(out, &ports);
        }
        if let Some((stats, members)) = self.servers.as_deref().zip(members) {
            write_peers(out, stats, members, self.me);
        }
        if self.has_sasl {
            write_sasl(out);
        }
    }
}

fn write_certificates(out: &mut PrometheusWriter, ports: &[(&str, &TlsStats)]) {
    out.begin(Metric::zk_agent_tls_certificate_expiry_seconds);
    for (port, stats) in ports {
        let [issuer, trust] = stats.authorities_expire_s();
        for (role, expires_s) in
            [("leaf", stats.expires_s.get()), ("issuer", issuer), ("trust", trust)]
        {
            if let Some(expires_s) = expires_s {
                out.sample(&[("use", port), ("role", role)], expires_s as f64);
            }
        }
    }
    out.begin(Metric::zk_agent_tls_reloads_total);
    for (port, stats) in ports {
        for (result, count) in ["ok", "refused"].into_iter().zip(stats.reloads()) {
            out.sample(&[("use", port), ("result", result)], count as f64);
        }
    }
    out.begin(Metric::zk_agent_tls_last_reload_success);
    for (port, stats) in ports {
        out.sample(&[("use", port)], f64::from(!stats.files_refused()));
    }
}

fn write_handshakes(out: &mut PrometheusWriter, ports: &[(&str, &TlsStats)]) {
    out.begin(Metric::zk_agent_tls_handshakes_total);
    for (port, stats) in ports {
        for (outcome, result) in Outcome::ALL {
            for (version, count) in stats.handshakes(outcome) {
                let labels = [("port", *port), ("version", version), ("result", result)];
                out.sample(&labels, count as f64);
            }
        }
    }
    out.begin(Metric::zk_agent_tls_handshake_seconds);
    for (port, stats) in ports {
        let (buckets, count, sum_s) = stats.durations();
        out.histogram(&[("port", port)], &buckets, count, sum_s);
    }
}

/// Writes the certificate expiry time of each other member.
///
/// Certificates are matched by host name, so members that share a name are all reported with the
/// latest certificate for that name.
fn write_peers(
    out: &mut PrometheusWriter,
    stats: &TlsStats,
    members: &EnsembleMembership,
    me: Option<i64>,
) {
    out.begin(Metric::zk_agent_tls_peer_certificate_expiry_seconds);
    let presented = stats.peers();
    for (sid, member) in members.servers.iter().filter(|(sid, _)| Some(**sid) != me) {
        let matches_member =
            |name: &String| member.quorum.iter().any(|(host, _)| host_matches_name(host, name));
        if let Some((_, expires_s)) =
            presented.iter().rev().find(|(names, _)| names.iter().any(matches_member))
        {
            out.sample(&[("sid", &sid.to_string())], *expires_s as f64);
        }
    }
}

fn write_sasl(out: &mut PrometheusWriter) {
    out.begin(Metric::zk_agent_sasl_total);
    for (mechanism, counts) in MECHANISMS.into_iter().zip(&EXCHANGES) {
        for (result, count) in ["ok", "refused"].into_iter().zip(counts) {
            let labels = [("mechanism", mechanism), ("result", result)];
            out.sample(&labels, count.load(Relaxed) as f64);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    fn text(secured: &TlsMetrics, members: Option<&EnsembleMembership>) -> String {
        let mut out = PrometheusWriter::default();
        secured.write_metrics(&mut out, members);
        out.into_text()
    }

    #[test]
    fn only_ports_with_tls_have_metrics() {
        assert_eq!(text(&TlsMetrics::default(), None), "");
        let stats = Arc::new(TlsStats::default());
        stats.count_plain_text();
        stats.count_reload(false);
        let text = text(&TlsMetrics::default().with_admin(stats), None);
        for line in [
            r#"_handshakes_total{port="admin",version="none",result="plain_text"} 1.0"#,
            r#"_handshakes_total{port="admin",version="TLSv1.3",result="ok"} 0.0"#,
            r#"_reloads_total{use="admin",result="refused"} 1.0"#,
            r#"_last_reload_success{use="admin"} 0.0"#,
        ] {
            assert!(text.contains(line), "{line} is missing in {text}");
        }
        assert!(!text.contains("\"client\"") && !text.contains("sasl"), "{text}");
    }

    #[test]
    fn each_other_member_has_the_last_certificate_that_names_it() {
        let list = "server.1=a:1:2\nserver.2=b.x:1:2\nserver.3=c:1:2\nserver.4=d:1:2\nversion=1";
        let stats = Arc::new(TlsStats::default());
        for (name, expires_s) in [("a", 1), ("b.x", 9), ("c", 8), ("*.x", 2), ("c", 3), ("e", 5)] {
            stats.record_peer(vec![name.to_owned()], expires_s);
        }
        let secured = TlsMetrics { servers: Some(stats), me: Some(1), ..TlsMetrics::default() };
        let text = text(&secured, Some(&EnsembleMembership::parse(list).unwrap()));
        let family = "zk_agent_tls_peer_certificate_expiry_seconds";
        let samples: Vec<&str> =
            text.lines().filter_map(|line| line.strip_prefix(family)).collect();
        assert_eq!(samples, [r#"{sid="2"} 2.0"#, r#"{sid="3"} 3.0"#]);
    }
}
