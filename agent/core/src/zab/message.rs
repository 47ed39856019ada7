//! Encodes the records that zk-agent servers exchange. All records use the jute format.
//!
//! ```text
//! after the marker in LearnerInfo   membership version, claim
//! after the marker in LEADERINFO    verdict, the leader's membership, lineage, the leader's ID
//! in a MESSAGE packet               message type, fields
//! ```

use zk_wire::jute::{DecodeError, Reader, Result};
use zk_wire::{Writer, Zxid};

use crate::leader_command::{LeaderCommand, LeaderCommandResult};
use crate::members::Sid;
use crate::provenance::{
    LearnerDataClaim, Lineage, LineageBranch, LineagePosition, ProcessIdentity, SyncVerdict,
};
use crate::session_key::{KeyChoice, KeyProgress, KeyVersion, SessionKey, SessionKeys};

const VERDICTS: [SyncVerdict; 4] = [
    SyncVerdict::Continues,
    SyncVerdict::NeedsSnapshot,
    SyncVerdict::SetsAside,
    SyncVerdict::Diverged,
];

/// Encodes a learner's membership version and the claim that describes its history.
pub fn put_claim(version: i64, claim: &LearnerDataClaim, out: &mut Vec<u8>) {
    out.put_long(version);
    for position in [claim.floor, claim.last, claim.end] {
        out.put_long(position.zxid.0);
        out.put_long(position.branch as i64);
    }
    let (applied, digest) = claim.tree;
    out.put_long(applied.0);
    out.put_long(digest as i64);
    out.put_boolean(claim.was_standalone);
    claim.process.encode(out);
}

/// Decodes a learner's membership version and claim.
///
/// # Errors
/// Returns an error that names the missing field.
pub fn read_claim(bytes: &[u8]) -> Result<(i64, LearnerDataClaim)> {
    let mut reader = Reader::new(bytes);
    let version = reader.long("Claim.version")?;
    let mut read_position = |field| -> Result<LineagePosition> {
        Ok(LineagePosition { zxid: Zxid(reader.long(field)?), branch: reader.long(field)? as u64 })
    };
    let floor = read_position("Claim.floor")?;
    let last = read_position("Claim.last")?;
    let end = read_position("Claim.end")?;
    let tree = (Zxid(reader.long("Claim.applied")?), reader.long("Claim.digest")? as u64);
    let was_standalone = reader.boolean("Claim.standalone")?;
    let process = ProcessIdentity::decode(&mut reader)?;
    Ok((version, LearnerDataClaim { floor, last, end, tree, was_standalone, process }))
}

/// The terms on which a learner can join, which the leader sends in reply to the learner's claim.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinTerms {
    /// The leader's decision about the learner's history.
    pub verdict: SyncVerdict,
    /// The text of the leader's active membership, or `None` if each server follows its own
    /// configuration file.
    pub membership: Option<String>,
    /// The leader's lineage, including the epoch that it is offering.
    pub lineage: Lineage,
    /// The leader's server ID.
    pub leader: Sid,
}

impl JoinTerms {
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.put_int(VERDICTS.iter().take_while(|verdict| **verdict != self.verdict).count() as i32);
        out.put_ustring(self.membership.as_deref());
        out.put_int(self.lineage.branches().len() as i32);
        for LineageBranch { first, after, parent_epoch, id } in self.lineage.branches() {
            out.put_long(first.0);
            out.put_long(after.0);
            out.put_long(*parent_epoch);
            out.put_long(*id as i64);
        }
        out.put_long(self.leader);
    }

    /// Decodes the terms from the bytes that follow the marker in LEADERINFO.
    ///
    /// # Errors
    /// Returns an error that names the missing or invalid field.
    pub fn decode(bytes: &[u8]) -> Result<JoinTerms> {
        let mut reader = Reader::new(bytes);
        let number = reader.int("Terms.verdict")?;
        let verdict = *VERDICTS.get(number as usize).ok_or(invalid("Terms.verdict", number))?;
        let membership = reader.ustring("Terms.list")?.map(String::from);
        let count = reader.int("Terms.branches")?;
        let branches = (0..count).map(|_| {
            Ok(LineageBranch {
                first: Zxid(reader.long("Branch.first")?),
                after: Zxid(reader.long("Branch.after")?),
                parent_epoch: reader.long("Branch.parent")?,
                id: reader.long("Branch.id")? as u64,
            })
        });
        let lineage = Lineage::from_branches(branches.collect::<Result<_>>()?);
        Ok(JoinTerms {
            verdict,
            membership,
            lineage: lineage.ok_or(invalid("Terms.branches", count))?,
            leader: reader.long("Terms.leader")?,
        })
    }
}

/// The result of comparing a learner's tree digest with its leader's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DigestComparison {
    /// The transaction after which the digests were compared.
    pub zxid: Zxid,
    /// The learner's digest minus the leader's. A digest is a sum over all znodes, so two learners
    /// with equal trees usually have the same difference even at different transactions.
    pub difference: u64,
}

