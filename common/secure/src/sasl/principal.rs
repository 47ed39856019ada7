//! Maps Kerberos principals to the IDs that are used in ACLs.
//!
//! A principal has the form `service/host@REALM`, where the host is optional. The rules in
//! `security.auth_to_local` turn it into a short name. The client's ID is that short name followed
//! by the host and realm, unless the server is configured to remove them.
//!
//! ```text
//! RULE:[2:$1-$2@$0](.*-web1@EXAMPLE\.COM)s/-web1@.*/X/g DEFAULT
//!       │ │        │                     │
//!       │ │        │                     └ replaces the first match, or all matches with g
//!       │ │        └ the rule applies only if this pattern matches the entire name
//!       │ └ the name template, where $0 is the realm, $1 the service and $2 the host
//!       └ the rule applies only to principals with this many components before the realm
//! ```
//!
//! The first matching rule wins. `DEFAULT` maps a principal in the default realm to its first
//! component. If no rule matches, or the result is not a simple name, the ID is the full principal,
//! which cannot collide with the ID of another principal.

use super::sanitize;
use crate::pattern::{JavaRegex, is_one_line};

/// The maximum length of a principal that the rules are applied to. This bounds the matching time,
/// and real principals are much shorter.
const PRINCIPAL_CHARS_MAX: usize = 256;

/// The components of a Kerberos principal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KerberosPrincipal<'a> {
    /// The user or service name.
    pub name: &'a str,
    pub host: Option<&'a str>,
    pub realm: Option<&'a str>,
}

impl<'a> KerberosPrincipal<'a> {
    /// Parses a principal. Text without an `@` is treated as a bare name.
    ///
    /// Returns `None` if the name is empty, or if more than two components precede the realm. Line
    /// terminators are rejected too, as are escaped characters, which could be mistaken for
    /// separators.
    pub fn parse(text: &'a str) -> Option<KerberosPrincipal<'a>> {
        let Some((name, realm)) = text.split_once('@') else {
            return Some(KerberosPrincipal { name: text, host: None, realm: None });
        };
        let (name, host) = match name.split_once('/') {
            Some((name, host)) => (name, Some(host)),
            None => (name, None),
        };

        let is_ambiguous = name.is_empty()
            || text.contains('\\')
            || !is_one_line(text)
            || realm.contains(['/', '@'])
            || host.is_some_and(|host| host.contains('/'));
        if is_ambiguous {
            return None;
        }
        Some(KerberosPrincipal { name, host, realm: Some(realm) })
    }
}

/// The parsed rules of `security.auth_to_local`, which map principals to short names.
#[derive(Clone, Debug)]
pub struct AuthToLocalRules {
    rules: Vec<MappingRule>,
    default_realm: String,
}

#[derive(Clone, Debug)]
enum MappingRule {
    /// Maps a principal in the default realm to its first component.
    Default,
    Custom {
        parts: usize,
        /// The name template, whose references are to the components of the principal.
        format: Vec<TemplatePart>,
        condition: Option<JavaRegex>,
        replace: Option<Box<RuleSubstitution>>,
    },
}

#[derive(Clone, Debug)]
struct RuleSubstitution {
    from: JavaRegex,
    /// The replacement template, whose references are to capture groups.
    to: Vec<TemplatePart>,
    is_global: bool,
}

#[derive(Clone, Debug)]
enum TemplatePart {
    Char(char),
    Reference(usize),
}

impl AuthToLocalRules {
    /// Returns the default Kerberos realm, or an empty string if it is unknown.
    pub fn default_realm(&self) -> &str {
        &self.default_realm
    }

    /// Parses a list of rules. The error quotes the invalid rule and explains the problem.
    ///
    /// Java's default is the single rule `DEFAULT`, which matches no Kerberos principal unless
    /// there is a default realm.
    pub fn parse(text: &str, default_realm: Option<&str>) -> Result<AuthToLocalRules, String> {
        let mut rules = Vec::new();
        let mut rest = text.trim();
        while !rest.is_empty() {
            let rule = rest;
            let parsed = match rest.strip_prefix("DEFAULT") {
                Some(after) => {
                    rest = after;
                    Ok(MappingRule::Default)
                }
                None => MappingRule::parse(&mut rest),
            };
            let label = rule.split_whitespace().next().unwrap_or_default();
            rules.push(parsed.map_err(|error| format!("rule {}: {error}", sanitize(label)))?);
            rest = rest.trim_start();
        }
        Ok(AuthToLocalRules { rules, default_realm: default_realm.unwrap_or_default().to_string() })
    }

    /// Returns the short name of a principal, or the full principal if no rule yields a simple
    /// name.
    pub fn short_name(&self, principal: &str) -> String {
        let parts = KerberosPrincipal::parse(principal);
        parts.and_then(|parts| self.apply(&parts)).unwrap_or_else(|| principal.to_string())
    }

