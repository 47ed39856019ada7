//! Re-exports the parser for `zoo.cfg`, which is a Java properties file encoded in ISO-8859-1.
//!
//! The parser records the line number of each entry, but does not interpret the values.

pub use zk_wire::properties::{BadEscape, PropertyEntry, parse_bytes as parse_properties};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_are_latin_1_and_ends_are_trimmed() {
        let entry = PropertyEntry { key: "a".into(), value: "\u{fc}".into(), line: 1 };
        assert_eq!(parse_properties(b"a\\ = \xfc \t"), Ok(vec![entry]));
    }
}
