//! Implements the authentication schemes, permission checks and ACL validation.

use std::collections::{BTreeMap, BTreeSet};

use zk_wire::{Acl, Code, Id, jute};

use super::x500;
use crate::config::Config;
use crate::ip;
use crate::tree::acl_table::{AclTable, OPEN, UNINDEXED_ENTRIES_MAX};
use crate::tree::permission_index::PermissionIndex;

/// The result of an auth packet.
#[derive(Debug, PartialEq, Eq)]
pub enum AuthOutcome {
    /// Authentication succeeded, and the connection gains these identities.
    Accepted(Vec<Id>),
    /// The server replies with AUTHFAILED and closes the connection.
    Failed,
    /// The server closes the connection without a reply, so that the client tries another server.
    CloseNow,
}

/// Returns the identities of a client that presented a certificate with this subject.
pub fn certificate_identities(config: &Config, subject: &str) -> Vec<Id> {
    let mut ids = Vec::new();
    if subject.is_empty() || !config.x509 {
        return ids;
    }
    if config.x509_super.as_deref() == Some(subject) {
        ids.push(Id::new("super", ""));
    }
    ids.push(Id::new("x509", subject));
    ids
}

/// Returns the identities of a user who authenticated with SASL.
pub fn sasl_identities(config: &Config, user: &str) -> Vec<Id> {
    let mut ids = vec![Id::new("sasl", user)];
    if config.sasl.as_ref().is_some_and(|sasl| sasl.superusers.iter().any(|name| name == user)) {
        ids.push(Id::new("super", ""));
    }
    ids
}

/// Verifies an auth packet. `ids` contains the identities that the connection already has.
pub fn authenticate(config: &Config, scheme: &str, auth: Option<&[u8]>, ids: &[Id]) -> AuthOutcome {
    match (scheme, auth) {
        // The IP identity was added when the connection was opened.
        ("ip", _) => AuthOutcome::Accepted(Vec::new()),
        // Certificate identities were also added when the connection was opened.
        ("x509", _) if ids.iter().any(|id| id.scheme() == "x509") => {
            AuthOutcome::Accepted(Vec::new())
        }
        ("digest", Some(bytes)) => match digest_id(config, bytes) {
            Some(ids) => AuthOutcome::Accepted(ids),
            None => AuthOutcome::Failed,
        },
        ("ensemble", auth) => match &config.ensemble_names {
            None => AuthOutcome::Failed,
            Some(names) => {
                let name = jute::text(auth.unwrap_or(&[]));
                let known = name.is_empty()
                    || names.is_empty()
                    || names.iter().any(|allowed| *allowed == name);
                if known { AuthOutcome::Accepted(Vec::new()) } else { AuthOutcome::CloseNow }
            }
        },
        _ => AuthOutcome::Failed,
    }
}

fn digest_id(config: &Config, bytes: &[u8]) -> Option<Vec<Id>> {
    let hash = config.password_digest?;
    let text = jute::text(bytes);
    let user = text.split(':').next().unwrap_or("");
    let id = format!("{user}:{}", hash(text.as_bytes()));
    let mut ids = Vec::new();
    if config
        .super_digest
        .as_deref()
        .is_some_and(|expected| constant_time_eq(expected.as_bytes(), id.as_bytes()))
    {
        ids.push(Id::new("super", ""));
    }
    ids.push(Id::new("digest", &id));
    Some(ids)
}

/// Compares two secrets in a time that does not depend on their contents.
pub fn constant_time_eq(a: &[u8], b: &[u8]) -> bool {
    let pairs = a.iter().zip(b);
    a.len() == b.len() && pairs.fold(0, |differs, (a, b)| differs | (a ^ b)) == 0
}

