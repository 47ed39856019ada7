//! What servers with the extension [`PROVENANCE`](super::extension::PROVENANCE) send each other, as
//! jute.
//!
//! ```text
//! after the mark of LearnerInfo   the version of its list, Claim
//! after the mark of LEADERINFO    Verdict, the leader's list, Lineage
//! packet MESSAGE                  the number of a Message, its fields
//! ```

use zk_wire::jute::{DecodeError, Reader, Result};
use zk_wire::{Writer, Zxid};

use crate::members::Sid;
use crate::order::{Answer, Order};
use crate::provenance::{Branch, Claim, Lineage, Position, ServerProcess, Verdict};

const VERDICTS: [Verdict; 4] =
    [Verdict::Continues, Verdict::Database, Verdict::SetsAside, Verdict::Diverged];

/// Writes a learner's claim, after the version of its list.
pub fn put_claim(version: i64, claim: &Claim, out: &mut Vec<u8>) {
    out.put_long(version);
    let positions = [claim.floor, claim.last, claim.end].map(|it| (it.zxid, it.branch));
    for (zxid, number) in positions.into_iter().chain([claim.tree]) {
        out.put_long(zxid.0);
        out.put_long(number as i64);
    }
    out.put_boolean(claim.was_standalone);
    claim.process.encode(out);
}

/// Reads them.
///
/// # Errors
/// The field that is missing.
pub fn read_claim(bytes: &[u8]) -> Result<(i64, Claim)> {
    let mut from = Reader::new(bytes);
    let version = from.long("Claim.version")?;
    let mut next = |field| -> Result<Position> {
        Ok(Position { zxid: Zxid(from.long(field)?), branch: from.long(field)? as u64 })
    };
    let (floor, last, end) = (next("Claim.floor")?, next("Claim.last")?, next("Claim.end")?);
    let tree = (Zxid(from.long("Claim.applied")?), from.long("Claim.digest")? as u64);
    let was_standalone = from.boolean("Claim.standalone")?;
    let process = ServerProcess::decode(&mut from);
    Ok((version, Claim { floor, last, end, tree, was_standalone, process }))
}

/// A leader's answer to a claim.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Terms {
    /// What becomes of the learner's history.
    pub verdict: Verdict,
    /// The text of the leader's list in force; `None` while each server goes by its own file.
    pub list: Option<String>,
    /// The leader's lineage, with the epoch that it offers.
    pub lineage: Lineage,
}

impl Terms {
    /// Writes them.
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.put_int(VERDICTS.iter().take_while(|it| **it != self.verdict).count() as i32);
        out.put_ustring(self.list.as_deref());
        out.put_int(self.lineage.branches().len() as i32);
        for Branch { first, after, parent_epoch, id } in self.lineage.branches() {
            [first.0, after.0, *parent_epoch, *id as i64].iter().for_each(|it| out.put_long(*it));
        }
    }

    /// Reads them.
    ///
    /// # Errors
    /// The field that is missing or invalid.
    pub fn decode(bytes: &[u8]) -> Result<Terms> {
        let mut from = Reader::new(bytes);
        let number = from.int("Terms.verdict")?;
        let verdict = *VERDICTS.get(number as usize).ok_or(invalid("Terms.verdict", number))?;
        let (list, count) =
            (from.ustring("Terms.list")?.map(String::from), from.int("Terms.branches")?);
        let branches = (0..count).map(|_| {
            Ok(Branch {
                first: Zxid(from.long("Branch.first")?),
                after: Zxid(from.long("Branch.after")?),
                parent_epoch: from.long("Branch.parent")?,
                id: from.long("Branch.id")? as u64,
            })
        });
        let lineage = Lineage::of(branches.collect::<Result<_>>()?);
        Ok(Terms { verdict, list, lineage: lineage.ok_or(invalid("Terms.branches", count))? })
    }
}

/// The newest comparison of a learner's digest with its leader's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Comparison {
    /// The txn.
    pub zxid: Zxid,
    /// The learner's digest minus the leader's. A digest is a sum over the znodes, so two learners
    /// with equal trees mostly have the same difference at different txns too.
    pub difference: u64,
}

