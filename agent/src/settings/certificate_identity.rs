//! Reads the `ssl.x509.clientCertId*` settings, which select whether a client is identified by its
//! certificate's subject or by a subject alternative name.

use zk_secure::identity::{AltNameRule, AltNameType, ClientIdSource};
use zk_secure::pattern::JavaRegex;

use crate::settings::values::{SettingError, SettingValues};

const TYPE: &str = "ssl.x509.clientCertIdType";
const MATCH_TYPE: &str = "ssl.x509.clientCertIdSanMatchType";
const MATCH_REGEX: &str = "ssl.x509.clientCertIdSanMatchRegex";
const EXTRACT_REGEX: &str = "ssl.x509.clientCertIdSanExtractRegex";
const GROUP: &str = "ssl.x509.clientCertIdSanExtractMatcherGroupIndex";

/// Reads the rule that derives a client's identity from its certificate.
///
/// # Errors
/// Fails if the rule is invalid, because ignoring it would give clients the wrong identities.
pub fn read(values: &SettingValues) -> Result<ClientIdSource, SettingError> {
    let uses_san = match values.text_or_default(TYPE) {
        "" => false,
        text if text.eq_ignore_ascii_case("subject") => false,
        text if text.eq_ignore_ascii_case("san") => true,
        _ => {
            let remedy =
                "use SAN for a subject alternative name, or remove this setting to use the subject";
            return Err(values.refuse(TYPE, "unknown identity type", remedy));
        }
    };
    if !uses_san {
        if let Some(key) =
            [MATCH_TYPE, MATCH_REGEX, EXTRACT_REGEX, GROUP].into_iter().find(|key| values.has(key))
        {
            let remedy = format!("set {TYPE}=SAN, or remove this setting");
            return Err(values.refuse(
                key,
                "does not apply while clients are identified by certificate subject",
                &remedy,
            ));
        }
        return Ok(ClientIdSource::Subject);
    }

    let Some(kind) = AltNameType::from_tag(values.int_or(MATCH_TYPE, 0)?) else {
        let remedy = "use 1 for email, 2 for DNS, 6 for URI or 7 for IP address";
        return Err(values.refuse(
            MATCH_TYPE,
            "missing or unsupported type of subject alternative name",
            remedy,
        ));
    };
    let pattern = |key| {
        JavaRegex::parse(values.text_or_default(key)).map_err(|reason| {
            let remedy = "see Patterns in docs/reference/tls-and-authentication.md for the syntax";
            values.refuse(key, &reason, remedy)
        })
    };
    let group = values.int(GROUP)? as usize;
    let rule = AltNameRule::new(kind, pattern(MATCH_REGEX)?, pattern(EXTRACT_REGEX)?, group);
    let rule = rule.map_err(|reason| {
        let remedy = format!("use the number of a capture group in {EXTRACT_REGEX}");
        values.refuse(GROUP, &reason, &remedy)
    })?;
    Ok(ClientIdSource::AltName(Box::new(rule)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::values::SettingOrigin;

    fn parse_rule(text: &str) -> Result<ClientIdSource, String> {
        let mut values = SettingValues::new(None);
        for (key, value) in text.split_whitespace().filter_map(|pair| pair.split_once('=')) {
            values.set(&format!("ssl.x509.clientCertId{key}"), value, SettingOrigin::CommandLine);
        }
        read(&values).map_err(|refusal| refusal.to_string())
    }

    #[test]
    fn a_rule_is_understood_or_refused() {
        assert!(matches!(parse_rule(""), Ok(ClientIdSource::Subject)));
        assert!(matches!(parse_rule("Type=Subject"), Ok(ClientIdSource::Subject)));
        let complete = "Type=san SanMatchType=6 SanMatchRegex=^spiffe: \
                     SanExtractRegex=/ns/(.*)/sa SanExtractMatcherGroupIndex=1";
        assert!(matches!(parse_rule(complete), Ok(ClientIdSource::AltName(_))));
        for (text, expected) in [
            ("Type=cn", "unknown identity type"),
            ("SanMatchType=6", "set ssl.x509.clientCertIdType=SAN"),
            ("Type=SAN", "use 1 for email"),
            ("Type=SAN SanMatchType=0", "use 1 for email"),
            ("Type=SAN SanMatchType=6 SanMatchRegex=(", "SanMatchRegex"),
            ("Type=SAN SanMatchType=6 SanExtractMatcherGroupIndex=1", "0 groups"),
        ] {
            let refusal = parse_rule(text).unwrap_err();
            assert!(refusal.contains(expected), "{text}: {refusal}");
        }
    }
}