/// Returns whether the identities have at least one of the `wanted` permissions on a znode.
///
/// `acl` is the znode's ACL. `ancestors` yields the ACLs of its ancestors, from the parent up to the
/// top-level znode, and is consumed only with `agent.privateSubtrees`. It may be empty if the
/// identities are known to have all of `wanted` on the parent.
#[inline]
pub fn permitted(
    config: &Config,
    acls: &AclTable,
    acl: u32,
    ancestors: impl IntoIterator<Item = u32>,
    wanted: i32,
    ids: &[Id],
) -> bool {
    decide(config, acls, acl, ancestors, wanted, |acl, wanted| {
        permitted_by_name(config, acls, acl, wanted, ids)
    })
}

/// Makes every permission decision. `by_name` answers as [`permitted_by_name`] does.
///
/// With private subtrees, a `world:anyone` entry below the top level grants a permission only if
/// the client also has that permission on the parent, by this same rule.
#[inline(always)]
fn decide(
    config: &Config,
    acls: &AclTable,
    mut acl: u32,
    ancestors: impl IntoIterator<Item = u32>,
    mut wanted: i32,
    mut by_name: impl FnMut(u32, i32) -> bool,
) -> bool {
    let mut ancestors = ancestors.into_iter();
    loop {
        if acl != OPEN {
            if by_name(acl, wanted) {
                return true;
            }
            wanted &= acls.granted_to_anyone(acl);
            if wanted == 0 {
                return false;
            }
        }
        if !config.private_subtrees {
            return true;
        }
        let Some(parent) = ancestors.next() else { return true };
        acl = parent;
    }
}

/// A per-request cache of permission checks. It avoids repeating the check for each operation when
/// a client has many identities.
#[derive(Debug, Default)]
pub struct PermissionCache(Option<BTreeMap<(u32, i32), bool>>);

impl PermissionCache {
    /// Answers as [`permitted`] does, using cached results if possible. Every call must pass the
    /// same identities.
    #[inline(always)]
    pub fn check(
        &mut self,
        config: &Config,
        acls: &AclTable,
        acl: u32,
        ancestors: impl IntoIterator<Item = u32>,
        wanted: i32,
        ids: &[Id],
    ) -> bool {
        decide(config, acls, acl, ancestors, wanted, |acl, wanted| {
            let check = || permitted_by_name(config, acls, acl, wanted, ids);
            if ids.len() <= UNINDEXED_ENTRIES_MAX {
                check()
            } else {
                self.remembered((acl, wanted), &check)
            }
        })
    }

    #[cold]
    fn remembered(&mut self, key: (u32, i32), check: &dyn Fn() -> bool) -> bool {
        *self.0.get_or_insert_default().entry(key).or_insert_with(check)
    }
}

/// Returns whether the identities have every permission on every znode.
pub fn bypasses_acls(config: &Config, ids: &[Id]) -> bool {
    config.skip_acl || ids.iter().any(|id| id.scheme() == "super")
}

/// Limits the `world:anyone` entries of `requested` to what `current` grants to anyone. The client may
/// have relied on them for its own access, so the entries of `current` that name it stay. If the
/// request names nobody, all named entries stay.
pub fn without_opening(
    config: &Config,
    current: &[Acl],
    requested: &[Acl],
    ids: &[Id],
) -> Vec<Acl> {
    let allowed = Acl::granted_to_anyone(current);
    let limited = requested.iter().filter_map(|entry| {
        if !entry.is_for_anyone() {
            return Some(entry.clone());
        }
        let perms = entry.perms & allowed;
        (perms != 0).then(|| Acl { perms, id: entry.id.clone() })
    });
    let names_nobody = requested.iter().all(Acl::is_for_anyone);
    let is_kept = |entry: &&Acl| {
        !entry.is_for_anyone()
            && (names_nobody
                || permitted_by_pairs(config, std::slice::from_ref(entry), entry.perms, ids))
    };
    let named = current.iter().filter(is_kept).cloned();
    let mut seen = BTreeSet::new();
    let list = Vec::from_iter(limited.chain(named).filter(|entry| seen.insert(entry.clone())));
    // An empty ACL would grant everything.
    if list.is_empty() { current.to_vec() } else { list }
}

