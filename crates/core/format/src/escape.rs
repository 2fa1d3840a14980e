//! Control characters in a visible form.
//!
//! Names, labels and errors are written by other users. A terminal would execute their escape sequences, and a line
//! feed would start a line that seems to be another record. The notation is that of JSON, so that JSON stays valid.

use std::borrow::Cow;

/// Escapes all control characters, for a value that must stay within its line and column.
pub fn field(text: &str) -> Cow<'_, str> {
    escape(text, &[])
}

/// Escapes control characters except tabs.
pub fn line(text: &str) -> Cow<'_, str> {
    escape(text, &['\t'])
}

/// Escapes control characters except tabs and line feeds.
pub fn lines(text: &str) -> Cow<'_, str> {
    escape(text, &['\t', '\n'])
}

fn escape<'t>(text: &'t str, kept: &[char]) -> Cow<'t, str> {
    let is_escaped = |c: char| c.is_control() && !kept.contains(&c);
    if !text.contains(is_escaped) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            c if !is_escaped(c) => escaped.push(c),
            '\t' => escaped.push_str("\\t"),
            '\n' => escaped.push_str("\\n"),
            '\r' => escaped.push_str("\\r"),
            c => escaped.push_str(&format!("\\u{:04x}", u32::from(c))),
        }
    }
    Cow::Owned(escaped)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_become_visible() {
        let text = "ü\x1b[2J\u{9b}\x7f\r\t\n";

        assert_eq!(field(text), "ü\\u001b[2J\\u009b\\u007f\\r\\t\\n");
        assert_eq!(line(text), "ü\\u001b[2J\\u009b\\u007f\\r\t\\n");
        assert_eq!(lines(text), "ü\\u001b[2J\\u009b\\u007f\\r\t\n");
    }

    #[test]
    fn escaped_json_has_the_same_value() {
        let value: String = ('\0'..='\u{ff}').collect();

        let json = lines(&crate::json::compact(&value)).into_owned();

        assert!(!json.contains(char::is_control));
        assert_eq!(serde_json::from_str::<String>(&json).unwrap(), value);
    }
}