/// The meaning of the list in a learner's configuration file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListStatus {
    /// Whether the list differs from the learner's active membership and is not stale.
    pub is_edit: bool,
    /// The details of the list, or `None` if it is neither edited nor foreign.
    pub origin: Option<ListOrigin>,
}

/// The circumstances in which a server has loaded an edited or foreign list.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ListOrigin {
    /// The version of the membership with which the server has compared the list.
    pub version: i64,
    /// Whether the edit may overrule a quorum. One that adds voters must have arrived by a reload
    /// while the server accepted clients. One that only removes voters must be in a shared list.
    pub is_deliberate: bool,
    /// Whether the server refuses clients because the list describes another ensemble.
    pub is_foreign: bool,
}

/// A zk-agent extension message between a leader and a serving learner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExtensionMessage {
    /// Tells the leader the membership in the learner's configuration file, and whether it is a
    /// pending edit.
    ConfiguredMembership(String, ListStatus),
    /// Forwards a numbered operator command to the leader.
    Command(i64, LeaderCommand),
    /// Answers the operator command with the given number.
    CommandResult(i64, LeaderCommandResult),
    /// Asks a learner for its latest digest comparison.
    Compare,
    /// Tells the leader the latest digest comparison, and whether the learner may repair itself.
    Compared(DigestComparison, bool),
    /// Tells a learner to repair itself because a quorum has a different tree.
    Repair,
    /// Tells a learner who the next leader is, and whether a quorum has confirmed the learner's
    /// tree.
    HandOver(Sid, bool),
    /// Tells a learner that the client of this session has connected to another server.
    Moved(i64),
    /// Tells a learner that the leader had a quorum and knew the learner's active sessions at this
    /// time on the learner's clock. The learner replies with its active sessions.
    Confirmed(i64),
    /// Tells the leader the time on the learner's clock, and the active sessions with their
    /// timeouts.
    Active(i64, Vec<(i64, i32)>),
    /// Tells a learner the session keys, and whether a quorum has stored them. A learner sends its
    /// own keys right before its promise.
    SessionKeys(SessionKeys, bool),
    /// Tells the leader which keys the learner has stored, and which sessions have moved to them.
    KeyProgress(KeyProgress),
}

impl ExtensionMessage {
    /// Encodes the payload of a MESSAGE packet, which consists of a type, a flag, a string and a
    /// sequence of numbers.
    pub fn encode(&self) -> Vec<u8> {
        let (kind, flag, text, numbers): (i32, bool, &str, Vec<i64>) = match self {
            ExtensionMessage::ConfiguredMembership(text, status) => {
                let numbers = status.origin.iter().flat_map(|origin| {
                    [origin.version, origin.is_deliberate.into(), origin.is_foreign.into()]
                });
                (0, status.is_edit, text, numbers.collect())
            }
            ExtensionMessage::Command(number, LeaderCommand::Status) => {
                (1, false, "", vec![*number])
            }
            ExtensionMessage::Command(
                number,
                LeaderCommand::ChangeMembership { text, version },
            ) => (2, false, text, vec![*number, *version]),
            ExtensionMessage::Command(number, LeaderCommand::TransferLeadership(sid)) => {
                (3, false, "", vec![*number, *sid])
            }
            ExtensionMessage::CommandResult(number, Ok(sids)) => {
                (4, false, "", [&[*number], &sids[..]].concat())
            }
            ExtensionMessage::CommandResult(number, Err(reason)) => {
                (5, false, reason, vec![*number])
            }
            ExtensionMessage::Compare => (6, false, "", vec![]),
            ExtensionMessage::Compared(comparison, may_repair) => {
                (7, *may_repair, "", vec![comparison.zxid.0, comparison.difference as i64])
            }
            ExtensionMessage::Repair => (8, false, "", vec![]),
            ExtensionMessage::HandOver(sid, has_correct_tree) => {
                (9, *has_correct_tree, "", vec![*sid])
            }
            ExtensionMessage::Moved(session) => (10, false, "", vec![*session]),
            ExtensionMessage::Confirmed(at_ms) => (11, false, "", vec![*at_ms]),
            ExtensionMessage::Active(at_ms, sessions) => {
                let pairs =
                    sessions.iter().flat_map(|(id, timeout_ms)| [*id, i64::from(*timeout_ms)]);
                (12, false, "", std::iter::once(*at_ms).chain(pairs).collect())
            }
            ExtensionMessage::SessionKeys(keys, is_confirmed) => {
                let head = [
                    keys.version.epoch,
                    keys.version.counter,
                    keys.formula_until_ms,
                    keys.is_key_due.into(),
                ];
                let halves = keys.accepted().flat_map(|key| [(key.0 >> 64) as i64, key.0 as i64]);
                (13, *is_confirmed, "", head.into_iter().chain(halves).collect())
            }
            ExtensionMessage::KeyProgress(KeyProgress { version, moved, is_done }) => {
                (14, *is_done, "", [&[version.epoch, version.counter], &moved[..]].concat())
            }
            ExtensionMessage::Command(number, LeaderCommand::ChangeSessionKey(choice)) => {
                (15, *choice == KeyChoice::NewKey, "", vec![*number])
            }
        };

        let mut out = Vec::new();
        out.put_int(kind);
        out.put_boolean(flag);
        out.put_string(text);
        for number in numbers {
            out.put_long(number);
        }
        out
    }