/// Returns whether the identities have one of the `wanted` permissions without the help of a
/// `world:anyone` entry.
#[inline(never)]
fn permitted_by_name(config: &Config, acls: &AclTable, acl: u32, wanted: i32, ids: &[Id]) -> bool {
    if bypasses_acls(config, ids) {
        return true;
    }
    let list = acls.list(acl);
    match acls.grants(acl) {
        Some(grants) => granted(config, list, grants, ids) & wanted != 0,
        None => permitted_by_pairs(config, list, wanted, ids),
    }
}

/// Returns all permissions that an indexed ACL grants the identities. The rules must match
/// [`permitted_by_pairs`].
fn granted(config: &Config, list: &[Acl], grants: &PermissionIndex, ids: &[Id]) -> i32 {
    let named = |scheme, id| grants.of_id(list, scheme, id);
    let per_identity = ids.iter().map(|id| match (id.scheme(), &config.sasl) {
        ("ip", _) => grants.of_address(id.id()),
        (scheme @ ("digest" | "x509"), _) if is_scheme_enabled(config, scheme) => {
            named(scheme, id.id())
        }
        ("sasl", Some(_)) if id.id() == "super" => grants.any_sasl,
        ("sasl", Some(sasl)) => {
            named("sasl", id.id()) | sasl.anyone.as_ref().map_or(0, |anyone| named("sasl", anyone))
        }
        _ => 0,
    });
    per_identity.fold(0, |all, perms| all | perms)
}

fn permitted_by_pairs(config: &Config, list: &[Acl], wanted: i32, ids: &[Id]) -> bool {
    list.iter().filter(|acl| acl.perms & wanted != 0).any(|acl| {
        ids.iter().filter(|id| id.scheme() == acl.id.scheme()).any(|id| match id.scheme() {
            "ip" => ip::matches(id.id(), acl.id.id()),
            "digest" | "x509" if is_scheme_enabled(config, id.scheme()) => id.id() == acl.id.id(),
            // As in ZooKeeper, the SASL user named "super" matches every `sasl` entry.
            "sasl" => config.sasl.as_ref().is_some_and(|sasl| {
                [acl.id.id(), "super"].contains(&id.id())
                    || sasl.anyone.as_deref() == Some(acl.id.id())
            }),
            _ => false,
        })
    })
}

/// Removes duplicate ACL entries.
///
/// ZooKeeper throws if it reaches a null scheme or ID while comparing an entry with an earlier one,
/// and reports the request as malformed. This function returns the same error.
fn unique(requested: &[Acl]) -> Result<Vec<&Acl>, Code> {
    let mut seen = BTreeSet::new();
    let mut list = Vec::with_capacity(requested.len());
    for acl in requested {
        let perms = acl.perms;
        let scheme = acl.id.scheme.as_deref();
        let id = scheme.and(acl.id.id.as_deref());
        let key = (perms, scheme, id);
        // `None` sorts first, so the next key is the earlier entry that best matches the fields
        // before the null.
        let reaches_null = seen.range(key..).next().is_some_and(|other: &(i32, _, _)| {
            other.0 == perms && (scheme.is_none() || other.1 == scheme && id.is_none())
        });
        if reaches_null {
            return Err(Code::MARSHALLING_ERROR);
        }
        if seen.insert(key) {
            list.push(acl);
        }
    }
    Ok(list)
}

fn is_scheme_enabled(config: &Config, scheme: &str) -> bool {
    match scheme {
        "ip" | "world" => true,
        "digest" => config.password_digest.is_some(),
        "x509" => config.x509,
        "sasl" => config.sasl.is_some(),
        _ => false,
    }
}

