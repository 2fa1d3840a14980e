//! Application of changes to a view.

use std::iter;
use std::sync::Arc;

use model::{Meta, Task, TaskId, Timestamp, Version};

use crate::address_index::held_by;
use crate::index::IndexedTask;
use crate::tasks_by_node::NodeTaskChanges;
use crate::view::Tables;
use crate::{Change, Conflict, Key, Object, TaskKey, View, referential_integrity};

impl View {
    /// Atomically applies a batch of changes that was committed at `index`.
    ///
    /// Written objects get `index` as their version and `time` as their time of update, and created ones also as
    /// their time of creation. The result is deterministic: it depends on nothing but the view and the arguments.
    pub fn apply(
        &mut self,
        index: u64,
        time: Timestamp,
        changes: impl IntoIterator<Item = Change>,
    ) -> Result<(), Conflict> {
        let changes: Vec<Change> = changes.into_iter().collect();
        // A single change is checked before anything is written, unless it creates a task. It needs no copy to return to,
        // which would make it copy a path of every table that it writes.
        if matches!(&changes[..], [change] if !matches!(change, Change::Put(Object::Task(_)))) {
            return self.apply_in_place(index, time, changes);
        }
        let mut after = self.clone();
        after.apply_in_place(index, time, changes)?;
        *self = after;
        Ok(())
    }

    /// Applies changes up to the first conflict.
    fn apply_in_place(&mut self, index: u64, time: Timestamp, changes: Vec<Change>) -> Result<(), Conflict> {
        let mut node_changes = NodeTaskChanges::default();
        let meta = Meta { version: Version(index), created_at: time, updated_at: time };
        let mut changes = changes.into_iter().peekable();
        while changes.peek().is_some() {
            let created_tasks = iter::from_fn(|| changes.next_if_map(created_task)).map(|mut task| {
                Arc::make_mut(&mut task).meta = meta;
                task
            });
            self.tables_mut()
                .add_tasks(created_tasks, &mut node_changes)
                .map_err(|existing| Conflict::AlreadyExists(existing.into()))?;
            if let Some(change) = changes.next() {
                self.apply_change(&meta, change, &mut node_changes)?;
            }
        }
        self.tables_mut().indexes.update_nodes(node_changes);
        self.index = index;
        Ok(())
    }

    /// Applies one change; `meta` is the metadata of created objects.
    fn apply_change(
        &mut self,
        meta: &Meta,
        change: Change,
        node_changes: &mut NodeTaskChanges,
    ) -> Result<(), Conflict> {
        let current = self.check(&change)?;
        match change {
            Change::Put(object) => {
                let created_at = current.map_or(meta.created_at, |current| current.created_at);
                let object = self.with_dropped_fields(object, meta.updated_at);
                self.tables_mut().write(object.with_meta(Meta { created_at, ..*meta }), node_changes);
            }
            Change::Delete(key, _) => self.tables_mut().delete(key, node_changes),
        }
        Ok(())
    }

    /// Returns a cluster with the removed nodes and the active format that are known already, and any other object as it
    /// is. The log can have entries of managers that did not know these fields.
    fn with_dropped_fields(&self, mut object: Object, now: Timestamp) -> Object {
        if let (Object::Cluster(next), Some(previous)) = (&mut object, self.cluster()) {
            if next.lacks_removed_nodes(previous, now) {
                Arc::make_mut(next).add_removed_nodes(previous, now);
            }
            if next.format < previous.format {
                Arc::make_mut(next).format = previous.format;
            }
        }
        object
    }

    /// Records that the log went on to `index` without a change, as it does over entries that were refused.
    pub fn advance_to(&mut self, index: u64) {
        self.index = self.index.max(index);
    }

    /// Applies a change without any check, as part of a draft. Objects keep their version and timestamps.
    pub fn apply_unchecked(&mut self, change: &Change) {
        match change {
            Change::Put(object) => self.put(object.clone()),
            Change::Delete(key, _) => self.remove(*key),
        }
    }

