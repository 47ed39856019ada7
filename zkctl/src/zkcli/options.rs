//! Parses options in the same way as Commons CLI, which zkCli.sh uses.
//!
//! Options start with a single dash, may appear anywhere in the line, and can be combined (`-sw`).
//! A value follows a space or `=`, or is attached directly (`-v3`). Error messages match the
//! exceptions of Commons CLI.

/// A command's options, each given as its name and whether it takes a value.
pub type OptionSpec = &'static [(&'static str, bool)];

/// The parsed options and arguments of a command.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ParsedOptions {
    /// The positional arguments, starting with the command's name.
    pub words: Vec<String>,
    present: Vec<(&'static str, Option<String>)>,
}

impl ParsedOptions {
    /// Returns whether the option was specified.
    pub fn has(&self, name: &str) -> bool {
        self.present.iter().any(|(present, _)| *present == name)
    }

    /// Returns an option's value. If the option is repeated, the first value is returned.
    pub fn value(&self, name: &str) -> Option<&str> {
        self.present.iter().find(|(present, _)| *present == name)?.1.as_deref()
    }
}

/// An invalid option. It is displayed as the exception that Commons CLI would throw.
#[derive(Debug, thiserror::Error)]
pub enum OptionError {
    #[error("org.apache.commons.cli.UnrecognizedOptionException: Unrecognized option: {0}")]
    Unrecognized(String),
    #[error("org.apache.commons.cli.MissingArgumentException: Missing argument for option: {0}")]
    MissingArgument(&'static str),
}

struct OptionParser {
    spec: OptionSpec,
    options: ParsedOptions,
    /// The option that still needs its value.
    awaiting_value: Option<&'static str>,
}

impl OptionParser {
    fn find(&self, name: &str) -> Option<(&'static str, bool)> {
        self.spec.iter().copied().find(|(known, _)| *known == name)
    }

    fn is_option(&self, word: &str) -> bool {
        let Some(name) = word.strip_prefix('-').filter(|name| !name.is_empty()) else {
            return false;
        };
        let name = name.split('=').next().unwrap_or("");
        let first = name.chars().next().map(String::from).unwrap_or_default();
        self.find(name).is_some() || self.find(&first).is_some()
    }

    fn check_no_missing_value(&mut self) -> Result<(), OptionError> {
        self.awaiting_value.take().map_or(Ok(()), |name| Err(OptionError::MissingArgument(name)))
    }

    fn push_option(&mut self, name: &'static str, has_value: bool) -> Result<(), OptionError> {
        self.check_no_missing_value()?;
        self.options.present.push((name, None));
        if has_value {
            self.awaiting_value = Some(name);
        }
        Ok(())
    }

    fn set_value(&mut self, value: &str) {
        if let Some(last) = self.options.present.last_mut() {
            last.1 = Some(value.to_owned());
        }
        self.awaiting_value = None;
    }

    fn word(&mut self, word: &str) -> Result<(), OptionError> {
        let unrecognized = || OptionError::Unrecognized(word.to_owned());
        let is_number = word.parse::<f64>().is_ok();
        if self.awaiting_value.is_some() && (!self.is_option(word) || is_number) {
            self.set_value(word);
            return Ok(());
        }
        let Some(text) = word.strip_prefix('-').filter(|text| !text.is_empty()) else {
            self.check_no_missing_value()?;
            self.options.words.push(word.to_owned());
            return Ok(());
        };

        if let Some((name, has_value)) = self.find(text) {
            return self.push_option(name, has_value);
        }
        if let Some((name, value)) = text.split_once('=') {
            let Some((name, true)) = self.find(name) else { return Err(unrecognized()) };
            self.push_option(name, true)?;
            self.set_value(value);
            return Ok(());
        }

        // Parse combined options. If one of them takes a value, the rest of the word is that value.
        for (offset, c) in text.char_indices() {
            let (name, has_value) = self.find(&c.to_string()).ok_or_else(unrecognized)?;
            self.push_option(name, has_value)?;
            let rest = &text[offset + c.len_utf8()..];
            if has_value && !rest.is_empty() {
                self.set_value(rest);
                return Ok(());
            }
        }
        Ok(())
    }
}

/// Parses a command's options and arguments.
pub fn parse(spec: OptionSpec, words: &[String]) -> Result<ParsedOptions, OptionError> {
    let mut parser = OptionParser { spec, options: ParsedOptions::default(), awaiting_value: None };
    let mut words = words.iter();
    for word in words.by_ref() {
        if word == "--" {
            break;
        }
        parser.word(word)?;
    }
    parser.check_no_missing_value()?;
    parser.options.words.extend(words.cloned());
    Ok(parser.options)
}

/// Splits a line like zkCli. Single or double quotes around a whole word preserve its whitespace,
/// and no other character is special.
pub fn split(line: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut rest = line.trim_start();
    while let Some(first) = rest.chars().next() {
        let quote = Some(first).filter(|c| matches!(c, '"' | '\''));
        if let Some((quote, end)) = quote.and_then(|q| Some((q, rest[1..].find(q)?))) {
            words.push(rest[1..=end].to_owned());
            rest = rest[end + 2..].trim_start_matches(quote).trim_start();
            continue;
        }
        // A quote that is never closed is skipped.
        let text = if quote.is_some() { &rest[1..] } else { rest };
        let end = text.find(char::is_whitespace).unwrap_or(text.len());
        if end > 0 {
            words.push(text[..end].to_owned());
        }
        rest = text[end..].trim_start();
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    const SPEC: OptionSpec = &[("s", false), ("w", false), ("v", true), ("members", true)];

    fn read(line: &str) -> Result<ParsedOptions, String> {
        parse(SPEC, &split(line)).map_err(|error| error.to_string())
    }

    #[test]
    fn options_stand_anywhere() {
        let options = read("get -sw /a -v 3 b -members=x").unwrap();
        assert_eq!(options.words, ["get", "/a", "b"]);
        assert!(options.has("s") && options.has("w"));
        assert_eq!((options.value("v"), options.value("members")), (Some("3"), Some("x")));
        assert_eq!(read("get -v3").unwrap().value("v"), Some("3"));
        assert_eq!(read("get -v -1").unwrap().value("v"), Some("-1"));
        assert_eq!(read("get -- -s").unwrap().words, ["get", "-s"]);
        assert_eq!(read("get - x").unwrap().words, ["get", "-", "x"]);
    }

    #[test]
    fn wrong_options_have_their_exception() {
        assert!(read("get -q").unwrap_err().ends_with("Unrecognized option: -q"));
        assert!(read("get --long").unwrap_err().ends_with("Unrecognized option: --long"));
        assert!(read("get -v").unwrap_err().ends_with("Missing argument for option: v"));
        assert!(read("get -v -s").unwrap_err().ends_with("Missing argument for option: v"));
    }

    #[test]
    fn lines_come_apart() {
        assert_eq!(split("create \"/a b\" 'c d' e"), ["create", "/a b", "c d", "e"]);
        assert_eq!(split("  "), Vec::<String>::new());
        assert_eq!(split("set /a x\"y\""), ["set", "/a", "x\"y\""]);
    }
}