/// Returns whether `id` is well formed for its scheme.
fn is_valid(config: &Config, id: &Id) -> bool {
    match (id.scheme.as_deref(), id.id.as_deref()) {
        (Some("ip"), Some(id)) => ip::is_valid(id),
        (Some(scheme), _) if !is_scheme_enabled(config, scheme) => false,
        // A digest ID must have exactly two parts, ignoring trailing empty parts.
        (Some("digest"), Some(id)) => id.trim_end_matches(':').split(':').count() == 2,
        (Some("x509"), Some(id)) if config.x509_any => !id.is_empty(),
        (Some("x509"), Some(id)) => x500::is_valid(id),
        (Some("sasl"), Some(id)) => is_principal(id),
        _ => false,
    }
}

/// Returns whether `id` has the form `user`, `user@REALM` or `user/host@REALM`.
fn is_principal(id: &str) -> bool {
    let mut realms = id.split('@');
    let name = realms.next().unwrap_or("");
    match realms.next() {
        None => true,
        Some(realm) => {
            !realm.contains('/') && realms.next().is_none() && name.split('/').count() <= 2
        }
    }
}

fn identity_bytes(id: &Id) -> usize {
    id.scheme().len() + id.id().len()
}

/// Converts a requested ACL to its stored form by removing duplicates and replacing `auth` entries
/// with the client's identities.
///
/// # Errors
/// Returns INVALIDACL or MARSHALLINGERROR for an invalid ACL, and BADARGUMENTS if the identities
/// would add more than `added_bytes_max`.
pub fn expand_acl(
    config: &Config,
    requested: &[Acl],
    ids: &[Id],
    added_bytes_max: usize,
) -> Result<Vec<Acl>, Code> {
    let unique = unique(requested)?;
    let mut added_bytes = 0;
    if unique.is_empty() {
        return Err(Code::INVALID_ACL);
    }

    let mut list = Vec::with_capacity(unique.len());
    for acl in unique {
        if acl.id.scheme.as_deref() == Some("auth") {
            let before = list.len();
            let authenticated = |id: &&Id| matches!(id.scheme(), "digest" | "x509" | "sasl");
            let own = ids
                .iter()
                .filter(authenticated)
                .filter(|id| is_scheme_enabled(config, id.scheme()));
            list.extend(own.map(|id| Acl { perms: acl.perms, id: id.clone() }));
            if list.len() == before {
                return Err(Code::INVALID_ACL);
            }
            added_bytes +=
                list[before..].iter().map(|acl| 12 + identity_bytes(&acl.id)).sum::<usize>();
            if added_bytes > added_bytes_max {
                return Err(Code::BAD_ARGUMENTS);
            }
            continue;
        }

        if acl.id.id.is_none() && is_scheme_enabled(config, acl.id.scheme()) {
            // ZooKeeper throws on a null ID and reports the request as malformed.
            return Err(Code::MARSHALLING_ERROR);
        }
        let anyone = acl.id.scheme() == "world" && acl.id.id() == "anyone";
        if !anyone && !is_valid(config, &acl.id) {
            return Err(Code::INVALID_ACL);
        }
        list.push(acl.clone());
    }
    Ok(list)
}

