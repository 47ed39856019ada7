//! Formats transactions as text or JSON.

use zk_core::txn::{CreateTxn, Txn, TxnBody};
use zk_wire::wording::printable;
use zk_wire::{Acl, Op, Zxid};

use crate::json::{Json, object, quoted};
use crate::sys::date;

/// The display format for znode data, which may be confidential.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataDisplayFormat {
    /// Show only the length.
    Length,
    /// Show the bytes in hexadecimal.
    Hex,
}

/// Formats a transaction as one line of text, without a trailing newline.
pub fn text_line(zxid: Zxid, bytes: &[u8], data: DataDisplayFormat) -> String {
    let txn = match Txn::decode(bytes) {
        Ok(txn) => txn,
        Err(error) => return format!("{zxid} cannot be decoded: {error}"),
    };
    let header = &txn.header;
    let mut line = format!(
        "{} session={:#018x} cxid={:#x} zxid={} {}",
        format_utc(header.time_ms),
        header.session,
        header.cxid,
        zxid,
        op_name(header.op)
    );
    for (key, value) in fields(&txn.body, data) {
        let value = match value {
            // Hex data is always quoted. Other strings are quoted only if they would be ambiguous.
            Json::Text(text) if key != "data" && !text.contains([' ', '"', '=', '\n']) => text,
            value => value.compact(),
        };
        line.push_str(&format!(" {key}={value}"));
    }
    if let Some(digest) = txn.digest {
        line.push_str(&format!(" digest={digest:#x}"));
    }
    if let Some(author) = txn.author() {
        line.push_str(&format!(" by={}", printable(&quoted(author))));
    }
    line
}

/// Formats a transaction as a JSON object, without a trailing newline.
pub fn json_line(zxid: Zxid, bytes: &[u8], data: DataDisplayFormat) -> String {
    let txn = match Txn::decode(bytes) {
        Ok(txn) => txn,
        Err(error) => {
            let json = object! { "zxid": zxid.to_string(), "error": error.to_string() };
            return json.compact();
        }
    };

    let header = object! {
        "zxid": zxid.to_string(),
        "session": format!("{:#018x}", txn.header.session),
        "cxid": txn.header.cxid,
        "time_ms": txn.header.time_ms,
    };
    let mut json = header.and(body_json(txn.header.op, &txn.body, data));
    if let Some(digest) = txn.digest {
        json = json.and(object! { "digest": format!("{digest:#x}") });
    }
    if let Some(author) = txn.author() {
        json = json.and(object! { "by": author });
    }
    json.compact()
}

fn op_name(op: Op) -> &'static str {
    op.name().unwrap_or("unknown")
}

fn body_json(op: Op, body: &TxnBody<'_>, data: DataDisplayFormat) -> Json {
    let json = object! { "type": op_name(op) };
    json.and(Json::map(fields(body, data)))
}

fn fields(body: &TxnBody<'_>, data: DataDisplayFormat) -> Vec<(&'static str, Json)> {
    let path_field = |path: &str| ("path", Json::from(path));
    match body {
        TxnBody::CreateSession(timeout_ms) => vec![("timeout_ms", Json::from(*timeout_ms))],
        TxnBody::CloseSession(None) => vec![],
        TxnBody::CloseSession(Some(paths)) => {
            vec![("paths", Json::list(paths.iter().map(ToString::to_string)))]
        }
        TxnBody::Error(code) => {
            let text = code.name().map_or_else(|| code.0.to_string(), str::to_owned);
            vec![("code", Json::Text(text))]
        }
        TxnBody::Create(create) => create_fields(create, data),
        TxnBody::Delete(path) | TxnBody::Check(path) => vec![path_field(path)],
        TxnBody::SetData(path, bytes, version) => {
            vec![path_field(path), data_field(*bytes, data), ("version", Json::from(*version))]
        }
        TxnBody::SetAcl(path, acl, version) => vec![
            path_field(path),
            ("acl", acl_json(&acl.decode())),
            ("version", Json::from(*version)),
        ],
        TxnBody::Multi(operations) => {
            let txns = operations.iter().map(|(op, body)| body_json(*op, body, data));
            vec![("txns", Json::list(txns))]
        }
    }
}

