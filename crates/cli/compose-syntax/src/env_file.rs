//! Env files: `.env`, and those that `env_file` names.
//!
//! No library is used, because `dotenvy` knows no variables with a default, and reports no lines.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::budget::Budget;
use crate::interpolation::Interpolation;
use crate::location::{Diagnostics, Location, Problem};

/// The syntax of an env file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// With quotes, comments and variables.
    Compose,
    /// Without any interpretation of values.
    Raw,
}

const QUOTES: [char; 2] = ['"', '\''];

/// Variables by name; one without a value takes that of the environment.
pub type Assignments = BTreeMap<String, Option<String>>;

/// Parses an env file. Values may refer to variables of `lookup`, and to those defined above.
pub fn parse(
    file: &Arc<str>,
    text: &str,
    format: Format,
    lookup: &dyn Fn(&str) -> Option<String>,
    budget: &Budget,
    diagnostics: &mut Diagnostics,
) -> Result<Assignments, Problem> {
    budget.deduct(text.len(), &Location::start_of(file))?;
    let mut assignments = Assignments::new();
    let mut rest = text.strip_prefix('\u{feff}').unwrap_or(text);
    let mut line = 0;
    while !rest.is_empty() {
        line += 1;
        let (line_text, mut next_lines) = rest.split_once('\n').unwrap_or((rest, ""));
        let trimmed = line_text.trim_start();
        let at = Location { file: file.clone(), line, column: line_text.len() - trimmed.len() + 1 };
        if trimmed.is_empty() || trimmed.starts_with('#') {
        } else if format == Format::Raw {
            let (name, value) = assignment(trimmed.trim_end_matches('\r'), &at)?;
            assignments.insert(name, value.map(str::to_owned));
        } else {
            let (name, value) = assignment(trimmed.strip_prefix("export ").unwrap_or(trimmed), &at)?;
            let value = match value.map(str::trim_start) {
                None => None,
                Some(value) if value.starts_with(QUOTES) => {
                    let from = &rest[line_text.len() - value.len()..];
                    let Some(end) = closing_quote(from) else {
                        return Err(at.problem(format!("the value of {name} has an unterminated quote")));
                    };
                    line += from[..end].matches('\n').count();
                    next_lines = from[end..].split_once('\n').map_or("", |(_, after)| after);
                    Some(&from[..=end])
                }
                Some(value) => Some(value),
            };
            let lookup_with_file =
                |name: &str| lookup(name).or_else(|| assignments.get(name).cloned().flatten());
            let variables = Interpolation::new(&lookup_with_file, budget);
            let value = value.map(|value| evaluate(value, &variables, &at, diagnostics)).transpose()?;
            assignments.insert(name, value);
        }
        rest = next_lines;
    }
    Ok(assignments)
}

/// Splits a line into a name and its value.
fn assignment<'a>(line: &'a str, at: &Location) -> Result<(String, Option<&'a str>), Problem> {
    let (name, value) = match line.split_once('=') {
        Some((name, value)) => (name.trim_end(), Some(value)),
        None => (line.trim_end(), None),
    };
    if name.is_empty() || name.contains(|c: char| c.is_whitespace() || QUOTES.contains(&c)) {
        return Err(
            at.problem(format!("{name:?} is not a variable name: expected NAME=VALUE, NAME or # a comment"))
        );
    }
    Ok((name.to_owned(), value))
}

/// Returns the position of the closing quote of a value.
fn closing_quote(value: &str) -> Option<usize> {
    let mut chars = value.char_indices();
    let (_, quote) = chars.next()?;
    let mut is_escaped = false;
    chars.find_map(|(at, c)| {
        let is_end = c == quote && !is_escaped;
        is_escaped = c == '\\' && quote == '"' && !is_escaped;
        is_end.then_some(at)
    })
}

/// Evaluates a value: single quotes are literal, double quotes allow escape sequences, and variables are interpolated
/// except in single quotes.
fn evaluate(
    value: &str,
    variables: &Interpolation<'_>,
    at: &Location,
    diagnostics: &mut Diagnostics,
) -> Result<String, Problem> {
    if let Some(quoted) = value.strip_prefix('\'') {
        return Ok(quoted[..quoted.len() - 1].to_owned());
    }
    if let Some(quoted) = value.strip_prefix('"') {
        return variables.interpolate(&unescape(&quoted[..quoted.len() - 1]), at, diagnostics);
    }
    let unquoted = if value.starts_with('#') { "" } else { value };
    let unquoted = unquoted.find(" #").map_or(unquoted, |comment| &unquoted[..comment]);
    variables.interpolate(unquoted.trim_end(), at, diagnostics)
}

fn unescape(text: &str) -> String {
    let mut out = String::new();
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match (c, if c == '\\' { chars.next() } else { None }) {
            ('\\', Some('n')) => out.push('\n'),
            ('\\', Some('r')) => out.push('\r'),
            ('\\', Some('t')) => out.push('\t'),
            // An escaped dollar sign is literal.
            ('\\', Some('$')) => out.push_str("$$"),
            ('\\', Some(c @ ('"' | '\\'))) => out.push(c),
            ('\\', Some(other)) => out.extend(['\\', other]),
            (c, _) => out.push(c),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, format: Format) -> Result<String, String> {
        let lookup = |name: &str| (name == "HOST").then(|| "h".to_owned());
        let parsed =
            parse(&".env".into(), text, format, &lookup, &Budget::default(), &mut Diagnostics::default());
        let to_text = |assignments: Assignments| {
            let show = |(name, value): (String, Option<String>)| match value {
                Some(value) => format!("{name}={value}"),
                None => name,
            };
            assignments.into_iter().map(show).collect::<Vec<_>>().join("|")
        };
        parsed.map(to_text).map_err(|problem| problem.to_string())
    }

    #[test]
    fn lines_are_read_as_compose_reads_them() {
        for (text, expected) in [
            ("", ""),
            ("# no\n\n  A=1\r\nexport B = two words # said\n", "A=1|B=two words"),
            (
                "A='$HOST \\n#'\nB=\"$HOST\\n\\\"\\$x\\\"\" # c\nC=$HOST$A",
                "A=$HOST \\n#|B=h\n\"$x\"|C=h$HOST \\n#",
            ),
            ("A=\"one\ntwo\"\nB", "A=one\ntwo|B"),
            ("A=\nB=#\nC=a#b\nD=a=b", "A=|B=|C=a#b|D=a=b"),
            ("A=1\nA=2\nB=${A}${NO:-3}", "A=2|B=23"),
        ] {
            assert_eq!(check(text, Format::Compose).unwrap(), expected, "{text}");
        }
        assert_eq!(check("A=\"$HOST\" # x\nB", Format::Raw).unwrap(), "A=\"$HOST\" # x|B");
    }

    #[test]
    fn mistakes_are_told_with_their_place() {
        for (text, expected) in [
            ("A=1\nB=\"x", ".env:2:1: the value of B has an unterminated quote"),
            ("  a b", ".env:1:3: \"a b\" is not a variable name: expected NAME=VALUE, NAME or # a comment"),
            ("=1", ".env:1:1: \"\" is not a variable name: expected NAME=VALUE, NAME or # a comment"),
        ] {
            assert_eq!(check(text, Format::Compose).unwrap_err(), expected);
        }
    }

    #[test]
    fn bombs_are_refused() {
        let mut text = format!("A0={}\n", "x".repeat(1_000));
        for level in 1..12 {
            text.push_str(&format!("A{level}={}\n", format!("$A{}", level - 1).repeat(10)));
        }
        assert!(check(&text, Format::Compose).unwrap_err().contains("exceeds"));
    }
}
