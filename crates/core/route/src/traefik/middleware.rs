//! The labels `traefik.http.middlewares.NAME.TYPE.OPTION`.

use std::num::NonZeroU32;
use std::time::Duration;

use super::{Object, TraefikError, chain, headers};
use crate::{
    AddressRange, AuthServer, BasicAuth, ForwardAuth, HeaderName, Middleware, PathKind, Pattern, RateLimit,
    Reason, Redirect, Rewrite, Substitution, htpasswd, url, values,
};

/// Reads the options of one type in the labels of a stack. The result is empty if they are invalid.
type Read = fn(&mut Object<'_>, Option<&str>) -> Vec<Middleware>;

const TYPES: [(&str, Read); 16] = [
    ("addprefix", |it, _| {
        Vec::from_iter(it.require("addprefix.prefix", Rewrite::add_prefix).map(Middleware::Rewrite))
    }),
    ("basicauth", |it, _| Vec::from_iter(basic_auth(it))),
    ("buffering", |it, _| Vec::from_iter(buffering(it))),
    ("chain", |it, _| it.require("chain.middlewares", chain::references).unwrap_or_default()),
    ("compress", |it, _| Vec::from_iter(compress(it))),
    ("forwardauth", |it, stack| Vec::from_iter(forward_auth(it, stack))),
    ("headers", |it, _| headers::read(it)),
    ("ipallowlist", |it, _| Vec::from_iter(allow(it, "ipallowlist.sourcerange"))),
    ("ipwhitelist", |it, _| Vec::from_iter(allow(it, "ipwhitelist.sourcerange"))),
    ("ratelimit", |it, _| Vec::from_iter(rate_limit(it))),
    ("redirectregex", |it, _| Vec::from_iter(redirect_regex(it))),
    ("redirectscheme", |it, _| vec![redirect_scheme(it)]),
    ("replacepath", |it, _| {
        Vec::from_iter(it.require("replacepath.path", Rewrite::replace).map(Middleware::Rewrite))
    }),
    ("replacepathregex", |it, _| Vec::from_iter(replace_path_regex(it))),
    ("stripprefix", |it, _| Vec::from_iter(strip_prefix(it))),
    ("stripprefixregex", |it, _| Vec::from_iter(strip_prefix_regex(it))),
];

/// Returns the steps of a middleware. Those of a chain are references.
pub(super) fn read(mut object: Object<'_>, stack: Option<&str>) -> Vec<Middleware> {
    let reader = object.reader;
    let types: Vec<_> = TYPES.iter().filter(|(name, _)| object.has_section(name)).collect();
    if let [(other, _), (name, _), ..] = &types[..] {
        reader.refuse(&object.label(name), TraefikError::SeveralTypes { other });
    }
    let mut steps = Vec::new();
    for (name, read) in types {
        let added = read(&mut object, stack);
        reader.check(
            &object.label(name),
            reader.memory_budget.deduct(added.iter().map(Middleware::size_bytes).sum()),
        );
        steps.extend(added);
    }
    object.finish();
    steps
}

fn allow(object: &mut Object<'_>, option: &str) -> Option<Middleware> {
    object.require(option, AddressRange::parse_list).map(Middleware::Allow)
}

fn basic_auth(object: &mut Object<'_>) -> Option<Middleware> {
    let realm = |text: &str| match text.len() > 256
        || text.contains(|c: char| c.is_control() || "\"\\".contains(c))
    {
        true => Err(values::expected(text, "a text of up to 256 bytes without quotes and backslashes")),
        false => Ok(text.to_owned()),
    };
    Some(Middleware::BasicAuth(BasicAuth {
        realm: object.take("basicauth.realm", realm),
        user_header: object.take("basicauth.headerfield", HeaderName::new),
        removes_header: object.flag("basicauth.removeheader"),
        users: object.require("basicauth.users", |text| Ok(htpasswd::parse(text)?))?,
    }))
}

fn buffering(object: &mut Object<'_>) -> Option<Middleware> {
    let limit = object.take("buffering.maxrequestbodybytes", values::go_integer::<u64>);
    limit.filter(|bytes| *bytes > 0).map(Middleware::BodyLimit)
}

fn compress(object: &mut Object<'_>) -> Option<Middleware> {
    object.take("compress", values::boolean_word)?.then_some(Middleware::Compress)
}

fn forward_auth(object: &mut Object<'_>, stack: Option<&str>) -> Option<Middleware> {
    // Only the trusted proxies of the cluster may set these headers.
    let trusts_custom_headers = object.flag("forwardauth.trustforwardheader");
    let names = |text| Ok(values::list(text).map(str::to_owned).collect());
    Some(Middleware::ForwardAuth(Box::new(ForwardAuth {
        request_headers: object
            .take("forwardauth.authrequestheaders", HeaderName::parse_list)
            .unwrap_or_default(),
        response_headers: object
            .take("forwardauth.authresponseheaders", HeaderName::parse_list)
            .unwrap_or_default(),
        response_header_pattern: object.take("forwardauth.authresponseheadersregex", Pattern::new),
        cookies: object.take("forwardauth.addauthcookiestoresponse", names).unwrap_or_default(),
        trusts_custom_headers,
        preserves_method: object.flag("forwardauth.preserverequestmethod"),
        body_limit_bytes: object
            .take("forwardauth.maxresponsebodysize", values::go_integer::<i64>)
            .and_then(|bytes| bytes.try_into().ok()),
        server: object.require("forwardauth.address", |url| AuthServer::parse(url, stack))?,
    })))
}

/// Traefik has a token bucket of the size `burst`, which gains `average` tokens in a `period`.
fn rate_limit(object: &mut Object<'_>) -> Option<Middleware> {
    const REFILL_MAX: Duration = Duration::from_secs(365 * 24 * 3600);
    let requests = object
        .take("ratelimit.burst", values::go_integer)
        .and_then(NonZeroU32::new)
        .unwrap_or(NonZeroU32::MIN);
    let period = object.take("ratelimit.period", duration).filter(|period| !period.is_zero());
    let average = object.take("ratelimit.average", values::go_integer)?;
    let period =
        period.unwrap_or(Duration::from_secs(1)).saturating_mul(requests.get()).checked_div(average)?;
    if period > REFILL_MAX {
        object.reader.refuse(&object.label("ratelimit.average"), TraefikError::SlowRate);
    }
    Some(Middleware::RateLimit(RateLimit { requests, period }))
}

/// Parses a duration of Go, or a number of seconds.
fn duration(text: &str) -> Result<Duration, Reason> {
    let seconds = text.parse().map(Duration::from_secs);
    seconds
        .or_else(|_| format::duration::parse_unsigned(text))
        .map_err(|_| values::expected(text, "a duration such as 1m"))
}

fn redirect_scheme(object: &mut Object<'_>) -> Middleware {
    object.accept("redirectscheme.scheme", &["https"]);
    object.accept("redirectscheme.port", &["443"]);
    Middleware::Redirect(Redirect::Https { is_permanent: object.flag("redirectscheme.permanent") })
}

fn redirect_regex(object: &mut Object<'_>) -> Option<Middleware> {
    let is_permanent = object.flag("redirectregex.permanent");
    let substitution = substitution(object, "redirectregex", Substitution::new)?;
    Some(Middleware::Redirect(Redirect::Regex { substitution, is_permanent }))
}

fn replace_path_regex(object: &mut Object<'_>) -> Option<Middleware> {
    substitution(object, "replacepathregex", Rewrite::regex).map(Middleware::Rewrite)
}

/// Reads `regex` and `replacement`, each with its own error.
fn substitution<T>(
    object: &mut Object<'_>,
    name: &str,
    new: fn(&str, &str) -> Result<T, Reason>,
) -> Option<T> {
    let pattern = object.require(&format!("{name}.regex"), Pattern::new);
    object.require(&format!("{name}.replacement"), |text| {
        pattern.map(|it| new(it.as_str(), text)).transpose()
    })?
}

fn strip_prefix(object: &mut Object<'_>) -> Option<Middleware> {
    object.accept("stripprefix.forceslash", &["false"]);
    object.require("stripprefix.prefixes", |text| prefixes(values::list(text)))?
}

fn strip_prefix_regex(object: &mut Object<'_>) -> Option<Middleware> {
    object.require("stripprefixregex.regex", |text| {
        let items = || values::list(text).map(|item| item.strip_prefix('^').unwrap_or(item));
        match items().flat_map(str::chars).all(|c| c.is_alphanumeric() || "/-_".contains(c)) {
            true => prefixes(items()),
            false => Err(values::expected(text, "a plain prefix such as ^/api: use replacepathregex")),
        }
    })?
}

fn prefixes<'t>(items: impl Iterator<Item = &'t str>) -> Result<Option<Middleware>, Reason> {
    let prefix = |text| url::path(text, PathKind::Prefix).map(|prefix| prefix.path);
    let prefixes: Vec<String> = items.map(prefix).collect::<Result<_, _>>()?;
    Ok((!prefixes.is_empty()).then_some(Middleware::StripPrefix(prefixes)))
}