    /// Builds the view from a snapshot; objects keep their version and timestamps.
    pub fn restore(index: u64, objects: impl IntoIterator<Item = Object>) -> Result<Self, Conflict> {
        let mut view = Self { index, ..Self::default() };
        let mut node_changes = NodeTaskChanges::default();
        for object in objects {
            if let Some(existing) = view.get(object.key()) {
                return Err(Conflict::AlreadyExists(existing.key()));
            }
            view.check_unique(&object)?;
            view.tables_mut().write(object, &mut node_changes);
        }
        view.tables_mut().indexes.update_nodes(node_changes);
        Ok(view)
    }

    /// Returns the metadata of the object to be changed, if it exists, or the reason why the change is refused.
    fn check(&self, change: &Change) -> Result<Option<Meta>, Conflict> {
        let (key, based_on) = (change.key(), change.based_on());
        let current = match change {
            Change::Put(Object::Task(task)) => self.tasks.get_stored(task).map(|stored| stored.meta),
            Change::Put(_) | Change::Delete(..) => self.get(key).map(|object| object.meta()),
        };
        match (change, current) {
            (Change::Put(_), None) if based_on == Version(0) => {}
            (Change::Put(_), Some(_)) if based_on == Version(0) => return Err(Conflict::AlreadyExists(key)),
            (Change::Put(_) | Change::Delete(..), None) => return Err(Conflict::Missing(key)),
            (Change::Put(_) | Change::Delete(..), Some(current)) if current.version != based_on => {
                return Err(Conflict::Stale { key, based_on, current: Some(current.version) });
            }
            (Change::Put(_) | Change::Delete(..), Some(_)) => {}
        }
        if let Change::Put(object) = change {
            self.check_unique(object)?;
        }
        referential_integrity::check(self, change)?;
        Ok(current)
    }

    /// Refuses an object that violates uniqueness: of names, of the cluster object and of the ingress network.
    fn check_unique(&self, object: &Object) -> Result<(), Conflict> {
        let key = object.key();
        let (kind, holder) = match object {
            Object::Cluster(_) => {
                ("cluster", self.cluster().map(|cluster| (key_of(cluster.id), &cluster.spec.name)))
            }
            Object::Service(service) => (
                "service",
                self.service_by_name(&service.spec.name)
                    .map(|existing| (key_of(existing.id), &existing.spec.name)),
            ),
            Object::Network(network) => {
                let same_name = self.network_by_name(&network.spec.name);
                let ingress = || self.ingress_network().filter(|_| network.spec.ingress);
                let others = [same_name, ingress()];
                let conflicting = others.into_iter().flatten().find(|other| other.id != network.id);
                ("network", conflicting.map(|other| (key_of(other.id), &other.spec.name)))
            }
            Object::Secret(secret) => (
                "secret or config",
                self.secret_by_name(secret.kind, &secret.spec.name)
                    .map(|existing| (key_of(existing.id), &existing.spec.name)),
            ),
            Object::Release(release) => return self.check_release_sequence(release),
            Object::Node(_)
            | Object::TaskTemplate(_)
            | Object::Task(_)
            | Object::ManifestReference(_)
            | Object::ImageTag(_)
            | Object::StackRecord(_)
            | Object::BackupRecord(_)
            | Object::Standby(_)
            | Object::VolumeOperation(_)
            | Object::Certificate(_)
            | Object::Revision(_)
            | Object::KeptImage(_)
            | Object::VolumeBinding(_) => {
                return Ok(());
            }
        };
        match holder {
            Some((holder, name)) if holder != key => {
                Err(Conflict::NameTaken { kind, name: name.clone(), holder })
            }
            _ => Ok(()),
        }
    }

