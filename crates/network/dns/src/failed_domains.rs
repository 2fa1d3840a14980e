//! The names with a domain that containers keep failing to resolve.
//!
//! Most such failures are normal: resolvers try search domains, mail servers query block lists, and crawlers follow dead links.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::failed_lookups::{FailedLookup, LOOKUP_DURATION, RETENTION, normalize};

const LOOKUPS_MIN: u32 = 3;
/// The time between the first and the last failure of a listed name.
const FAILURE_TIME_MIN: Duration = Duration::from_secs(10);
/// The time in which a resolver proceeds to the search domain that has the name.
const SEARCH_DURATION: Duration = Duration::from_secs(1);
/// A container with more failing names takes them from its data, and not from its configuration.
const CONFIGURED_NAMES_MAX: usize = 8;
/// Includes the names with a search domain appended.
const NAMES_PER_CONTAINER_MAX: usize = 32;
const CONTAINERS_MAX: usize = 128;
const LISTED_MAX: usize = 64;
/// Labels in the zones of block lists.
const LIST_LABELS: [&str; 8] = ["bl", "dbl", "dnsbl", "dnswl", "rbl", "spamhaus", "surbl", "uribl"];
/// Names that libraries try in order to detect their environment.
const OPTIONAL_PREFIXES: [&str; 5] =
    ["instance-data.", "kubernetes.default.", "localhost.", "metadata.", "wpad."];

/// The recent failures by container, the latest one last.
#[derive(Debug, Default)]
pub(crate) struct FailedDomains(BTreeMap<String, Vec<Failure>>);

#[derive(Debug)]
struct Failure {
    name: String,
    lookups: u32,
    first_at: Instant,
    counted_at: Instant,
    last_at: Instant,
}

impl FailedDomains {
    /// Keeps names without a domain too, in order to recognize them with a search domain.
    pub(crate) fn record_failure(&mut self, container: &str, name: &str, now: Instant) {
        let name = normalize(name);
        if is_expected_to_fail(&name) || (self.0.len() >= CONTAINERS_MAX && !self.0.contains_key(container)) {
            return;
        }
        let failures = self.0.entry(container.to_owned()).or_default();
        let earlier = failures.extract_if(.., |failure| failure.name == name).next();
        let mut failure =
            earlier.unwrap_or(Failure { name, lookups: 1, first_at: now, counted_at: now, last_at: now });
        if now >= failure.counted_at + LOOKUP_DURATION {
            (failure.lookups, failure.counted_at) = (failure.lookups.saturating_add(1), now);
        }
        failure.last_at = now;
        failures.push(failure);
        if failures.len() > NAMES_PER_CONTAINER_MAX {
            failures.remove(0);
        }
    }

    /// Removes the failures of a name that has resolved, with any search domain.
    pub(crate) fn record_success(&mut self, container: &str, name: &str, now: Instant) {
        let Some(failures) = self.0.get_mut(container) else { return };
        let name = normalize(name);
        failures.retain(|failure| {
            let is_same_search = now < failure.last_at + SEARCH_DURATION
                && failure.name.split('.').next() == name.split('.').next();
            !(is_same_search
                || failure.name == name
                || extends(&failure.name, &name)
                || extends(&name, &failure.name))
        });
    }

    /// Returns the lasting failures, sorted.
    pub(crate) fn list(&mut self, now: Instant) -> Vec<FailedLookup> {
        let mut all = Vec::new();
        self.0.retain(|container, failures| {
            failures.retain(|failure| now < failure.last_at + RETENTION);
            let lookup = |name| FailedLookup { container: container.clone(), name, is_repeated: true };
            all.extend(lasting_names(failures).into_iter().map(lookup));
            !failures.is_empty()
        });
        all.truncate(LISTED_MAX);
        all
    }
}

fn lasting_names(failures: &[Failure]) -> Vec<String> {
    let is_original = |it: &&Failure| !failures.iter().any(|other| extends(&it.name, &other.name));
    let originals: Vec<&Failure> = failures.iter().filter(is_original).collect();
    if originals.len() > CONFIGURED_NAMES_MAX || failures.len() == NAMES_PER_CONTAINER_MAX {
        return Vec::new();
    }
    let lasting = originals.into_iter().filter(|it| {
        let has_domain = it.name.strip_prefix("tasks.").unwrap_or(&it.name).contains('.');
        has_domain && it.lookups >= LOOKUPS_MIN && it.last_at >= it.first_at + FAILURE_TIME_MIN
    });
    let mut names: Vec<String> = lasting.map(|it| it.name.clone()).collect();
    names.sort();
    names
}

/// Returns `true` if `name` is `base` with a domain appended.
fn extends(name: &str, base: &str) -> bool {
    name.strip_prefix(base).is_some_and(|rest| rest.starts_with('.'))
}

/// A number after the first label is part of a reversed address, or the slot in the name of a task that has ended.
fn is_expected_to_fail(name: &str) -> bool {
    let is_number = |label: &str| label.bytes().all(|byte| byte.is_ascii_digit());
    !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
        || OPTIONAL_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
        || name.split('.').skip(1).any(|label| is_number(label) || LIST_LABELS.contains(&label))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lasting_failures_of_configured_names_are_listed() {
        // The queries are repeated every 5 s. Those with `+` succeed.
        for (queries, rounds, expected) in [
            ("DB.example.com.", 3, "db.example.com"),
            ("db.example.com", 2, ""),
            ("db.example.com db.example.com.corp.test +www.example.com", 3, "db.example.com"),
            ("db.corp.test db tasks.db", 9, ""),
            ("example.com.corp.test +example.com", 9, ""),
            ("db.one.test +db.two.test", 9, ""),
            ("+ipv6.example.com ipv6.example.com", 9, ""),
            ("4.2.0.192.list.test example.com.dbl.list.test web.1.abc wpad.corp.test", 9, ""),
            ("a.test b.test c.test d.test e.test f.test g.test h.test i.test", 9, ""),
        ] {
            let (mut domains, mut now) = (FailedDomains::default(), Instant::now());

            for _ in 0..rounds {
                now += Duration::from_secs(5);
                for query in queries.split(' ') {
                    match query.strip_prefix('+') {
                        Some(name) => domains.record_success("c", name, now),
                        None => domains.record_failure("c", query, now),
                    }
                }
            }

            let names: Vec<String> = domains.list(now).into_iter().map(|lookup| lookup.name).collect();
            assert_eq!(names.join(" "), expected, "{queries}");
            assert!(domains.list(now + RETENTION).is_empty());
        }
    }
}
