//! Reads the `ssl.x509.clientCertId*` settings, which select whether a client is identified by its
//! certificate's subject or by a subject alternative name.

use zk_secure::identity::{Alternative, ClientId, Kind};
use zk_secure::pattern::Pattern;

use crate::settings::values::{Refusal, Values};

const TYPE: &str = "ssl.x509.clientCertIdType";
const MATCH_TYPE: &str = "ssl.x509.clientCertIdSanMatchType";
const MATCH_REGEX: &str = "ssl.x509.clientCertIdSanMatchRegex";
const EXTRACT_REGEX: &str = "ssl.x509.clientCertIdSanExtractRegex";
const GROUP: &str = "ssl.x509.clientCertIdSanExtractMatcherGroupIndex";

/// Reads the rule that derives a client's identity from its certificate.
///
/// # Errors
/// Fails if the rule is invalid, because ignoring it would give clients the wrong identities.
pub fn read(values: &Values) -> Result<ClientId, Refusal> {
    let uses_san = match values.word(TYPE) {
        "" => false,
        text if text.eq_ignore_ascii_case("subject") => false,
        text if text.eq_ignore_ascii_case("san") => true,
        _ => {
            let remedy = "give SAN for an alternative name, or leave it out for the subject";
            return Err(values.refuse(TYPE, "no such id", remedy.to_owned()));
        }
    };
    if !uses_san {
        if let Some(key) =
            [MATCH_TYPE, MATCH_REGEX, EXTRACT_REGEX, GROUP].into_iter().find(|key| values.has(key))
        {
            let remedy = format!("set {TYPE}=SAN, or leave it out");
            return Err(values.refuse(key, "clients are identified by their subjects", remedy));
        }
        return Ok(ClientId::Subject);
    }

    let Some(kind) = Kind::of(values.int_or(MATCH_TYPE, 0)?) else {
        let remedy = "give 1 for e-mail, 2 for DNS, 6 for URI or 7 for IP address";
        return Err(values.refuse(
            MATCH_TYPE,
            "names of this type cannot be ids",
            remedy.to_owned(),
        ));
    };
    let pattern = |key| {
        Pattern::parse(values.word(key)).map_err(|reason| {
            let remedy = "see Patterns in docs/AUTHENTICATION.md for the syntax".to_owned();
            values.refuse(key, &reason, remedy)
        })
    };
    let group = values.int(GROUP)? as usize;
    let rule = Alternative::new(kind, pattern(MATCH_REGEX)?, pattern(EXTRACT_REGEX)?, group);
    let rule = rule.map_err(|reason| {
        let remedy = format!("give the number of a group of {EXTRACT_REGEX}");
        values.refuse(GROUP, &reason, remedy)
    })?;
    Ok(ClientId::Alternative(Box::new(rule)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::values::Origin;

    fn parse_rule(text: &str) -> Result<ClientId, String> {
        let mut values = Values::of(None);
        for (key, value) in text.split_whitespace().filter_map(|pair| pair.split_once('=')) {
            values.set(&format!("ssl.x509.clientCertId{key}"), value, Origin::CommandLine);
        }
        read(&values).map_err(|refusal| refusal.to_string())
    }

    #[test]
    fn a_rule_is_understood_or_refused() {
        assert!(matches!(parse_rule(""), Ok(ClientId::Subject)));
        assert!(matches!(parse_rule("Type=Subject"), Ok(ClientId::Subject)));
        let complete = "Type=san SanMatchType=6 SanMatchRegex=^spiffe: \
                     SanExtractRegex=/ns/(.*)/sa SanExtractMatcherGroupIndex=1";
        assert!(matches!(parse_rule(complete), Ok(ClientId::Alternative(_))));
        for (text, expected) in [
            ("Type=cn", "no such id"),
            ("SanMatchType=6", "set ssl.x509.clientCertIdType=SAN"),
            ("Type=SAN", "give 1 for e-mail"),
            ("Type=SAN SanMatchType=0", "give 1 for e-mail"),
            ("Type=SAN SanMatchType=6 SanMatchRegex=(", "SanMatchRegex"),
            ("Type=SAN SanMatchType=6 SanExtractMatcherGroupIndex=1", "0 groups"),
        ] {
            let refusal = parse_rule(text).unwrap_err();
            assert!(refusal.contains(expected), "{text}: {refusal}");
        }
    }
}
