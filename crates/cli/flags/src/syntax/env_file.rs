//! Env files: `.env`, and those that `env_file` names.
//!
//! No library is used, because `dotenvy` knows no variables with a default, and reports no lines.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::syntax::budget::Budget;
use crate::syntax::interpolation::Interpolation;
use crate::syntax::location::{Diagnostics, Location, Problem};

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
    let mut assignments = Assignments::new();
    extend(&mut assignments, file, text, format, lookup, budget, diagnostics)?;
    Ok(assignments)
}

/// Like [`parse`], for a file that follows others: it overrides their variables, and may refer to them.
pub fn extend(
    assignments: &mut Assignments,
    file: &Arc<str>,
    text: &str,
    format: Format,
    lookup: &dyn Fn(&str) -> Option<String>,
    budget: &Budget,
    diagnostics: &mut Diagnostics,
) -> Result<(), Problem> {
    budget.deduct(text.len(), &Location::start_of(file))?;
    // Values of several lines must not depend on the editor that saved the file.
    let text = text.replace(if text.contains('\n') { "\r\n" } else { "\r" }, "\n");
    let mut rest = text.as_str();
    let mut line = 0;
    while !rest.is_empty() {
        line += 1;
        let (line_text, mut next_lines) = rest.split_once('\n').unwrap_or((rest, ""));
        // Files that have been joined keep their byte order marks.
        let trimmed = line_text.trim_start_matches(text_file::BYTE_ORDER_MARK).trim_start();
        let at = Location { file: file.clone(), line, column: line_text.len() - trimmed.len() + 1 };
        if trimmed.is_empty() || trimmed.starts_with('#') {
        } else if format == Format::Raw {
            let (name, value) = assignment(trimmed.trim_end_matches('\r'), &['='], &at)?;
            assign(assignments, name, value.map(str::to_owned), lookup);
        } else {
            let (name, mut value) = assignment(without_export(trimmed), separators(trimmed), &at)?;
            let literal = value;
            if let Some(quoted) = value.map(str::trim_start).filter(|value| value.starts_with(QUOTES)) {
                let from = &rest[line_text.len() - quoted.len()..];
                let Some(end) = closing_quote(from) else {
                    return Err(at.problem(format!("the value of {name} has an unterminated quote")));
                };
                line += from[..end].matches('\n').count();
                let trailing;
                (trailing, next_lines) = from[end + 1..].split_once('\n').unwrap_or((&from[end + 1..], ""));
                if !trailing.trim().is_empty() && !trailing.trim_start().starts_with('#') {
                    diagnostics.warn(at.problem(format!(
                        "the text after the closing quote of {name} is ignored: put the whole value in quotes"
                    )));
                }
                value = Some(&from[..=end]);
            }
            let lookup_with_file =
                |name: &str| lookup(name).or_else(|| assignments.get(name).cloned().flatten());
            let variables = Interpolation::new(&lookup_with_file, budget);
            let value = value.map(|value| evaluate(value, &variables, &at, diagnostics)).transpose()?;
            if let Some((literal, value)) = literal.zip(value.as_deref()).filter(|(a, b)| a != b) {
                diagnostics.unset.record_assignment(&at, &name, value);
                diagnostics.uses.record_assignment(&at, &name, value);
                diagnostics
                    .interpreted_variables
                    .insert((format!("{name}={literal}"), format!("{name}={value}")));
            }
            assign(assignments, name, value, lookup);
        }
        rest = next_lines;
    }
    Ok(())
}

/// A name without a value keeps an earlier value, unless the environment has one.
fn assign(
    assignments: &mut Assignments,
    name: String,
    value: Option<String>,
    lookup: &dyn Fn(&str) -> Option<String>,
) {
    if value.is_some() || lookup(&name).is_some() || !assignments.contains_key(&name) {
        assignments.insert(name, value);
    }
}

/// Removes the keyword with which a shell would read the line.
fn without_export(line: &str) -> &str {
    match line.strip_prefix("export") {
        Some(rest) if rest.starts_with([' ', '\t']) && !rest.trim_start().starts_with('=') => {
            rest.trim_start()
        }
        _ => line,
    }
}

/// Returns the characters that can end the name: Compose accepts `NAME: VALUE` too. In `Section:Key=1`, as .NET names
/// its variables, the colon belongs to the name.
fn separators(line: &str) -> &'static [char] {
    match line.split_once('=') {
        Some((name, _)) if !name.contains(": ") => &['='],
        _ => &[':'],
    }
}

/// Splits a line into a name and its value.
fn assignment<'a>(
    line: &'a str,
    separators: &[char],
    at: &Location,
) -> Result<(String, Option<&'a str>), Problem> {
    let (name, value) = match line.split_once(separators) {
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
        is_escaped = c == '\\' && !is_escaped;
        is_end.then_some(at)
    })
}

/// Evaluates a value: single quotes are literal except for `\'`, double quotes allow escape sequences, and variables are
/// interpolated except in single quotes.
fn evaluate(
    value: &str,
    variables: &Interpolation<'_>,
    at: &Location,
    diagnostics: &mut Diagnostics,
) -> Result<String, Problem> {
    if let Some(quoted) = value.strip_prefix('\'') {
        return Ok(quoted[..quoted.len() - 1].replace("\\'", "'"));
    }
    if let Some(quoted) = value.strip_prefix('"') {
        return variables.interpolate(&unescape(&quoted[..quoted.len() - 1]), at, diagnostics);
    }
    let unquoted = value.find(" #").map_or(value, |comment| &value[..comment]);
    variables.interpolate(unquoted.trim(), at, diagnostics)
}

