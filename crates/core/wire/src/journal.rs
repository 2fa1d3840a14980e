//! The encoding of an agent's journal: an append-only log of its assignments and the statuses of its tasks. The first
//! entry is a complete snapshot, each further one a difference. Secrets, configs, credentials, images to keep, and routes,
//! which have keys, are never written to disk: managers send them again.

use imbl::ordmap::{DiffItem, OrdMap};
use model::{FormatVersion, TaskId, TaskStatus};
use prost::Message;

use crate::assignment::{AssignmentItem, AssignmentItems, ItemKey, differences};
use crate::field::{convert_list, convert_required};
use crate::{Error, pb};

/// The oldest format version that can read a journal. A node can go back to it until the active format has risen, or
/// the cluster is migrated.
const FORMAT_VERSION: FormatVersion = FormatVersion::V4;

/// The observed statuses of an agent's tasks.
pub type Statuses = OrdMap<TaskId, TaskStatus>;

/// Encodes the entry that leads from the state already written to the latest one; an empty written state results in a
/// complete snapshot.
pub fn encode_entry(
    written: (&AssignmentItems, &Statuses),
    latest: (&AssignmentItems, &Statuses),
) -> Vec<u8> {
    let mut entry = pb::JournalEntry { format_version: FORMAT_VERSION.number(), ..Default::default() };
    let may_be_written = |(old_item, new_item): &(Option<&AssignmentItem>, Option<&AssignmentItem>)| {
        !matches!(
            new_item.or(*old_item),
            Some(
                AssignmentItem::Secret(_)
                    | AssignmentItem::Routes(_)
                    | AssignmentItem::Certificate(_)
                    | AssignmentItem::Image(_)
            )
        )
    };
    for (old_item, new_item) in differences(written.0, latest.0).filter(may_be_written) {
        match (old_item, new_item) {
            (Some(removed_item), None) => entry.removed.push(removed_item.key().into()),
            (_, new_item) => entry.items.extend(new_item.map(redact_credentials)),
        }
    }
    for difference in written.1.diff(latest.1) {
        match difference {
            DiffItem::Add(task, status) | DiffItem::Update { old: _, new: (task, status) } => {
                entry
                    .statuses
                    .push(pb::StatusReport { task: Some((*task).into()), status: Some(status.into()) });
            }
            DiffItem::Remove(task, _) => entry.removed_statuses.push((*task).into()),
        }
    }
    entry.encode_length_delimited_to_vec()
}

/// Leaves empty credentials in a template that had any, so that its tasks wait for them after a restart.
fn redact_credentials(item: &AssignmentItem) -> pb::Item {
    let mut item = pb::Item::from(item);
    if let Some(pb::item::Kind::TaskTemplate(spec)) = &mut item.kind {
        let has_credentials = spec.registry_auth.is_some() || !spec.registry_logins.is_empty();
        spec.registry_auth = has_credentials.then(pb::RegistryAuth::default);
        spec.registry_logins.clear();
    }
    item
}

/// Replays a journal. An incomplete or invalid entry and everything after it are ignored; fails if that is the first
/// entry, or if any entry requires a later release.
pub fn replay(mut bytes: &[u8]) -> Result<(AssignmentItems, Statuses), Error> {
    let (mut items, mut statuses) = (AssignmentItems::default(), Statuses::new());
    let mut is_first = true;
    while !bytes.is_empty() {
        let header = pb::JournalEntryHeader::decode_length_delimited(bytes).unwrap_or_default();
        FormatVersion::new(header.format_version).check()?;
        let entry = pb::JournalEntry::decode_length_delimited(&mut bytes)
            .map_err(|source| Error::Decode { what: "journal", source });
        match entry.and_then(|entry| apply(entry, &mut items, &mut statuses)) {
            Ok(()) => is_first = false,
            Err(error) if is_first => return Err(error),
            Err(_) => break,
        }
    }
    Ok((items, statuses))
}

