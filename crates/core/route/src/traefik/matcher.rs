//! The matchers in the rules of Traefik, such as `Host` and `HeaderRegexp`.

use super::RuleError;
use crate::{Matcher, PathKind, Pattern, Reason, ValueMatch, shorten, url, values};

/// Returns `true` if the arguments of a matcher are a name and a value. Those of others are alternatives, as in Traefik 2.
pub(super) fn takes_pair(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    name.starts_with("header") || name.starts_with("query")
}

pub(super) fn parse(name: &str, arguments: &[&str]) -> Result<Matcher, Reason> {
    let exact = |text: &str| ValueMatch::Exact(text.to_owned());
    let query = |name: &str, value| Matcher::Query { name: name.to_owned(), value };
    Ok(match (name.to_ascii_lowercase().as_str(), arguments) {
        ("host", [host]) => Matcher::Host(url::host(host)?),
        ("hostregexp", [text]) if is_template(text) => return Err(RuleError::Template.into()),
        ("hostregexp", [text]) => Matcher::HostPattern(Pattern::new(text)?),
        ("path", [path]) => Matcher::Path(url::path(path, PathKind::Exact)?),
        ("pathprefix", [path]) => Matcher::Path(url::path(path, PathKind::Prefix)?),
        ("pathregexp", [text]) => Matcher::PathPattern {
            exact: Pattern::new(text)?,
            in_any_case: Pattern::new(&format!("(?i){text}"))?,
        },
        ("method", [method]) if values::is_name(method) => Matcher::Method(method.to_ascii_uppercase()),
        ("method", [text]) => return Err(values::expected(text, "a method such as GET")),
        ("clientip", [range]) => Matcher::Client(range.parse()?),
        ("header" | "headers", [name, value]) => header(name, exact(value))?,
        ("headerregexp" | "headersregexp", [name, text]) => {
            header(name, ValueMatch::Pattern(Pattern::new(text)?))?
        }
        // Traefik 2 reads `a=b` as a name and a value, and Traefik 3 as a name.
        ("query", [name]) if !name.contains('=') => query(name, exact("")),
        ("query", [name, value]) if !name.contains('=') => query(name, exact(value)),
        ("queryregexp", [name, text]) => query(name, ValueMatch::Pattern(Pattern::new(text)?)),
        ("header" | "headers" | "headerregexp" | "headersregexp" | "query" | "queryregexp", _) => {
            return Err(RuleError::Pair { name: shorten(name) }.into());
        }
        _ => return Err(RuleError::UnknownMatcher { name: shorten(name) }.into()),
    })
}

/// `Host` is a header only in HTTP/1, and never for Traefik.
fn header(name: &str, value: ValueMatch) -> Result<Matcher, Reason> {
    if !values::is_name(name) || name.eq_ignore_ascii_case("host") {
        return Err(values::expected(name, "the name of a header other than Host"));
    }
    Ok(Matcher::Header { name: name.to_ascii_lowercase(), value })
}

/// Returns `true` for `{NAME:PATTERN}` of Traefik 2.
fn is_template(text: &str) -> bool {
    text.split('{').skip(1).any(|rest| rest.starts_with(char::is_alphabetic))
}
