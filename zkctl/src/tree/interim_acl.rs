//! Interim ACLs, which protect a znode while it is being written.
//!
//! An interim ACL grants other clients no more than the final ACL does. It ends with entries for
//! the writer's own login, whose permissions tell a resumed command which step was interrupted.

use zk_wire::{Acl, perms};

/// The writer's permissions on a restricted parent until its children have been created.
pub const AWAITS_CHILDREN: i32 = perms::CREATE | perms::ADMIN;
/// The writer's permissions on a znode whose data was too large for the create request.
pub const AWAITS_DATA: i32 = AWAITS_CHILDREN | perms::WRITE;
/// The permissions that give access to data. A client with `ADMIN` can grant itself `READ`.
const DATA_ACCESS: i32 = perms::READ | perms::ADMIN;

/// Returns whether `acl` grants at least one of `permissions` to everyone.
pub fn grants_everyone(acl: &[Acl], permissions: i32) -> bool {
    acl.iter().any(|entry| entry.id.scheme() == "world" && entry.perms & permissions != 0)
}

/// Returns whether `current` is the final ACL followed by entries that grant `own_perms`.
pub fn is_interim(current: &[Acl], final_acl: &[Acl], own_perms: i32) -> bool {
    let added = current.strip_prefix(final_acl).unwrap_or_default();
    !added.is_empty() && added.iter().all(|entry| entry.perms == own_perms)
}

/// Returns whether `acl` lets the identity in `entry` read the data.
fn grants_read(acl: &[Acl], entry: &Acl) -> bool {
    grants_everyone(acl, perms::READ)
        || acl.iter().any(|other| other.id == entry.id && other.perms & DATA_ACCESS != 0)
}

/// Returns whether `current` could reveal data to a client that `final_acl` excludes.
pub fn reveals_more(current: &[Acl], final_acl: &[Acl]) -> bool {
    current.iter().any(|entry| entry.perms & DATA_ACCESS != 0 && !grants_read(final_acl, entry))
}

/// Returns an ACL that protects both the old and the new data during an overwrite.
///
/// This is the final ACL, with read permission removed from clients that cannot read under
/// `current`. Admin permissions are kept, so that an interruption cannot lock everyone out.
pub fn for_overwrite(current: &[Acl], final_acl: &[Acl]) -> Vec<Acl> {
    let mut acl = final_acl.to_vec();
    for entry in acl.iter_mut().filter(|entry| !grants_read(current, entry)) {
        entry.perms &= !perms::READ;
    }
    acl
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_owner_can_read_the_data_of_the_other_during_an_overwrite() {
        let [ann, bob] = ["ann", "bob"].map(|user| vec![Acl::new(perms::ALL, "sasl", user)]);
        assert!(reveals_more(&Acl::open(), &ann));
        assert!(reveals_more(&bob, &ann));
        assert!(!reveals_more(&ann, &Acl::open()));
        assert_eq!(for_overwrite(&Acl::open(), &ann), ann);
        let interim = for_overwrite(&bob, &ann);
        assert!(!reveals_more(&interim, &ann));
        assert_eq!(interim[0].perms & DATA_ACCESS, perms::ADMIN);
    }
}
