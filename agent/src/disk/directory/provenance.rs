//! Reads and writes the `provenance` and `members` files, which use the same checksummed text
//! format as `identity`.
//!
//! ```text
//! zk-agent provenance                       zk-agent members
//! format=1                                  format=1
//! floor=0x500000017                         in_force=LINES
//! lineage=BRANCH BRANCH ..                  file=LINES
//! standalone_after=0x0      optional        proposed=LINES      optional
//! repair=fetching           optional        edited=1            optional
//! repaired_ms=1700000000000 optional        without_list=2 3
//! dropped_epoch=6           optional        required=0x500000002  optional
//!                                           template=LINES      optional
//!                                           omits_quorum=1      optional
//!
//! LINES  = the lines of a membership, separated by tabs
//! BRANCH = first zxid:previous zxid:parent epoch:ID, each a 64-bit hex number
//!          (a skipped epoch uses its first zxid as the ID)
//! ```

use std::io::ErrorKind;
use std::path::Path;

use zk_core::EnsembleMembership;
use zk_core::provenance::{Lineage, LineageBranch, Provenance, RepairPhase, StoredMembership};
use zk_core::start::StoredMetadata;
use zk_wire::Zxid;

use super::identity::{MetadataFields, append_checksum, replace_file};
use crate::disk::error::{IoErrorContext, Result};

/// The name of the file that stores the lineage and the commit floor.
pub const PROVENANCE: &str = "provenance";
/// The name of the file that stores the membership.
pub const MEMBERS: &str = "members";

const FORMAT: u32 = 1;
const REMEDY: &str =
    "on an ensemble member, run `zkctl cluster replace`; on a standalone server, remove the file";
const REPAIRS: [(RepairPhase, &str); 3] = [
    (RepairPhase::Waiting, "waiting"),
    (RepairPhase::Fetching, "fetching"),
    (RepairPhase::CatchingUp, "catching_up"),
];

