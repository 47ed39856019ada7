//! Small regular expressions, for the rules that derive ids from principals and from names in
//! certificates.
//!
//! A subset of Java's syntax, with the same meaning: literals, `.`, `*`, `+`, `?`, `[…]`, `(…)`,
//! `|`, `^`, `$`, `\d`, `\w`, `\s`, and a backslash before punctuation. Anything else is refused
//! when the pattern is read. A search visits each pair of an instruction and a position in the text
//! at most once, so its work is bounded by their product, whatever the pattern is.

use std::ops::{Range, RangeInclusive};

/// Longer patterns are refused.
const PATTERN_CHARS_MAX: usize = 256;
/// Deepest nesting of groups; each level uses the parser's stack.
const DEPTH_MAX: usize = 16;

const DIGIT: &[RangeInclusive<char>] = &['0'..='9'];
const WORD: &[RangeInclusive<char>] = &['0'..='9', 'A'..='Z', '_'..='_', 'a'..='z'];
const SPACE: &[RangeInclusive<char>] = &['\t'..='\r', ' '..=' '];
/// What the dot does not match.
const LINE_ENDS: &[RangeInclusive<char>] =
    &['\n'..='\n', '\r'..='\r', '\u{85}'..='\u{85}', '\u{2028}'..='\u{2029}'];

type Ranges = Vec<RangeInclusive<char>>;

/// One step of a search. Targets are relative to the instruction, so that pieces can be put
/// together.
#[derive(Clone, Debug)]
enum Instruction {
    /// A character in one of the ranges, or in none of them.
    Char {
        ranges: Ranges,
        negated: bool,
    },
    Start,
    End,
    /// Stores the position in this slot: two for the whole match, then two for each group.
    Save(usize),
    /// Continues at the first target, and at the second if that fails.
    Split(isize, isize),
    Jump(isize),
    Match,
}

/// A pattern, ready for searches.
#[derive(Clone, Debug)]
pub struct Pattern {
    program: Vec<Instruction>,
    groups: usize,
}

/// A match: where the whole and each group begin and end.
pub struct Found {
    slots: Vec<Option<usize>>,
}

impl Found {
    /// The range of a group, or `None` if it took no part in the match; 0 is the whole match.
    pub fn group(&self, number: usize) -> Option<Range<usize>> {
        Some(self.slots[2 * number]?..self.slots[2 * number + 1]?)
    }
}

impl Pattern {
    /// The error names what is refused.
    pub fn parse(text: &str) -> Result<Pattern, String> {
        let chars: Vec<char> = text.chars().collect();
        if chars.len() > PATTERN_CHARS_MAX {
            return Err(format!("it is longer than {PATTERN_CHARS_MAX} characters"));
        }
        let mut parser = Parser { rest: &chars, groups: 0 };
        let mut program = vec![Instruction::Save(0)];
        program.extend(parser.alternatives(0)?);
        if !parser.rest.is_empty() {
            return Err("a ) has no (".to_string());
        }
        program.extend([Instruction::Save(1), Instruction::Match]);
        Ok(Pattern { program, groups: parser.groups })
    }

    /// How many groups the pattern has.
    pub fn groups(&self) -> usize {
        self.groups
    }

    /// True if the pattern matches the whole text.
    pub fn matches(&self, text: &[char]) -> bool {
        self.search(text, 0..=0, true).is_some()
    }

    /// The first match that begins at `from` or later.
    pub fn find(&self, text: &[char], from: usize) -> Option<Found> {
        self.search(text, from..=text.len(), false)
    }

    fn search(&self, text: &[char], starts: RangeInclusive<usize>, whole: bool) -> Option<Found> {
        let seen = vec![false; self.program.len() * (text.len() + 1)];
        let slots = vec![None; 2 * (self.groups + 1)];
        let mut search = Search { program: &self.program, text, whole, seen, slots };
        for start in starts {
            if search.begin(start) {
                return Some(Found { slots: search.slots });
            }
        }
        None
    }
}

struct Search<'a> {
    program: &'a [Instruction],
    text: &'a [char],
    /// The match must reach the end of the text.
    whole: bool,
    /// For each instruction and position: whether it was tried and has failed. It would fail again,
    /// because the result does not depend on the path that led there.
    seen: Vec<bool>,
    slots: Vec<Option<usize>>,
}

/// A backtracking step.
enum Job {
    Try { instruction: usize, at: usize },
    Restore { slot: usize, old: Option<usize> },
}

