//! The options of Drover's labels and of option sets that become middlewares.

use label::{Label, Suggestion};

use crate::middleware::encoded_path;
use crate::policy::HEADER_BYTES_MAX;
use crate::{
    AddressRange, AuthServer, BasicAuth, Error, ForwardAuth, Header, HeaderName, Labels, MIDDLEWARES_MAX,
    Middleware, Policy, Reason, Redirect, Reference, Rewrite, Substitution, htpasswd, url, values,
};

/// The order of the middlewares. The rate limit precedes authentication, which it protects. A route's own headers and
/// timeouts override those of the sets that it uses.
const ORDER: [&Label; 19] = [
    &label::ROUTE_RESPONSE_HEADERS,
    &label::ROUTE_HSTS,
    &label::ROUTE_DENY,
    &label::ROUTE_ALLOW,
    &label::ROUTE_RATE_LIMIT,
    &label::ROUTE_USE,
    &label::ROUTE_REDIRECT_REGEX,
    &label::ROUTE_REDIRECT,
    &label::ROUTE_BASIC_AUTH,
    &label::ROUTE_FORWARD_AUTH,
    &label::ROUTE_BODY_LIMIT,
    &label::ROUTE_STRIP_PREFIX,
    &label::ROUTE_REWRITE,
    &label::ROUTE_REQUEST_HEADERS,
    &label::ROUTE_COMPRESS,
    &label::ROUTE_RESPONSE_TIMEOUT,
    &label::ROUTE_STREAM_IDLE_TIMEOUT,
    &label::ROUTE_DOT_SEGMENTS,
    &label::ROUTE_ACCESS_LOG,
];
const NOT_IN_SETS: [&str; 6] = ["port", "weight", "certificate", "strip_prefix", "sticky", "use"];
const ITEMS_MAX: usize = 16;

/// An error in an option. It never contains the value of a header or a URL, which may be a credential.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OptionError {
    #[error("use 1 to {max} items, or remove the option")]
    ItemCount { max: usize },
    #[error("a route can have {MIDDLEWARES_MAX} options or middlewares")]
    TooManyMiddlewares,
    #[error("the headers of a route can have {} KiB", HEADER_BYTES_MAX >> 10)]
    HeadersTooLarge,
    #[error("write each header as `NAME: VALUE` on its own line, or as `NAME:` to remove it")]
    HeaderSyntax,
    #[error("the value of {name} has a line break or another control character")]
    HeaderValue { name: String },
    #[error("the proxy sets {name} itself: remove it")]
    ConnectionHeader { name: String },
    #[error("{text:?} is not a supported regular expression: {cause}")]
    Pattern { text: String, cause: String },
    #[error("the regular expression has no group {name}: write ${{1}}a for the first group and a letter")]
    UnknownGroup { name: String },
    #[error(
        "use a URL without a user, such as http://SERVICE:9091/verify or https://auth.example.com/verify"
    )]
    AuthUrl,
    #[error("{name} is a service, and connections to replicas have no TLS: use http://")]
    AuthServiceWithTls { name: String },
    #[error("it has no effect without the option forward_auth")]
    MissingForwardAuth,
    #[error(
        "dot segments could evade the rules of the authentication server: remove dot_segments or forward_auth"
    )]
    DotSegmentsWithForwardAuth,
    #[error("an option set cannot have this option: give it to the route")]
    NotInSet,
    #[error("the option is unknown: sets have {}{suggestion}", set_options().join(", "))]
    UnknownInSet { suggestion: Suggestion },
}

/// The middlewares of the options, at their places in [`ORDER`].
#[derive(Clone, Default)]
pub(crate) struct Middlewares([Vec<Middleware>; ORDER.len()]);

/// Parses an option set, whose keys are options such as `allow`.
pub fn parse_option_set(options: &Labels, stack: Option<&str>) -> Result<Vec<Middleware>, Error> {
    let mut middlewares = Middlewares::default();
    for (option, value) in options {
        let mut add = || {
            let label = find_set_option(option)?;
            middlewares.set(label, value.trim(), stack)?;
            Policy { middlewares: middlewares.0.concat(), ..Policy::default() }.check_limits()
        };
        add().map_err(|reason| Error::new(option, reason))?;
    }
    Ok(middlewares.into_list())
}

fn set_options() -> Vec<&'static str> {
    label::Group::Route.options().map(Label::option).filter(|option| !NOT_IN_SETS.contains(option)).collect()
}

fn find_set_option(option: &str) -> Result<&'static Label, OptionError> {
    if NOT_IN_SETS.contains(&option) {
        return Err(OptionError::NotInSet);
    }
    let name = format!("{}.{option}", label::ROUTE.name);
    label::find(&name).ok_or_else(|| OptionError::UnknownInSet {
        suggestion: Suggestion::for_option(&name, &set_options()),
    })
}

/// Only the catalogue admits an option, so that each has a format version.
pub(crate) fn find_option(name: &str) -> Result<&'static Label, Reason> {
    label::find(name).ok_or_else(|| Reason::UnknownOption { suggestion: Suggestion::for_name(name) })
}