fn unescape(text: &str) -> String {
    let mut out = String::new();
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match (c, if c == '\\' { chars.next() } else { None }) {
            ('\\', Some('n')) => out.push('\n'),
            ('\\', Some('r')) => out.push('\r'),
            ('\\', Some('t')) => out.push('\t'),
            ('\\', Some('a')) => out.push('\x07'),
            ('\\', Some('b')) => out.push('\x08'),
            ('\\', Some('v')) => out.push('\x0b'),
            ('\\', Some('f')) => out.push('\x0c'),
            ('\\', Some('0')) if let Some(code) = octal_code(chars.as_str()) => {
                out.push_str(&char::from(code).to_string().replace('$', "$$"));
                chars.nth(2);
            }
            // An escaped dollar sign is literal.
            ('\\', Some('$')) => out.push_str("$$"),
            ('\\', Some(c @ ('"' | '\\'))) => out.push(c),
            ('\\', Some(other)) => out.extend(['\\', other]),
            (c, _) => out.push(c),
        }
    }
    out
}

/// Parses the three octal digits at the start of a text.
fn octal_code(text: &str) -> Option<u8> {
    u8::from_str_radix(text.get(..3).filter(|digits| !digits.starts_with('+'))?, 8).ok()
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
    fn env_file_parsing_matches_compose() {
        for (text, expected) in [
            ("", ""),
            ("# no\n\n  A=1\r\nexport B = two words # said\n", "A=1|B=two words"),
            (
                "A='$HOST \\n#'\nB=\"$HOST\\n\\\"\\$x\\\"\" # c\nC=$HOST$A",
                "A=$HOST \\n#|B=h\n\"$x\"|C=h$HOST \\n#",
            ),
            ("A=\"one\ntwo\"\nB", "A=one\ntwo|B"),
            ("A=\nB=#\nC=a#b\nD=a=b", "A=|B=#|C=a#b|D=a=b"),
            ("A= # none\nB=#fff # white", "A=|B=#fff"),
            ("A='it\\'s me'\nB='a\\\\'\nC='\\\"'", "A=it's me|B=a\\\\|C=\\\""),
            ("A=\"\\a\\b\\f\\v\\0101\\0044A\\09\\q\"", "A=\x07\x08\x0c\x0bA$A\\09\\q"),
            ("export\tA=1\nexport  B=2\nexported=3\nexport =4", "A=1|B=2|export=4|exported=3"),
            ("A: 1\nB: 'a=b'\nC:D=2\nE=a: b", "A=1|B=a=b|C:D=2|E=a: b"),
            ("# old Mac\rA=1\rB=2\r", "A=1|B=2"),
            ("A=$2y$10$.x\nB=a$", "A=$2y$10$.x|B=a$"),
            ("A=\"one\r\ntwo\"\r\n", "A=one\ntwo"),
            ("A=1\n\u{feff}B=2", "A=1|B=2"),
            ("A=1\nA\nHOST=1\nHOST", "A=1|HOST"),
            ("A=1\nA=2\nB=${A}${NO:-3}", "A=2|B=23"),
        ] {
            assert_eq!(check(text, Format::Compose).unwrap(), expected, "{text}");
        }
        assert_eq!(check("A=\"$HOST\" # x\nB", Format::Raw).unwrap(), "A=\"$HOST\" # x|B");
    }

    #[test]
    fn syntax_errors_include_their_position() {
        for (text, expected) in [
            ("A=1\nB=\"x", ".env:2:1: the value of B has an unterminated quote"),
            ("  a b", ".env:1:3: \"a b\" is not a variable name: expected NAME=VALUE, NAME or # a comment"),
            ("=1", ".env:1:1: \"\" is not a variable name: expected NAME=VALUE, NAME or # a comment"),
        ] {
            assert_eq!(check(text, Format::Compose).unwrap_err(), expected);
        }
    }

    #[test]
    fn text_after_a_closing_quote_causes_a_warning() {
        let mut diagnostics = Diagnostics::default();
        let text = "A='a' # comment\nB='it''s'";

        parse(&".env".into(), text, Format::Compose, &|_| None, &Budget::default(), &mut diagnostics)
            .unwrap();

        let warnings: Vec<String> = diagnostics.warnings.iter().map(Problem::to_string).collect();
        assert_eq!(
            warnings,
            [".env:2:1: the text after the closing quote of B is ignored: put the whole value in quotes"]
        );
    }

    proptest::proptest! {
        #[test]
        fn any_value_can_be_quoted(value in "[a0 é\n\t#$'\"\\\\=:{}]{0,16}") {
            let escaped = value.replace('\\', "\\\\").replace('"', "\\\"").replace('$', "\\$");

            proptest::prop_assert_eq!(check(&format!("A=\"{escaped}\""), Format::Compose), Ok(format!("A={value}")));
        }

        #[test]
        fn no_text_causes_a_panic(text in "(export|[A0 é\r\n\t#$'\"\\\\=:{}]){0,24}") {
            let _ = check(&text, Format::Compose);
        }
    }

    #[test]
    fn resource_exhausting_input_is_refused() {
        let mut text = format!("A0={}\n", "x".repeat(1_000));
        for level in 1..12 {
            text.push_str(&format!("A{level}={}\n", format!("$A{}", level - 1).repeat(10)));
        }
        assert!(check(&text, Format::Compose).unwrap_err().contains("exceeds"));
    }
}
