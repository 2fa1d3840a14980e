//! Decoding of text files: UTF-8, and UTF-16 as Windows PowerShell writes it.

use std::fmt;

/// An error returned when a file is not valid text, with the position of the first invalid character.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InvalidText {
    /// The line, starting at 1.
    pub line: usize,
    /// The column, starting at 1.
    pub column: usize,
    encoding: &'static str,
}

impl InvalidText {
    fn after(valid: &str, encoding: &'static str) -> Self {
        let last_line = valid.rsplit('\n').next().unwrap_or_default();
        Self { line: valid.matches('\n').count() + 1, column: last_line.chars().count() + 1, encoding }
    }
}

impl fmt::Display for InvalidText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the file is not valid {}: save it as UTF-8", self.encoding)
    }
}

/// Returns the text of a file, without its byte order mark. As in YAML, UTF-16 without one is detected by the zero
/// byte of its first character.
pub fn decode(bytes: &[u8]) -> Result<String, InvalidText> {
    match bytes {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, ..] | [_, 0, 0, 0, ..] => {
            Err(InvalidText::after("", "UTF-8 or UTF-16"))
        }
        [0xff, 0xfe, rest @ ..] | rest @ [_, 0, ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] | rest @ [0, _, ..] => utf16(rest, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => match rest.utf8_chunks().next() {
            Some(chunk) if !chunk.invalid().is_empty() => Err(InvalidText::after(chunk.valid(), "UTF-8")),
            chunk => Ok(chunk.map(|chunk| chunk.valid()).unwrap_or_default().to_owned()),
        },
    }
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, InvalidText> {
    let (pairs, remainder) = bytes.as_chunks();
    let mut text = String::new();
    for decoded in char::decode_utf16(pairs.iter().copied().map(unit)) {
        let character = decoded.map_err(|_| InvalidText::after(&text, "UTF-16"))?;
        text.push(character);
    }
    if remainder.is_empty() { Ok(text) } else { Err(InvalidText::after(&text, "UTF-16")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn utf8_and_utf16_are_decoded_with_and_without_byte_order_mark() {
        let text = "A=é\r\nB=😀";
        for marked in [text.to_owned(), format!("\u{feff}{text}")] {
            let little_endian: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
            let big_endian: Vec<u8> = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();

            for bytes in [marked.as_bytes(), &little_endian, &big_endian] {
                assert_eq!(decode(bytes).as_deref(), Ok(text), "{bytes:?}");
            }
        }
        assert_eq!(decode(b"").as_deref(), Ok(""));
    }

    #[test]
    fn invalid_characters_are_reported_with_their_position() {
        for (bytes, line, column, encoding) in [
            (&b"a\n\xc3\xa9t\xe9"[..], 2, 3, "UTF-8"),
            (b"\xff\xfea\0\n\0\0\xd8a\0", 2, 1, "UTF-16"),
            (b"\xff\xfea\0b", 1, 2, "UTF-16"),
            (b"\xff\xfe\0\0a\0\0\0", 1, 1, "UTF-8 or UTF-16"),
        ] {
            assert_eq!(decode(bytes), Err(InvalidText { line, column, encoding }));
        }
    }
}
