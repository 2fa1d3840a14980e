//! The working copy of a planning stage.

use std::sync::Arc;

use model::{Meta, Service, Task, Timestamp, Version};

use crate::{Change, Difference, Key, Object, Plan, TaskKey, Touched, View, Wakeups, differences};

/// A view together with the changes made to it. The stages of one pass share a draft, so that each sees the decisions
/// of the previous ones.
#[derive(Debug, Clone)]
pub struct Draft {
    base: View,
    view: View,
    wakeups: Wakeups,
}

impl Draft {
    /// Creates a draft without changes.
    pub fn new(view: View) -> Self {
        Self { base: view.clone(), view, wakeups: Wakeups::default() }
    }

    /// Returns the view with all changes applied.
    pub fn view(&self) -> &View {
        &self.view
    }

    /// Returns the view without the changes.
    pub fn base(&self) -> &View {
        &self.base
    }

    /// Returns `true` if a service had another spec version before the changes.
    pub fn has_changed_version(&self, service: &Service) -> bool {
        self.base.service(service.id).is_some_and(|before| before.spec_version != service.spec_version)
    }

    /// Writes an object. Its version is ignored: the plan names the version in the original view.
    pub fn put(&mut self, object: impl Into<Object>) {
        self.view.put(object.into());
    }

    /// Inserts new tasks, ordered by slot.
    pub fn add_tasks(&mut self, tasks: impl IntoIterator<Item = Task>) {
        self.view.insert_tasks(tasks.into_iter().map(Arc::new));
    }

    /// Changes tasks in place, each with its argument. Service and slot must stay the same. Tasks that no longer
    /// exist are skipped.
    pub fn change_tasks<T>(
        &mut self,
        changes: impl IntoIterator<Item = (TaskKey, T)>,
        change: impl FnMut(&mut Task, T),
    ) {
        self.view.change_tasks(changes, change);
    }

    /// Removes an object, if it exists.
    pub fn delete(&mut self, key: impl Into<Key>) {
        self.view.remove(key.into());
    }

    /// Schedules another pass over these objects at this time, even if nothing changes until then.
    pub fn wake_at(&mut self, time: Timestamp, at: Touched) {
        self.wakeups.add(time, at);
    }

    /// Returns the difference from the original view, one change per object. Every prefix of the changes leads to a
    /// valid state: referenced objects are written before the objects that refer to them, and deleted after them.
    pub fn into_plan(self) -> Plan {
        let mut changes: Vec<Change> =
            differences(&self.base, &self.view).into_iter().filter_map(change).collect();
        changes.sort_by_key(|change| match change {
            Change::Delete(Key::TaskTemplate(_) | Key::Network(_) | Key::Secret(_) | Key::Cluster(_), _) => 3,
            // A node must learn that a task has to stop no later than it learns of its replacement.
            Change::Put(Object::Task(task))
                if task.desired_state.is_stop() && task.meta.version != Version(0) =>
            {
                1
            }
            Change::Put(_) => 2,
            Change::Delete(
                Key::Task(_)
                | Key::Service(_)
                | Key::Node(_)
                | Key::ManifestReference(_)
                | Key::ImageTag(_)
                | Key::Release(_)
                | Key::StackRecord(_)
                | Key::BackupRecord(_)
                | Key::Standby(_)
                | Key::VolumeOperation(_)
                | Key::Certificate(_)
                | Key::Revision(_)
                | Key::KeptImage(_)
                | Key::VolumeBinding(_),
                _,
            ) => 0,
        });
        // Each service directly follows its revisions, so that a plan which is split can keep them in one entry.
        let is_grouped =
            |change: &Change| matches!(change, Change::Put(Object::Service(_) | Object::Revision(_)));
        for group in changes.chunk_by_mut(|a, b| is_grouped(a) && is_grouped(b)) {
            group.sort_by_key(|change| (change.key().service(), matches!(change.key(), Key::Service(_))));
        }
        Plan { changes, wakeups: self.wakeups }
    }
}

/// Returns the change that leads from one side of a difference to the other, or `None` if only the version differs.
fn change(difference: Difference) -> Option<Change> {
    let based_on = |object: Object, version| {
        let meta = Meta { version, ..object.meta() };
        object.with_meta(meta)
    };
    match difference {
        Difference::Added(after) => Some(Change::Put(based_on(after, Version(0)))),
        Difference::Changed { before, after } => {
            let after = based_on(after, before.meta().version);
            (after != before).then_some(Change::Put(after))
        }
        Difference::Removed(before) => Some(Change::Delete(before.key(), before.meta().version)),
    }
}