    /// Writes an object and updates the indexes.
    pub(crate) fn put(&mut self, object: Object) {
        let mut node_changes = NodeTaskChanges::default();
        self.tables_mut().write(object, &mut node_changes);
        self.tables_mut().indexes.update_nodes(node_changes);
    }

    /// Removes an object, if it exists, and updates the indexes.
    pub(crate) fn remove(&mut self, key: Key) {
        let mut node_changes = NodeTaskChanges::default();
        self.tables_mut().delete(key, &mut node_changes);
        self.tables_mut().indexes.update_nodes(node_changes);
    }

    /// Inserts new tasks, ordered by service and slot, and updates the indexes.
    pub(crate) fn insert_tasks(&mut self, tasks: impl IntoIterator<Item = Arc<Task>>) {
        let mut node_changes = NodeTaskChanges::default();
        self.tables_mut().add_tasks(tasks, &mut node_changes).expect("each made task has an id of its own");
        self.tables_mut().indexes.update_nodes(node_changes);
    }

    /// Changes tasks in place and updates the indexes. Tasks that no longer exist are skipped.
    pub(crate) fn change_tasks<T>(
        &mut self,
        changes: impl IntoIterator<Item = (TaskKey, T)>,
        mut change: impl FnMut(&mut Task, T),
    ) {
        let mut node_changes = NodeTaskChanges::default();
        let Tables { tasks, indexes, .. } = self.tables_mut();
        let mut held = Vec::new();
        tasks.change(changes, |task, update| {
            let before = IndexedTask::of(task);
            held_by(task).clone_into(&mut held);
            change(task, update);
            indexes.addresses.update_task(&held, held_by(task));
            indexes.update_task(Some(before), Some(IndexedTask::of(task)), &mut node_changes);
        });
        self.tables_mut().indexes.update_nodes(node_changes);
    }

    fn tables_mut(&mut self) -> &mut Tables {
        Arc::make_mut(&mut self.tables)
    }
}

impl Tables {
    /// Inserts tasks, preferably ordered by service and slot. If one of them already exists, returns the first such
    /// task and leaves the tables inconsistent.
    fn add_tasks(
        &mut self,
        tasks: impl IntoIterator<Item = Arc<Task>>,
        node_changes: &mut NodeTaskChanges,
    ) -> Result<(), TaskId> {
        let indexes = &mut self.indexes;
        let observed_tasks = tasks.into_iter().inspect(|task| {
            indexes.addresses.update_task(&[], held_by(task));
            indexes.update_task(None, Some(IndexedTask::of(task)), node_changes);
        });
        self.tasks.add(observed_tasks)
    }

    fn write(&mut self, object: Object, node_changes: &mut NodeTaskChanges) {
        match object {
            Object::Cluster(cluster) => {
                self.clusters.insert(cluster.id, cluster);
            }
            Object::Node(node) => {
                self.indexes.loads.add_node(node.id);
                let before = self.nodes.insert(node.id, Arc::clone(&node));
                self.indexes.nodes.update(before.as_deref(), Some(&node));
            }
            Object::Service(service) => {
                let before = self.services.insert(service.id, Arc::clone(&service));
                self.indexes.update_service(before.as_deref(), Some(&service));
            }
            Object::TaskTemplate(spec) => {
                let before = self.specs.insert(spec.id, Arc::clone(&spec));
                self.indexes.update_template(before.as_deref(), Some(&spec));
                self.kept_images.update_template(before.as_deref(), Some(&spec));
            }
            Object::Task(task) => {
                let after = IndexedTask::of(&task);
                let before = self.tasks.insert(Arc::clone(&task));
                self.indexes.addresses.update_task(before.as_deref().map_or(&[], held_by), held_by(&task));
                self.indexes.update_task(before.as_deref().map(IndexedTask::of), Some(after), node_changes);
            }
            Object::Network(network) => {
                let before = self.networks.insert(network.id, Arc::clone(&network));
                self.indexes.update_network(before.as_deref(), Some(&network));
            }
            Object::Secret(secret) => {
                let before = self.secrets.insert(secret.id, Arc::clone(&secret));
                self.indexes.update_secret(before.as_deref(), Some(&secret));
            }
            Object::Revision(revision) => {
                self.kept_images.update_revision(self.revisions.table.get(&revision.id), Some(&revision));
                self.revisions.insert(revision);
            }
            Object::Release(release) => self.releases.insert(release),
            Object::KeptImage(image) => self.kept_images.insert(image),
            Object::StackRecord(record) => _ = self.stack_records.insert(record.id, record),
            Object::BackupRecord(record) => _ = self.backup_records.insert(record.id, record),
            Object::VolumeOperation(operation) => _ = self.volume_operations.insert(operation.id, operation),
            Object::Standby(standby) => _ = self.standbys.insert(standby.id, standby),
            Object::Certificate(certificate) => {
                self.certificates.insert(certificate.id, certificate);
            }
            Object::VolumeBinding(binding) => {
                self.volume_bindings.insert(binding.id, binding);
            }
            Object::ImageTag(tag) => drop(self.image_tags.insert(tag.id, tag)),
            Object::ManifestReference(reference) => {
                self.indexes.add_manifest_reference(&reference);
                self.manifest_references.insert(reference.id, reference);
            }
        }
    }

