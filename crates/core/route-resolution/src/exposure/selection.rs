//! The route that the proxy selects for a request. A property test compares this with the crate `router`.

use std::cmp::Reverse;

use route::{Condition, Host, Matcher, PathKind, Route, Scheme};

/// Returns the route of a request whose client tries to reach the `wanted` one: where a condition does not depend on the
/// URL, it meets those of that route and no others. The candidates have a matching host.
pub(super) fn select<'r>(
    candidates: impl Iterator<Item = &'r Route>,
    wanted: &Route,
    host: &str,
    path: &str,
) -> Option<&'r Route> {
    let excluded = if wanted.scheme == Scheme::Http { Scheme::Tls } else { Scheme::Http };
    let is_met = |it: &Condition| evaluate(it, host, path).unwrap_or_else(|| wanted.conditions.contains(it));
    let mut matching: Vec<&Route> = candidates
        .filter(|it| {
            it.scheme != excluded && it.path.matches(path.as_bytes()) && it.conditions.iter().all(is_met)
        })
        .collect();
    matching.sort_by_key(|it| {
        let host = (it.host.is_wildcard(), it.host.as_str() == Host::ANY);
        let path = (Reverse(it.path.path.len()), it.path.kind != PathKind::Exact);
        (host, path, it.scheme, it.conditions.is_empty(), it.path.kind)
    });
    let first = *matching.first()?;
    if first.priority.is_none() {
        return Some(first);
    }
    matching.into_iter().min_by_key(|it| (Reverse(it.priority), it.scheme, !it.policy.is_protected()))
}

/// Returns `None` if the URL does not decide the condition.
fn evaluate(condition: &Condition, host: &str, path: &str) -> Option<bool> {
    let is_match = match &condition.matcher {
        Matcher::Host(pattern) => pattern.includes(host),
        Matcher::Path(paths) => paths.matches(path.as_bytes()),
        Matcher::PathPattern { exact, .. } => exact.is_match(path),
        Matcher::HostPattern(pattern) if !host.starts_with('*') => pattern.is_match(host),
        Matcher::HostPattern(_)
        | Matcher::Method(_)
        | Matcher::Client(_)
        | Matcher::Header { .. }
        | Matcher::Query { .. } => return None,
    };
    Some(is_match != condition.is_negated)
}
