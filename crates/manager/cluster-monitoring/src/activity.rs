//! The latest changes of the cluster with their authors. Pure.
//!
//! Events have no author, and end with the daemon. Revisions have one, and are stored.

use std::collections::BTreeMap;
use std::sync::Arc;

use engine_json::{Actor, Event};
use model::{Revision, RevisionId, Service, Timestamp};
use store::View;

/// Returns the last `limit` changes, oldest first. A revision completes the event of its change, or stands in for it.
pub fn activity(events: &[Arc<Event>], view: &View, limit: usize) -> Vec<Event> {
    // A first revision may be stored long after its change, so the service stands for it while it exists.
    let revisions = view
        .revisions()
        .filter(|it| it.id.number > 1 || view.service(it.id.service).is_none())
        .map(|it| Change::of_revision(it));
    let creations = view.services().map(|service| Change::of_creation(service));
    let mut changes: Vec<_> = creations.chain(revisions).filter(|change| !change.user.is_empty()).collect();
    changes.sort_by_key(|change| change.at);
    merge(events, changes.iter().rev().take(limit).map(Change::to_event), limit)
}

fn merge(events: &[Arc<Event>], revisions: impl Iterator<Item = Event>, limit: usize) -> Vec<Event> {
    // A service is created and removed once, and the times of these events may differ from those of the revisions.
    let key = |event: &Event| {
        let is_unique = matches!(event.action.as_str(), "create" | "remove");
        (event.actor.id.clone(), event.action == "remove", (!is_unique).then_some(event.time_nano))
    };
    let mut revisions: BTreeMap<_, _> = revisions.map(|event| (key(&event), event)).collect();
    let mut all: Vec<Event> = events.iter().map(|event| Event::clone(event)).collect();
    for event in &mut all {
        if let Some(revision) = revisions.remove(&key(event)) {
            event.actor.attributes.extend(revision.actor.attributes);
        }
    }
    all.extend(revisions.into_values());
    all.sort_by_key(|event| event.time_nano);
    all.split_off(all.len().saturating_sub(limit))
}

/// The change that led to a revision.
struct Change<'a> {
    id: RevisionId,
    name: &'a str,
    user: &'a str,
    action: &'static str,
    /// The time of its log entry, which its event has too.
    at: Timestamp,
}

impl<'a> Change<'a> {
    fn of_creation(service: &'a Service) -> Self {
        let id = RevisionId { service: service.id, number: 1 };
        Self {
            id,
            name: &service.spec.name,
            user: &service.created_by,
            action: "create",
            at: service.meta.created_at,
        }
    }

    fn of_revision(revision: &'a Revision) -> Self {
        let (action, at) = match revision.id.number {
            _ if revision.action.is_removal() => ("remove", revision.meta.created_at),
            1 => ("create", revision.at),
            _ => ("update", revision.meta.created_at),
        };
        Self { id: revision.id, name: &revision.spec.name, user: &revision.user, action, at }
    }

    fn to_event(&self) -> Event {
        let number = self.id.number.to_string();
        let attributes = [("name", self.name), ("user", self.user), ("revision", &number)]
            .map(|(name, value)| (name.to_owned(), value.to_owned()));
        Event {
            kind: "service".into(),
            action: self.action.into(),
            actor: Actor { id: self.id.service.to_string(), attributes: attributes.into() },
            scope: "swarm".into(),
            time: self.at.0.div_euclid(1_000_000_000),
            time_nano: self.at.0,
            ..Event::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event((action, time_nano, attributes): (&str, i64, &[&str])) -> Event {
        let attributes = attributes.iter().map(|name| ((*name).to_owned(), String::new())).collect();
        Event {
            action: action.into(),
            time_nano,
            actor: Actor { id: "web".into(), attributes },
            ..Event::default()
        }
    }

    #[test]
    fn revisions_name_the_author_of_their_own_change_only() {
        let events = [("update", 3, &["image"][..]), ("update", 4, &["replicas"]), ("remove", 6, &[])];
        let revisions = [("create", 1), ("update", 2), ("update", 3), ("remove", 5)]
            .map(|(action, time)| event((action, time, &["user"])));

        let merged = merge(&events.map(event).map(Arc::new), revisions.into_iter(), 4);

        let expected = [
            ("update", 2, &["user"][..]),
            ("update", 3, &["image", "user"]),
            ("update", 4, &["replicas"]),
            ("remove", 6, &["user"]),
        ];
        assert_eq!(merged, expected.map(event));
    }
}
