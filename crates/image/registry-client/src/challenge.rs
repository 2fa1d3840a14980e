//! Parsing of authentication challenges, the `WWW-Authenticate` header.
//!
//! No library is used, because `http-auth` rejects a header for one malformed part, such as a URL without quotes.

/// The authentication scheme that a registry requires.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Challenge {
    /// HTTP basic authentication.
    Basic,
    /// A bearer token from the registry's token server.
    Bearer {
        /// The URL of the token server.
        realm: String,
        /// The name under which the token server knows the registry.
        service: Option<String>,
    },
}

impl Challenge {
    /// Selects one of several challenges: `Bearer` is preferred to `Basic`.
    pub(crate) fn select<'a>(headers: impl IntoIterator<Item = &'a str>) -> Option<Self> {
        let parsed = headers.into_iter().flat_map(parse);
        let all: Vec<Self> =
            parsed.filter_map(|(scheme, parameters)| challenge_of(&scheme, &parameters)).collect();
        let bearer = all.iter().find(|challenge| matches!(challenge, Self::Bearer { .. }));
        bearer.or(all.first()).cloned()
    }
}

/// Returns the scopes that the challenges require for the refused request.
pub(crate) fn required_scopes<'a>(headers: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    let parameters = headers.into_iter().flat_map(parse).flat_map(|(_, parameters)| parameters);
    let lists: Vec<String> = parameters.filter(|(key, _)| key == "scope").map(|(_, list)| list).collect();
    lists.iter().flat_map(|list| list.split_whitespace()).map(str::to_owned).collect()
}

/// Parses `Scheme key="value",key=value, Scheme …` into schemes with their parameters. Malformed parts are skipped.
fn parse(header: &str) -> Vec<(String, Vec<(String, String)>)> {
    let mut challenges: Vec<(String, Vec<(String, String)>)> = Vec::new();
    for part in split_outside_quotes(header) {
        let part = part.trim();
        let (key, value) = match part.split_once('=') {
            Some((key, value)) => (key.trim(), Some(value.trim())),
            None => (part, None),
        };
        // A space separates the scheme from its first parameter.
        let (scheme, key) = match key.split_once(char::is_whitespace) {
            Some((scheme, key)) => (Some(scheme), key.trim()),
            None if value.is_none() => (Some(key), ""),
            None => (None, key),
        };
        if let Some(scheme) = scheme.filter(|scheme| !scheme.is_empty()) {
            challenges.push((scheme.to_ascii_lowercase(), Vec::new()));
        }
        if let (Some((_, parameters)), Some(value)) = (challenges.last_mut(), value) {
            parameters.push((key.to_ascii_lowercase(), unquote(value)));
        }
    }
    challenges
}

fn challenge_of(scheme: &str, parameters: &[(String, String)]) -> Option<Challenge> {
    let value = |name: &str| parameters.iter().find(|(key, _)| key == name).map(|(_, value)| value.clone());
    match scheme {
        "basic" => Some(Challenge::Basic),
        "bearer" => Some(Challenge::Bearer { realm: value("realm")?, service: value("service") }),
        _ => None,
    }
}

fn split_outside_quotes(text: &str) -> Vec<&str> {
    let (mut parts, mut start, mut is_quoted) = (Vec::new(), 0, false);
    for (at, letter) in text.char_indices() {
        match letter {
            '"' => is_quoted = !is_quoted,
            ',' if !is_quoted => {
                parts.push(&text[start..at]);
                start = at + 1;
            }
            _ => {}
        }
    }
    parts.push(&text[start..]);
    parts
}

fn unquote(value: &str) -> String {
    value.trim_matches('"').replace("\\\"", "\"")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(headers: &[&str], expected: Option<Challenge>) {
        assert_eq!(Challenge::select(headers.iter().copied()), expected, "{headers:?}");
    }

    fn bearer(realm: &str, service: Option<&str>) -> Option<Challenge> {
        Some(Challenge::Bearer { realm: realm.to_owned(), service: service.map(str::to_owned) })
    }

    #[test]
    fn challenges_of_real_registries_are_parsed() {
        check(&[r#"Basic realm="test""#], Some(Challenge::Basic));
        check(&["basic"], Some(Challenge::Basic));
        check(
            &[r#"Bearer realm="https://auth.docker.io/token",service="registry.docker.io""#],
            bearer("https://auth.docker.io/token", Some("registry.docker.io")),
        );
        check(
            &[
                r#"Bearer realm="https://a/t",service="s",scope="repository:a:pull,push",error="invalid_token""#,
            ],
            bearer("https://a/t", Some("s")),
        );
        check(&["bearer realm=https://a/t"], bearer("https://a/t", None));
        check(&[r#"Basic realm="x", Bearer realm="https://a/t""#], bearer("https://a/t", None));
        check(&[r#"Basic realm="x""#, r#"Bearer realm="https://a/t""#], bearer("https://a/t", None));
    }

    #[test]
    fn unrecognized_header_yields_no_challenge() {
        for header in ["", ",", "Negotiate", r#"Bearer service="s""#, "=", r#"realm="x""#, "\""] {
            check(&[header], None);
        }
    }
}
