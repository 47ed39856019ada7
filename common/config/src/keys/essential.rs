//! Decides which settings are too important to ignore.
//!
//! A setting that cannot be applied stops the server only if ignoring it could lose data, split the
//! ensemble or drop a protection. Any other setting causes a warning.

use super::key::{SettingRiskArea, SupportLevel};

const METRICS_HOST: &str = "metricsProvider.httpHost";

/// Maps the key prefix of a feature to the settings that can enable the feature. The first matching
/// prefix applies.
const FEATURE_SWITCHES: [(&str, &[&str]); 8] = [
    ("ssl.quorum.", &["sslQuorum", "portUnification", "ssl.quorum.keyStore.location"]),
    // The key store may also be a systemd credential.
    (
        "ssl.",
        &[
            "ssl.keyStore.location",
            "secureClientPort",
            "client.portUnification",
            "admin.forceHttps",
            "admin.portUnification",
        ],
    ),
    ("metricsProvider.ssl.", &["metricsProvider.httpsPort"]),
    ("quorum.auth.kerberos.", &["quorum.auth.enableSasl"]),
    ("quorum.auth.learner.", &["quorum.auth.enableSasl"]),
    ("quorum.auth.server.", &["quorum.auth.enableSasl"]),
    ("sasl.serverconfig", &["java.security.auth.login.config"]),
    ("security.auth_to_local", &["java.security.auth.login.config", "sasl.users"]),
];

/// Returns whether ignoring `name=value` could lose data, split the ensemble or drop a protection.
pub fn is_essential(name: &str, value: &str) -> bool {
    let Some(key) = super::find(name) else { return false };
    if value.is_empty() || key.defaults_to(value) || key.support != SupportLevel::Supported {
        return false;
    }
    let is_number = |text: &str| text.trim().parse::<i64>().is_ok();
    let is_numbered = name.split_once('.').is_some_and(|(_, id)| is_number(id));
    match (key.decides, key.name) {
        (None, _) | (_, "standaloneEnabled" | "reconfigEnabled" | "peerType") => false,
        (_, "server.*") => is_numbered,
        (_, "group*" | "weight*") => is_numbered && value.split(':').any(is_number),
        (_, "clientPortAddress" | "secureClientPortAddress" | METRICS_HOST) => {
            !["0.0.0.0", "::"].contains(&value)
        }
        // A negative number is an attempt to close the plaintext port.
        (_, "clientPort") => value.starts_with('-'),
        (_, "admin.console.enabled") => !value.eq_ignore_ascii_case("true"),
        (Some(SettingRiskArea::Access), _) => !key.is_permissive,
        (Some(SettingRiskArea::Members | SettingRiskArea::Data), _) => true,
    }
}

/// Returns whether `name` only tunes a feature that is off, and so protects nothing.
/// `value_of` returns the configured value of a key.
pub fn tunes_disabled_feature<'a>(name: &str, value_of: impl Fn(&str) -> Option<&'a str>) -> bool {
    if name == METRICS_HOST {
        let provider = value_of("metricsProvider.className").unwrap_or_default();
        return !provider.ends_with("PrometheusMetricsProvider");
    }
    let is_on = |key: &&str| {
        value_of(key).is_some_and(|value| !value.is_empty() && !value.eq_ignore_ascii_case("false"))
    };
    let feature = FEATURE_SWITCHES.iter().find(|(prefix, _)| name.starts_with(prefix));
    feature.is_some_and(|(_, switches)| !switches.iter().any(is_on))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_data_members_and_protections_are_essential() {
        let essential = "dataDir=/d server.1=a:1:2 group.1=1:2 sslQuorum=true sslQuorum=ture \
            clientPortAddress=127.0.0.1 ssl.crlFile=/c admin.snapshot.enabled=false clientPort=-1";
        let harmless = "tickTime=1 server.principal=zk group.1=admins sslQuorum=FALSE skipACL=yes \
            clientPortAddress=0.0.0.0 ssl.trustStore.location=/t secureClientPort= unknown=1";
        for (lines, expected) in [(essential, true), (harmless, false)] {
            for (name, value) in lines.split(' ').map(|line| line.split_once('=').unwrap()) {
                assert_eq!(is_essential(name, value), expected, "{name}={value}");
            }
        }
    }
}
