//! The latest changes of the cluster with their authors. Pure.
//!
//! Events have no author, and end with the daemon. Revisions have one, and are stored.

use std::collections::BTreeMap;
use std::sync::Arc;

use engine_json::{Actor, Event};
use model::{Revision, RevisionAction};

/// Returns the last `limit` changes, oldest first. A revision completes the event of its change, or stands in for it.
pub fn activity<'a>(
    events: &[Arc<Event>],
    revisions: impl Iterator<Item = &'a Arc<Revision>>,
    limit: usize,
) -> Vec<Event> {
    let mut revisions: Vec<_> = revisions.filter(|revision| !revision.user.is_empty()).collect();
    revisions.sort_by_key(|revision| revision.meta.created_at);
    merge(events, revisions.iter().rev().take(limit).map(|revision| revision_event(revision)), limit)
}

fn merge(events: &[Arc<Event>], revisions: impl Iterator<Item = Event>, limit: usize) -> Vec<Event> {
    // The event of a removal has the time at which it was noticed.
    let key = |event: &Event| (event.actor.id.clone(), (event.action != "remove").then_some(event.time_nano));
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

fn revision_event(revision: &Revision) -> Event {
    let action = match revision.action {
        RevisionAction::Create => "create",
        RevisionAction::Update | RevisionAction::Rollback | RevisionAction::AutomaticRollback => "update",
        RevisionAction::Remove | RevisionAction::Prune => "remove",
    };
    let attributes = [
        ("name".to_owned(), revision.spec.name.clone()),
        ("user".to_owned(), revision.user.clone()),
        ("revision".to_owned(), revision.id.number.to_string()),
    ];
    let time_nano = revision.meta.created_at.0;
    Event {
        kind: "service".into(),
        action: action.into(),
        actor: Actor { id: revision.id.service.to_string(), attributes: attributes.into() },
        scope: "swarm".into(),
        time: time_nano.div_euclid(1_000_000_000),
        time_nano,
        ..Event::default()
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
