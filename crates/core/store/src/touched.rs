//! Change tracking for incremental planning.

use std::collections::{BTreeMap, BTreeSet};

use model::{NodeId, ServiceId, Task, TaskState};

use crate::{Key, Object, View, differences};

/// The objects that changed since the last pass (dirty set). A stage may plan only these and must produce the same
/// plan as if it had planned everything.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Touched {
    /// Unknown, so that everything must be planned.
    Everything,
    /// Only these objects.
    Only {
        /// Services that were written, or of which a task or spec was written.
        services: BTreeMap<ServiceId, ServiceExtent>,
        /// Nodes that were written. A written task does not count as a change of its node.
        nodes: BTreeSet<NodeId>,
        /// Set if any network was written.
        networks: bool,
        /// Set if the spec or the format of the cluster changed.
        cluster: bool,
    },
}

/// The part of a service that changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ServiceExtent {
    /// The service itself or one of its specs, which affects all of its tasks.
    Whole,
    /// Tasks in these slots. The value is `true` if a task in the slot was not ready yet, before or after the
    /// change.
    Slots(BTreeMap<u32, bool>),
}

impl ServiceExtent {
    fn merge(&mut self, other: Self) {
        match (&mut *self, other) {
            (Self::Whole, _) => {}
            (Self::Slots(_), Self::Whole) => *self = Self::Whole,
            (Self::Slots(slots), Self::Slots(more)) => {
                for (slot, had_yet_to_run) in more {
                    *slots.entry(slot).or_default() |= had_yet_to_run;
                }
            }
        }
    }
}

impl Default for Touched {
    fn default() -> Self {
        Self::empty()
    }
}

impl Touched {
    /// Returns the empty set.
    pub fn empty() -> Self {
        Self::Only { services: BTreeMap::new(), nodes: BTreeSet::new(), networks: false, cluster: false }
    }

    /// Returns the set that contains a service or a part of it.
    pub fn for_service(service: ServiceId, extent: ServiceExtent) -> Self {
        let services = BTreeMap::from([(service, extent)]);
        Self::Only { services, nodes: BTreeSet::new(), networks: false, cluster: false }
    }

    /// Returns the differences between two views, at a cost proportional to what was written between them.
    pub fn between(before: &View, after: &View) -> Self {
        let mut touched = Self::empty();
        for difference in differences(before, after) {
            if let Key::KeptImage(id) = difference.key()
                && before.best_keeper_states(id) != after.best_keeper_states(id)
            {
                // Their updates may wait for the image.
                let users = after.services_with_image(id).filter_map(|id| after.service(id));
                for service in users.filter(|service| service.update_status.is_some() || service.is_blocked())
                {
                    touched.merge(Self::for_service(service.id, ServiceExtent::Whole));
                }
            }
            let (before, after) = difference.sides();
            // Each new network and each removal of a node writes the cluster object, but concerns no other service.
            if matches!((before, after), (Some(Object::Cluster(old)), Some(Object::Cluster(new))) if is_planned_alike(old, new))
            {
                continue;
            }
            for object in [before, after].into_iter().flatten() {
                touched.add(object);
            }
        }
        touched
    }

    /// Adds a written object.
    pub fn add(&mut self, object: &Object) {
        let Self::Only { services, nodes, networks, cluster } = self else {
            return;
        };
        match object {
            Object::Cluster(_) => *cluster = true,
            Object::Node(node) => {
                nodes.insert(node.id);
            }
            Object::Service(service) => {
                services.insert(service.id, ServiceExtent::Whole);
            }
            Object::TaskTemplate(spec) => {
                services.insert(spec.id.service, ServiceExtent::Whole);
            }
            Object::KeptImage(image) => {
                services.insert(image.service, ServiceExtent::Whole);
            }
            Object::Task(task) => add_task(services, task),
            Object::Network(_) => *networks = true,
            // No stage depends on secrets or configs; `dispatcher` sends them to the nodes whose tasks use them.
            // Images are resolved before a service is created. Bindings concern pending tasks, which every pass
            // visits.
            Object::Secret(_)
            | Object::ManifestReference(_)
            | Object::ImageTag(_)
            | Object::Release(_)
            | Object::StackRecord(_)
            | Object::BackupRecord(_)
            | Object::Standby(_)
            | Object::VolumeOperation(_)
            | Object::Certificate(_)
            | Object::Revision(_)
            | Object::VolumeBinding(_) => {}
        }
    }

