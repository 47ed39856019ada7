//! Defines the four-letter words and the whitelist that enables them.

use std::fmt;

macro_rules! words {
    ($($name:ident $text:literal $what:literal,)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Word {
            $(#[doc = $what] $name,)*
            /// The `self` command reports the server's ID and the state of its data, even without a
            /// quorum. It is always enabled.
            Itself,
            /// The bytes that telnet sends when it is interrupted. They are recognized but cannot
            /// be enabled.
            Telnet,
        }

        impl Word {
            /// All words that can be enabled.
            pub const ALL: &[Word] = &[$(Word::$name,)*];

            pub fn text(self) -> &'static str {
                match self {
                    $(Word::$name => $text,)*
                    Word::Itself => "self",
                    Word::Telnet => "telnet close",
                }
            }
        }

        /// Parses the first four bytes of a connection as a four-letter word.
        pub fn four_letter(bytes: &[u8]) -> Option<Word> {
            match std::str::from_utf8(bytes) {
                $(Ok($text) => Some(Word::$name),)*
                Ok("self") => Some(Word::Itself),
                _ if bytes == [0xff, 0xf4, 0xff, 0xfd] => Some(Word::Telnet),
                _ => None,
            }
        }
    };
}

words! {
    Conf "conf" "Prints the configuration.",
    Cons "cons" "Lists all connections in detail.",
    Crst "crst" "Resets the connection statistics.",
    Dirs "dirs" "Prints the sizes of the data directories.",
    Dump "dump" "Lists the sessions and their ephemeral znodes.",
    Envi "envi" "Describes the server's environment.",
    Gtmk "gtmk" "Prints the trace mask.",
    Hash "hash" "Prints recent tree digests.",
    Isro "isro" "Reports whether the server is read-only.",
    Mntr "mntr" "Prints metrics for monitoring.",
    Ruok "ruok" "Checks that the server is running.",
    Srst "srst" "Resets the server statistics.",
    Srvr "srvr" "Prints the server's status.",
    Stat "stat" "Prints the server's status and its connections.",
    Stmk "stmk" "Sets the trace mask.",
    Wchc "wchc" "Lists the watches by session.",
    Wchp "wchp" "Lists the watches by path.",
    Wchs "wchs" "Prints the number of watches.",
}

impl fmt::Display for Word {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text())
    }
}

/// The set of enabled four-letter words.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommandWhitelist {
    bits: u32,
}

impl CommandWhitelist {
    /// Parses a comma-separated list; `*` means all, and `srvr` is always included. Also returns
    /// the unknown names.
    pub fn parse(list: &str) -> (CommandWhitelist, Vec<&str>) {
        let mut whitelist = CommandWhitelist::default();
        let mut unknown = Vec::new();
        for name in list.split(',').map(str::trim).filter(|name| !name.is_empty()) {
            match (name, four_letter(name.as_bytes())) {
                ("*", _) => {
                    for &word in Word::ALL {
                        whitelist.enable(word);
                    }
                }
                (_, Some(word)) => whitelist.enable(word),
                (_, None) => unknown.push(name),
            }
        }
        (whitelist, unknown)
    }

    /// Enables `word`, unless it is the telnet interrupt sequence.
    pub fn enable(&mut self, word: Word) {
        if word != Word::Telnet {
            self.bits |= 1 << word as u32;
        }
    }

    /// Returns whether `word` is enabled.
    pub fn allows(&self, word: Word) -> bool {
        word == Word::Itself || self.bits & (1 << word as u32) != 0
    }
}

impl Default for CommandWhitelist {
    fn default() -> CommandWhitelist {
        CommandWhitelist { bits: 1 << Word::Srvr as u32 }
    }
}

impl fmt::Display for CommandWhitelist {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = Word::ALL.iter().filter(|&&word| self.allows(word)).map(|word| word.text());
        f.write_str(&names.collect::<Vec<_>>().join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_told_by_their_bytes() {
        assert_eq!(Word::ALL.len(), 18);
        for &word in Word::ALL {
            assert_eq!(four_letter(word.text().as_bytes()), Some(word));
        }
        assert_eq!(four_letter(&[0xff, 0xf4, 0xff, 0xfd]), Some(Word::Telnet));
        for bytes in [&b"ruo"[..], b"RUOK", b"ruok\n", &[0, 0, 0, 45], &[0xff; 4]] {
            assert_eq!(four_letter(bytes), None, "{bytes:?}");
        }
    }

    #[test]
    fn the_list_opens_words() {
        assert!(CommandWhitelist::default().allows(Word::Srvr));
        assert!(!CommandWhitelist::default().allows(Word::Ruok));
        let (list, unknown) = CommandWhitelist::parse(" ruok, mntr ,,nope");
        assert!(list.allows(Word::Ruok) && list.allows(Word::Mntr) && list.allows(Word::Srvr));
        assert!(!list.allows(Word::Dump));
        assert_eq!(unknown, ["nope"]);
        assert_eq!(list.to_string(), "mntr,ruok,srvr");
        let (all, unknown) = CommandWhitelist::parse("*");
        assert!(Word::ALL.iter().all(|&word| all.allows(word)));
        assert!(!all.allows(Word::Telnet));
        assert!(unknown.is_empty());
    }
}