    fn apply(&self, principal: &KerberosPrincipal) -> Option<String> {
        let Some(realm) = principal.realm else { return Some(principal.name.to_string()) };
        let host = principal.host.unwrap_or_default();
        if realm.len() + principal.name.len() + host.len() > PRINCIPAL_CHARS_MAX {
            return None;
        }

        let short = self.rules.iter().find_map(|rule| match rule {
            MappingRule::Default => {
                (realm == self.default_realm).then(|| principal.name.to_string())
            }
            MappingRule::Custom { parts, format, condition, replace } => {
                let part_count = if principal.host.is_some() { 2 } else { 1 };
                if *parts != part_count {
                    return None;
                }
                let values = [realm, principal.name, host];
                let name = fill(format, |number| values[number]);
                if condition.as_ref().is_some_and(|condition| !condition.matches(&name)) {
                    return None;
                }
                match replace {
                    Some(replace) => Some(replace.apply(&name)),
                    None => Some(name),
                }
            }
        })?;

        let is_plain = !short.is_empty() && !short.contains(['/', '@']);
        is_plain.then_some(short)
    }
}

impl MappingRule {
    /// Parses and consumes one `RULE:` entry from the start of `rest`.
    fn parse(rest: &mut &str) -> Result<MappingRule, String> {
        let usage = "write DEFAULT or RULE:[parts:format](match)s/from/to/";
        let after = rest.strip_prefix("RULE:[").ok_or(usage)?;
        let (parts, after) = after.split_once(':').ok_or(usage)?;
        let (format, after) = after.split_once(']').ok_or(usage)?;
        let parts = parts.parse().map_err(|_| "expected the number of components after [")?;
        let format = parse_template(format, None, parts)
            .map_err(|error| format!("{error}; $0 is the realm, $1 the name, $2 the host"))?;
        *rest = after;

        let mut condition = None;
        if let Some(after) = rest.strip_prefix('(') {
            let (pattern, after) =
                after.split_once(')').ok_or("the match pattern has no closing parenthesis")?;
            condition =
                Some(JavaRegex::parse(pattern).map_err(|error| format!("in (…): {error}"))?);
            *rest = after;
        }

        let mut replace = None;
        if let Some(after) = rest.strip_prefix("s/") {
            let mut parts = after.splitn(3, '/');
            let (Some(from), Some(to), Some(after)) = (parts.next(), parts.next(), parts.next())
            else {
                return Err("s/from/to/ needs three slashes".to_string());
            };
            let from = JavaRegex::parse(from).map_err(|error| format!("in s/…/: {error}"))?;
            let to = parse_template(to, Some(&from), from.groups()).map_err(|error| {
                format!("{error} in s/from/to/; write \\$ for a literal dollar sign")
            })?;
            for piece in &to {
                let TemplatePart::Reference(group) = piece else { continue };
                from.check_group(*group)
                    .map_err(|error| format!("{error}; use the outer group"))?;
            }
            let is_global = after.starts_with('g');
            replace = Some(Box::new(RuleSubstitution { from, to, is_global }));
            *rest = after.strip_prefix('g').unwrap_or(after);
        }

        // Whitespace between rules is optional, because lines joined by a backslash have none.
        let ends = rest.is_empty() || rest.starts_with(char::is_whitespace);
        if !ends && !rest.starts_with("RULE:[") && !rest.starts_with("DEFAULT") {
            return Err("unexpected text at the end of the rule".to_string());
        }
        Ok(MappingRule::Custom { parts, format, condition, replace })
    }
}

impl RuleSubstitution {
    fn apply(&self, text: &str) -> String {
        let mut replaced = String::new();
        let mut copied = 0;
        let mut search_from = 0;
        while let Some(captures) = self.from.find(text, search_from) {
            let whole = captures.get(0).expect("group 0 exists in every match");
            replaced += &text[copied..whole.start()];
            replaced +=
                &fill(&self.to, |number| captures.get(number).map_or("", |group| group.as_str()));
            copied = whole.end();
            search_from = whole.end();
            // Advance by one character after an empty match to avoid looping forever. regex-lite's
            // iterator is unsuitable, because Java allows an empty match right after another match.
            if whole.is_empty() {
                search_from += text[search_from..].chars().next().map_or(1, char::len_utf8);
            }
            if !self.is_global || search_from > text.len() {
                break;
            }
        }
        replaced + &text[copied..]
    }
}

fn fill<'a>(pieces: &[TemplatePart], value: impl Fn(usize) -> &'a str) -> String {
    let mut filled = String::new();
    for piece in pieces {
        match piece {
            TemplatePart::Char(char) => filled.push(*char),
            TemplatePart::Reference(number) => filled += value(*number),
        }
    }
    filled
}

