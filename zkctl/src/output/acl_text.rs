//! Parses and formats ACLs as comma-separated `scheme:id:perms` entries, like zkCli.sh.

use serde_json::{Value, json};
use zk_wire::Acl;
use zk_wire::perms::{LETTERS, letters};

use crate::base::failure::{CommandFailure, Result, misuse};
use crate::output::encoding::from_base64;

/// Converts permission letters such as `cdrwa` into a bit mask.
pub fn parse_permissions(text: &str) -> Result<i32> {
    let mut perms = 0;
    for c in text.chars() {
        let Some((_, bit)) = LETTERS.iter().find(|(letter, _)| *letter == c) else {
            return misuse(format!("unknown permission {c:?} in {text:?}; use c, d, r, w and a"));
        };
        perms |= bit;
    }
    Ok(perms)
}

/// Splits an entry into its scheme, ID and permissions. The ID may contain colons.
pub fn split(entry: &str) -> Option<(&str, &str, &str)> {
    let (scheme, rest) = entry.split_once(':')?;
    let (id, perms) = rest.rsplit_once(':')?;
    Some((scheme, id, perms))
}

/// The placeholder that the server returns for a digest if the session lacks admin permission.
const MASKED_DIGEST: &str = "x";

/// Returns the user name and the password digest of a `digest` entry.
fn digest(entry: &Acl) -> Option<(&str, &str)> {
    if entry.id.scheme() == "digest" { entry.id.id().split_once(':') } else { None }
}

/// Returns whether the server has masked any digest in the ACL.
pub fn has_masked_digest(list: &[Acl]) -> bool {
    list.iter().filter_map(digest).any(|(_, digest)| digest == MASKED_DIGEST)
}

/// Returns whether `shown` equals `stored`, either exactly or with its digests masked.
pub fn is_shown_as(stored: &[Acl], shown: &[Acl]) -> bool {
    let masked = |entry: &Acl| match digest(entry) {
        Some((user, _)) => Acl::new(entry.perms, "digest", &format!("{user}:{MASKED_DIGEST}")),
        None => entry.clone(),
    };
    stored == shown || stored.iter().map(masked).collect::<Vec<_>>() == shown
}

/// Parses an ACL entered by the user.
///
/// A plaintext password in place of a digest is rejected. The server would accept the entry, but no
/// client could ever match it.
pub fn parse(text: &str) -> Result<Vec<Acl>> {
    /// The size of the shortest hash, MD5.
    const DIGEST_BYTES_MIN: usize = 16;
    let list = entries(text)?;
    let is_digest = |text| from_base64(text).is_ok_and(|hash| hash.len() >= DIGEST_BYTES_MIN);
    let mut digests = list.iter().filter_map(digest);
    match digests.find(|(_, digest)| *digest != MASKED_DIGEST && !is_digest(digest)) {
        None => Ok(list),
        Some((user, _)) => misuse(format!(
            "acl digest:{user}: a digest entry needs the password's hash, not the password; to let \
             the server compute it, use --auth digest:{user}:PASSWORD with the ACL auth::cdrwa"
        )),
    }
}

fn entries(text: &str) -> Result<Vec<Acl>> {
    // A certificate's subject can contain commas, so `x509:CN=ann,O=corp:r` is a single entry.
    let mut list = Vec::new();
    let mut start = 0;
    let mut end = 0;
    for part in text.split(',') {
        end += part.len() + 1;
        let entry = &text[start..end - 1];
        if split(entry).is_none() && entry.starts_with("x509:") && end <= text.len() {
            continue;
        }
        let Some((scheme, id, perms)) = split(entry) else {
            return misuse(format!(
                "acl {entry:?} does not have the form scheme:id:perms, such as world:anyone:r"
            ));
        };
        list.push(Acl::new(parse_permissions(perms)?, scheme, id));
        start = end;
    }
    Ok(list)
}

/// Formats an entry as `scheme:id:perms`.
pub fn entry(acl: &Acl) -> String {
    format!("{}:{}:{}", acl.id.scheme(), acl.id.id(), letters(acl.perms))
}

/// Converts an ACL to a JSON array with one string per entry.
pub fn to_json(list: &[Acl]) -> Value {
    list.iter().map(|acl| json!(entry(acl))).collect()
}

/// Parses the array that [`to_json`] writes.
pub fn from_json(value: &Value) -> Result<Vec<Acl>> {
    let invalid =
        || CommandFailure::usage(format!("acl {value}: not an array of scheme:id:perms strings"));
    let mut list = Vec::new();
    for item in value.as_array().ok_or_else(invalid)? {
        let text = item.as_str().ok_or_else(invalid)?;
        match (entries(text), split(text)) {
            // The IDs of these schemes may contain commas.
            (Err(_), Some((scheme @ ("digest" | "sasl" | "x509"), id, perms))) => {
                list.push(Acl::new(parse_permissions(perms)?, scheme, id))
            }
            (entries, _) => list.extend(entries?),
        }
    }
    Ok(list)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_are_read_and_written() {
        let list = entries("world:anyone:r,digest:ann:abc=:cdrwa,ip:::1:r").unwrap();
        assert_eq!(list.len(), 3);
        assert_eq!(entry(&list[1]), "digest:ann:abc=:cdrwa");
        assert_eq!((list[2].id.id(), list[2].perms), ("::1", zk_wire::perms::READ));
        assert_eq!(from_json(&to_json(&list)).unwrap(), list);
        let list = parse("x509:CN=ann,OU=a,O=b:rw,world:anyone:r").unwrap();
        assert_eq!((list.len(), list[0].id.id()), (2, "CN=ann,OU=a,O=b"));
        assert_eq!(from_json(&to_json(&list)).unwrap(), list);
    }

    #[test]
    fn wrong_lists_are_named() {
        for text in ["", "world:anyone", "world:anyone:x", "a:b:r,,", "digest:a:secret:r"] {
            assert!(parse(text).is_err(), "{text:?}");
        }
        assert!(from_json(&json!("world:anyone:r")).is_err());
        assert!(from_json(&json!([5])).is_err());
    }
}
