//! Records the author of a transaction as comma-separated user names, a space and an IP address.
//!
//! Each client transaction carries its author, so any part of the log can be read on its own. The
//! author never includes a password or a password hash.

use std::collections::BTreeMap;

use zk_wire::Id;

use crate::config::Config;
use crate::hash::hash;
use crate::txn::AUTHOR_MARK;

/// Names and addresses are truncated to these limits, which add up to 250 bytes with the space.
const NAMES_BYTES_MAX: usize = 200;
const ADDRESS_BYTES_MAX: usize = 49;
/// The maximum number of cached digest identities. The cache is cleared when it is full.
const KNOWN_MAX: usize = 16_384;
/// The placeholder for a digest identity whose user name cannot be shown.
const NAMELESS: &str = "(digest)";

#[derive(Debug, Default)]
pub(super) struct AuthorEncoder {
    /// Maps the hash of a digest identity to the length of its user name, or to 0 if the name must
    /// not be shown.
    name_lengths: BTreeMap<u64, usize>,
}

impl AuthorEncoder {
    /// Appends the author after a transaction's digest.
    ///
    /// Nothing is appended if a member may be running ZooKeeper, which could drop the extra bytes
    /// and end up with a different log.
    #[inline]
    pub fn encode(&mut self, config: &Config, ids: &[Id], is_mixed: bool, out: &mut Vec<u8>) {
        if !config.logs_authors || is_mixed || ids.is_empty() {
            return;
        }

        let [z, k, b, y] = AUTHOR_MARK;
        out.extend_from_slice(&[z, k, b, y, 0, 0]);
        let start = out.len();
        match ids {
            [only] if only.scheme() == "ip" => put_truncated(out, only.id(), ADDRESS_BYTES_MAX),
            _ => self.put_all(config, ids, out),
        }
        out[start - 1] = u8::try_from(out.len() - start).expect("the author is at most 250 bytes");
    }

    #[inline(never)]
    fn put_all(&mut self, config: &Config, ids: &[Id], out: &mut Vec<u8>) {
        let start = out.len();
        let mut address = None;
        let mut is_super = false;
        for id in ids {
            // Leave space for a comma and at least one UTF-8 character.
            let has_room = out.len() - start + 5 <= NAMES_BYTES_MAX;
            let name = match id.scheme() {
                "x509" | "sasl" if has_room => id.id(),
                "digest" if has_room => self.user(config, id.id()),
                scheme => {
                    if scheme == "ip" && address.is_none() {
                        address = Some(id.id());
                    }
                    is_super |= scheme == "super";
                    continue;
                }
            };
            if out.len() > start {
                out.push(b',');
            }
            put_truncated(out, name, start + NAMES_BYTES_MAX - out.len());
        }

        if is_super && out.len() == start {
            out.extend_from_slice(b"super");
        }
        if let Some(address) = address {
            if out.len() > start {
                out.push(b' ');
            }
            put_truncated(out, address, ADDRESS_BYTES_MAX);
        }
    }

    /// Returns the user name from a `user:hash` identity, if it is safe to show. If the client's
    /// credentials had no colon, the name is the entire secret.
    fn user<'i>(&mut self, config: &Config, id: &'i str) -> &'i str {
        if self.name_lengths.len() == KNOWN_MAX {
            self.name_lengths.clear();
        }
        let length =
            self.name_lengths.entry(hash(config.seed, id.as_bytes())).or_insert_with(|| {
                let (user, hash) = id.split_once(':').unwrap_or_default();
                let user_digest = config.password_digest.map(|digest| digest(user.as_bytes()));
                // A different length means that the client's server uses another hash algorithm, so
                // the name cannot be checked.
                let is_safe =
                    user_digest.is_some_and(|digest| digest.len() == hash.len() && digest != hash);
                if is_safe { user.len() } else { 0 }
            });
        id.get(..*length).filter(|user| !user.is_empty()).unwrap_or(NAMELESS)
    }
}

#[inline]
fn put_truncated(out: &mut Vec<u8>, text: &str, bytes_max: usize) {
    let mut end = text.len().min(bytes_max);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    out.extend_from_slice(&text.as_bytes()[..end]);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn author(ids: &[(&str, &str)]) -> String {
        let digest = |login: &[u8]| format!("hash{}", login.len());
        let config = Config { password_digest: Some(digest), ..Config::default() };
        let ids = Vec::from_iter(ids.iter().map(|(scheme, id)| Id::new(scheme, id)));
        let mut out = Vec::new();
        AuthorEncoder::default().encode(&config, &ids, false, &mut out);
        assert_eq!(out[..6], [b'z', b'k', b'b', b'y', 0, (out.len() - 6) as u8]);
        String::from_utf8(out.split_off(6)).unwrap()
    }

    #[test]
    fn names_come_before_the_address_and_hold_no_secret() {
        let ip = ("ip", "10.0.0.7");
        assert_eq!(author(&[ip]), "10.0.0.7");
        assert_eq!(author(&[ip, ("digest", "ann:hash9"), ("sasl", "bob")]), "ann,bob 10.0.0.7");
        assert_eq!(author(&[("super", ""), ("x509", "CN=a"), ip]), "CN=a 10.0.0.7");
        assert_eq!(author(&[("super", ""), ("other", "token")]), "super");
        for id in ["secret:hash6", ":hash7", "secret:longer6", "secret"] {
            assert_eq!(author(&[ip, ("digest", id)]), "(digest) 10.0.0.7");
        }
    }

    #[test]
    fn long_names_are_cut_between_characters_and_the_address_stays() {
        for length in 0..210 {
            let first = "a".repeat(length);
            let wide = "密".repeat(100);
            let encoded =
                author(&[("sasl", &first), ("sasl", &wide), ("sasl", "c"), ("ip", "::1")]);
            assert!(encoded.ends_with(" ::1") && (200..=204).contains(&encoded.len()), "{encoded}");
        }
    }

    #[test]
    fn the_cache_of_user_names_is_bounded() {
        let mut encoder = AuthorEncoder::default();
        let config = Config::default();
        for number in 0..=KNOWN_MAX {
            encoder.user(&config, &format!("user:{number}"));
        }
        assert!(encoder.name_lengths.len() <= KNOWN_MAX);
    }
}
