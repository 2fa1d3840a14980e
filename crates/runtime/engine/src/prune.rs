//! Pruning stopped containers (`docker container prune`).

use engine_json::container::ContainersPruned;
use engine_json::{Filters, Time};

use crate::events::{Action, EventSubject, PrunedObjects};
use crate::lifecycle::LifecycleState;
use crate::record::{Origin, Record};
use crate::remove::RemoveOptions;
use crate::{Engine, Error};

const FILTERS: &[&str] = &["until", "label", "label!"];

impl Engine {
    /// Removes all stopped containers that match the filters, except those of tasks.
    pub async fn prune(&self, filters: Filters) -> Result<ContainersPruned, Error> {
        filters.check(FILTERS).map_err(|error| Error::invalid(error.to_string()))?;
        let until = parse_until(&filters)?;
        let mut pruned = ContainersPruned::default();
        // Collected first, because each removal locks the table.
        let entries = self.table().all();
        for entry in entries {
            let is_stopped =
                matches!(entry.lifecycle().state, LifecycleState::Created | LifecycleState::Exited);
            if !is_stopped || !matches_filters(&entry.record(), &filters, until) {
                continue;
            }
            let bytes = self.containers().writable_bytes(&entry.id).await.unwrap_or_default();
            // Fails if the container was started or removed in the meantime.
            if self.remove(&entry.id, RemoveOptions::default()).await.is_ok() {
                pruned.space_reclaimed += bytes;
                pruned.containers_deleted.push(entry.id.to_string());
            }
        }
        let attributes = [("reclaimed", pruned.space_reclaimed.to_string())];
        self.events().publish(EventSubject::pruned(PrunedObjects::Containers), Action::Prune, attributes);
        Ok(pruned)
    }
}

fn matches_filters(record: &Record, filters: &Filters, until: Option<Time>) -> bool {
    let labels = &record.config.labels;
    let is_kept = filters.has("label!") && filters.has_labels("label!", labels);
    record.origin == Origin::User
        && until.is_none_or(|until| record.created < until)
        && filters.has_labels("label", labels)
        && !is_kept
}

/// Parses the filter `until`: only objects created before the returned time match.
pub fn parse_until(filters: &Filters) -> Result<Option<Time>, Error> {
    parse_until_at(filters, Time::now())
}

/// Parses the filter `until`: a time, or a duration before `now`.
fn parse_until_at(filters: &Filters, now: Time) -> Result<Option<Time>, Error> {
    let text = match filters.values("until") {
        [] => return Ok(None),
        [text] => text,
        [_, _, ..] => return Err(Error::invalid("more than one until filter specified")),
    };
    let until = Time::from_filter(text, now);
    until.map(Some).map_err(|_| Error::invalid(format!("invalid filter 'until={text}'")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn until_is_read_in_all_forms() {
        let now = Time::from_nanoseconds(10_000_000_000_000);
        for (text, seconds) in [
            ("1970-01-01T00:00:05Z", Some(5)),
            ("7", Some(7)),
            ("1h30m", Some(10_000 - 5400)),
            ("1.5s500ms", Some(9998)),
            ("10x", None),
            ("tomorrow", None),
        ] {
            let filters = Filters::parse(&format!("{{\"until\":[\"{text}\"]}}")).unwrap();
            let expected = seconds.map(|seconds| Some(Time::from_nanoseconds(seconds * 1_000_000_000)));
            assert_eq!(parse_until_at(&filters, now).ok(), expected, "{text}");
        }
    }

    #[test]
    fn prune_filters_select_containers() {
        let mut record = Record::sample("aa11", "web");
        record.created = Time::from_nanoseconds(50);
        record.config.labels = [("env".to_owned(), "dev".to_owned())].into();
        for (json, expected) in [
            ("", true),
            (r#"{"label":["env=dev"]}"#, true),
            (r#"{"label":["env=live"]}"#, false),
            (r#"{"label!":["env"]}"#, false),
        ] {
            let filters = Filters::parse(json).unwrap();
            assert_eq!(matches_filters(&record, &filters, None), expected, "{json}");
        }
        let until = Some(Time::from_nanoseconds(50));
        assert!(!matches_filters(&record, &Filters::default(), until));
        record.origin = Origin::Task;
        assert!(!matches_filters(&record, &Filters::default(), None));
    }
}
