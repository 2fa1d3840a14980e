//! Keeps the record of each stack in step with its services.

use std::collections::{BTreeMap, BTreeSet};

use model::{DeploymentRecord, FormatVersion, ServiceId, ServiceSpec, StackRecord, StackRecordId, Timestamp};
use store::{Change, Key, Object, View};

/// The number of removed stacks whose records are kept.
const REMOVED_STACKS_MAX: usize = 1000;

/// Returns the record of a stack. It includes what no user's write has stored: services of earlier formats, and
/// automatic rollbacks.
pub fn stack_record(view: &View, stack: &str) -> StackRecord {
    let mut record =
        view.stack_record(stack).map_or_else(|| StackRecord::new(stack), |it| StackRecord::clone(it));
    record.update(&Vec::from_iter(specs(view, stack).into_values()));
    record
}

/// Returns the changes of records that belong in the same entry as these changes.
pub fn record_paths(view: &View, changes: &[Change]) -> Vec<Change> {
    let mut written: BTreeMap<ServiceId, Option<&ServiceSpec>> = BTreeMap::new();
    for change in changes {
        if let Change::Put(Object::Service(service)) = change {
            let spec = service.requested_spec();
            // A record is derived from all services of its stack, which is too slow for each step of a large release.
            if view.service(service.id).is_none_or(|stored| !has_same_paths(stored.requested_spec(), spec)) {
                written.insert(service.id, Some(spec));
            }
        } else if let Change::Delete(Key::Service(id), _) = change {
            written.insert(*id, None);
        }
    }
    let former = written.keys().filter_map(|id| Some(view.service(*id)?.requested_spec()));
    let mut stacks: BTreeSet<&str> = BTreeSet::new();
    for spec in former.chain(written.values().flatten().copied()) {
        let has_paths = |stack: &str| view.stack_record(stack).is_some_and(|record| !record.paths.is_empty());
        stacks.extend(spec.stack().filter(|it| spec.written_paths().next().is_some() || has_paths(it)));
    }
    let removed = removed_services(view, &written);
    stacks.extend(removed.iter().filter_map(|spec| spec.stack()));
    let mut result = Vec::new();
    for stack in &stacks {
        let mut after = specs(view, stack);
        after.retain(|id, _| !written.contains_key(id));
        after.extend(
            written
                .iter()
                .filter_map(|(id, spec)| Some((*id, spec.filter(|it| it.stack() == Some(*stack))?))),
        );
        let mut record = stack_record(view, stack);
        record.update(&Vec::from_iter(after.into_values()));
        for spec in removed.iter().filter(|spec| spec.stack() == Some(*stack)) {
            record.add_removed(spec);
        }
        result.extend(put(view, stack, record));
    }
    if result.iter().any(|change| view.get(change.key()).is_none()) {
        result.extend(expired(view, &stacks));
    }
    result
}

/// Returns the changes of records that belong in the entry of a deployment's release.
pub fn record_deployment(
    view: &View,
    stack: &str,
    deployment: &DeploymentRecord,
    now: Timestamp,
) -> Vec<Change> {
    if view.format() < FormatVersion::V7 || *deployment == DeploymentRecord::default() {
        return Vec::new();
    }
    // A rollback can create a removed service again, which the next deployment then has to remove again.
    let revisions = orchestrator::revision::of_stack(view, stack, now);
    let mut known = Vec::from_iter(revisions.iter().map(|revision| &revision.spec.name));
    known.extend(view.queued_specs().map(|spec| &spec.name));
    let mut record = stack_record(view, stack);
    record.deployments.add(deployment, &known);
    let mut changes = Vec::from_iter(put(view, stack, record));
    if view.stack_record(stack).is_none() {
        changes.extend(expired(view, &[stack].into()));
    }
    changes
}