#[cfg(test)]
mod tests {
    use model::{ServiceId, SpecVersion, TaskId, TaskState, TaskTemplateId};
    use proptest::prelude::*;

    use super::*;
    use crate::samples::{RandomChange, any_changes, service, spec, task, view_with};

    fn with_one_task() -> View {
        let mut view = View::default();
        view.apply(5, Timestamp(50), [Change::Put(task(1, 1).into())]).unwrap();
        view
    }

    fn key() -> Key {
        Key::Task(TaskId::from_bits(1))
    }

    #[test]
    fn last_change_wins_and_keeps_the_first_base() {
        let mut draft = Draft::new(with_one_task());
        let mut task = (**draft.view().task(TaskId::from_bits(1)).unwrap()).clone();
        task.slot = 2;
        draft.put(task.clone());
        task.slot = 3;
        task.meta.version = Version(0);
        draft.put(task.clone());
        task.meta.version = Version(5);

        let plan = draft.into_plan();

        assert_eq!(plan.changes, [Change::Put(task.into())]);
    }

    #[test]
    fn writing_an_unchanged_object_is_a_no_op() {
        let mut draft = Draft::new(with_one_task());
        let stored = (**draft.view().task(TaskId::from_bits(1)).unwrap()).clone();

        draft.put(model::Task { slot: 9, ..stored.clone() });
        let is_changed = !draft.clone().into_plan().is_empty();
        draft.put(model::Task { meta: Meta { version: Version(0), ..stored.meta }, ..stored });

        assert!(is_changed);
        assert!(draft.into_plan().is_empty());
    }

    #[test]
    fn create_then_delete_is_a_no_op() {
        let mut draft = Draft::new(View::default());
        draft.put(service(1, "web"));
        draft.put(task(1, 1));
        draft.delete(ServiceId::from_bits(1));
        draft.delete(ServiceId::from_bits(2));

        assert_eq!(draft.view().service_by_name("web"), None);
        assert_eq!(draft.into_plan().changes, [Change::Put(task(1, 1).into())]);
    }

    #[test]
    fn delete_then_create_is_an_update_of_the_original_version() {
        let mut draft = Draft::new(with_one_task());
        draft.delete(key());
        assert_eq!(draft.clone().into_plan().changes, [Change::Delete(key(), Version(5))]);

        draft.put(model::Task { desired_state: TaskState::Shutdown, ..task(1, 1) });

        let plan = draft.into_plan();
        assert_eq!(plan.changes.len(), 1);
        assert_eq!(plan.changes[0].based_on(), Version(5));
    }

    #[test]
    fn referenced_objects_are_written_first_and_deleted_last() {
        let mut draft = Draft::new(View::restore(1, [spec(1, 1).into(), task(1, 1).into()]).unwrap());

        draft.delete(TaskTemplateId { service: ServiceId::from_bits(1), version: SpecVersion(1) });
        draft.delete(TaskId::from_bits(1));
        draft.put(task(2, 2));
        draft.put(spec(2, 1));

        let plan = draft.into_plan();
        let kinds: Vec<&str> = plan.changes.iter().map(|change| change.key().kind()).collect();
        assert_eq!(kinds, ["task", "spec", "task", "spec"]);
        assert!(matches!(plan.changes[..2], [Change::Delete(..), Change::Put(_)]));
    }

    proptest! {
        #[test]
        fn plan_has_each_object_once_and_yields_the_drafted_view(
            random_changes in any_changes(), more in any_changes(),
        ) {
            let base = view_with(&random_changes);
            let mut draft = Draft::new(base.clone());
            for random_change in &more {
                match random_change {
                    RandomChange::Put(object) | RandomChange::PutStale(object) => draft.put(object.clone()),
                    RandomChange::Delete(key) | RandomChange::DeleteStale(key) => draft.delete(*key),
                }
            }
            let mut drafted = draft.view().clone();

            let plan = draft.into_plan();

            let mut view = base.clone();
            let mut keys = std::collections::BTreeSet::new();
            for change in &plan.changes {
                prop_assert!(keys.insert(change.key()));
                let version = base.get(change.key()).map_or(Version(0), |object| object.meta().version);
                prop_assert_eq!(change.based_on(), version);
                view.apply_unchecked(change);
                drafted.apply_unchecked(change);
            }
            // Objects written with another version have the right one by now.
            prop_assert_eq!(view, drafted);
        }
    }
}
