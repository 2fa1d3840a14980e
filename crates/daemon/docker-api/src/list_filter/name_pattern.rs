//! Patterns in filters: regular expressions for names, and globs for references of images.

use crate::backend::ApiError;
use engine_json::Filters;
use regex_lite::{Regex, RegexBuilder};

/// Limit for the compiled patterns of one filter together: about 8,000 states. The time of a match is at most
/// proportional to their number times the length of the name.
const COMPILED_BYTES_MAX: usize = 256 << 10;

/// The values of one key of the filters.
pub struct NamePatterns(Vec<Pattern>);

struct Pattern {
    text: String,
    /// `None` if the text is no regular expression.
    regex: Option<Regex>,
}

#[derive(Debug, thiserror::Error)]
enum PatternError {
    #[error("the patterns are too complex: use fewer, or smaller repetition counts")]
    TooComplex,
    #[error("Unicode classes are not supported: use a class such as [a-z]")]
    UnicodeClass,
    #[error("close each [ with ], and end with no backslash")]
    IncompleteGlob,
    #[error(transparent)]
    Regex(regex_lite::Error),
}

impl NamePatterns {
    /// Compiles regular expressions, which match a part of a name. As in Docker, an invalid one matches only the name that
    /// equals it.
    pub fn regexes(filters: &Filters, key: &str) -> Result<Self, ApiError> {
        let too_large = RegexBuilder::new("a").size_limit(0).build().err();
        Self::new(filters, key, |text, size_limit| {
            let expression = escape_quotations(text);
            match RegexBuilder::new(&expression).size_limit(size_limit).build() {
                Ok(regex) => Ok(Some(regex)),
                Err(error) if too_large.as_ref() == Some(&error) => Err(PatternError::TooComplex),
                // These are valid for Docker, so that an empty list would be a wrong answer.
                Err(_) if text.contains(r"\p") || text.contains(r"\P") => Err(PatternError::UnicodeClass),
                Err(_) => Ok(None),
            }
        })
    }

    /// Compiles globs, which match a whole name: `*` and `?` for characters other than `/`, and classes such as `[a-z]`.
    pub fn globs(filters: &Filters, key: &str) -> Result<Self, ApiError> {
        Self::new(filters, key, |text, size_limit| {
            let expression = glob_to_regex(text).ok_or(PatternError::IncompleteGlob)?;
            let regex = RegexBuilder::new(&expression).size_limit(size_limit).build();
            regex.map(Some).map_err(PatternError::Regex)
        })
    }