impl Search<'_> {
    fn begin(&mut self, start: usize) -> bool {
        let mut jobs = vec![Job::Try { instruction: 0, at: start }];
        while let Some(job) = jobs.pop() {
            match job {
                Job::Restore { slot, old } => self.slots[slot] = old,
                Job::Try { instruction, at } => {
                    if self.follow(&mut jobs, instruction, at) {
                        return true;
                    }
                }
            }
        }
        false
    }

    /// Follows one path until it fails or matches.
    fn follow(&mut self, jobs: &mut Vec<Job>, mut instruction: usize, mut at: usize) -> bool {
        loop {
            let place = instruction * (self.text.len() + 1) + at;
            if std::mem::replace(&mut self.seen[place], true) {
                return false;
            }
            let target = |offset| instruction.checked_add_signed(offset).expect("in the program");
            match &self.program[instruction] {
                Instruction::Char { ranges, negated } => {
                    let Some(char) = self.text.get(at) else { return false };
                    if ranges.iter().any(|range| range.contains(char)) == *negated {
                        return false;
                    }
                    at += 1;
                }
                Instruction::Start if at != 0 => return false,
                Instruction::End if at != self.text.len() => return false,
                Instruction::Start | Instruction::End => {}
                Instruction::Save(slot) => {
                    let old = self.slots[*slot].replace(at);
                    jobs.push(Job::Restore { slot: *slot, old });
                }
                Instruction::Split(first, second) => {
                    jobs.push(Job::Try { instruction: target(*second), at });
                    instruction = target(*first);
                    continue;
                }
                Instruction::Jump(offset) => {
                    instruction = target(*offset);
                    continue;
                }
                Instruction::Match => return !self.whole || at == self.text.len(),
            }
            instruction += 1;
        }
    }
}

struct Parser<'a> {
    rest: &'a [char],
    groups: usize,
}

impl Parser<'_> {
    fn take(&mut self) -> Option<char> {
        let (first, rest) = self.rest.split_first()?;
        self.rest = rest;
        Some(*first)
    }

    /// Reads up to the end, or to a `)` that it does not consume.
    fn alternatives(&mut self, depth: usize) -> Result<Vec<Instruction>, String> {
        if depth > DEPTH_MAX {
            return Err(format!("it has more than {DEPTH_MAX} nested groups"));
        }
        let mut choices = vec![self.sequence(depth)?];
        while self.rest.first() == Some(&'|') {
            self.take();
            choices.push(self.sequence(depth)?);
        }
        // From the last to the first, so that each alternative is preferred to all later ones.
        let mut program = choices.pop().expect("there is a first one");
        for choice in choices.into_iter().rev() {
            let (first, second) = (offset(&choice), offset(&program));
            let mut joined = vec![Instruction::Split(1, first + 2)];
            joined.extend(choice);
            joined.push(Instruction::Jump(second + 1));
            joined.extend(program);
            program = joined;
        }
        Ok(program)
    }

    fn sequence(&mut self, depth: usize) -> Result<Vec<Instruction>, String> {
        let mut program = Vec::new();
        while !matches!(self.rest, [] | ['|' | ')', ..]) {
            let mut piece = self.piece(depth)?;
            let length = offset(&piece);
            match self.rest.first() {
                Some('*') => {
                    piece.insert(0, Instruction::Split(1, length + 2));
                    piece.push(Instruction::Jump(-length - 1));
                }
                Some('+') => piece.push(Instruction::Split(-length, 1)),
                Some('?') => piece.insert(0, Instruction::Split(1, length + 1)),
                _ => {
                    program.extend(piece);
                    continue;
                }
            }
            self.take();
            if let Some(second @ ('*' | '+' | '?')) = self.rest.first() {
                return Err(format!("{second} after a repetition is not supported"));
            }
            program.extend(piece);
        }
        Ok(program)
    }

    fn piece(&mut self, depth: usize) -> Result<Vec<Instruction>, String> {
        let ranges = match self.take().expect("looked at by the caller") {
            '(' => return self.group(depth),
            '^' => return Ok(vec![Instruction::Start]),
            '$' => return Ok(vec![Instruction::End]),
            '.' => {
                return Ok(vec![Instruction::Char { ranges: LINE_ENDS.to_vec(), negated: true }]);
            }
            '[' => return self.set(),
            '\\' => self.escaped()?,
            char @ ('*' | '+' | '?') => return Err(format!("{char} has nothing to repeat")),
            '{' => return Err("{ is not supported; write \\{ for the character".to_string()),
            char => vec![char..=char],
        };
        Ok(vec![Instruction::Char { ranges, negated: false }])
    }

    fn group(&mut self, depth: usize) -> Result<Vec<Instruction>, String> {
        if self.rest.first() == Some(&'?') {
            return Err("(? is not supported".to_string());
        }
        self.groups += 1;
        let slot = 2 * self.groups;
        let mut program = vec![Instruction::Save(slot)];
        program.extend(self.alternatives(depth + 1)?);
        program.push(Instruction::Save(slot + 1));
        self.take().ok_or("a ( has no )")?;
        Ok(program)
    }

    /// The character class between `[` and `]`.
    fn set(&mut self) -> Result<Vec<Instruction>, String> {
        let negated = self.rest.first() == Some(&'^');
        if negated {
            self.take();
        }
        let mut ranges = Vec::new();
        loop {
            let first = match self.take().ok_or("a [ has no ]")? {
                ']' if ranges.is_empty() => return Err("[] is not supported".to_string()),
                ']' => return Ok(vec![Instruction::Char { ranges, negated }]),
                '[' => return Err("[ in […] is not supported; write \\[".to_string()),
                '&' if self.rest.first() == Some(&'&') => {
                    return Err("&& in […] is not supported".to_string());
                }
                '\\' => match &self.escaped()?[..] {
                    [one] if one.start() == one.end() => *one.start(),
                    class => {
                        ranges.extend_from_slice(class);
                        continue;
                    }
                },
                char => char,
            };
            let last = match *self.rest {
                ['-', last, ..] if last != ']' => {
                    if matches!(last, '[' | '\\') || last < first {
                        return Err(format!("the range {first}-{last} is not supported"));
                    }
                    self.take();
                    self.take();
                    last
                }
                _ => first,
            };
            ranges.push(first..=last);
        }
    }

    /// The characters that a backslash escape matches.
    fn escaped(&mut self) -> Result<Ranges, String> {
        match self.take().ok_or("it ends with a backslash")? {
            'd' => Ok(DIGIT.to_vec()),
            'w' => Ok(WORD.to_vec()),
            's' => Ok(SPACE.to_vec()),
            char if char.is_ascii_alphanumeric() => Err(format!("\\{char} is not supported")),
            char => Ok(vec![char..=char]),
        }
    }
}