/// Parses a template that contains references such as `$1`.
///
/// If `pattern` is given, the template is its replacement string and follows Java's rules. A
/// backslash escapes the next character, `${name}` refers to a named group, and a group number ends
/// before any digit that would put it out of range.
fn parse_template(
    text: &str,
    pattern: Option<&JavaRegex>,
    number_max: usize,
) -> Result<Vec<TemplatePart>, String> {
    let is_replacement = pattern.is_some();
    let mut pieces = Vec::new();
    let mut chars = text.chars().peekable();
    while let Some(char) = chars.next() {
        if char == '\\' && is_replacement {
            pieces.push(TemplatePart::Char(chars.next().ok_or("trailing backslash")?));
            continue;
        }
        if char != '$' {
            pieces.push(TemplatePart::Char(char));
            continue;
        }
        if let Some(pattern) = pattern
            && chars.next_if_eq(&'{').is_some()
        {
            let name: String = std::iter::from_fn(|| chars.next_if(|next| *next != '}')).collect();
            let number = chars.next().and(pattern.group_named(&name));
            pieces.push(TemplatePart::Reference(
                number.ok_or("${…} does not refer to a named group")?,
            ));
            continue;
        }

        let digit = chars
            .next()
            .and_then(|char| char.to_digit(10))
            .ok_or("`$` is not followed by a number")?;
        let mut number = digit as usize;
        while let Some(digit) = chars.peek().and_then(|char| char.to_digit(10)) {
            let longer = number.saturating_mul(10).saturating_add(digit as usize);
            if is_replacement && longer > number_max {
                break;
            }
            number = longer;
            chars.next();
        }
        if number > number_max {
            return Err(format!("${number} does not exist"));
        }
        pieces.push(TemplatePart::Reference(number));
    }
    Ok(pieces)
}

/// The settings that map principals to IDs.
#[derive(Clone, Debug)]
pub struct PrincipalMapper {
    pub rules: AuthToLocalRules,
    /// The value of `kerberos.removeHostFromPrincipal`.
    pub remove_host: bool,
    /// The value of `kerberos.removeRealmFromPrincipal`.
    pub remove_realm: bool,
}