impl Middlewares {
    /// Parses an option. Options must come in alphabetical order, in which each follows those that it depends on.
    pub(crate) fn set(&mut self, label: &Label, value: &str, stack: Option<&str>) -> Result<(), Reason> {
        match label.option() {
            "forward_auth" if !self.of(&label::ROUTE_DOT_SEGMENTS).is_empty() => {
                return Err(OptionError::DotSegmentsWithForwardAuth.into());
            }
            "forward_auth_headers" => self.forward_auth()?.response_headers = HeaderName::parse_list(value)?,
            "forward_auth_cookies" => self.forward_auth()?.cookies = names(value)?,
            option => {
                let parsed = parse(option, value, stack)?;
                *self.of(label) = parsed;
            }
        }
        Ok(())
    }

    pub(crate) fn strip_prefix(&mut self, prefix: &str) {
        self.of(&label::ROUTE_STRIP_PREFIX).push(Middleware::StripPrefix(vec![prefix.to_owned()]));
    }

    pub(crate) fn into_list(self) -> Vec<Middleware> {
        self.0.into_iter().flatten().collect()
    }

    fn of(&mut self, label: &Label) -> &mut Vec<Middleware> {
        &mut self.0[ORDER.iter().position(|it| it.name == label.name).expect("each middleware has a place")]
    }

    fn forward_auth(&mut self) -> Result<&mut ForwardAuth, OptionError> {
        let Some(Middleware::ForwardAuth(auth)) = self.of(&label::ROUTE_FORWARD_AUTH).first_mut() else {
            return Err(OptionError::MissingForwardAuth);
        };
        Ok(auth)
    }
}

fn parse(option: &str, value: &str, stack: Option<&str>) -> Result<Vec<Middleware>, Reason> {
    let switch = |middleware| values::boolean(value).map(|is_on| Vec::from_iter(is_on.then_some(middleware)));
    Ok(match option {
        "use" => names(value)?.into_iter().map(|name| Middleware::Reference(Reference::Set(name))).collect(),
        "allow" => vec![Middleware::Allow(AddressRange::parse_list(value)?)],
        "deny" => vec![Middleware::Deny(AddressRange::parse_list(value)?)],
        "rate_limit" => vec![Middleware::RateLimit(values::rate_limit(value)?)],
        "redirect" => vec![Middleware::Redirect(Redirect::Url(url::redirect_target(value)?))],
        "redirect_regex" => values::bounded_list(values::lines(value), ITEMS_MAX, redirect_rule)?,
        "rewrite" => values::bounded_list(values::lines(value), ITEMS_MAX, rewrite_rule)?,
        "basic_auth" => vec![Middleware::BasicAuth(BasicAuth::new(htpasswd::parse(value)?))],
        "forward_auth" => {
            vec![Middleware::ForwardAuth(ForwardAuth::new(AuthServer::parse(value, stack)?).into())]
        }
        "body_limit" => vec![Middleware::BodyLimit(values::size_bytes(value)?)],
        "request_headers" => vec![Middleware::RequestHeaders(Header::parse_lines(value)?)],
        "response_headers" => vec![Middleware::ResponseHeaders(Header::parse_lines(value)?)],
        "hsts" => Vec::from_iter(values::hsts_seconds(value)?.map(Middleware::Hsts)),
        "response_timeout" => vec![Middleware::ResponseTimeout(values::timeout(value)?)],
        "stream_idle_timeout" => vec![Middleware::StreamIdleTimeout(values::timeout(value)?)],
        "compress" => switch(Middleware::Compress)?,
        "dot_segments" => switch(Middleware::AllowDotSegments)?,
        "access_log" => switch(Middleware::AccessLog)?,
        _ => return Err(OptionError::NotInSet.into()),
    })
}

fn names(text: &str) -> Result<Vec<String>, Reason> {
    values::bounded_list(values::words(text), ITEMS_MAX, |name| match values::is_name(name) {
        true => Ok(name.to_owned()),
        false => Err(values::expected(name, "a name of letters, digits, -, _ and .")),
    })
}

fn redirect_rule(line: &str) -> Result<Middleware, Reason> {
    let (substitution, is_permanent) = match line.split_whitespace().take(4).collect::<Vec<_>>()[..] {
        [pattern, url] => (substitution(pattern, url)?, false),
        [pattern, url, "permanent"] => (substitution(pattern, url)?, true),
        _ => return Err(values::expected(line, "`PATTERN URL` or `PATTERN URL permanent`")),
    };
    Ok(Middleware::Redirect(Redirect::Regex { substitution, is_permanent }))
}

fn rewrite_rule(line: &str) -> Result<Middleware, Reason> {
    let [pattern, path] = line.split_whitespace().take(3).collect::<Vec<_>>()[..] else {
        return Err(values::expected(line, "`PATTERN PATH`, such as `^/old/(.*) /new/$1`"));
    };
    Ok(Middleware::Rewrite(Rewrite::Regex(substitution(pattern, encoded_path(path)?)?)))
}

