//! Translates Java regular expressions for regex-lite. They are used in the rules that derive IDs
//! from principals and certificate names.
//!
//! Matching time is bounded by the pattern size times the text length. Syntax that regex-lite lacks
//! or interprets differently is rejected, so a pattern always gives the same result as in Java.
//! `docs/reference/tls-and-authentication.md` describes the supported syntax, and
//! `tests/tests/interop/rules` compares the two implementations.

use regex_lite::{Captures, Regex, RegexBuilder};

/// The maximum size of a compiled pattern, after counted repetitions have been expanded.
const COMPILED_BYTES_MAX: usize = 256 << 10;
/// The maximum nesting depth of groups, which bounds the parser's stack usage.
const DEPTH_MAX: usize = 16;
/// The `\p{…}` classes that regex-lite supports. It spells their names in lowercase.
const POSIX_CLASSES: [&str; 13] = [
    "Lower", "Upper", "ASCII", "Alpha", "Digit", "Alnum", "Punct", "Graph", "Print", "Blank",
    "Cntrl", "XDigit", "Space",
];

/// A pattern is invalid, or uses syntax that cannot be translated faithfully.
#[derive(Debug, thiserror::Error)]
enum SyntaxError {
    /// This closing delimiter is missing.
    #[error("a closing {0} is missing")]
    Unclosed(char),
    #[error("the pattern has an unmatched closing parenthesis")]
    UnopenedGroup,
    #[error("the pattern has more than {DEPTH_MAX} nested groups")]
    TooDeep,
    #[error("a possessive quantifier is not supported; remove the trailing +")]
    PossessiveQuantifier,
    #[error(
        "repeating an expression that can be empty is not supported in this form; make it match at \
         least one character"
    )]
    EmptyRepetition,
    /// A special group with this prefix, such as `?=`.
    #[error("({0} is not supported; use only (?:…), (?<name>…), (?i), (?-i) and (?s)")]
    UnsupportedGroup(String),
    #[error("two groups have the same name")]
    DuplicateGroupName,
    #[error("invalid repetition count after `{{`; write \\{{ to match it literally")]
    InvalidCount,
    #[error("{0} has nothing to repeat; write \\{0} to match it literally")]
    NothingToRepeat(char),
    #[error("`[` and `&&` inside a character class are not supported; list the characters instead")]
    NestedClass,
    #[error("a range ends with a character class; write \\- to match a hyphen")]
    ClassInRange,
    #[error("the pattern ends with a backslash")]
    TrailingBackslash,
    #[error("\\p is supported only with a POSIX class, such as Alpha")]
    UnsupportedProperty,
    #[error("\\{0} is not supported")]
    UnsupportedEscape(char),
    #[error("\\x or \\u is not followed by a valid hexadecimal code point")]
    InvalidCodePoint,
}

/// A compiled Java regular expression.
#[derive(Clone, Debug)]
pub struct JavaRegex {
    anywhere: Regex,
    whole: Regex,
    groups: CaptureGroups,
}

#[derive(Clone, Debug, Default)]
struct CaptureGroups {
    /// The group names, starting with group 1. An unnamed group has an empty string.
    names: Vec<String>,
    /// The numbers of the groups that are nested in a repeated group. Java may report text that
    /// they captured in an iteration that was later backtracked.
    nested: Vec<usize>,
}

/// Returns whether the text is free of line terminators.
///
/// Patterns must only be applied to such text, because `.` and `$` treat line terminators
/// differently in Java and regex-lite.
pub fn is_one_line(text: &str) -> bool {
    !text.contains(['\n', '\r', '\u{85}', '\u{2028}', '\u{2029}'])
}

impl JavaRegex {
    /// Compiles a pattern. The error describes the invalid or unsupported syntax.
    pub fn parse(text: &str) -> Result<JavaRegex, String> {
        let plain = expand_quotes(text);
        let mut reader = PatternTranslator {
            rest: &plain,
            groups: CaptureGroups::default(),
            ignores_case: false,
        };
        let translated = reader.alternatives(0).map_err(|error| error.to_string())?.text;
        if !reader.rest.is_empty() {
            return Err(SyntaxError::UnopenedGroup.to_string());
        }

        let build = |text: &str| {
            let built = RegexBuilder::new(text).size_limit(COMPILED_BYTES_MAX).build();
            built.map_err(|error| error.to_string())
        };
        let anywhere = build(&translated)?;
        let whole = build(&format!("^(?:{translated})$"))?;
        Ok(JavaRegex { anywhere, whole, groups: reader.groups })
    }