    /// Decodes the payload of a MESSAGE packet.
    ///
    /// # Errors
    /// Returns an error that names the missing or invalid field.
    pub fn decode(bytes: &[u8]) -> Result<ExtensionMessage> {
        let mut reader = Reader::new(bytes);
        let kind = reader.int("Message.kind")?;
        let flag = reader.boolean("Message.flag")?;
        let text = reader.string("Message.text")?.into_owned();
        let numbers: Vec<i64> = std::iter::from_fn(|| reader.long("Message.number").ok()).collect();

        Ok(match (kind, &numbers[..]) {
            (0, numbers) => {
                let origin = numbers.first_chunk().map(|&[version, deliberate, foreign]| {
                    ListOrigin { version, is_deliberate: deliberate != 0, is_foreign: foreign != 0 }
                });
                ExtensionMessage::ConfiguredMembership(text, ListStatus { is_edit: flag, origin })
            }
            (1, &[number]) => ExtensionMessage::Command(number, LeaderCommand::Status),
            (2, &[number, version]) => {
                ExtensionMessage::Command(number, LeaderCommand::ChangeMembership { text, version })
            }
            (3, &[number, sid]) => {
                ExtensionMessage::Command(number, LeaderCommand::TransferLeadership(sid))
            }
            (4, [number, sids @ ..]) => ExtensionMessage::CommandResult(*number, Ok(sids.to_vec())),
            (5, &[number]) => ExtensionMessage::CommandResult(number, Err(text)),
            (6, _) => ExtensionMessage::Compare,
            (7, &[zxid, difference]) => ExtensionMessage::Compared(
                DigestComparison { zxid: Zxid(zxid), difference: difference as u64 },
                flag,
            ),
            (8, _) => ExtensionMessage::Repair,
            (9, &[sid]) => ExtensionMessage::HandOver(sid, flag),
            (10, &[session]) => ExtensionMessage::Moved(session),
            (11, &[at_ms]) => ExtensionMessage::Confirmed(at_ms),
            (12, [at_ms, pairs @ ..]) if pairs.len() % 2 == 0 => ExtensionMessage::Active(
                *at_ms,
                pairs.chunks(2).map(|pair| (pair[0], pair[1] as i32)).collect(),
            ),
            (13, &[epoch, counter, formula_until_ms, is_key_due, high, low, ref previous @ ..]) => {
                let key = |[high, low]: [i64; 2]| {
                    SessionKey(u128::from(high as u64) << 64 | u128::from(low as u64))
                };
                let keys = SessionKeys {
                    version: KeyVersion { epoch, counter },
                    current: key([high, low]),
                    previous: previous.first_chunk().copied().map(key),
                    formula_until_ms,
                    is_key_due: is_key_due != 0,
                };
                ExtensionMessage::SessionKeys(keys, flag)
            }
            (14, &[epoch, counter, ref moved @ ..]) => ExtensionMessage::KeyProgress(KeyProgress {
                version: KeyVersion { epoch, counter },
                moved: moved.to_vec(),
                is_done: flag,
            }),
            (15, &[number]) => {
                let choice = if flag { KeyChoice::NewKey } else { KeyChoice::Formula };
                ExtensionMessage::Command(number, LeaderCommand::ChangeSessionKey(choice))
            }
            _ => return Err(invalid("Message.kind", kind)),
        })
    }
}

fn invalid(field: &'static str, value: i32) -> DecodeError {
    DecodeError::Value { field, value: value.into() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zab::packet::tests::hex;

    #[test]
    fn the_origin_of_a_list_follows_its_text() {
        let origin = ListOrigin { version: 7, is_deliberate: false, is_foreign: true };
        let numbers = "0000000000000007 0000000000000000 0000000000000001";
        for (origin, suffix) in [(None, ""), (Some(origin), numbers)] {
            let status = ListStatus { is_edit: true, origin };
            let message = ExtensionMessage::ConfiguredMembership("a".to_owned(), status);
            let bytes = hex(&format!("00000000 01 00000001 61 {suffix}"));
            assert_eq!(message.encode(), bytes);
            assert_eq!(ExtensionMessage::decode(&bytes).unwrap(), message);
        }
    }
}
