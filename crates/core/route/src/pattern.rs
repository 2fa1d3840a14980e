//! Regular expressions of users, with a bounded cost.

use std::cmp::Ordering;
use std::sync::Arc;

use regex_lite::{Regex, RegexBuilder};
use serde::{Deserialize, Serialize};

use crate::{OptionError, Reason, shorten, values};

const TEXT_BYTES_MAX: usize = 1024;
const GROUPS_MAX: usize = 16;
/// The library does not tell the size of an automaton, but only whether it is below a limit. These are tried in turn.
const STATE_LIMITS: [usize; 5] = [64, 128, 256, 512, 1024];
const STATE_BYTES: usize = 32;
const STEPS_MAX: usize = 2 << 20;
const RESULT_BYTES_MAX: usize = 32 << 10;

/// A regular expression in the syntax of RE2. A search takes at most one step per state and byte.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Pattern {
    regex: Arc<Regex>,
    states_max: usize,
}

/// A pattern and the text for its matches, in which `$1`, `${1}` and `${name}` stand for groups.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Substitution {
    pattern: Pattern,
    replacement: String,
}

/// The steps that searches may still take for one request.
#[derive(Debug)]
pub struct Budget(usize);

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the request is too long for the regular expressions of its route")]
pub struct BudgetExceeded;

impl Default for Budget {
    fn default() -> Self {
        Self(STEPS_MAX)
    }
}

impl Budget {
    pub fn deduct(&mut self, steps: usize) -> Result<(), BudgetExceeded> {
        self.0 = self.0.checked_sub(steps).ok_or(BudgetExceeded)?;
        Ok(())
    }
}

impl Pattern {
    pub fn new(text: &str) -> Result<Self, Reason> {
        let invalid = |cause| Err(OptionError::Pattern { text: shorten(text), cause }.into());
        if text.len() > TEXT_BYTES_MAX {
            return invalid(format!("it has more than {TEXT_BYTES_MAX} bytes"));
        }
        // The escaped text is serialized, and has to be accepted again.
        let escaped = escape_hyphens(text);
        let source = if escaped.len() > TEXT_BYTES_MAX { text } else { &escaped };
        let mut cause = String::new();
        for states_max in STATE_LIMITS {
            match RegexBuilder::new(source).size_limit(states_max * STATE_BYTES).build() {
                Ok(regex) if regex.captures_len() > GROUPS_MAX + 1 => {
                    return invalid(format!("it captures more than {GROUPS_MAX} groups: use (?:…)"));
                }
                Ok(regex) => return Ok(Self { regex: Arc::new(regex), states_max }),
                Err(error) => cause = error.to_string(),
            }
        }
        invalid(cause)
    }

    pub fn as_str(&self) -> &str {
        self.regex.as_str()
    }

    /// Returns `true` if a part of the text matches. The caller bounds the text.
    pub fn is_match(&self, text: &str) -> bool {
        self.regex.is_match(text)
    }

    pub fn is_match_within(&self, text: &str, budget: &mut Budget) -> Result<bool, BudgetExceeded> {
        budget.deduct(self.steps(text.len()))?;
        Ok(self.is_match(text))
    }

    pub fn size_bytes(&self) -> usize {
        self.as_str().len() + self.states_max * STATE_BYTES
    }

    fn steps(&self, bytes: usize) -> usize {
        self.states_max * (bytes + 1)
    }
}

/// Escapes each `-` that follows a class such as `\w`. In `[\w-.]`, Go reads a hyphen, and the library an invalid range.
fn escape_hyphens(text: &str) -> String {
    let (mut escaped, mut follows_backslash, mut follows_class) = (String::new(), false, false);
    for c in text.chars() {
        if follows_class && c == '-' {
            escaped.push('\\');
        }
        escaped.push(c);
        follows_class = follows_backslash && "dDsSwW".contains(c);
        follows_backslash = !follows_backslash && c == '\\';
    }
    escaped
}