fn create_fields(create: &CreateTxn<'_>, data: DataDisplayFormat) -> Vec<(&'static str, Json)> {
    let mut fields = vec![
        ("path", Json::Text(create.path.to_string())),
        data_field(create.data, data),
        ("acl", acl_json(&create.acl.decode())),
        ("ephemeral", Json::from(create.ephemeral)),
        ("parent_cversion", Json::from(create.parent_cversion)),
    ];
    if create.op == Op::CREATE_TTL {
        fields.push(("ttl_ms", Json::from(create.ttl_ms)));
    }
    fields
}

fn data_field(bytes: Option<&[u8]>, data: DataDisplayFormat) -> (&'static str, Json) {
    match data {
        DataDisplayFormat::Length => ("data_bytes", Json::from(bytes.map(<[u8]>::len))),
        DataDisplayFormat::Hex => ("data", Json::from(bytes.map(base16ct::lower::encode_string))),
    }
}

/// Converts an ACL to a JSON array with one object per entry.
pub fn acl_json(entries: &[Acl]) -> Json {
    Json::list(entries.iter().map(|entry| {
        object! { "perms": entry.perms, "scheme": entry.id.scheme(), "id": entry.id.id() }
    }))
}

/// Formats a Unix time in the form `2026-11-23T07:38:34.912Z`.
pub fn format_utc(time_ms: i64) -> String {
    date::format(time_ms, "%Y-%m-%dT%H:%M:%S%.3fZ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::testing::unhex;

    fn create() -> Vec<u8> {
        unhex(
            "0100000000000001 00000001 0000000100000002 0000018bcfe56801 00000001
             00000002 2f61 00000001 78 00000001 0000001f 00000005 776f726c64 00000006 616e796f6e65
             01 00000001 00000002 000000019c98d1c4",
        )
    }

    #[test]
    fn a_create_in_words_and_as_json() {
        let zxid = Zxid::new(1, 2);
        assert_eq!(
            text_line(zxid, &create(), DataDisplayFormat::Length),
            "2023-11-14T22:13:20.001Z session=0x0100000000000001 cxid=0x1 zxid=0x100000002 create \
             path=/a data_bytes=1 acl=[{\"perms\":31,\"scheme\":\"world\",\"id\":\"anyone\"}] \
             ephemeral=true parent_cversion=1 digest=0x19c98d1c4"
        );
        assert_eq!(
            json_line(zxid, &create(), DataDisplayFormat::Hex),
            "{\"zxid\":\"0x100000002\",\"session\":\"0x0100000000000001\",\"cxid\":1,\
             \"time_ms\":1700000000001,\"type\":\"create\",\"path\":\"/a\",\"data\":\"78\",\
             \"acl\":[{\"perms\":31,\"scheme\":\"world\",\"id\":\"anyone\"}],\"ephemeral\":true,\
             \"parent_cversion\":1,\"digest\":\"0x19c98d1c4\"}"
        );
        assert!(
            text_line(zxid, &create()[..40], DataDisplayFormat::Length)
                .contains("cannot be decoded")
        );
        assert!(json_line(zxid, &create()[..40], DataDisplayFormat::Length).contains("\"error\""));
    }

    #[test]
    fn dates_are_right_around_leap_days() {
        for (time_ms, expected) in [
            (0, "1970-01-01T00:00:00.000Z"),
            (951_782_399_999, "2000-02-28T23:59:59.999Z"),
            (951_868_799_000, "2000-02-29T23:59:59.000Z"),
            (951_868_800_000, "2000-03-01T00:00:00.000Z"),
            (-1, "1969-12-31T23:59:59.999Z"),
            (1_709_164_800_000, "2024-02-29T00:00:00.000Z"),
        ] {
            assert_eq!(format_utc(time_ms), expected);
        }
        for time_ms in [i64::MAX, i64::MIN] {
            assert_eq!(format_utc(time_ms), format!("{time_ms} ms"));
        }
    }
}
