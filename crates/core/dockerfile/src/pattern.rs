//! Patterns with `*`, `?` and `[a-z]`, translated to regular expressions, which are matched in linear time.

use regex_lite::Regex;

/// The maximum length of a pattern for paths, which is that of a path. Longer ones match nothing.
pub(crate) const PATH_BYTES_MAX: usize = 4096;

/// What `*` and `?` match.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wildcard {
    /// Any characters, as in the expansion of variables.
    Text,
    /// Characters of one name in a path.
    Name,
}

/// Translates a pattern. With `is_lazy`, `*` matches as little as possible.
pub(crate) fn to_regex(pattern: &str, wildcard: Wildcard, is_lazy: bool) -> String {
    let one = if wildcard == Wildcard::Text { "(?s:.)" } else { "[^/]" };
    let lazy = if is_lazy { "?" } else { "" };
    let mut regex = String::new();
    let mut rest = pattern.chars();
    while let Some(letter) = rest.next() {
        match letter {
            '*' => regex.extend([one, "*", lazy]),
            '?' => regex.push_str(one),
            '[' => match split_class(rest.as_str()) {
                Some((class, after)) => {
                    regex.push_str(&class);
                    rest = after.chars();
                }
                None => regex.push_str(r"\["),
            },
            '\\' => push_literal(&mut regex, rest.next().unwrap_or('\\')),
            letter => push_literal(&mut regex, letter),
        }
    }
    regex
}

/// Returns `true` if a text has wildcards.
pub fn has_wildcard(text: &str) -> bool {
    text.contains(['*', '?', '['])
}

/// A compiled pattern for one name of a path.
#[derive(Debug)]
pub struct NamePattern(Option<Regex>);

impl NamePattern {
    pub fn new(pattern: &str) -> Self {
        let pattern = Some(pattern).filter(|pattern| pattern.len() <= PATH_BYTES_MAX);
        Self(pattern.and_then(|pattern| compile(&format!("^{}$", to_regex(pattern, Wildcard::Name, false)))))
    }

    /// Returns `true` if the pattern matches a complete name.
    pub fn matches(&self, name: &str) -> bool {
        self.0.as_ref().is_some_and(|regex| regex.is_match(name))
    }
}

/// Compiles an expression built from [`to_regex`]. Returns `None` for a class such as `[z-a]`, which matches nothing.
pub(crate) fn compile(regex: &str) -> Option<Regex> {
    Regex::new(regex).ok()
}

fn push_literal(regex: &mut String, letter: char) {
    regex.push_str(&regex_lite::escape(letter.encode_utf8(&mut [0; 4])));
}

/// Translates a class after its opening bracket, and returns it with the text behind it.
fn split_class(text: &str) -> Option<(String, &str)> {
    let (is_negated, members) = match text.strip_prefix(['^', '!']) {
        Some(members) => (true, members),
        None => (false, text),
    };
    // A bracket right at the start is a member.
    let start = members.chars().next()?.len_utf8();
    let end = start + members[start..].find(']')?;
    let mut class = String::from(if is_negated { "[^" } else { "[" });
    for letter in members[..end].chars() {
        if letter != '-' && !letter.is_alphanumeric() {
            class.push('\\');
        }
        class.push(letter);
    }
    class.push(']');
    Some((class, &members[end + 1..]))
}