impl Substitution {
    pub fn new(pattern: &str, replacement: &str) -> Result<Self, Reason> {
        if replacement.len() > TEXT_BYTES_MAX || !replacement.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(values::expected(replacement, "a percent-encoded replacement of up to 1024 bytes"));
        }
        Ok(Self { pattern: Pattern::new(pattern)?, replacement: replacement.to_owned() })
    }

    pub fn replacement(&self) -> &str {
        &self.replacement
    }

    /// Refuses a group that the pattern lacks. It would be replaced by nothing, as `$1x` is.
    pub(crate) fn check_groups(&self) -> Result<(), Reason> {
        let regex = &self.pattern.regex;
        for rest in self.replacement.split("$$").flat_map(|part| part.split('$').skip(1)) {
            let mut words = rest.trim_start_matches('{').split(|c: char| !c.is_alphanumeric() && c != '_');
            let name = words.next().unwrap_or_default();
            let is_number = name.parse().is_ok_and(|number: usize| number < regex.captures_len());
            if !name.is_empty() && !is_number && !regex.capture_names().any(|known| known == Some(name)) {
                return Err(OptionError::UnknownGroup { name: shorten(name) }.into());
            }
        }
        Ok(())
    }

    /// Replaces all matches. Returns `None` if there is none.
    pub fn apply(&self, text: &str, budget: &mut Budget) -> Result<Option<String>, BudgetExceeded> {
        let mut matches = self.pattern.regex.captures_iter(text);
        let references = self.replacement.matches('$').count();
        let (mut result, mut end) = (None::<String>, 0);
        loop {
            // Each search may read all the rest, however early its match ends.
            budget.deduct(self.pattern.steps(text.len() - end))?;
            let Some(groups) = matches.next() else { break };
            let whole = groups.get(0).expect("the first group is the match");
            budget.deduct(self.replacement.len() + references * whole.len())?;
            let result = result.get_or_insert_default();
            result.push_str(&text[end..whole.start()]);
            groups.expand(&self.replacement, result);
            end = whole.end();
        }
        match result.map(|result| result + &text[end..]) {
            Some(result) if result.len() > RESULT_BYTES_MAX => Err(BudgetExceeded),
            result => Ok(result),
        }
    }

    pub(crate) fn size_bytes(&self) -> usize {
        self.pattern.size_bytes() + self.replacement.len()
    }
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Self) -> bool {
        self.as_str() == other.as_str()
    }
}

impl Eq for Pattern {}

impl PartialOrd for Pattern {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Pattern {
    fn cmp(&self, other: &Self) -> Ordering {
        self.as_str().cmp(other.as_str())
    }
}

impl TryFrom<String> for Pattern {
    type Error = Reason;

    fn try_from(text: String) -> Result<Self, Reason> {
        Self::new(&text)
    }
}

impl From<Pattern> for String {
    fn from(pattern: Pattern) -> Self {
        pattern.as_str().to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn apply(pattern: &str, replacement: &str, text: &str) -> Result<Option<String>, BudgetExceeded> {
        Substitution::new(pattern, replacement).unwrap().apply(text, &mut Budget::default())
    }

    #[test]
    fn all_matches_are_replaced() {
        for (pattern, replacement, text, expected) in [
            ("^/a/(.*)", "/b/${1}x", "/a/é", Some("/b/éx")),
            ("(?P<all>.*)", "/b$all$$", "/a", Some("/b/a$")),
            ("_", "-", "/a_b_c", Some("/a-b-c")),
            ("^/b", "", "/a/b", None),
        ] {
            assert_eq!(apply(pattern, replacement, text).unwrap().as_deref(), expected, "{pattern}");
        }
    }

    #[test]
    fn large_patterns_are_refused() {
        for text in ["((a{100}){100}){100}", &"(a)".repeat(17), &format!("[{}]", "a".repeat(1023))] {
            assert!(Pattern::new(text).is_err(), "{text}");
        }
    }

    #[test]
    fn searches_and_their_results_are_bounded() {
        let text = "a".repeat(8000);

        assert_eq!(apply("(a+)+b", "", &text), Ok(None));
        assert_eq!(apply(".*b|a", "", &text), Err(BudgetExceeded));
        assert_eq!(apply("a{900}b", "", &text), Err(BudgetExceeded));
        assert_eq!(apply(".+", "$0$0$0$0$0", &text), Err(BudgetExceeded));
    }

    #[test]
    fn hyphen_after_a_class_is_no_range() {
        for (text, matching, other) in [
            (r"^[\w-.]+$", "a-b.c", "a/b"),
            (r"[\d-z]", "-", "a"),
            (r"[\\w-z]", "x", "-"),
            (r"\d-\d", "1-2", "12"),
        ] {
            let pattern = Pattern::new(text).unwrap();

            assert!(pattern.is_match(matching) && !pattern.is_match(other), "{text}");
            assert_eq!(Pattern::new(pattern.as_str()), Ok(pattern));
        }
    }
}
