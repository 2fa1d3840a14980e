//! Commands that are given as one string.
//!
//! No library is used, because `shell-words` follows POSIX, where a backslash in double quotes escapes only a few
//! characters. As in docker, it escapes any here.

use crate::{Result, refuse};

/// The words of a command, and the syntax in it that has no effect without a shell.
#[derive(Debug)]
pub struct Command {
    pub words: Vec<String>,
    /// The first operator outside of quotes, such as `|`.
    pub operator: Option<char>,
    /// The first letter whose backslash was removed.
    pub escaped_letter: Option<char>,
}

/// Splits a command like a shell: at spaces, with quotes and backslashes.
pub fn split(text: &str) -> Result<Vec<String>> {
    Ok(parse(text)?.words)
}

/// Splits a command as [`split`] does, and reports syntax without effect.
pub fn parse(text: &str) -> Result<Command> {
    let (mut operator, mut escaped_letter) = (None, None);
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut quote = None;
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match (quote, c) {
            (Some(open_quote), c) if c == open_quote => quote = None,
            (Some('"') | None, '\\') => {
                let Some(next) = chars.next() else {
                    return refuse(format!("unterminated escape in {text:?}"));
                };
                escaped_letter = escaped_letter.or(next.is_ascii_alphabetic().then_some(next));
                word.get_or_insert_default().push(next);
            }
            (Some(_), c) => word.get_or_insert_default().push(c),
            (None, '"' | '\'') => {
                quote = Some(c);
                word.get_or_insert_default();
            }
            (None, c) if c.is_whitespace() => words.extend(word.take()),
            (None, c) => {
                operator = operator.or("&;|<>".contains(c).then_some(c));
                word.get_or_insert_default().push(c);
            }
        }
    }
    if quote.is_some() {
        return refuse(format!("unterminated quote in {text:?}"));
    }
    words.extend(word);
    Ok(Command { words, operator, escaped_letter })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_split_as_by_a_shell() {
        for (text, words) in [
            ("sh -c 'echo a b'", vec!["sh", "-c", "echo a b"]),
            ("", vec![]),
            ("a \"b \\\" c\" d\\ e ''", vec!["a", "b \" c", "d e", ""]),
        ] {
            assert_eq!(split(text).unwrap(), words, "{text}");
        }
        assert!(split("'a").is_err());
        assert!(split("a\\").is_err());
    }
}