/// A message between a leader and a learner that both serve.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// To the leader: the list of the learner's file, and whether that is an edit which waits.
    File(String, bool),
    /// To the leader: an order, with its number.
    Order(i64, Order),
    /// The answer to the order with this number.
    Answer(i64, Answer),
    /// To a learner: send [`Message::Compared`].
    Compare,
    /// To the leader: the newest comparison, and whether the learner may repair itself.
    Compared(Comparison, bool),
    /// To a learner: a quorum has another tree.
    Repair,
    /// To a learner: the next leader, and whether the learner's tree has been found right.
    HandOver(Sid, bool),
    /// To a learner: the client of this session has connected to another server.
    Moved(i64),
    /// To a learner: at this time on its clock the leader had a quorum, and knew its active
    /// sessions. It answers with [`Message::Active`].
    Confirmed(i64),
    /// To the leader: the time on the learner's clock, and the active sessions with their timeouts.
    Active(i64, Vec<(i64, i32)>),
}

impl Message {
    /// The data of its packet: a kind, a flag, a text and numbers.
    pub fn encode(&self) -> Vec<u8> {
        let (kind, flag, text, numbers): (i32, bool, &str, Vec<i64>) = match self {
            Message::File(text, edited) => (0, *edited, text, vec![]),
            Message::Order(number, Order::Status) => (1, false, "", vec![*number]),
            Message::Order(number, Order::Members { text, version }) => {
                (2, false, text, vec![*number, *version])
            }
            Message::Order(number, Order::Leader(sid)) => (3, false, "", vec![*number, *sid]),
            Message::Answer(number, Ok(sids)) => (4, false, "", [&[*number], &sids[..]].concat()),
            Message::Answer(number, Err(why)) => (5, false, why, vec![*number]),
            Message::Compare => (6, false, "", vec![]),
            Message::Compared(it, may) => (7, *may, "", vec![it.zxid.0, it.difference as i64]),
            Message::Repair => (8, false, "", vec![]),
            Message::HandOver(sid, is_right) => (9, *is_right, "", vec![*sid]),
            Message::Moved(session) => (10, false, "", vec![*session]),
            Message::Confirmed(at_ms) => (11, false, "", vec![*at_ms]),
            Message::Active(at_ms, sessions) => {
                let pairs = sessions.iter().flat_map(|(id, ms)| [*id, i64::from(*ms)]);
                (12, false, "", [*at_ms].into_iter().chain(pairs).collect())
            }
        };
        let mut out = Vec::new();
        out.put_int(kind);
        out.put_boolean(flag);
        out.put_string(text);
        numbers.iter().for_each(|number| out.put_long(*number));
        out
    }

    /// Reads it.
    ///
    /// # Errors
    /// The field that is missing or invalid.
    pub fn decode(bytes: &[u8]) -> Result<Message> {
        let mut from = Reader::new(bytes);
        let (kind, flag) = (from.int("Message.kind")?, from.boolean("Message.flag")?);
        let text = from.string("Message.text")?.into_owned();
        let numbers: Vec<i64> = std::iter::from_fn(|| from.long("Message.number").ok()).collect();
        Ok(match (kind, &numbers[..]) {
            (0, _) => Message::File(text, flag),
            (1, &[number]) => Message::Order(number, Order::Status),
            (2, &[number, version]) => Message::Order(number, Order::Members { text, version }),
            (3, &[number, sid]) => Message::Order(number, Order::Leader(sid)),
            (4, [number, sids @ ..]) => Message::Answer(*number, Ok(sids.to_vec())),
            (5, &[number]) => Message::Answer(number, Err(text)),
            (6, _) => Message::Compare,
            (7, &[zxid, by]) => {
                Message::Compared(Comparison { zxid: Zxid(zxid), difference: by as u64 }, flag)
            }
            (8, _) => Message::Repair,
            (9, &[sid]) => Message::HandOver(sid, flag),
            (10, &[session]) => Message::Moved(session),
            (11, &[at_ms]) => Message::Confirmed(at_ms),
            (12, [at_ms, pairs @ ..]) if pairs.len() % 2 == 0 => {
                Message::Active(*at_ms, pairs.chunks(2).map(|it| (it[0], it[1] as i32)).collect())
            }
            _ => return Err(invalid("Message.kind", kind)),
        })
    }
}

fn invalid(field: &'static str, value: i32) -> DecodeError {
    DecodeError::Value { field, value: value.into() }
}