    fn delete(&mut self, key: Key, node_changes: &mut NodeTaskChanges) {
        match key {
            Key::Cluster(id) => {
                self.clusters.remove(&id);
            }
            Key::Node(id) => {
                self.indexes.loads.remove_node(id);
                let before = self.nodes.remove(&id);
                self.indexes.nodes.update(before.as_deref(), None);
            }
            Key::Service(id) => {
                let before = self.services.remove(&id);
                self.indexes.update_service(before.as_deref(), None);
            }
            Key::TaskTemplate(id) => {
                let before = self.specs.remove(&id);
                self.indexes.update_template(before.as_deref(), None);
                self.kept_images.update_template(before.as_deref(), None);
            }
            Key::Task(id) => {
                let before = self.tasks.remove(id);
                self.indexes.addresses.update_task(before.as_deref().map_or(&[], held_by), &[]);
                self.indexes.update_task(before.as_deref().map(IndexedTask::of), None, node_changes);
            }
            Key::Network(id) => {
                let before = self.networks.remove(&id);
                self.indexes.update_network(before.as_deref(), None);
            }
            Key::Secret(id) => {
                let before = self.secrets.remove(&id);
                self.indexes.update_secret(before.as_deref(), None);
            }
            Key::Revision(id) => {
                self.kept_images.update_revision(self.revisions.table.get(&id), None);
                self.revisions.remove(id);
            }
            Key::Release(id) => self.releases.remove(id),
            Key::KeptImage(id) => self.kept_images.remove(id),
            Key::StackRecord(id) => _ = self.stack_records.remove(&id),
            Key::BackupRecord(id) => _ = self.backup_records.remove(&id),
            Key::VolumeOperation(id) => _ = self.volume_operations.remove(&id),
            Key::Standby(id) => _ = self.standbys.remove(&id),
            Key::Certificate(id) => {
                self.certificates.remove(&id);
            }
            Key::VolumeBinding(id) => {
                self.volume_bindings.remove(&id);
            }
            Key::ImageTag(id) => drop(self.image_tags.remove(&id)),
            Key::ManifestReference(id) => {
                if let Some(before) = self.manifest_references.remove(&id) {
                    self.indexes.remove_manifest_reference(&before);
                }
            }
        }
    }
}

/// Returns the task if the change creates one, or else the change.
fn created_task(change: Change) -> Result<Arc<Task>, Change> {
    match change {
        Change::Put(Object::Task(task)) if task.meta.version == Version(0) => Ok(task),
        other @ (Change::Put(_) | Change::Delete(..)) => Err(other),
    }
}

fn key_of(id: impl Into<Key>) -> Key {
    id.into()
}