/// The length of a piece as a distance. A pattern is short.
fn offset(piece: &[Instruction]) -> isize {
    piece.len().try_into().expect("a pattern is short")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The ranges of the whole match and its groups, as Java gives them.
    fn found(pattern: &str, text: &str) -> String {
        let text: Vec<char> = text.chars().collect();
        let pattern = Pattern::parse(pattern).unwrap();
        let Some(found) = pattern.find(&text, 0) else { return "none".to_string() };
        let groups = (0..=pattern.groups()).map(|group| match found.group(group) {
            Some(range) => text[range].iter().collect(),
            None => "null".to_string(),
        });
        groups.collect::<Vec<String>>().join("|")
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
            ("a.c", "a\nc abc", "abc"),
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
        ] {
            assert_eq!(found(pattern, text), expected, "{pattern} in {text}");
        }
    }

    #[test]
    fn a_whole_match_tries_every_way() {
        let matches = |pattern, text: &str| {
            Pattern::parse(pattern).unwrap().matches(&text.chars().collect::<Vec<char>>())
        };
        assert!(matches("a|ab", "ab"));
        assert!(matches("", ""));
        assert!(!matches("a|ab", "abc"));
        assert!(!matches("b", "ab"));
    }

    #[test]
    fn other_syntax_is_refused_by_name() {
        for (pattern, reason) in [
            ("a{2}", "{ is not supported; write \\{ for the character"),
            ("a*?", "? after a repetition is not supported"),
            ("a++", "+ after a repetition is not supported"),
            ("*a", "* has nothing to repeat"),
            ("(?:a)", "(? is not supported"),
            ("(a", "a ( has no )"),
            ("a)b", "a ) has no ("),
            ("[a", "a [ has no ]"),
            ("[]", "[] is not supported"),
            ("[a[b]]", "[ in […] is not supported; write \\["),
            ("[a&&b]", "&& in […] is not supported"),
            ("[b-a]", "the range b-a is not supported"),
            ("\\bx", "\\b is not supported"),
            ("(a)\\1", "\\1 is not supported"),
            ("a\\", "it ends with a backslash"),
        ] {
            assert_eq!(Pattern::parse(pattern).map(|_| ()), Err(reason.to_string()), "{pattern}");
        }
        assert!(Pattern::parse(&"a".repeat(PATTERN_CHARS_MAX + 1)).is_err());
        assert!(Pattern::parse(&"(".repeat(PATTERN_CHARS_MAX)).is_err());
    }

    /// Goal: patterns that backtrack exponentially in other engines end at once. Method: each would
    /// try 2^200 ways.
    #[test]
    fn work_is_bounded_by_pattern_and_text() {
        let text: Vec<char> = "a".repeat(200).chars().collect();
        for pattern in ["(a*)*b", "(a|a)*b", "(a+)+b", "((a*)*)*$b"] {
            assert!(Pattern::parse(pattern).unwrap().find(&text, 0).is_none());
        }
    }
}
