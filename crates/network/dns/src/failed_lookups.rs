//! The names of services that containers have failed to resolve.
//!
//! Names with a domain need more evidence, which `failed_domains` collects.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// The time for which a failure is kept, also after its container has exited.
pub(crate) const RETENTION: Duration = Duration::from_secs(120);
/// Queries within this time count as one lookup, since resolvers repeat them.
pub(crate) const LOOKUP_DURATION: Duration = Duration::from_secs(2);
const NAMES_PER_CONTAINER_MAX: usize = 4;
const CONTAINERS_MAX: usize = 128;

/// A name that a container has failed to resolve.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailedLookup {
    pub container: String,
    /// In lower case.
    pub name: String,
    /// The container has tried again later.
    pub is_repeated: bool,
}

/// The recent failures by container. The oldest ones give way to new ones.
#[derive(Debug, Default)]
pub(crate) struct FailedLookups(BTreeMap<String, Vec<Failure>>);

#[derive(Debug)]
struct Failure {
    name: String,
    first_at: Instant,
    last_at: Instant,
}

impl FailedLookups {
    pub(crate) fn record_failure(&mut self, container: &str, name: &str, now: Instant) {
        let name = normalize(name);
        let label = name.strip_prefix("tasks.").unwrap_or(&name);
        if label.is_empty()
            || !label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
        {
            return;
        }
        let failures = self.0.entry(container.to_owned()).or_default();
        let earlier = failures.extract_if(.., |failure| failure.name == name).next();
        failures.push(Failure {
            name,
            first_at: earlier.map_or(now, |failure| failure.first_at),
            last_at: now,
        });
        if failures.len() > NAMES_PER_CONTAINER_MAX {
            failures.remove(0);
        }
        if self.0.len() > CONTAINERS_MAX
            && let Some((oldest, _)) =
                self.0.iter().min_by_key(|(_, all)| all.last().map(|last| last.last_at))
        {
            self.0.remove(&oldest.clone());
        }
    }

    /// Removes the failure of a name that has resolved, possibly with a search domain appended.
    pub(crate) fn record_success(&mut self, container: &str, name: &str) {
        let Some(failures) = self.0.get_mut(container) else { return };
        let name = normalize(name);
        let is_domain = |rest: &str| rest.is_empty() || rest.starts_with('.');
        failures.retain(|failure| !name.strip_prefix(&failure.name).is_some_and(is_domain));
    }

    /// Returns the failures that have not expired, sorted.
    pub(crate) fn list(&mut self, now: Instant) -> Vec<FailedLookup> {
        let mut all = Vec::new();
        self.0.retain(|container, failures| {
            failures.retain(|failure| now.duration_since(failure.last_at) < RETENTION);
            all.extend(failures.iter().map(|Failure { name, first_at, last_at }| FailedLookup {
                container: container.clone(),
                name: name.clone(),
                is_repeated: last_at.duration_since(*first_at) >= LOOKUP_DURATION,
            }));
            !failures.is_empty()
        });
        all.sort_by(|one, other| (&one.container, &one.name).cmp(&(&other.container, &other.name)));
        all
    }
}

pub(crate) fn normalize(name: &str) -> String {
    name.trim_end_matches('.').to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(lookups: &mut FailedLookups, now: Instant) -> Vec<String> {
        lookups.list(now).into_iter().map(|lookup| lookup.name).collect()
    }

    #[test]
    fn names_without_a_domain_are_kept_until_they_resolve_or_expire() {
        let (mut lookups, now) = (FailedLookups::default(), Instant::now());
        for name in ["DB.", "tasks.db.", "example.com.", ".", "a\\033b.", "cache.", "intranet."] {
            lookups.record_failure("c", name, now);
        }

        for name in ["Cache.", "intranet.example.com.", "db2."] {
            lookups.record_success("c", name);
        }
        lookups.record_success("other", "db.");

        assert_eq!(names(&mut lookups, now), ["db", "tasks.db"]);
        assert!(names(&mut lookups, now + RETENTION).is_empty());
    }

    #[test]
    fn retries_of_a_resolver_are_one_lookup() {
        let (mut lookups, start) = (FailedLookups::default(), Instant::now());

        let repeated = [0, 1, 2].map(|seconds| {
            lookups.record_failure("c", "db", start + Duration::from_secs(seconds));
            lookups.list(start)[0].is_repeated
        });

        assert_eq!(repeated, [false, false, true]);
    }

    #[test]
    fn oldest_failures_give_way_to_new_ones() {
        let (mut lookups, start) = (FailedLookups::default(), Instant::now());

        for number in 0..2000 {
            let now = start + Duration::from_millis(number);
            lookups.record_failure(&format!("c{}", number / 10), &format!("n{number}"), now);
        }

        let names = names(&mut lookups, start);
        assert_eq!(names.len(), CONTAINERS_MAX * NAMES_PER_CONTAINER_MAX);
        assert!(names.contains(&"n1999".to_owned()));
    }
}
