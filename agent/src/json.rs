//! Builds JSON values and serializes them, either compactly or formatted like the responses of
//! ZooKeeper's AdminServer.

use std::fmt::Write;

/// A JSON value. Objects preserve the order of their fields.
#[derive(Clone, Debug, PartialEq)]
pub enum Json {
    Null,
    Bool(bool),
    Int(i64),
    /// A floating-point number. NaN and infinity are written as `null`.
    Decimal(f64),
    Text(String),
    List(Vec<Json>),
    Object(Vec<(String, Json)>),
}

/// Builds an object from `"name": value` pairs, where each value converts into [`Json`].
macro_rules! object {
    ($($name:literal: $value:expr),* $(,)?) => {
        $crate::json::Json::Object(vec![$(($name.to_owned(), $value.into())),*])
    };
}
pub(crate) use object;

macro_rules! convert {
    ($($from:ty => $to:expr),*) => {
        $(impl From<$from> for Json {
            fn from(value: $from) -> Json {
                $to(value)
            }
        })*
    };
}

convert!(
    bool => Json::Bool,
    i64 => Json::Int,
    f64 => Json::Decimal,
    String => Json::Text,
    &str => |text: &str| Json::Text(text.to_owned()),
    i32 => |number| Json::Int(i64::from(number)),
    u32 => |number| Json::Int(i64::from(number)),
    u64 => |number| Json::Int(number as i64),
    usize => |number| Json::Int(number as i64)
);

impl<T: Into<Json>> From<Option<T>> for Json {
    fn from(value: Option<T>) -> Json {
        value.map_or(Json::Null, Into::into)
    }
}

impl Json {
    /// Builds an array from an iterator.
    pub fn list<T: Into<Json>>(values: impl IntoIterator<Item = T>) -> Json {
        Json::List(values.into_iter().map(Into::into).collect())
    }

    /// Builds an object whose field names are only known at run time.
    pub fn map<K: ToString, T: Into<Json>>(fields: impl IntoIterator<Item = (K, T)>) -> Json {
        Json::Object(
            fields.into_iter().map(|(name, value)| (name.to_string(), value.into())).collect(),
        )
    }

    /// Formats an ID or a zxid as a hex string, because JavaScript numbers cannot represent all
    /// 64-bit integers.
    pub fn hex(number: i64) -> Json {
        Json::Text(format!("{number:#x}"))
    }

    /// Appends the fields of `more` to this object. Has no effect unless both values are objects.
    pub fn and(mut self, more: Json) -> Json {
        if let (Json::Object(fields), Json::Object(more)) = (&mut self, more) {
            fields.extend(more);
        }
        self
    }

    /// Serializes the value without whitespace.
    pub fn compact(&self) -> String {
        let mut out = String::new();
        self.write(&mut out, None);
        out
    }

    /// Serializes the value with the same indentation as Jackson, ZooKeeper's JSON library.
    pub fn pretty(&self) -> String {
        let mut out = String::new();
        self.write(&mut out, Some(0));
        out
    }

    /// Appends the value to `out`. `depth` is the number of enclosing objects, or `None` for
    /// compact output.
    fn write(&self, out: &mut String, depth: Option<usize>) {
        let space = if depth.is_some() { " " } else { "" };
        let new_line = |out: &mut String, depth: Option<usize>| {
            if let Some(depth) = depth {
                out.push('\n');
                out.extend(std::iter::repeat_n("  ", depth));
            }
        };
        match self {
            Json::Bool(flag) => _ = write!(out, "{flag}"),
            Json::Int(number) => _ = write!(out, "{number}"),
            Json::Decimal(number) if number.is_finite() => _ = write!(out, "{number:?}"),
            Json::Null | Json::Decimal(_) => out.push_str("null"),
            Json::Text(text) => put_quoted(out, text),
            Json::List(values) => {
                out.push('[');
                for (index, value) in values.iter().enumerate() {
                    if index > 0 {
                        out.push(',');
                    }
                    out.push_str(space);
                    value.write(out, depth);
                }
                out.extend([space, "]"]);
            }
            Json::Object(fields) if fields.is_empty() => out.extend(["{", space, "}"]),
            Json::Object(fields) => {
                let inner = depth.map(|depth| depth + 1);
                for (index, (name, value)) in fields.iter().enumerate() {
                    out.push(if index > 0 { ',' } else { '{' });
                    new_line(out, inner);
                    put_quoted(out, name);
                    out.extend([space, ":", space]);
                    value.write(out, inner);
                }
                new_line(out, depth);
                out.push('}');
            }
        }
    }
}

/// Returns `text` as a quoted and escaped JSON string.
pub fn quoted(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + 2);
    put_quoted(&mut out, text);
    out
}

fn put_quoted(out: &mut String, text: &str) {
    out.push('"');
    for c in text.chars() {
        match c {
            '"' | '\\' => out.extend(['\\', c]),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            c if c.is_control() => _ = write!(out, "\\u{:04x}", u32::from(c)),
            c => out.push(c),
        }
    }
    out.push('"');
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_come_in_order_and_texts_are_escaped() {
        let list = Json::list([Json::Int(1), Json::Null]);
        let value = object! { "a\"b": "line\nü\u{1}\\", "n": Json::Int(-5), "l": list };
        assert_eq!(value.compact(), r#"{"a\"b":"line\nü\u0001\\","n":-5,"l":[1,null]}"#);
        assert_eq!(Json::Object(Vec::new()).compact(), "{}");
    }

    #[test]
    fn the_layout_is_jacksons() {
        let inner = [object! { "b": 1.0 }, object! {}];
        let value = object! { "a\n": Json::list(inner), "c": Json::List(vec![]), "d": None::<i64> };
        assert_eq!(value.compact(), r#"{"a\n":[{"b":1.0},{}],"c":[],"d":null}"#);
        assert_eq!(
            value.pretty(),
            "{\n  \"a\\n\" : [ {\n    \"b\" : 1.0\n  }, { } ],\n  \"c\" : [ ],\n  \"d\" : null\n}"
        );
    }
}