fn substitution(pattern: &str, replacement: &str) -> Result<Substitution, Reason> {
    let substitution = Substitution::new(pattern, replacement)?;
    substitution.check_groups()?;
    Ok(substitution)
}

/// Returns what separates the items of an option in its label; `None` if it has a single value.
pub fn list_separator(option: &str) -> Option<&'static str> {
    match option {
        // These items may contain commas.
        "request_headers" | "response_headers" | "redirect_regex" | "rewrite" => Some("\n"),
        "allow"
        | "deny"
        | "basic_auth"
        | "forward_auth_headers"
        | "forward_auth_cookies"
        | "use"
        | "certificate" => Some(","),
        _ => None,
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::{LabelFormat, Route};

    /// Returns the example of an option, after the option that it needs.
    pub(crate) fn example(label: &Label) -> Vec<(&'static str, &'static str)> {
        let needed = label.option().starts_with("forward_auth_").then_some(&label::ROUTE_FORWARD_AUTH);
        needed.into_iter().chain([label]).map(|it| (it.option(), it.example)).collect()
    }

    fn route(options: &[(&str, &str)]) -> Result<Route, Error> {
        let name = label::ROUTE.name;
        let labels = options.iter().map(|(option, value)| (format!("{name}.{option}"), (*value).to_owned()));
        let labels = labels.chain([(name.to_owned(), "a/b".to_owned())]).collect();
        Ok(LabelFormat::Drover.parse(&labels, None)?.remove(0))
    }

    pub(crate) fn policy(options: &[(&str, &str)]) -> Result<Policy, Error> {
        Ok(route(options)?.policy)
    }

    #[test]
    fn each_option_of_the_catalogue_has_an_effect() {
        for options in label::Group::Route.options().map(example) {
            assert_ne!(
                route(&options).unwrap(),
                route(&options[..options.len() - 1]).unwrap(),
                "{options:?}"
            );
        }
    }

    #[test]
    fn option_means_the_same_in_a_set_or_is_refused() {
        let mut refused = Vec::new();
        for options in label::Group::Route.options().map(example) {
            let set = options.iter().map(|&(option, value)| (option.into(), value.into())).collect();

            match parse_option_set(&set, None) {
                Ok(middlewares) => assert_eq!(middlewares, policy(&options).unwrap().middlewares),
                Err(error) => refused.push(error.label),
            }
        }
        assert_eq!(refused, ["port", "weight", "certificate", "strip_prefix", "sticky", "use"]);
    }

    #[test]
    fn invalid_and_excessive_options_are_refused_without_their_credentials() {
        for (option, value, expected) in [
            ("allow", "", "1 to 1000 items"),
            ("allow", &"::1,".repeat(1001), "1 to 1000 items"),
            ("deny", "010.0.0.0/8", "a range such as"),
            ("deny", "::ffff:10.0.0.1", "a range such as"),
            ("deny", "10.0.0.0/33", "a range such as"),
            ("request_headers", "A=secret", "NAME: VALUE"),
            ("request_headers", "A:,B: secret", "its own line"),
            ("request_headers", "A: secret, B:", "its own line"),
            ("request_headers", "A=secret:b", "the name of a header"),
            ("request_headers", "A: secret\rB: c", "control character"),
            ("request_headers", "Transfer-Encoding:", "the proxy sets"),
            ("request_headers", "Host:", "a host with"),
            ("response_headers", &"A: b\n".repeat(101), "1 to 100 items"),
            ("response_headers", &format!("A: {}", "b".repeat(16 << 10)), "16 KiB"),
            ("forward_auth", "http://ann:secret@a.test", "without a user"),
            ("forward_auth_headers", "Remote-User", "without the option forward_auth"),
            ("rewrite", "/a", "PATTERN PATH"),
            ("rewrite", "/(a) /$1b", "no group 1b"),
            ("rewrite", "/a /b?c", "without a query"),
            ("rewrite", &"a b\n".repeat(17), "1 to 16 items"),
            ("redirect_regex", "(?!a) b", "look-around"),
            ("response_timeout", "30", "such as 30s"),
        ] {
            let error = policy(&[(option, value)]).unwrap_err().to_string();

            assert!(error.contains(expected) && !error.contains("secret"), "{option}: {error}");
        }
        let both = policy(&[("dot_segments", "true"), ("forward_auth", "http://a")]);
        assert_eq!(both.unwrap_err().reason, OptionError::DotSegmentsWithForwardAuth.into());
        let long = Policy { middlewares: vec![Middleware::Compress; 65], ..Policy::default() };
        assert_eq!(long.check_limits(), Err(OptionError::TooManyMiddlewares.into()));
    }

    #[test]
    fn hint_for_a_set_names_only_options_of_sets() {
        let error = |option: &str| {
            parse_option_set(&[(option.into(), "1".into())].into(), None).unwrap_err().to_string()
        };

        assert!(error("alow").ends_with("(did you mean allow?)"), "{}", error("alow"));
        assert!(!error("stiky").contains("sticky"), "{}", error("stiky"));
    }
}