/// Returns the removed services whose successors could lose data or a restriction.
fn removed_services<'v>(
    view: &'v View,
    written: &BTreeMap<ServiceId, Option<&ServiceSpec>>,
) -> Vec<&'v ServiceSpec> {
    if view.format() < FormatVersion::V7 {
        return Vec::new();
    }
    let ids = written.iter().filter(|(_, spec)| spec.is_none()).map(|(id, _)| *id);
    let specs = ids.filter_map(|id| view.service(id)).map(|service| &service.spec);
    let has_data =
        |spec: &ServiceSpec| view.binds_replicas(spec) || spec.mounts().any(|it| it.named_volume().is_some());
    specs.filter(|spec| !spec.mode.is_job() && (has_data(spec) || !spec.routes().is_empty())).collect()
}

fn has_same_paths(a: &ServiceSpec, b: &ServiceSpec) -> bool {
    a.stack() == b.stack()
        && a.task.container.mounts == b.task.container.mounts
        && a.written_paths().eq(b.written_paths())
}

/// Returns the change after which the data at these locations causes no further risk.
pub fn abandon_paths(view: &View, stack: &str, locations: &[String]) -> Option<Change> {
    let mut record = stack_record(view, stack);
    record.abandon(locations);
    put(view, stack, record)
}

pub(crate) fn specs<'v>(view: &'v View, stack: &str) -> BTreeMap<ServiceId, &'v ServiceSpec> {
    let all = view.services().map(|service| (service.id, service.requested_spec()));
    all.filter(|(_, spec)| spec.stack() == Some(stack)).collect()
}

fn put(view: &View, stack: &str, mut record: StackRecord) -> Option<Change> {
    record.truncate();
    let is_changed = match view.stack_record(stack) {
        Some(stored) => record != **stored,
        None => record != StackRecord::new(stack),
    };
    is_changed.then(|| Change::Put(record.into()))
}

/// Removes the least recently changed records of removed stacks, except for those with variables.
fn expired(view: &View, written: &BTreeSet<&str>) -> Vec<Change> {
    let mut records: Vec<_> = view.stack_records().collect();
    if records.len() <= REMOVED_STACKS_MAX {
        return Vec::new();
    }
    let stacks = view.services().filter_map(|service| service.spec.stack()).chain(written.iter().copied());
    let present: BTreeSet<StackRecordId> = stacks.map(StackRecordId::of_stack).collect();
    records.retain(|record| !present.contains(&record.id) && record.variables.is_none());
    records.sort_by_key(|record| record.meta.version.0);
    records.truncate(records.len().saturating_sub(REMOVED_STACKS_MAX));
    records.iter().map(|record| Change::Delete(Key::StackRecord(record.id), record.meta.version)).collect()
}

#[cfg(test)]
mod tests {
    use testkit::notation;

    use super::*;

    #[test]
    fn records_of_removed_stacks_are_limited() {
        let mut view = notation::parse("cluster | web stack=0");
        for stack in 0..REMOVED_STACKS_MAX + 2 {
            let change = Change::Put(StackRecord::new(&stack.to_string()).into());
            view.apply(view.index() + 1, notation::NOW, [change]).unwrap();
        }

        let changes = record_paths(&view, &[Change::Put(notation::service("db bind=/d stack=new").into())]);

        let keys: Vec<Key> = changes.iter().map(Change::key).collect();
        assert_eq!(keys, ["new", "1"].map(|stack| Key::StackRecord(StackRecordId::of_stack(stack))));
    }

    #[test]
    fn record_with_variables_never_expires() {
        let mut view = notation::parse("cluster");
        let variables =
            Some(model::StackVariables { values: [("A".into(), "1".into())].into(), env_file_group: None });
        for stack in 0..=REMOVED_STACKS_MAX {
            let record = StackRecord { variables: variables.clone(), ..StackRecord::new(&stack.to_string()) };
            view.apply(view.index() + 1, notation::NOW, [Change::Put(record.into())]).unwrap();
        }

        assert!(expired(&view, &BTreeSet::new()).is_empty());
    }
}
