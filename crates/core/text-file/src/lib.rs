//! Decodes the text files of users: UTF-8, or the UTF-16 that a byte order mark announces, as Windows PowerShell writes it.
//!
//! [`read_text`] reads a file, and [`decode`] takes its bytes. The text has no byte order mark, so parsers need not know
//! about one. No encoding is guessed.

use std::borrow::Cow;
use std::io;
use std::path::Path;

use encoding_rs::UTF_8;

/// The character that remains inside a text if files are joined.
pub const BYTE_ORDER_MARK: char = '\u{feff}';

/// The first invalid character of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {cause}")]
pub struct InvalidText {
    /// The line, starting at 1.
    pub line: usize,
    /// The column, starting at 1.
    pub column: usize,
    pub cause: Cause,
}

/// The reason why a file is no text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Cause {
    #[error("the file is not valid {encoding}: save it as UTF-8")]
    Malformed { encoding: &'static str },
    /// UTF-16 without a byte order mark can be valid UTF-8, and would be misread.
    #[error("the file has a null character, as in UTF-16 without a byte order mark: save it as UTF-8")]
    Null,
}

/// Reads a file. Invalid text is an error of the kind [`io::ErrorKind::InvalidData`].
pub fn read_text(path: impl AsRef<Path>) -> io::Result<String> {
    decode(&std::fs::read(path)?).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

/// Returns the text of a file.
pub fn decode(bytes: &[u8]) -> Result<String, InvalidText> {
    decode_and_check(bytes, |_| true)
}

/// Like [`decode`], but accepts anything in lines that begin with `#`, as Docker does in a `.dockerignore`.
pub fn decode_with_any_comments(bytes: &[u8]) -> Result<String, InvalidText> {
    decode_and_check(bytes, |line| !line.starts_with('#'))
}

/// Like [`decode`], but accepts null characters, which a passphrase may have.
pub fn decode_with_null(bytes: &[u8]) -> Option<Cow<'_, str>> {
    let (text, _, is_malformed) = UTF_8.decode(bytes);
    (!is_malformed).then_some(text)
}

/// Replaces invalid characters. It is for formats such as PEM, which skip free text and validate the rest.
pub fn decode_lossy(bytes: &[u8]) -> Cow<'_, str> {
    UTF_8.decode(bytes).0
}

fn decode_and_check(bytes: &[u8], is_checked: fn(&str) -> bool) -> Result<String, InvalidText> {
    let (text, encoding, is_malformed) = UTF_8.decode(bytes);
    for (line, content) in (1..).zip(text.lines()).filter(|(_, content)| is_checked(content)) {
        for (column, character) in (1..).zip(content.chars()) {
            let cause = match character {
                '\0' => Cause::Null,
                char::REPLACEMENT_CHARACTER if is_malformed => Cause::Malformed { encoding: encoding.name() },
                _ => continue,
            };
            return Err(InvalidText { line, column, cause });
        }
    }
    Ok(text.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn byte_order_mark_selects_the_encoding_and_is_removed() {
        let text = "A=é\r\nB=😀\u{fffd}";
        let marked = format!("{BYTE_ORDER_MARK}{text}");
        let utf16 = |bytes: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();

        for bytes in [text.as_bytes(), marked.as_bytes(), &utf16(u16::to_le_bytes), &utf16(u16::to_be_bytes)]
        {
            assert_eq!(decode(bytes).as_deref(), Ok(text), "{bytes:?}");
        }
        assert_eq!(decode(b"").as_deref(), Ok(""));
    }

    #[test]
    fn invalid_characters_are_reported_with_their_position() {
        let malformed = |encoding| Cause::Malformed { encoding };
        for (bytes, line, column, cause) in [
            (&b"a\n\xc3\xa9t\xe9"[..], 2, 3, malformed("UTF-8")),
            (b"\xff\xfea\0\n\0\0\xd8a\0", 2, 1, malformed("UTF-16LE")),
            (b"\xfe\xff\0ab", 1, 2, malformed("UTF-16BE")),
            (b"a\0=\0b\0", 1, 2, Cause::Null),
            (b"\xff\xfe\0\0a\0\0\0", 1, 1, Cause::Null),
        ] {
            assert_eq!(decode(bytes), Err(InvalidText { line, column, cause }));
        }
    }

    #[test]
    fn only_comments_may_have_another_encoding() {
        assert_eq!(decode_with_any_comments(b"# \xfc\na").as_deref(), Ok("# \u{fffd}\na"));
        assert_eq!(decode_with_any_comments(b"# \xfc\n\xfc").unwrap_err().line, 2);
    }
}
