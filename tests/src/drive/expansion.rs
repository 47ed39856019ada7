//! Searches for small requests that expand into transactions too large for a member to accept.
//!
//! The server replaces each `auth` ACL entry with one entry per client identity. The transaction
//! size is therefore proportional to the number of identities, their length, the number of ACL
//! entries and the number of operations in a multi.

use zk_core::Config;
use zk_core::hash::SeededRng;
use zk_wire::request::flags;
use zk_wire::{Acl, Code, Op};

use super::{ReplicaDriver, chaos};
use crate::record;

/// The documented transaction size limit with default settings.
const TXN_BYTES_MAX: usize = 16 << 20;
/// The maximum size of an identity's ACL entry, excluding the user name.
const ENTRY_BYTES: usize = 30;

/// Returns a number in `1..2^bits`, with all orders of magnitude equally likely.
fn any_size(rng: &mut SeededRng, bits: u64) -> usize {
    let magnitude = 1 << rng.below(bits);
    (magnitude + rng.below(magnitude)) as usize
}

/// Generates a write request with up to `entries` ACL entries of the scheme `auth`.
fn write(rng: &mut SeededRng, entries: usize) -> (Op, Vec<u8>) {
    let acl: Vec<_> = (1..=entries as i32).map(|perms| Acl::new(perms, "auth", "")).collect();
    let create = |acl| record::create_acl("/n", None, acl, flags::PERSISTENT_SEQUENTIAL);
    match rng.below(4) {
        0 => (Op::CREATE, create(&acl)),
        1 => (Op::CREATE2, create(&acl)),
        2 => (Op::SET_ACL, record::set_acl("/", &acl, -1)),
        _ => {
            let parts = any_size(rng, 10).min(entries);
            let part = (Op::CREATE, create(&acl[..entries / parts]));
            (Op::MULTI, record::multi(&vec![part; parts]))
        }
    }
}

/// Sends one write that expands to a size near the limit. Returns whether it was accepted.
///
/// # Errors
/// Fails if the server logs a transaction above the limit or rejects one below it.
pub fn run(seed: u64) -> Result<bool, String> {
    let rng = &mut SeededRng::new(seed);
    let password_digest = Some((|_| "hash".to_owned()) as fn(&[u8]) -> String);
    let mut driver =
        ReplicaDriver::new(Config { password_digest, ..Config::default() }, chaos::start_time());
    driver.connect(0, 0);
    driver.settle();

    let identities = any_size(rng, 9) + 50;
    let name_bytes = any_size(rng, 7) + 3;
    for number in 0..identities {
        let login = format!("{number:0name_bytes$}:p");
        assert_eq!(driver.call(Op::AUTH, &record::auth("digest", login.as_bytes())), Code::OK);
    }

    let bytes = TXN_BYTES_MAX / 2 + rng.below(TXN_BYTES_MAX as u64 * 2) as usize;
    let (op, record) = write(rng, bytes / identities / (name_bytes + ENTRY_BYTES));
    let code = driver.call(op, &record);
    let logged = driver.log.last().map_or(0, |(_, txn)| txn.len());
    match code {
        Code::OK if logged <= TXN_BYTES_MAX => Ok(true),
        Code::BAD_ARGUMENTS if bytes > TXN_BYTES_MAX => Ok(false),
        _ => Err(format!("seed {seed}: {op:?} of about {bytes} bytes: {code:?}, {logged} logged")),
    }
}