/// A file's name and its contents.
pub type EncodedFile = (&'static str, Vec<u8>);

/// Reads the `provenance` and `members` files in `dir`.
///
/// # Errors
/// Fails if either file is unreadable, damaged or in an unsupported format.
pub fn load(dir: &Path) -> Result<StoredMetadata> {
    let provenance = read(dir, PROVENANCE, decode_provenance)?;
    Ok(StoredMetadata { provenance, membership: read(dir, MEMBERS, decode_membership)? })
}

/// Writes the `provenance` file and blocks until it is durable.
pub fn save(dir: &Path, provenance: &Provenance) -> Result<()> {
    let (name, bytes) = encode_provenance(provenance);
    replace_file(&dir.join(name), &bytes)
}

pub(super) fn read<T>(
    dir: &Path,
    name: &str,
    decode: fn(&MetadataFields<'_>) -> Result<T>,
) -> Result<Option<T>> {
    let path = dir.join(name);
    let bytes = match std::fs::read(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        other => other.context("read", &path)?,
    };
    let text = String::from_utf8_lossy(&bytes);
    let fields = MetadataFields::parse(&path, &text, &format!("zk-agent {name}"), REMEDY)?;
    let format: u32 = fields.number("format", 10)?;
    if format != FORMAT {
        return Err(fields.error(format!(
            "format {format} was written by another version of zk-agent; start that version"
        )));
    }
    decode(&fields).map(Some)
}

pub(super) fn encode(name: &'static str, fields: &[(&str, Option<String>)]) -> EncodedFile {
    let lines =
        fields.iter().filter_map(|(key, value)| Some(format!("{key}={}\n", value.as_ref()?)));
    (
        name,
        append_checksum(format!("zk-agent {name}\nformat={FORMAT}\n{}", String::from_iter(lines))),
    )
}

fn optional<T>(
    fields: &MetadataFields<'_>,
    key: &str,
    parse: impl Fn(&str) -> Option<T>,
) -> Result<Option<T>> {
    let Some(text) = fields.get(key) else { return Ok(None) };
    let value = parse(text).ok_or_else(|| fields.damaged(&format!("{key}={text} is not valid")))?;
    Ok(Some(value))
}

fn parse_hex(text: &str) -> Option<i64> {
    u64::from_str_radix(text.trim_start_matches("0x"), 16).ok().map(|number| number as i64)
}

pub fn encode_provenance(provenance: &Provenance) -> EncodedFile {
    let branches = provenance.lineage.branches().iter().map(
        |LineageBranch { first, after, parent_epoch, id }| {
            format!("{:x}:{:x}:{parent_epoch:x}:{id:x}", first.0, after.0)
        },
    );
    let repair = REPAIRS.iter().find(|(step, _)| Some(*step) == provenance.repair);
    let fields = [
        ("floor", Some(provenance.floor.to_string())),
        ("lineage", Some(Vec::from_iter(branches).join(" "))),
        ("standalone_after", provenance.standalone_after.map(|zxid| zxid.to_string())),
        ("repair", repair.map(|(_, name)| (*name).to_owned())),
        ("repaired_ms", provenance.repaired_ms.map(|ms| ms.to_string())),
        ("dropped_epoch", provenance.dropped_epoch.map(|epoch| epoch.to_string())),
    ];
    encode(PROVENANCE, &fields)
}

fn decode_provenance(fields: &MetadataFields<'_>) -> Result<Provenance> {
    let branch = |text: &str| {
        let numbers: Vec<i64> = text.split(':').map(parse_hex).collect::<Option<_>>()?;
        let [first, after, parent_epoch, id] = numbers[..] else { return None };
        Some(LineageBranch { first: Zxid(first), after: Zxid(after), parent_epoch, id: id as u64 })
    };
    let lineage = |text: &str| {
        Lineage::from_branches(text.split_whitespace().map(branch).collect::<Option<_>>()?)
    };
    let repair = |text: &str| Some(REPAIRS.iter().find(|(_, name)| *name == text)?.0);
    Ok(Provenance {
        lineage: optional(fields, "lineage", lineage)?.unwrap_or_default(),
        dropped_epoch: optional(fields, "dropped_epoch", |text| text.parse().ok())?,
        floor: Zxid(fields.number("floor", 16)?),
        standalone_after: optional(fields, "standalone_after", parse_hex)?.map(Zxid),
        repair: optional(fields, "repair", repair)?,
        repaired_ms: optional(fields, "repaired_ms", |text| text.parse().ok())?,
    })
}

pub fn encode_membership(list: &StoredMembership) -> EncodedFile {
    let lines = |members: &EnsembleMembership| members.text.replace('\n', "\t");
    let without_list = Vec::from_iter(list.legacy_voters.iter().map(i64::to_string));
    let fields = [
        ("in_force", Some(lines(&list.committed))),
        ("file", Some(lines(&list.file))),
        ("proposed", list.proposed.as_ref().map(lines)),
        ("edited", list.edited.then(|| "1".to_owned())),
        ("without_list", Some(without_list.join(" "))),
        ("required", (list.required != Zxid::ZERO).then(|| list.required.to_string())),
        ("template", list.template.as_ref().map(lines)),
        ("omits_quorum", list.omits_quorum.then(|| "1".to_owned())),
    ];
    encode(MEMBERS, &fields)
}

fn decode_membership(fields: &MetadataFields<'_>) -> Result<StoredMembership> {
    let list = |key| {
        optional(fields, key, |text| EnsembleMembership::parse(&text.replace('\t', "\n")).ok())
    };
    let required = |key| list(key)?.ok_or_else(|| fields.missing(key));
    let sids = |text: &str| text.split_whitespace().map(|sid| sid.parse().ok()).collect();
    Ok(StoredMembership {
        committed: required("in_force")?,
        proposed: list("proposed")?,
        file: required("file")?,
        template: list("template")?,
        edited: fields.get("edited").is_some(),
        omits_quorum: fields.get("omits_quorum").is_some(),
        legacy_voters: optional(fields, "without_list", sids)?.unwrap_or_default(),
        required: optional(fields, "required", parse_hex)?.map_or(Zxid::ZERO, Zxid),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_files_keep_their_format_and_damage_is_refused() {
        let list = "server.1=a:1:2:participant;0.0.0.0:3\t\
                    server.2=[0:0:0:0:0:0:0:1]:1:2:observer\tversion=";
        let provenance = "floor=0x500000017\n\
            lineage=400000000:0:ffffffffffffffff:ab 500000000:400000002:4:cd\n\
            standalone_after=0x500000017\nrepair=catching_up\nrepaired_ms=17\ndropped_epoch=6\n";
        let members = format!(
            "in_force={list}5\nfile={list}0\nproposed={list}9\nedited=1\nwithout_list=2 3\n\
             required=0x5\ntemplate={list}0\nomits_quorum=1\n"
        );
        let files = [(PROVENANCE, provenance), (MEMBERS, &members)].map(|(name, text)| {
            (name, append_checksum(format!("zk-agent {name}\nformat=1\n{text}")))
        });
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(load(dir.path()).unwrap(), StoredMetadata::default());
        for (name, bytes) in &files {
            std::fs::write(dir.path().join(name), &bytes[1..]).unwrap();
            let error = load(dir.path()).unwrap_err().to_string();
            assert!(error.contains(name) && error.contains(REMEDY), "{error}");
            std::fs::write(dir.path().join(name), bytes).unwrap();
        }
        let StoredMetadata { provenance, membership } = load(dir.path()).unwrap();
        assert_eq!(
            [encode_provenance(&provenance.unwrap()), encode_membership(&membership.unwrap())],
            files
        );
    }
}