    /// Returns the number of capture groups.
    pub fn groups(&self) -> usize {
        self.groups.names.len()
    }

    /// Returns the number of the group that was declared as `(?<name>…)`.
    pub(crate) fn group_named(&self, name: &str) -> Option<usize> {
        if name.is_empty() {
            return None;
        }
        let index = self.groups.names.iter().position(|group| group == name)?;
        Some(index + 1)
    }

    /// Fails if the group could capture different text than it would in Java.
    pub(crate) fn check_group(&self, number: usize) -> Result<(), String> {
        if self.groups.nested.contains(&number) {
            return Err(format!(
                "group {number} cannot be referenced because it is inside a repeated group"
            ));
        }
        Ok(())
    }

    /// Returns whether the pattern matches the entire text.
    pub(crate) fn matches(&self, text: &str) -> bool {
        self.whole.is_match(text)
    }

    /// Returns the first match that starts at or after the byte offset `from`.
    pub(crate) fn find<'a>(&self, text: &'a str, from: usize) -> Option<Captures<'a>> {
        self.anywhere.captures_at(text, from)
    }
}

/// Returns an escape sequence that matches the character literally in both Java and regex-lite.
fn literal(char: char) -> String {
    format!("\\x{{{:x}}}", u32::from(char))
}

/// Replaces each `\Q…\E` section with escaped characters. An unterminated `\Q` quotes the rest of
/// the pattern.
fn expand_quotes(mut rest: &str) -> String {
    let mut plain = String::new();
    while let Some((before, after)) = rest.split_once('\\') {
        plain += before;
        if let Some(after) = after.strip_prefix('Q') {
            let (quoted, after) = after.split_once("\\E").unwrap_or((after, ""));
            plain.extend(quoted.chars().map(literal));
            rest = after;
        } else {
            let mut chars = after.chars();
            plain.push('\\');
            plain.extend(chars.next());
            rest = chars.as_str();
        }
    }
    plain + rest
}

/// The conditions under which a subexpression matches the empty string.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum EmptyMatch {
    Never,
    /// The empty match depends on the position, or is tried before a longer match.
    Sometimes,
    /// The empty match is always possible, but is tried only after all longer matches.
    Last,
}

/// A subexpression in regex-lite syntax.
struct TranslatedExpr {
    text: String,
    empty: EmptyMatch,
}

/// A single character or escape sequence in a pattern.
enum CharClassMember {
    Char(char),
    /// A character class, in the syntax that regex-lite expects inside `[…]`.
    Class(String),
}

struct PatternTranslator<'a> {
    rest: &'a str,
    groups: CaptureGroups,
    /// Whether `(?i)` is active. Case folding is done during translation, because regex-lite's own
    /// flag misses letters in some ranges.
    ignores_case: bool,
}

impl<'a> PatternTranslator<'a> {
    fn take(&mut self) -> Option<char> {
        let mut chars = self.rest.chars();
        let first = chars.next()?;
        self.rest = chars.as_str();
        Some(first)
    }

    /// Consumes `prefix` if it comes next.
    fn skip(&mut self, prefix: &str) -> bool {
        let Some(rest) = self.rest.strip_prefix(prefix) else { return false };
        self.rest = rest;
        true
    }

