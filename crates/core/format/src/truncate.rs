//! Truncation of texts, as in the docker CLI.

/// The maximum number of characters shown of an id.
pub const SHORT_ID_LENGTH: usize = 12;

/// Returns the first `characters` characters.
pub fn truncate(text: &str, characters: usize) -> &str {
    text.char_indices().nth(characters).map_or(text, |(end, _)| &text[..end])
}

/// Returns at most `characters` characters; a truncated text ends with an ellipsis.
pub fn ellipsize(text: &str, characters: usize) -> String {
    if text.chars().count() <= characters {
        return text.to_owned();
    }
    format!("{}…", truncate(text, characters.saturating_sub(1)))
}

/// Returns the short form of an id or a digest.
pub fn short_id(id: &str) -> &str {
    truncate(id.strip_prefix("sha256:").unwrap_or(id), SHORT_ID_LENGTH)
}

/// Returns a text with its first letter in uppercase.
pub fn capitalized(text: &str) -> String {
    let mut chars = text.chars();
    chars.next().map(|first| first.to_uppercase().chain(chars).collect()).unwrap_or_default()
}

/// Replaces the end of a list with more than ten items by its length.
pub fn abridged(mut items: Vec<String>) -> Vec<String> {
    const LISTED_MAX: usize = 10;
    if items.len() > LISTED_MAX {
        let omitted = items.split_off(LISTED_MAX).len();
        items.push(format!("and {omitted} more"));
    }
    items
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_truncated_at_character_boundaries() {
        assert_eq!(truncate("äöü", 2), "äö");
        assert_eq!(ellipsize("äöü", 2), "ä…");
        assert_eq!(ellipsize("äöü", 3), "äöü");
        assert_eq!(short_id("sha256:0123456789abcdef"), "0123456789ab");
        assert_eq!(capitalized("running"), "Running");
    }
}