    /// Adds all objects of the other set.
    pub fn merge(&mut self, other: Self) {
        match (&mut *self, other) {
            (Self::Everything, _) => {}
            (Self::Only { .. }, Self::Everything) => *self = Self::Everything,
            (
                Self::Only { services, nodes, networks, cluster },
                Self::Only {
                    services: more_services,
                    nodes: more_nodes,
                    networks: more_networks,
                    cluster: more_cluster,
                },
            ) => {
                for (service, extent) in more_services {
                    services
                        .entry(service)
                        .or_insert_with(|| ServiceExtent::Slots(BTreeMap::new()))
                        .merge(extent);
                }
                nodes.extend(more_nodes);
                *networks |= more_networks;
                *cluster |= more_cluster;
            }
        }
    }

    /// Returns `true` if the service, one of its tasks or one of its specs changed.
    pub fn has_service(&self, id: ServiceId) -> bool {
        match self {
            Self::Everything => true,
            Self::Only { services, .. } => services.contains_key(&id),
        }
    }

    /// Returns the changed slots of a service if nothing else changed that its tasks depend on, each with `true` if a
    /// task in it was not ready yet; otherwise `None`.
    pub fn only_slots(&self, id: ServiceId) -> Option<&BTreeMap<u32, bool>> {
        match self {
            Self::Only { services, nodes, networks: _, cluster: false } if nodes.is_empty() => {
                match services.get(&id)? {
                    ServiceExtent::Slots(slots) => Some(slots),
                    ServiceExtent::Whole => None,
                }
            }
            Self::Only { .. } | Self::Everything => None,
        }
    }

    /// Returns `true` if the node changed.
    #[cfg(test)]
    fn has_node(&self, id: NodeId) -> bool {
        match self {
            Self::Everything => true,
            Self::Only { nodes, .. } => nodes.contains(&id),
        }
    }

    /// Returns `true` if any node changed.
    pub fn has_any_node(&self) -> bool {
        match self {
            Self::Everything => true,
            Self::Only { nodes, .. } => !nodes.is_empty(),
        }
    }

    /// Returns `true` if any service, or a task or spec of one, changed.
    pub fn has_any_service(&self) -> bool {
        match self {
            Self::Everything => true,
            Self::Only { services, .. } => !services.is_empty(),
        }
    }

    /// Returns `true` if a network changed.
    pub fn has_networks(&self) -> bool {
        match self {
            Self::Everything => true,
            Self::Only { networks, .. } => *networks,
        }
    }

    /// Returns `true` if the spec or the format of the cluster changed.
    pub fn has_cluster(&self) -> bool {
        match self {
            Self::Everything => true,
            Self::Only { cluster, .. } => *cluster,
        }
    }

    /// Returns `true` if nothing changed.
    pub fn is_empty(&self) -> bool {
        !(self.has_any_service() || self.has_any_node() || self.has_networks() || self.has_cluster())
    }
}

fn add_task(services: &mut BTreeMap<ServiceId, ServiceExtent>, task: &Task) {
    if let ServiceExtent::Slots(slots) =
        services.entry(task.service).or_insert_with(|| ServiceExtent::Slots(BTreeMap::new()))
    {
        *slots.entry(task.slot).or_default() |= task.status.state <= TaskState::Running && !task.is_ready();
    }
}

/// Returns `true` if two versions of the cluster object differ in nothing that a plan depends on.
fn is_planned_alike(old: &model::Cluster, new: &model::Cluster) -> bool {
    let access = |cluster: &model::Cluster| cluster.backup_target.as_ref().map(|target| target.access);
    old.spec == new.spec
        && old.format == new.format
        && access(old) == access(new)
        && old.restored_at == new.restored_at
}

#[cfg(test)]
mod tests {
    use model::{NodeId, Task};
    use proptest::prelude::*;

    use super::*;
    use crate::samples::{any_changes, extend, task, view_with};