    /// Returns the text before `end`, and consumes both.
    fn until(&mut self, end: char) -> Result<&'a str, SyntaxError> {
        let (before, rest) = self.rest.split_once(end).ok_or(SyntaxError::Unclosed(end))?;
        self.rest = rest;
        Ok(before)
    }

    /// Translates an alternation, stopping at the end of the pattern or before a `)`.
    fn alternatives(&mut self, depth: usize) -> Result<TranslatedExpr, SyntaxError> {
        if depth > DEPTH_MAX {
            return Err(SyntaxError::TooDeep);
        }
        let mut combined = self.sequence(depth)?;
        while self.skip("|") {
            let next = self.sequence(depth)?;
            combined.text.extend(["|", &next.text]);
            combined.empty = if combined.empty == EmptyMatch::Never {
                next.empty
            } else {
                EmptyMatch::Sometimes
            };
        }
        Ok(combined)
    }

    fn sequence(&mut self, depth: usize) -> Result<TranslatedExpr, SyntaxError> {
        let mut combined = TranslatedExpr { text: String::new(), empty: EmptyMatch::Last };
        while !self.rest.is_empty() && !self.rest.starts_with(['|', ')']) {
            if let Some(flag) = ["(?i)", "(?-i)", "(?s)"].into_iter().find(|flag| self.skip(flag)) {
                self.set_flag(flag);
                continue;
            }
            let next = self.repeated(depth)?;
            combined.text += &next.text;
            combined.empty = combined.empty.min(next.empty);
        }
        Ok(combined)
    }

    /// Translates a character, class, anchor or group, together with its quantifier.
    fn repeated(&mut self, depth: usize) -> Result<TranslatedExpr, SyntaxError> {
        let outer_ignores_case = self.ignores_case;
        let opening = self.group_opening()?;
        let groups_before = self.groups.names.len();
        let inner = if opening.is_empty() { self.atom()? } else { self.alternatives(depth + 1)? };
        if !opening.is_empty() && !self.skip(")") {
            return Err(SyntaxError::Unclosed(')'));
        }
        self.ignores_case = outer_ignores_case;
        let opening = if opening.is_empty() { "(?:" } else { opening };
        let text = format!("{opening}{})", inner.text);

        let Some((min, max)) = self.quantifier()? else {
            return Ok(TranslatedExpr { text, ..inner });
        };
        let lazy = if self.skip("?") { "?" } else { "" };
        if self.rest.starts_with('+') {
            return Err(SyntaxError::PossessiveQuantifier);
        }
        let count = match max {
            Some(max) => format!("{{{min},{max}}}{lazy}"),
            None => format!("{{{min},}}{lazy}"),
        };
        let empty = match inner.empty {
            EmptyMatch::Never if min > 0 => EmptyMatch::Never,
            EmptyMatch::Never | EmptyMatch::Last if lazy.is_empty() => EmptyMatch::Last,
            _ => EmptyMatch::Sometimes,
        };
        if (min, max) == (0, Some(1)) {
            return Ok(TranslatedExpr { text: text + &count, empty });
        }

        let nested = groups_before + 1..=self.groups.names.len();
        self.groups.nested.extend(nested.clone());
        if inner.empty == EmptyMatch::Never {
            return Ok(TranslatedExpr { text: text + &count, empty });
        }
        if empty != EmptyMatch::Last || max.is_some() || min > 1 || !nested.is_empty() {
            return Err(SyntaxError::EmptyRepetition);
        }
        // Java ends such a repetition with an empty iteration, so the group captures an empty
        // string.
        Ok(TranslatedExpr { text: format!("(?:{})*{opening})", inner.text), empty })
    }

    /// Applies an inline flag. The `s` flag is ignored, because it only affects line terminators.
    fn set_flag(&mut self, flag: &str) {
        if flag.contains('i') {
            self.ignores_case = !flag.contains('-');
        }
    }

    /// Formats a range for use inside `[…]`. As in Java, only ASCII letters are case-folded.
    fn range(&self, first: char, last: char) -> String {
        let mut text = format!("{}-{}", literal(first), literal(last));
        if self.ignores_case {
            for letter in (first..=last.min('z')).filter(char::is_ascii_alphabetic) {
                text.push(letter.to_ascii_lowercase());
                text.push(letter.to_ascii_uppercase());
            }
        }
        text
    }

    /// Translates the opening of a group. Returns an empty string if no group starts here.
    fn group_opening(&mut self) -> Result<&'static str, SyntaxError> {
        if let Some(prefix) = ["(?:", "(?i:", "(?-i:"].into_iter().find(|prefix| self.skip(prefix))
        {
            self.set_flag(prefix);
            return Ok("(?:");
        }
        if !self.skip("(") {
            return Ok("");
        }

        let mut name = "";
        if self.rest.starts_with('?') {
            let after = self.rest.strip_prefix("?<").unwrap_or_default();
            if !after.starts_with(|char: char| char.is_ascii_alphabetic()) {
                // Show the third character of a lookbehind, which starts like a named group.
                let length = if after.is_empty() { 2 } else { 3 };
                return Err(SyntaxError::UnsupportedGroup(
                    self.rest.chars().take(length).collect(),
                ));
            }
            name = &self.until('>')?[2..];
            if self.groups.names.iter().any(|known| known == name) {
                return Err(SyntaxError::DuplicateGroupName);
            }
        }
        self.groups.names.push(name.to_string());
        Ok("(")
    }

    /// Parses a quantifier, if one follows, and returns its minimum and maximum counts.
    fn quantifier(&mut self) -> Result<Option<(u32, Option<u32>)>, SyntaxError> {
        let quantifiers = [("*", (0, None)), ("+", (1, None)), ("?", (0, Some(1)))];
        if !self.skip("{") {
            let quantifier = quantifiers.into_iter().find(|(symbol, _)| self.skip(symbol));
            return Ok(quantifier.map(|(_, bounds)| bounds));
        }

        let text = self.until('}')?;
        if text.contains('+') {
            return Err(SyntaxError::InvalidCount);
        }
        let parse = |digits: &str| digits.parse::<u32>().map_err(|_| SyntaxError::InvalidCount);
        let (min, max) = text.split_once(',').unwrap_or((text, text));
        let max = if max.is_empty() { None } else { Some(parse(max)?) };
        Ok(Some((parse(min)?, max)))
    }

    fn atom(&mut self) -> Result<TranslatedExpr, SyntaxError> {
        let anchors = [("^", "^"), ("\\A", "^"), ("$", "$"), ("\\z", "$"), ("\\Z", "$")];
        if let Some((_, anchor)) = anchors.into_iter().find(|(java, _)| self.skip(java)) {
            return Ok(TranslatedExpr { text: anchor.to_string(), empty: EmptyMatch::Sometimes });
        }
        if let Some(symbol @ ('*' | '+' | '?' | '{')) = self.rest.chars().next() {
            return Err(SyntaxError::NothingToRepeat(symbol));
        }

        let text = if self.skip(".") {
            ".".to_string()
        } else if self.skip("[") {
            self.character_class()?
        } else {
            match self.member()? {
                CharClassMember::Char(char) => format!("[{}]", self.range(char, char)),
                CharClassMember::Class(class) => format!("[{class}]"),
            }
        };
        Ok(TranslatedExpr { text, empty: EmptyMatch::Never })
    }

    /// Translates a character class whose `[` has been consumed. A leading `]` is a literal.
    fn character_class(&mut self) -> Result<String, SyntaxError> {
        let mut text = if self.skip("^") { "[^" } else { "[" }.to_string();
        loop {
            if self.rest.starts_with('[') || self.rest.starts_with("&&") {
                return Err(SyntaxError::NestedClass);
            }
            match self.member()? {
                CharClassMember::Class(class) => text += &class,
                CharClassMember::Char(first) => {
                    let is_range = !self.rest.starts_with("-]")
                        && !self.rest.starts_with("-[")
                        && self.skip("-");
                    let last = if is_range { self.member()? } else { CharClassMember::Char(first) };
                    let CharClassMember::Char(last) = last else {
                        return Err(SyntaxError::ClassInRange);
                    };
                    text += &self.range(first, last);
                }
            }
            if self.skip("]") {
                return Ok(text + "]");
            }
        }
    }

    fn member(&mut self) -> Result<CharClassMember, SyntaxError> {
        if !self.skip("\\") {
            return self.take().map(CharClassMember::Char).ok_or(SyntaxError::Unclosed(']'));
        }

        let char = match self.take().ok_or(SyntaxError::TrailingBackslash)? {
            class @ ('d' | 'D' | 'w' | 'W' | 's' | 'S') => {
                return Ok(CharClassMember::Class(format!("\\{class}")));
            }
            'p' if self.skip("{") => {
                let name = self.until('}')?;
                if !POSIX_CLASSES.contains(&name) {
                    return Err(SyntaxError::UnsupportedProperty);
                }
                let is_folded = self.ignores_case && matches!(name, "Lower" | "Upper");
                let name = if is_folded { "Alpha" } else { name };
                return Ok(CharClassMember::Class(format!("[:{}:]", name.to_lowercase())));
            }
            'x' if self.skip("{") => parse_code_point(self.until('}')?)?,
            'x' => self.fixed_width_code_point(2)?,
            'u' => self.fixed_width_code_point(4)?,
            't' => '\t',
            'n' => '\n',
            'r' => '\r',
            'f' => '\x0c',
            'a' => '\x07',
            'e' => '\x1b',
            char if char.is_ascii_alphanumeric() => {
                return Err(SyntaxError::UnsupportedEscape(char));
            }
            char => char,
        };
        Ok(CharClassMember::Char(char))
    }

    fn fixed_width_code_point(&mut self, digits: usize) -> Result<char, SyntaxError> {
        let (code, rest) = self.rest.split_at_checked(digits).unwrap_or_default();
        self.rest = rest;
        parse_code_point(code)
    }
}

