//! Validates X.500 distinguished names, such as `CN=alice,O=Example`.
//!
//! An `x509` ACL entry is compared with the certificate's subject as a string. An entry that Java's
//! `X500Principal` cannot parse could never match, so it is refused.

/// The attribute types that have a keyword. All others must be given as an OID, as in `1.2.3=x`.
const KEYWORDS: [&str; 21] = [
    "CN",
    "C",
    "L",
    "S",
    "ST",
    "O",
    "OU",
    "T",
    "IP",
    "STREET",
    "DC",
    "DNQUALIFIER",
    "DNQ",
    "SURNAME",
    "GIVENNAME",
    "INITIALS",
    "GENERATION",
    "EMAIL",
    "EMAILADDRESS",
    "UID",
    "SERIALNUMBER",
];
/// Characters that may follow a backslash, besides two hexadecimal digits.
const ESCAPED: &str = ",=\n+<>#;\\\" ";

/// Returns whether `text` is a distinguished name. The empty string is a valid name with no
/// attributes.
pub fn is_valid(text: &str) -> bool {
    text.is_empty() || split(text, &[',', ';']).all(|part| split(part, &['+']).all(is_attribute))
}

/// Splits `text` at separators that are neither quoted nor escaped.
fn split<'a>(text: &'a str, separators: &'a [char]) -> impl Iterator<Item = &'a str> {
    let mut quoted = false;
    let mut escaped = false;
    text.split(move |c| {
        let plain = !std::mem::take(&mut escaped);
        escaped = plain && c == '\\';
        quoted ^= plain && c == '"';
        plain && !quoted && separators.contains(&c)
    })
}

fn is_attribute(text: &str) -> bool {
    let Some((keyword, value)) = text.split_once('=') else { return false };
    is_keyword(keyword.trim()) && is_value(value.trim_start_matches([' ', '\n']))
}

fn is_keyword(keyword: &str) -> bool {
    let upper = keyword.to_ascii_uppercase();
    KEYWORDS.contains(&upper.as_str()) || is_oid(upper.strip_prefix("OID.").unwrap_or(&upper))
}

/// Returns whether `text` is an object identifier, which has at least two numbers and starts with
/// 0, 1 or 2.
fn is_oid(text: &str) -> bool {
    let numbers: Vec<&str> = text.split('.').collect();
    let well_formed = |number: &&str| {
        let digits = number.bytes().all(|byte| byte.is_ascii_digit());
        digits && !number.is_empty()
    };
    let [first, second, ..] = numbers.as_slice() else { return false };
    let first = first.trim_start_matches('0');
    let second = second.trim_start_matches('0');
    let small = second.len() < 2 || (second.len() == 2 && second < "40");
    numbers.iter().all(well_formed) && (first == "2" || (["", "1"].contains(&first) && small))
}

fn is_value(value: &str) -> bool {
    if let Some(hex) = value.strip_prefix('#') {
        return is_der_value(hex);
    }
    let quoted = value.strip_prefix('"');
    let mut chars = quoted.unwrap_or(value).chars();
    while let Some(c) = chars.next() {
        match c {
            '\\' => {
                let Some(next) = chars.next() else { return false };
                let pair = next.is_ascii_hexdigit()
                    && chars.next().is_some_and(|second| second.is_ascii_hexdigit());
                if !pair && !ESCAPED.contains(next) {
                    return false;
                }
            }
            '"' if quoted.is_some() => return chars.all(|c| c == ' ' || c == '\n'),
            '"' | '<' | '>' if quoted.is_none() => return false,
            _ => {}
        }
    }
    quoted.is_none()
}

/// Returns whether `hex` encodes exactly one DER value, consisting of a tag, a length and the
/// contents.
fn is_der_value(hex: &str) -> bool {
    let digit = |byte: u8| (byte as char).to_digit(16);
    let pairs = hex.as_bytes().chunks(2);
    let bytes: Option<Vec<u32>> =
        pairs.map(|pair| Some(digit(pair[0])? << 4 | digit(*pair.get(1)?)?)).collect();
    let Some([_, length, rest @ ..]) = bytes.as_deref() else { return false };
    match *length {
        0..=0x7f => rest.len() == *length as usize,
        0x81..=0x84 => {
            let (count, rest) = rest.split_at(rest.len().min(*length as usize - 0x80));
            count.iter().fold(0u64, |sum, byte| sum << 8 | u64::from(*byte)) == rest.len() as u64
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_told_from_other_texts() {
        for name in [
            "",
            "CN=",
            "cn=a",
            "CN=a, O=b",
            "CN=a;O=b",
            "CN=a+UID=u,O=b",
            "EMAILADDRESS=x,CN=a",
            "1.2.840.113549.1.9.1=#1603612e62,CN=a",
            "OID.2.5.4.3=a",
            "CN=\"a, b\",O=c",
            "O=Example\\, Inc.",
            "CN=a=b",
            "CN=\\41",
            "CN=漢",
        ] {
            assert!(is_valid(name), "{name}");
        }
        for text in [
            "a",
            "X=1",
            "user@example.com",
            "CN=a,,O=b",
            "CN=a,",
            ",",
            " ",
            "=a",
            "CN=a<b",
            "CN=\"a",
            "CN=\"a\"b",
            "CN=a\\",
            "CN=a\\x",
            "CN=#1",
            "CN=#",
            "CN=#0c0241",
            "1=a",
            "3.1=a",
        ] {
            assert!(!is_valid(text), "{text}");
        }
    }
}
