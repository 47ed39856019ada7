//! Splits text into arguments as Java does.

/// Splits `text` at unquoted whitespace. With `is_file`, this follows the syntax of Java argument
/// files, which also allows comments, and escapes inside quotes.
pub fn split_arguments(text: &str, is_file: bool) -> Vec<String> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut quote = None;
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        match (c, quote) {
            ('\n' | '\r', Some(_)) if is_file => {
                quote = None;
                words.extend(word.take());
            }
            ('\\', Some(_)) if is_file => match chars.next() {
                Some('\n' | '\r') | None => while chars.next_if(|c| c.is_whitespace()).is_some() {},
                Some(c) => {
                    let control = "nrtf".find(c).map(|index| ['\n', '\r', '\t', '\x0c'][index]);
                    word.get_or_insert_default().push(control.unwrap_or(c));
                }
            },
            (c, Some(open)) if c == open => quote = None,
            ('"' | '\'', None) => quote = Some(c),
            // Java discards a word that is directly followed by a comment.
            ('#', None) if is_file => {
                word = None;
                chars.find(|c| *c == '\n');
            }
            (c, None) if c.is_whitespace() => words.extend(word.take()),
            (c, _) => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_argument_file_has_comments_and_escapes() {
        let text = "# -Dno=1\r\n-Da=\"x # y\" -Db=c:\\d # -Dno=2\n\"-Dc=1\\\n   2\\\\\"\n";
        assert_eq!(split_arguments(text, true), ["-Da=x # y", "-Db=c:\\d", "-Dc=12\\"]);
    }
}