#[cfg(test)]
mod tests {
    use model::{NetworkId, NodeId, ServiceId, SpecVersion, Task, TaskId, TaskState};
    use proptest::prelude::*;

    use super::*;
    use crate::differences;
    use crate::samples::{
        RandomChange, any_changes, cluster, extend, network, node, service, spec, task, view_with,
    };

    fn put(object: impl Into<Object>) -> Change {
        Change::Put(object.into())
    }

    fn view_of_objects(objects: impl IntoIterator<Item = Object>) -> View {
        let mut view = View::default();
        let changes: Vec<Change> = objects.into_iter().map(Change::Put).collect();
        view.apply(5, Timestamp(50), changes).unwrap();
        view
    }

    /// Applies changes at index 9, and expects this error and an unchanged view.
    fn check_refused(view: &View, changes: &[Change], expected_error: &str) -> Conflict {
        let mut after = view.clone();

        let refused = after.apply(9, Timestamp(90), changes.to_vec()).unwrap_err();

        assert_eq!(refused.to_string(), expected_error);
        assert_eq!(&after, view);
        refused
    }

    #[test]
    fn written_objects_get_a_version_and_timestamps() {
        let mut view = view_of_objects([node(1).into()]);
        let created_meta = view.node(NodeId::from_bits(1)).unwrap().meta;
        let mut changed = (**view.node(NodeId::from_bits(1)).unwrap()).clone();
        changed.number = Some(3);

        view.apply(9, Timestamp(90), [put(changed)]).unwrap();

        let updated_meta = view.node(NodeId::from_bits(1)).unwrap().meta;
        let expected = |version, updated| Meta {
            version: Version(version),
            created_at: Timestamp(50),
            updated_at: Timestamp(updated),
        };
        assert_eq!((created_meta, updated_meta), (expected(5, 50), expected(9, 90)));
        assert_eq!(view.index(), 9);
    }

    #[test]
    fn removed_nodes_outlast_a_write_that_does_not_know_them() {
        let removed = |nodes: &[(u128, i64)]| model::Cluster {
            removed_nodes: nodes.iter().map(|(id, at)| (NodeId::from_bits(*id), Timestamp(*at))).collect(),
            ..cluster(1)
        };
        let mut view = view_of_objects([removed(&[(1, 80), (2, 200)]).into()]);
        let meta = view.cluster().unwrap().meta;

        view.apply(9, Timestamp(90), [put(model::Cluster { meta, ..removed(&[(3, 300)]) })]).unwrap();

        let removed_nodes = &view.cluster().unwrap().removed_nodes;
        assert_eq!(
            *removed_nodes,
            removed(&[(2, 200), (3, 300)]).removed_nodes,
            "the certificate of the first expired"
        );
    }

    #[test]
    fn writes_of_stale_missing_or_duplicate_objects_are_refused() {
        let view = view_of_objects([node(1).into(), service(2, "web").into()]);
        let at = |version| Meta { version: Version(version), ..Meta::default() };
        let key = Key::Node(NodeId::from_bits(1));

        let stale_conflict =
            check_refused(&view, &[put(model::Node { meta: at(4), ..node(1) })], "update out of sequence");
        check_refused(&view, &[Change::Delete(key, Version(6))], "update out of sequence");
        let missing = "node 0000000000000000000000007 does not exist";
        check_refused(&view, &[put(model::Node { meta: at(4), ..node(7) })], missing);
        check_refused(&view, &[Change::Delete(Key::Node(NodeId::from_bits(7)), Version(5))], missing);
        check_refused(&view, &[put(node(1))], "node 0000000000000000000000001 already exists");
        check_refused(&view, &[put(node(8)), put(node(8))], "node 0000000000000000000000008 already exists");

        assert_eq!(stale_conflict, Conflict::Stale { key, based_on: Version(4), current: Some(Version(5)) });
    }