/// Returns the user name that whoAmI reports for an identity.
pub fn user_name(id: &Id) -> &str {
    match id.scheme() {
        "digest" => id.id().split(':').next().unwrap_or(""),
        "ip" | "x509" | "sasl" => id.id(),
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::SaslConfig;

    fn config() -> Config {
        let digest = |bytes: &[u8]| format!("h{}", bytes.len());
        let super_digest = Some("root:h8".to_owned());
        Config { password_digest: Some(digest), super_digest, ..Config::default() }
    }

    #[test]
    fn digest_identities() {
        let accepted = |ids| AuthOutcome::Accepted(ids);
        let ids = vec![Id::new("digest", "bob:h5")];
        assert_eq!(authenticate(&config(), "digest", Some(b"bob:x"), &[]), accepted(ids));
        let ids = vec![Id::new("super", ""), Id::new("digest", "root:h8")];
        assert_eq!(authenticate(&config(), "digest", Some(b"root:abc"), &[]), accepted(ids));
        assert_eq!(authenticate(&config(), "digest", None, &[]), AuthOutcome::Failed);
        assert_eq!(
            authenticate(&Config::default(), "digest", Some(b"a:b"), &[]),
            AuthOutcome::Failed
        );
        for scheme in ["world", "auth", "super", "sasl", "x509", "ensemble", "nonsense", ""] {
            assert_eq!(
                authenticate(&config(), scheme, Some(b"x"), &[]),
                AuthOutcome::Failed,
                "{scheme}"
            );
        }
    }

    #[test]
    fn lists_are_mended_or_refused() {
        let me = [Id::new("ip", "127.0.0.1"), Id::new("digest", "bob:h")];
        let fix = |list: &[Acl]| expand_acl(&config(), list, &me, 999);
        let open = Acl::new(31, "world", "anyone");
        assert_eq!(fix(&[open.clone(), open.clone()]), Ok(vec![open]));
        assert_eq!(fix(&[Acl::new(1, "auth", "")]), Ok(vec![Acl::new(1, "digest", "bob:h")]));
        assert_eq!(
            expand_acl(&config(), &[Acl::new(1, "auth", "")], &me[..1], 999),
            Err(Code::INVALID_ACL)
        );
        for good in ["a:b", "a:b:", ":b"] {
            assert!(fix(&[Acl::new(1, "digest", good)]).is_ok(), "{good}");
        }
        for (scheme, id) in [
            ("digest", "a"),
            ("digest", "a:"),
            ("world", "x"),
            ("super", ""),
            ("ip", "x"),
            ("sasl", "u"),
            ("nonsense", ""),
        ] {
            assert_eq!(fix(&[Acl::new(1, scheme, id)]), Err(Code::INVALID_ACL), "{scheme}:{id}");
        }
        assert_eq!(fix(&[]), Err(Code::INVALID_ACL));
    }

    /// Goal: the index of a long ACL grants exactly the same permissions as a linear scan.
    #[test]
    fn an_index_grants_what_its_list_does() {
        let mut rng = crate::hash::SeededRng::new(1);
        let mut id = |with_bits: bool| {
            let mut pick = |from: &[&'static str]| from[rng.below(from.len() as u64) as usize];
            let scheme = pick(&["ip", "ip", "digest", "x509", "sasl", "world", "other"]);
            let name = match scheme {
                "ip" => pick(&["10.0.0.1", "10.0.0.2", "11.0.0.1", "a00:1::", "a00:1::1", "::1"]),
                _ => pick(&["a", "b", "c", "all", "super", "anyone"]),
            };
            let bits = pick(&["", "", "/0", "/8", "/30", "/32", "/127", "/200"]);
            let perms = 1 << rng.below(5);
            Acl::new(
                perms,
                scheme,
                &[name, if with_bits && scheme == "ip" { bits } else { "" }].concat(),
            )
        };
        let sasl = SaslConfig { anyone: Some("all".to_owned()), ..SaslConfig::default() };
        let configs = [Config::default(), Config { x509: true, sasl: Some(sasl), ..config() }];
        let mut granted_count = 0;
        for round in 0..4000 {
            let list: Vec<Acl> = (0..1 + round % 13).map(|_| id(true)).collect();
            let ids: Vec<Id> = (0..round % 5).map(|_| id(false).id).collect();
            let config = &configs[round % 2];
            let all = granted(config, &list, &PermissionIndex::new(&list), &ids);
            for wanted in [1, 2, 4, 8, 16] {
                let walked = permitted_by_pairs(config, &list, wanted, &ids);
                assert_eq!(all & wanted != 0, walked, "{wanted} of {list:?} for {ids:?}");
                granted_count += usize::from(walked);
            }
        }
        assert!((500..10_000).contains(&granted_count), "{granted_count}");
    }

    #[test]
    fn certificates_and_users_have_identities() {
        let sasl = SaslConfig {
            superusers: vec!["root".to_owned()],
            anyone: Some("all".to_owned()),
            ..SaslConfig::default()
        };
        let x509_super = Some("CN=root".to_owned());
        let settings = Config { x509: true, x509_super, sasl: Some(sasl), ..config() };
        assert_eq!(certificate_identities(&settings, ""), []);
        assert_eq!(certificate_identities(&settings, "CN=a"), [Id::new("x509", "CN=a")]);
        assert_eq!(certificate_identities(&settings, "CN=root")[0], Id::new("super", ""));
        assert_eq!(sasl_identities(&settings, "root")[1], Id::new("super", ""));
        let mut ids = certificate_identities(&settings, "CN=a");
        assert_eq!(authenticate(&settings, "x509", None, &[]), AuthOutcome::Failed);
        assert_eq!(authenticate(&settings, "x509", None, &ids), AuthOutcome::Accepted(Vec::new()));
        ids.extend(sasl_identities(&settings, "bob@R"));
        let own = expand_acl(&settings, &[Acl::new(1, "auth", "")], &ids, 999);
        assert_eq!(own, Ok(vec![Acl::new(1, "x509", "CN=a"), Acl::new(1, "sasl", "bob@R")]));
        let is_granted =
            |scheme, id| permitted_by_pairs(&settings, &[Acl::new(1, scheme, id)], 1, &ids);
        assert!(is_granted("x509", "CN=a") && !is_granted("x509", "cn=a"));
        assert!(
            is_granted("sasl", "bob@R") && is_granted("sasl", "all") && !is_granted("sasl", "bob")
        );
        let admin = sasl_identities(&settings, "super");
        assert!(permitted_by_pairs(&settings, &[Acl::new(1, "sasl", "bob")], 1, &admin));
        assert!(!permitted_by_pairs(&settings, &[Acl::new(1, "x509", "CN=a")], 1, &admin));
        for (id, good) in
            [("a", true), ("a/b", true), ("a/b@R", true), ("a/b/c@R", false), ("a@R@S", false)]
        {
            assert_eq!(
                expand_acl(&settings, &[Acl::new(1, "sasl", id)], &ids, 999).is_ok(),
                good,
                "{id}"
            );
        }
    }

    #[test]
    fn a_null_id_is_malformed_only_in_an_enabled_scheme() {
        for (scheme, code) in [("digest", Code::MARSHALLING_ERROR), ("sasl", Code::INVALID_ACL)] {
            let acl = Acl { perms: 1, id: Id { scheme: Some(scheme.to_owned()), id: None } };
            assert_eq!(expand_acl(&config(), &[acl], &[], 999), Err(code), "{scheme}");
        }
    }

    #[test]
    fn a_null_id_is_malformed_if_it_is_compared_with_an_earlier_entry() {
        let null = Acl { perms: 1, id: Id { scheme: Some("auth".to_owned()), id: None } };
        let ids = [Id::new("digest", "bob:h")];
        for (perms, error) in [(1, Some(Code::MARSHALLING_ERROR)), (2, None)] {
            let list = [Acl::new(perms, "auth", ""), null.clone()];
            assert_eq!(expand_acl(&config(), &list, &ids, 999).err(), error);
        }
    }

    #[test]
    fn the_limit_on_added_identities_covers_all_auth_entries() {
        let list = [Acl::new(1, "auth", ""), Acl::new(2, "auth", "")];
        // Each entry takes 23 bytes.
        let ids = [Id::new("digest", "bob:h")];
        assert!(expand_acl(&config(), &list, &ids, 46).is_ok());
        assert_eq!(expand_acl(&config(), &list, &ids, 45), Err(Code::BAD_ARGUMENTS));
    }
}
