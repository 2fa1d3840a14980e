//! Searches the text that a terminal shows for a log line.

const ESCAPE: char = '\x1b';

/// Returns `true` if a line has a text, ignoring case and escape sequences.
pub(super) fn contains(line: &str, text: &str) -> bool {
    let mut parts = line.split(ESCAPE);
    let visible: String = parts.next().into_iter().chain(parts.map(after_sequence)).collect();
    visible.to_lowercase().contains(&text.to_lowercase())
}

/// Skips the sequence (ECMA-48) at the start of what follows an escape character.
fn after_sequence(text: &str) -> &str {
    if text.starts_with(']') {
        // An operating system command ends with a bell, or at the next escape character.
        return text.split_once('\x07').map_or("", |(_, rest)| rest);
    }
    let end = match text.strip_prefix('[') {
        Some(parameters) => parameters.trim_start_matches(|c| matches!(c, ' '..='?')),
        None => text.trim_start_matches(|c| matches!(c, ' '..='/')),
    };
    end.strip_prefix(|c| matches!(c, '0'..='~')).unwrap_or(end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_finds_the_visible_text() {
        for (line, text, expected) in [
            ("\x1b[1;32mINFO\x1b(B\x1b[m server", "info server", true),
            ("\x1b[32mINFO", "32", false),
            ("[32mINFO", "32", true),
            ("a\x1b]8;;http://x\x1b\\b\x1b]0;title\x07c", "abc", true),
            ("Ä\x1b[한\x1b", "ä한", true),
        ] {
            assert_eq!(contains(line, text), expected, "{line:?}");
        }
    }
}