    #[test]
    fn names_are_unique_ignoring_case() {
        let view = view_of_objects([service(1, "web").into(), network(1, "net").into()]);

        check_refused(
            &view,
            &[put(service(2, "WEB"))],
            "name conflicts with an existing object: service web already exists",
        );
        check_refused(
            &view,
            &[put(service(3, "db")), put(service(4, "db"))],
            "name conflicts with an existing object: service db already exists",
        );
        check_refused(
            &view,
            &[put(network(2, "net"))],
            "name conflicts with an existing object: network net already exists",
        );
        let mut both = view.clone();
        both.apply(6, Timestamp(60), [put(network(2, "web"))]).unwrap();
        assert_eq!(both.network_by_name("Web").unwrap().id, NetworkId::from_bits(2));
        assert_eq!(both.service_by_name("wEb").unwrap().id, ServiceId::from_bits(1));
    }

    #[test]
    fn cluster_and_ingress_network_are_singletons() {
        let mut ingress = network(1, "ingress");
        ingress.spec.ingress = true;
        let mut other = network(2, "other");
        other.spec.ingress = true;
        let view = view_of_objects([cluster(1).into(), ingress.into()]);

        check_refused(
            &view,
            &[put(cluster(2))],
            "name conflicts with an existing object: cluster default already exists",
        );
        check_refused(
            &view,
            &[put(other)],
            "name conflicts with an existing object: network ingress already exists",
        );
        assert_eq!(view.ingress_network().unwrap().spec.name, "ingress");
    }

    #[test]
    fn name_can_be_reused_in_the_batch_that_frees_it() {
        let mut view = view_of_objects([service(1, "web").into()]);
        let delete_service = Change::Delete(Key::Service(ServiceId::from_bits(1)), Version(5));

        view.apply(6, Timestamp(60), [delete_service, put(service(2, "web"))]).unwrap();

        assert_eq!(view.service_by_name("web").unwrap().id, ServiceId::from_bits(2));
    }

    #[test]
    fn batch_is_applied_atomically() {
        let view = view_of_objects([service(1, "web").into()]);
        let valid_changes = [put(task(1, 1)), put(node(2)), put(spec(1, 1)), put(network(3, "net"))];
        let mut batch = valid_changes.to_vec();
        batch.push(put(service(2, "web")));

        check_refused(&view, &batch, "name conflicts with an existing object: service web already exists");
    }

    #[test]
    fn tasks_are_indexed_by_service_node_and_pending_state() {
        let on_node = |id, service, on| Task { node: Some(NodeId::from_bits(on)), ..task(id, service) };
        let task_on = |id, service, on| {
            let mut task = on_node(id, service, on);
            task.status.state = TaskState::Assigned;
            task
        };
        let ended = Task { desired_state: TaskState::Shutdown, ..task(4, 2) };
        let mut view =
            view_of_objects([task_on(3, 1, 7).into(), task(1, 1).into(), task(2, 2).into(), ended.into()]);
        let ids = |tasks: Vec<&Arc<Task>>| tasks.into_iter().map(|task| task.id.bits()).collect::<Vec<_>>();

        assert_eq!(ids(view.tasks_of_service(ServiceId::from_bits(1)).collect()), [1, 3]);
        assert_eq!(ids(view.tasks_of_service(ServiceId::from_bits(2)).collect()), [2, 4]);
        assert_eq!(ids(view.tasks_on_node(NodeId::from_bits(7)).collect()), [3]);
        assert_eq!(ids(view.pending_tasks().collect()), [1, 2]);
        let expected = view_of_objects([on_node(5, 1, 7).into()]);
        assert_eq!(ids(expected.pending_tasks().collect()), [5], "its node has not accepted it yet");

        let mut moved_task = task_on(1, 1, 8);
        moved_task.meta.version = Version(5);
        view.apply(
            6,
            Timestamp(60),
            [put(moved_task), Change::Delete(Key::Task(TaskId::from_bits(3)), Version(5))],
        )
        .unwrap();

        assert_eq!(ids(view.tasks_of_service(ServiceId::from_bits(1)).collect()), [1]);
        assert_eq!(ids(view.tasks_on_node(NodeId::from_bits(7)).collect()), [0u128; 0]);
        assert_eq!(ids(view.tasks_on_node(NodeId::from_bits(8)).collect()), [1]);
        assert_eq!(ids(view.pending_tasks().collect()), [2]);
        assert_eq!((view.task_count(), view.pending_task_count()), (3, 1));
    }

