//! Masking of known secrets in the output of a program.

use std::collections::BTreeSet;
use std::ops::Bound;

const MASK: &str = "***";
const WITHHELD: &str = "*** (withheld, since a secret of the task was removed)";
/// Shorter values occur in most lines, and their masks would reveal them.
const VALUE_BYTES_MIN: usize = 4;
/// A line of this length may have been cut within a value, by [`plain_log_line`](crate::plain_log_line) or by the log.
const CUT_LINE_BYTES_MIN: usize = crate::log_excerpt::LINE_BYTES_MAX;

/// Returns `true` if the name of a variable suggests a credential, by the rule of BuildKit.
pub fn is_secret_name(name: &str) -> bool {
    let has = |words: &[&str]| name.to_ascii_lowercase().split('_').any(|part| words.contains(&part));
    has(&["secret", "token", "password", "passwd", "key", "apikey", "auth", "credential", "credentials"])
        && !has(&["public", "file", "version"])
}

/// Returns `true` for a variable whose value is to be masked. Images use more names than BuildKit warns of.
fn is_credential(name: &str, value: &str) -> bool {
    let name = name.to_ascii_uppercase();
    let has_suffix = ["PASSWORD", "PASSPHRASE", "_PASS", "_PWD"].iter().any(|suffix| name.ends_with(suffix));
    // `AUTH_ENABLED=true` is a switch.
    let is_switch = value.eq_ignore_ascii_case("true") || value.eq_ignore_ascii_case("false");
    (is_secret_name(&name) || has_suffix) && !is_switch
}

/// The values that quoted output must not show. It has no `Debug`, since it holds secrets.
#[derive(Default)]
pub struct SecretMask {
    /// Sorted, so that the work for a line hardly grows with the number of values.
    values: BTreeSet<Vec<u8>>,
    is_incomplete: bool,
}

impl SecretMask {
    /// Adds each line of a secret, since output is masked line by line.
    pub fn add_secret(&mut self, content: &str) {
        for line in content.split(char::is_control) {
            self.add_value(line);
            self.add_variable(line);
        }
    }

    /// Adds the value of `NAME=VALUE` if its name suggests a credential, and the password of a URL in it.
    pub fn add_variable(&mut self, variable: &str) {
        if let Some((name, value)) = variable.split_once('=')
            && is_credential(name, value)
        {
            value.split(char::is_control).for_each(|line| self.add_value(line.trim_matches(['"', '\''])));
        }
        if let Some((_, address)) = variable.split_once("://")
            && let Some((credentials, _)) = address.rsplit_once('@')
            && let Some((_, password)) = credentials.split_once(':')
        {
            self.add_value(password);
        }
    }

    /// Withholds all output, because one of the secrets is no longer known.
    pub fn add_unknown_secret(&mut self) {
        self.is_incomplete = true;
    }

    /// Returns a line with `***` in place of the values.
    pub fn apply(&self, line: &str) -> String {
        if self.is_incomplete {
            return WITHHELD.to_owned();
        }
        let (text, may_be_cut) = (line.trim_end_matches('…').as_bytes(), line.len() >= CUT_LINE_BYTES_MIN);
        let (mut masked, mut hidden_until) = (String::new(), 0);
        for (start, character) in line.char_indices() {
            let rest = text.get(start..).unwrap_or_default();
            let is_cut_value = may_be_cut && self.is_start_of_value(rest);
            let length =
                if is_cut_value { rest.len() } else { self.longest_value_at(&line.as_bytes()[start..]) };
            if start >= hidden_until {
                if length > 0 { masked.push_str(MASK) } else { masked.push(character) }
            }
            hidden_until = hidden_until.max(start + length);
        }
        masked
    }

    /// Adds a value, and its parts around placeholders, which a task sees expanded.
    fn add_value(&mut self, value: &str) {
        let parts = value.split("{{").filter_map(|part| part.rsplit("}}").next());
        for part in parts.chain([value]).map(str::trim) {
            if part.len() >= VALUE_BYTES_MIN {
                self.values.insert(part.into());
            }
        }
    }

    /// Returns the length of the longest value with which a text starts, or 0.
    fn longest_value_at(&self, mut text: &[u8]) -> usize {
        while let Some(value) =
            self.values.range::<[u8], _>((Bound::Unbounded, Bound::Included(text))).next_back()
        {
            if text.starts_with(value) {
                return value.len();
            }
            // A value that the text starts with sorts before this one, and so is a part of their common prefix.
            text = &text[..text.iter().zip(value).take_while(|(a, b)| a == b).count()];
        }
        0
    }

    fn is_start_of_value(&self, text: &[u8]) -> bool {
        let next = self.values.range::<[u8], _>((Bound::Included(text), Bound::Unbounded)).next();
        text.len() >= VALUE_BYTES_MIN && next.is_some_and(|value| value.starts_with(text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_masked_line_by_line() {
        for (secret, line, expected) in [
            ("hunter2\n", "bad password 'hunter2', hunter2\n", "bad password '***', ***\n"),
            ("first line\r\n  second line\n}\n", "second line }", "*** }"),
            ("first line\nsecond line", r#"{"key":"first line\nsecond line"}"#, r#"{"key":"***\n***"}"#),
            ("abcdef\ndefghi", "-abcdefghi-", "-***-"),
            ("abcd\nabcda\nabcdzz", "abcdz abcdzz", "***z ***"),
            ("pässwörd…", "→pässwörd…", "→***"),
            ("HOST=database\nAPI_KEY=\"k3y-1\"", "database refuses k3y-1", "database refuses ***"),
            ("pepper{{.Task.Slot}}salt", "pepper2salt", "***2***"),
            ("1\n", "exit 1", "exit 1"),
            ("hunter2", "hunter", "hunter"),
        ] {
            let mut mask = SecretMask::default();

            mask.add_secret(secret);

            assert_eq!(mask.apply(line), expected, "{secret}");
        }
    }

    #[test]
    fn only_credentials_among_variables_are_masked() {
        for (variable, expected) in [
            ("DB_PASSWORD=hunter2", "***"),
            ("PGPASSWORD=hunter2", "***"),
            ("TLS_KEY=first\nhunter2\n", "***"),
            ("DATABASE_URL=postgres://app:hunter2@db/app", "***"),
            ("RABBITMQ_DEFAULT_PASS=hunter2", "***"),
            ("MYSQL_PWD=hunter2", "***"),
            ("BORG_PASSPHRASE=hunter2", "***"),
            ("PWD=hunter2", "hunter2"),
            ("CACHE_BYPASS=hunter2", "hunter2"),
            ("DB_HOST=hunter2", "hunter2"),
            ("DB_PASSWORD_FILE=hunter2", "hunter2"),
        ] {
            let mut mask = SecretMask::default();

            mask.add_variable(variable);

            assert_eq!(mask.apply("hunter2"), expected, "{variable}");
        }
    }

    #[test]
    fn switches_are_no_credentials() {
        let mut mask = SecretMask::default();

        mask.add_variable("AUTH_ENABLED=true");
        mask.add_variable("ROTATE_KEY=False");

        assert_eq!(mask.apply("true or False"), "true or False");
    }

    #[test]
    fn secret_is_masked_in_a_line_that_was_cut_within_it() {
        let (secret, mut mask) = ("0123456789".repeat(100), SecretMask::default());
        mask.add_secret(&secret);

        assert_eq!(mask.apply(&crate::plain_log_line(&format!("token {secret}"))), "token ***…");
    }
}