    fn new(
        filters: &Filters,
        key: &str,
        compile: impl Fn(&str, usize) -> Result<Option<Regex>, PatternError>,
    ) -> Result<Self, ApiError> {
        let values = filters.values(key);
        let patterns = values.iter().map(|text| {
            // Scripts pass hundreds of ids. Without repetitions, the length of the request limits the cost.
            let is_plain = !text.contains(['*', '+', '?', '{', '|']);
            let size_limit = if is_plain { COMPILED_BYTES_MAX } else { COMPILED_BYTES_MAX / values.len() };
            match compile(text, size_limit) {
                Ok(regex) => Ok(Pattern { text: text.clone(), regex }),
                Err(reason) => Err(ApiError::bad_request(format!("invalid filter '{key}={text}': {reason}"))),
            }
        });
        patterns.collect::<Result<_, _>>().map(Self)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns `true` if there are no patterns, or one of them matches.
    pub fn is_match(&self, name: &str) -> bool {
        let matches = |pattern: &Pattern| {
            pattern.text == name || pattern.regex.as_ref().is_some_and(|regex| regex.is_match(name))
        };
        self.is_empty() || self.0.iter().any(matches)
    }
}

/// Replaces `\Q…\E`, which Go has and Java's `Pattern.quote` writes, with the escaped text.
fn escape_quotations(mut text: &str) -> String {
    let mut expression = String::new();
    while let Some((before, rest)) = text.split_once(r"\Q") {
        let (quoted, after) = rest.split_once(r"\E").unwrap_or((rest, ""));
        expression.extend([before, &regex_lite::escape(quoted)]);
        text = after;
    }
    expression + text
}

/// Translates a glob with the syntax of Go's `path.Match`. Returns `None` if it is incomplete.
fn glob_to_regex(glob: &str) -> Option<String> {
    let literal = |character: char| regex_lite::escape(character.encode_utf8(&mut [0; 4]));
    let (mut expression, mut is_in_class) = ("^".to_owned(), false);
    let mut characters = glob.chars().peekable();
    while let Some(character) = characters.next() {
        match (character, is_in_class) {
            ('\\', _) => expression += &literal(characters.next()?),
            ('*', false) => expression += "[^/]*",
            ('?', false) => expression += "[^/]",
            ('[', false) => {
                expression.push('[');
                expression.extend(characters.next_if_eq(&'^'));
                is_in_class = true;
            }
            (']', true) => {
                expression.push(']');
                is_in_class = false;
            }
            ('-', true) => expression.push('-'),
            (other, _) => expression += &literal(other),
        }
    }
    (!is_in_class).then(|| expression + "$")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    fn filters(values: &[&str]) -> Filters {
        let mut filters = Filters::default();
        values.iter().for_each(|value| filters.add("name", *value));
        filters
    }

    #[test]
    fn regular_expressions_match_a_part_of_the_name() {
        for (pattern, name, expected) in [
            ("web", "my-web-1", true),
            ("", "web", true),
            ("^web", "my-web", false),
            ("^(db|cl)$", "cl", true),
            ("^(db|cl)$", "clone", false),
            (r"^web\.\d{1,2}\.[a-z]+$", "web.12.abc", true),
            ("(?i)^WEB", "web", true),
            (r"^\Qa.b\E$", "a.b", true),
            (r"^\Qa.b\E$", "axb", false),
            ("c++ (old", "c++ (old", true),
            ("*web*", "web", false),
        ] {
            let patterns = NamePatterns::regexes(&filters(&[pattern]), "name").unwrap();

            assert_eq!(patterns.is_match(name), expected, "{pattern} in {name}");
        }
    }

    #[test]
    fn expensive_patterns_are_refused_and_backtracking_does_not_exist() {
        let compile = |values: &[&str]| NamePatterns::regexes(&filters(values), "name");
        let id = "0123456789abcdef".repeat(4);

        assert!(compile(&["((a{100}){100}){100}"]).err().unwrap().message.contains("too complex"));
        assert!(compile(&["a{1000}"; 100]).is_err());
        assert!(compile(&[r"\pL"]).err().unwrap().message.contains("Unicode classes"));
        assert!(compile(&[id.as_str(); 500]).unwrap().is_match(&id));
        assert!(!compile(&["^(a+)+b"]).unwrap().is_match(&"a".repeat(200)));
    }

    #[test]
    fn globs_match_the_whole_name_and_stop_at_slashes() {
        for (pattern, name, expected) in [
            ("nginx:1.*", "nginx:1.27", true),
            ("nginx:1.2", "nginx:1x2", false),
            ("ngin", "nginx", false),
            ("*", "team/app", false),
            ("*/*", "team/app", true),
            ("team?app", "team/app", false),
            ("app:[0-9]?", "app:12", true),
            ("app:[^0-9]", "app:1", false),
            (r"a\*", "ab", false),
        ] {
            let patterns = NamePatterns::globs(&filters(&[pattern]), "name").unwrap();

            assert_eq!(patterns.is_match(name), expected, "{pattern} for {name}");
        }
        for invalid in ["a[b", "a\\", "[z-a]"] {
            assert!(NamePatterns::globs(&filters(&[invalid]), "name").is_err(), "{invalid}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn escaped_text_matches_itself(text in r"[-a.*?^$|(){}\[\]\\/ é]{0,12}") {
            let glob: String = text.chars().flat_map(|character| ['\\', character]).collect();
            let quoted = format!(r"^\Q{text}\E$");

            prop_assert!(NamePatterns::globs(&filters(&[&glob]), "name").unwrap().is_match(&text));
            prop_assert!(NamePatterns::regexes(&filters(&[&quoted]), "name").unwrap().is_match(&text));
        }
    }
}