impl PrincipalMapper {
    /// Returns the ID for a Kerberos principal, or for a DIGEST-MD5 user, who has no host or realm.
    pub fn id(&self, principal: &str) -> String {
        let Some(parts) = KerberosPrincipal::parse(principal) else { return principal.to_string() };
        let Some(mut id) = self.rules.apply(&parts) else { return principal.to_string() };
        if !self.remove_host
            && let Some(host) = parts.host
        {
            id.extend(["/", host]);
        }
        if !self.remove_realm
            && let Some(realm) = parts.realm
        {
            id.extend(["@", realm]);
        }
        id
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(rules: &str, remove_host: bool, remove_realm: bool, principal: &str) -> String {
        let rules = AuthToLocalRules::parse(rules, Some("EXAMPLE.COM")).unwrap();
        PrincipalMapper { rules, remove_host, remove_realm }.id(principal)
    }

    #[test]
    fn ids_have_what_the_settings_leave() {
        for (remove_host, remove_realm, alice, bob) in [
            (false, false, "alice@EXAMPLE.COM", "bob/host1@EXAMPLE.COM"),
            (true, false, "alice@EXAMPLE.COM", "bob@EXAMPLE.COM"),
            (false, true, "alice", "bob/host1"),
            (true, true, "alice", "bob"),
        ] {
            let id = |principal| id("DEFAULT", remove_host, remove_realm, principal);
            assert_eq!(id("alice@EXAMPLE.COM"), alice);
            assert_eq!(id("bob/host1@EXAMPLE.COM"), bob);
            assert_eq!(id("carol"), "carol");
            // A user from another realm must not be mapped to a local user's ID.
            assert_eq!(id("alice@OTHER"), "alice@OTHER");
            for odd in
                ["a/b/c@EXAMPLE.COM", "a\\/b@EXAMPLE.COM", "a\\@b@EXAMPLE.COM", "@EXAMPLE.COM"]
            {
                assert_eq!(id(odd), odd);
            }
        }
    }

    #[test]
    fn the_first_rule_that_fits_counts() {
        let rules = r"RULE:[2:$1-$2@$0](.*-host1@EXAMPLE.COM)s/-host1@EXAMPLE.COM/X/
                      RULE:[1:$1@$0](.*)s/@.*/Y/ DEFAULT";
        assert_eq!(id(rules, true, true, "alice@EXAMPLE.COM"), "aliceY");
        assert_eq!(id(rules, true, true, "bob/host1@EXAMPLE.COM"), "bobX");
        assert_eq!(id(rules, true, true, "bob/host2@EXAMPLE.COM"), "bob");
        assert_eq!(id(rules, false, false, "bob/host1@EXAMPLE.COM"), "bobX/host1@EXAMPLE.COM");
    }

    #[test]
    fn rules_make_short_names_as_java_does() {
        for (rule, principal, short) in [
            ("RULE:[1:$1]", "bob@R", "bob"),
            ("RULE:[1:$1.$0]", "bob@R", "bob.R"),
            ("RULE:[2:$2-$1]", "bob/h@R", "h-bob"),
            ("RULE:[2:$1]", "bob@R", "bob@R"),
            ("RULE:[1:$1]s/b/x/", "bob@R", "xob"),
            ("RULE:[1:$1]s/b/x/g", "bob@R", "xox"),
            ("RULE:[1:$1]s/.*/x/g", "bob@R", "xx"),
            ("RULE:[1:$1]s/z*/-/g", "bob@R", "-b-o-b-"),
            (r"RULE:[1:$1@$0](^.*@R$)s/^(.*)@(R)$/$1_$2/g", "bob@R", "bob_R"),
            (r"RULE:[1:$1]s/(o)(x)?/$12\$\\$2/", "bob@R", r"bo2$\b"),
            (r"RULE:[2:$1@$0](.*@\QB.R\E$)s/@\QB.R\E$//DEFAULT", "bob/h@B.R", "bob"),
            ("RULE:[1:$1](zk[0-9]{2})s/[0-9]+//", "zk01@R", "zk"),
            ("RULE:[1:$1]s/([a-z]*)+-/$1x/", "web-1@R", "x1"),
            ("RULE:[1:$1]s/(?<first>.).*/${first}/", "bob@R", "b"),
            ("RULE:[1:$1]", "bob\r@R", "bob\r@R"),
            // These results are not simple names, because they are empty or contain `/` or `@`.
            ("RULE:[1:$1@$0] RULE:[1:$1]", "bob@R", "bob@R"),
            ("RULE:[2:$1/$2]", "bob/h@R", "bob/h@R"),
            ("RULE:[1:$1]s/.*//", "bob@R", "bob@R"),
            ("DEFAULT", "bob@R", "bob@R"),
            ("", "bob@EXAMPLE.COM", "bob@EXAMPLE.COM"),
            ("DEFAULT", "bob/h@EXAMPLE.COM", "bob"),
            ("RULE:[3:$3]RULE:[1:$1]DEFAULT", "bob/h@EXAMPLE.COM", "bob"),
            ("RULE:[1:$1 x](.* x)s/ x/y/", "a@b", "ay"),
        ] {
            let rules = AuthToLocalRules::parse(rule, Some("EXAMPLE.COM")).unwrap();
            assert_eq!(rules.short_name(principal), short, "{rule}");
        }
        let long = format!("{}@EXAMPLE.COM", "a".repeat(PRINCIPAL_CHARS_MAX));
        assert_eq!(id("DEFAULT", true, true, &long), long);
        assert_eq!(AuthToLocalRules::parse("DEFAULT", None).unwrap().short_name("a@R"), "a@R");
    }

    #[test]
    fn faults_show_the_rule_and_the_cause() {
        let usage = "write DEFAULT or RULE:[parts:format](match)s/from/to/";
        let names = "$0 is the realm, $1 the name, $2 the host";
        for (rule, reason) in [
            ("NONE", usage),
            ("RULE:[1]", usage),
            ("RULE:[1:$1", usage),
            ("RULE:[x:$1]", "expected the number of components after ["),
            ("RULE:[1:$2]", &format!("$2 does not exist; {names}")),
            ("RULE:[1:$]", &format!("`$` is not followed by a number; {names}")),
            ("RULE:[1:$1](a", "the match pattern has no closing parenthesis"),
            (r"RULE:[1:$1](a\b)", r"in (…): \b is not supported"),
            ("RULE:[1:$1]s/a/b", "s/from/to/ needs three slashes"),
            ("RULE:[1:$1]s/(a/b/", "in s/…/: a closing ) is missing"),
            (
                "RULE:[1:$1]s/((a)b)*/$2/",
                "group 2 cannot be referenced because it is inside a repeated group; use the \
                 outer group",
            ),
            (
                "RULE:[1:$1]s/a/$1/",
                "$1 does not exist in s/from/to/; write \\$ for a literal dollar sign",
            ),
            ("RULE:[1:$1]s/a/b/L", "unexpected text at the end of the rule"),
        ] {
            let fault =
                AuthToLocalRules::parse(&format!("DEFAULT {rule} DEFAULT"), None).unwrap_err();
            assert_eq!(fault, format!("rule {rule}: {reason}"));
        }
    }
}