    #[test]
    fn task_change_touches_only_its_service() {
        let on = |node| Task { node: Some(NodeId::from_bits(node)), ..task(1, 2) };
        let before = View::restore(1, [on(3).into()]).unwrap();
        let after = View::restore(1, [on(4).into()]).unwrap();

        let touched = Touched::between(&before, &after);

        assert!(touched.has_service(ServiceId::from_bits(2)));
        assert!(!touched.has_any_node() && !touched.has_networks() && !touched.has_cluster());
    }

    #[test]
    fn merge_with_touched_everything_yields_everything() {
        let mut everything = Touched::Everything;
        everything.merge(Touched::empty());
        let mut nothing = Touched::empty();
        nothing.merge(Touched::Everything);

        assert_eq!((everything, nothing), (Touched::Everything, Touched::Everything));
        assert!(Touched::default().is_empty() && !Touched::Everything.is_empty());
    }

    fn cluster_spec(view: &View) -> Option<(model::ClusterId, model::ClusterSpec)> {
        view.cluster().map(|cluster| (cluster.id, cluster.spec.clone()))
    }

    #[test]
    fn cluster_is_touched_only_by_its_spec() {
        let mut cluster = crate::samples::cluster(1);
        let view = |cluster: &model::Cluster| View::restore(1, [cluster.clone().into()]).unwrap();
        let before = view(&cluster);

        cluster.last_vni = Some(4096);
        let allocated = view(&cluster);
        cluster.spec.task_history_limit += 1;

        assert!(Touched::between(&before, &allocated).is_empty());
        assert!(Touched::between(&before, &view(&cluster)).has_cluster());
    }

    proptest! {
        #[test]
        fn every_difference_is_covered(random_changes in any_changes(), more in any_changes()) {
            let before = view_with(&random_changes);
            let mut after = before.clone();
            extend(&mut after, &more);

            let touched = Touched::between(&before, &after);

            for difference in differences(&before, &after) {
                let (old_object, new_object) = difference.sides();
                for object in [old_object, new_object].into_iter().flatten() {
                    let covered = match object {
                        Object::Cluster(_) => touched.has_cluster() || cluster_spec(&before) == cluster_spec(&after),
                        Object::Node(node) => touched.has_node(node.id),
                        Object::Service(service) => touched.has_service(service.id),
                        Object::TaskTemplate(spec) => touched.has_service(spec.id.service),
                        Object::Task(task) => touched.has_service(task.service),
                        Object::KeptImage(image) => touched.has_service(image.service),
                        Object::Network(_) => touched.has_networks(),
                        Object::Secret(_) | Object::ManifestReference(_) | Object::ImageTag(_) | Object::Release(_) | Object::StackRecord(_) | Object::BackupRecord(_) | Object::Standby(_) | Object::VolumeOperation(_) | Object::Certificate(_)| Object::Revision(_) | Object::VolumeBinding(_) => true,
                    };
                    prop_assert!(covered);
                }
            }
            let decided_by = |view: &View| {
                let is_decisive =
                    |object: &Object| !matches!(object, Object::Cluster(_) | Object::Secret(_) | Object::ManifestReference(_) | Object::ImageTag(_) | Object::Release(_) | Object::StackRecord(_) | Object::BackupRecord(_) | Object::Standby(_) | Object::VolumeOperation(_) | Object::Certificate(_)| Object::Revision(_));
                (cluster_spec(view), view.objects().filter(is_decisive).collect::<Vec<_>>())
            };
            prop_assert_eq!(touched.is_empty(), decided_by(&before) == decided_by(&after));
        }

        #[test]
        fn merged_touched_sets_cover_the_overall_diff(
            random_changes in any_changes(), more in any_changes(), most in any_changes(),
        ) {
            let first = view_with(&random_changes);
            let mut second = first.clone();
            extend(&mut second, &more);
            let mut third = second.clone();
            extend(&mut third, &most);

            let mut steps = Touched::between(&first, &second);
            steps.merge(Touched::between(&second, &third));
            let mut with_everything = steps.clone();
            with_everything.merge(Touched::between(&first, &third));

            prop_assert_eq!(with_everything, steps);
        }
    }
}