    #[test]
    fn service_specs_are_ordered_oldest_first() {
        let view =
            view_of_objects([spec(2, 1).into(), spec(1, 2).into(), spec(1, 1).into(), spec(0, 9).into()]);

        let versions: Vec<SpecVersion> =
            view.templates_of_service(ServiceId::from_bits(1)).map(|spec| spec.id.version).collect();

        assert_eq!(versions, [SpecVersion(1), SpecVersion(2)]);
    }

    #[test]
    fn restore_refuses_duplicate_ids_and_names() {
        let duplicated = View::restore(3, [node(1).into(), node(1).into()]);
        let same_name = View::restore(3, [service(1, "a").into(), service(2, "A").into()]);

        assert_eq!(duplicated, Err(Conflict::AlreadyExists(Key::Node(NodeId::from_bits(1)))));
        assert!(matches!(same_name, Err(Conflict::NameTaken { kind: "service", .. })));
    }

    #[test]
    fn advance_to_never_decreases_the_index() {
        let mut view = view_of_objects([]);

        view.advance_to(8);
        view.advance_to(7);

        assert_eq!(view.index(), 8);
    }

    #[test]
    fn view_can_be_shared_between_threads() {
        fn shared<T: Send + Sync + 'static>() {}
        shared::<View>();
        shared::<Change>();
    }

    proptest! {
        #[test]
        fn restored_view_is_the_same_with_all_indexes(random_changes in any_changes()) {
            let view = view_with(&random_changes);

            let restored = View::restore(view.index(), view.objects());

            prop_assert_eq!(restored, Ok(view));
        }

        #[test]
        fn refused_batch_changes_nothing_and_accepted_batch_equals_sequential_changes(
            random_changes in any_changes(), batch in prop::collection::vec(crate::samples::any_change(), 1..12),
        ) {
            let before = view_with(&random_changes);
            let changes: Vec<Change> = batch.iter().map(|random_change: &RandomChange| random_change.to_change(&before)).collect();
            let (mut batched, mut one_by_one) = (before.clone(), before.clone());

            let outcome = batched.apply(1000, Timestamp(1000), changes.clone());

            let mut remaining = changes.into_iter();
            let result = remaining.try_for_each(|change| one_by_one.apply(1000, Timestamp(1000), [change]));
            prop_assert_eq!(&outcome, &result);
            if outcome.is_ok() {
                prop_assert_eq!(batched, one_by_one);
            } else {
                prop_assert_eq!(batched, before);
            }
        }

        #[test]
        fn drafting_in_any_state_keeps_indexes_consistent(random_changes in any_changes()) {
            let mut view = View::default();
            for random_change in &random_changes {
                view.apply_unchecked(&random_change.to_change(&view));
            }
            let mut rebuilt = View::default();
            for object in view.objects() {
                rebuilt.put(object);
            }

            prop_assert_eq!(view, rebuilt);
        }

        #[test]
        fn snapshot_never_changes(random_changes in any_changes(), more in any_changes()) {
            let mut view = view_with(&random_changes);
            let snapshot = view.clone();

            extend(&mut view, &more);

            prop_assert_eq!(&snapshot, &view_with(&random_changes));
            prop_assert_eq!(differences(&snapshot, &view).is_empty(), snapshot.objects().eq(view.objects()));
        }
    }
}