/// Converts a hexadecimal code point to a character.
fn parse_code_point(code: &str) -> Result<char, SyntaxError> {
    if code.starts_with('+') {
        return Err(SyntaxError::InvalidCodePoint);
    }
    u32::from_str_radix(code, 16).ok().and_then(char::from_u32).ok_or(SyntaxError::InvalidCodePoint)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the entire match and its groups, separated by `|`. An unmatched group is `null`, as
    /// in Java.
    fn captured_groups(pattern: &str, text: &str) -> String {
        let Some(captures) = JavaRegex::parse(pattern).unwrap().find(text, 0) else {
            return "none".to_string();
        };
        let groups = captures.iter().map(|group| group.map_or("null", |group| group.as_str()));
        groups.collect::<Vec<_>>().join("|")
    }

    #[test]
    fn matches_and_groups_are_those_of_java() {
        for (pattern, text, expected) in [
            ("a|ab", "ab", "a"),
            ("(a|ab)(c|bcd)(d*)", "abcd", "abcd|a|bcd|"),
            ("(a|b)*c", "xabac", "abac|a"),
            ("^b", "ab", "none"),
            ("b$", "abb", "b"),
            ("[^/@]+@", "x/bob@R", "bob@"),
            ("[a-c.-]+", "x.b-c", ".b-c"),
            ("\\d+\\.\\w*", "a12.b_3 ", "12.b_3"),
            ("(x)?y", "y", "y|null"),
            ("(x)?y", "xy", "xy|x"),
            ("[\\d\\-x]+", "-1x9", "-1x9"),
            ("()", "ab", "|"),
            ("(a|)b", "cb", "b|"),
            ("a||b", "b", ""),
            ("[)(|*]+", "a(*|)", "(*|)"),
            ("(.*)@(.*)\\.COM", "a@b.C.COM", "a@b.C.COM|a|b.C"),
            ("(a)|(b)", "b", "b|null|b"),
            ("((a)|b)*", "ab", "ab|b|a"),
            ("é+", "caféé", "éé"),
            ("}", "a}", "}"),
            ("]", "a]", "]"),
            ("a-b", "a-b", "a-b"),
            ("[a-]", "-", "-"),
            ("(a|b|c)d", "bcd", "cd|c"),
            ("\\s", "a\tb", "\t"),
            (r"@\QA.B\E$", "@AxB@A.B", "@A.B"),
            (r"\\Q\Q(a", r"\Q(a", r"\Q(a"),
            ("zk[0-9]{2}", "zk1zk012", "zk01"),
            (".*?-", "a-b-c", "a-"),
            ("(?i)[a-c]+", "xaB", "aB"),
            ("(?i)[Y-b]+", "xyA", "yA"),
            ("(?i)ADMIN", "admin", "admin"),
            ("([a-z]*)+-", "web-1", "web-|"),
            (r"\<[]~~]+\p{Upper}\x41\u0042", "<]~CAB", "<]~CAB"),
        ] {
            assert_eq!(captured_groups(pattern, text), expected, "{pattern} in {text}");
        }
    }

    #[test]
    fn a_whole_match_tries_every_way() {
        let matches = |pattern, text| JavaRegex::parse(pattern).unwrap().matches(text);
        assert!(matches("a|ab", "ab"));
        assert!(matches("", ""));
        assert!(!matches("a|ab", "abc"));
        assert!(!matches("b", "ab"));
    }

    #[test]
    fn other_syntax_is_refused_by_name() {
        for (pattern, reason) in [
            ("a{x}", "invalid repetition count"),
            ("a++", "possessive"),
            ("*a", "* has nothing to repeat"),
            ("a{2}{3}", "{ has nothing to repeat"),
            ("(?=a)", "(?= is not supported"),
            ("(?<=a)b", "(?<= is not supported"),
            ("(|a)*", "can be empty"),
            ("(a", "a closing ) is missing"),
            ("a)b", "unmatched closing parenthesis"),
            ("[]", "a closing ] is missing"),
            ("[a[b]]", "`[` and `&&` inside a character class"),
            ("[a&&b]", "`[` and `&&` inside a character class"),
            ("[b-a]", "range"),
            ("\\bx", "\\b is not supported"),
            ("\\p{L}", "POSIX"),
            ("(a)\\1", "\\1 is not supported"),
            ("a\\", "the pattern ends with a backslash"),
            ("(a{1000}){1000}", "size limit"),
            (&"(".repeat(100_000), "nested groups"),
        ] {
            let refusal = JavaRegex::parse(pattern).unwrap_err();
            assert!(refusal.contains(reason), "{pattern}: {refusal}");
        }
    }

    /// Goal: patterns that take exponential time in a backtracking engine finish quickly. Method:
    /// use an input on which backtracking would try 2^200 paths.
    #[test]
    fn work_is_bounded_by_pattern_and_text() {
        let text = "a".repeat(200);
        for pattern in ["(a*)*b", "(a|a)*b", "(a+)+b", "(?:(?:a*)*)*$b"] {
            assert!(JavaRegex::parse(pattern).unwrap().find(&text, 0).is_none());
        }
    }
}