/// Applies an entry completely, or returns an error without changes.
fn apply(entry: pb::JournalEntry, items: &mut AssignmentItems, statuses: &mut Statuses) -> Result<(), Error> {
    let pb::JournalEntry {
        items: new_items,
        statuses: new_statuses,
        removed,
        removed_statuses,
        format_version: _,
    } = entry;
    let new_items: Vec<AssignmentItem> = convert_list(new_items, "items")?;
    let removed: Vec<ItemKey> = convert_list(removed, "removed")?;
    let reports = new_statuses.into_iter().map(|report| {
        let pb::StatusReport { task, status } = report;
        Ok((convert_required(task, "statuses.task")?, convert_required(status, "statuses.status")?))
    });
    let reports: Vec<(TaskId, TaskStatus)> = reports.collect::<Result<_, Error>>()?;
    for key in removed {
        items.remove(&key);
    }
    items.extend(new_items.into_iter().map(|item| (item.key(), item)));
    for task in removed_statuses {
        statuses.remove(&TaskId::from(task));
    }
    statuses.extend(reports);
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;

    use super::*;
    use crate::samples;

    fn without_credentials(mut item: AssignmentItem) -> AssignmentItem {
        if let AssignmentItem::TaskTemplate(spec) = &mut item
            && (spec.registry_auth.is_some() || !spec.registry_logins.is_empty())
        {
            Arc::make_mut(spec).registry_auth = Some(model::RegistryAuth(String::new()));
            Arc::make_mut(spec).registry_logins.clear();
        }
        item
    }

    fn state() -> impl Strategy<Value = (AssignmentItems, Statuses)> {
        let items = vec(samples::item(), 0..8);
        let items = items.prop_map(|items| {
            items.into_iter().map(without_credentials).map(|item| (item.key(), item)).collect()
        });
        (
            items,
            btree_map(samples::task_id(), samples::task_status(), 0..4)
                .prop_map(|it| it.into_iter().collect::<Statuses>()),
        )
    }

    fn has_secrets(key: ItemKey) -> bool {
        matches!(key, ItemKey::Secret(_) | ItemKey::Routes(_) | ItemKey::Certificate(_) | ItemKey::Image(_))
    }

    /// Returns a state without the items that are not written to disk.
    fn persistent((items, statuses): &(AssignmentItems, Statuses)) -> (AssignmentItems, Statuses) {
        let items = items.iter().filter(|(key, _)| !has_secrets(**key));
        (items.map(|(key, item)| (*key, item.clone())).collect(), statuses.clone())
    }

    /// Returns the journal of these successive states, and the end of each entry.
    fn written(states: &[(AssignmentItems, Statuses)]) -> (Vec<u8>, Vec<usize>) {
        let (mut bytes, mut ends) = (Vec::new(), Vec::new());
        let mut previous = (AssignmentItems::default(), Statuses::new());
        for (items, statuses) in states {
            bytes.extend(encode_entry((&previous.0, &previous.1), (items, statuses)));
            ends.push(bytes.len());
            previous = (items.clone(), statuses.clone());
        }
        (bytes, ends)
    }

    #[test]
    fn entry_of_a_later_release_is_not_treated_as_a_torn_tail() {
        let (mut bytes, _) = written(&[Default::default()]);
        let later = pb::JournalEntry { format_version: 99, ..Default::default() };
        bytes.extend(later.encode_length_delimited_to_vec());

        assert!(matches!(replay(&bytes), Err(Error::Format(newer)) if newer.required.number() == 99));
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn previous_release_can_read_each_entry(item in samples::item()) {
            let (bytes, _) = written(&[(AssignmentItems::unit(item.key(), item), Statuses::new())]);

            let header = pb::JournalEntryHeader::decode_length_delimited(&bytes[..]).unwrap();
            prop_assert_eq!(header.format_version, FormatVersion::V4.number());
        }

        #[test]
        fn secrets_are_not_written(item in samples::item()) {
            let items: AssignmentItems = [(item.key(), item.clone())].into_iter().collect();

            let bytes = encode_entry((&AssignmentItems::default(), &Statuses::new()), (&items, &Statuses::new()));

            let expected = (!has_secrets(item.key())).then(|| without_credentials(item));
            prop_assert_eq!(replay(&bytes).unwrap().0.values().next().cloned(), expected);
        }

        #[test]
        fn journal_replay_yields_the_last_written_state(states in vec(state(), 1..4), cut_at in any::<prop::sample::Index>()) {
            let (bytes, ends) = written(&states);
            let length = cut_at.index(bytes.len() + 1);
            let complete_entries = ends.iter().filter(|end| **end <= length).count();

            prop_assert_eq!(replay(&bytes).unwrap(), persistent(states.last().unwrap()));
            match replay(&bytes[..length]) {
                Ok(found) if length > 0 => prop_assert_eq!(found, persistent(&states[complete_entries - 1])),
                Ok(found) => prop_assert_eq!(found, (AssignmentItems::default(), Statuses::new())),
                Err(_) => prop_assert_eq!(complete_entries, 0),
            }
        }

        #[test]
        fn decoding_arbitrary_bytes_does_not_panic(bytes in any::<Vec<u8>>()) {
            let _ = replay(&bytes);
        }
    }
}
