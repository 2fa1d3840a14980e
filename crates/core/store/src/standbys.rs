//! The standbys of volumes.

use std::sync::Arc;

use model::{FormatVersion, NodeId, STANDBYS_BY_DEFAULT, ServiceSpec, Standby, StandbyId, VolumeBinding};

use crate::View;

impl View {
    /// Returns the standby with this id.
    pub fn standby(&self, id: StandbyId) -> Option<&Arc<Standby>> {
        self.standbys.get(&id)
    }

    /// Returns all standbys, ordered by id.
    pub fn standbys(&self) -> impl Iterator<Item = &Arc<Standby>> {
        self.standbys.rows()
    }

    /// Returns the newest complete standby of the copy that is bound on `source`, among those whose nodes are up. It
    /// may have diverged.
    pub fn usable_standby(&self, volume: &str, source: NodeId) -> Option<&Arc<Standby>> {
        let up = self.complete_standbys(volume, source).filter(|standby| self.is_node_up(standby.node));
        up.max_by_key(|standby| standby.completed_at)
    }

    fn complete_standbys(&self, volume: &str, source: NodeId) -> impl Iterator<Item = &Arc<Standby>> {
        let bound = self.volume_binding(volume).and_then(|binding| binding.copies.get(&source)?.state.id());
        self.standbys()
            .filter(move |standby| standby.source == source && standby.completed_at.is_some())
            .filter(move |standby| {
                standby.volumes.get(volume).is_some_and(|copy| Some(copy.source_id) == bound)
            })
    }

    /// Returns `true` if a bound copy of a volume has a complete standby, or a backup in the present target.
    pub fn has_standby_or_backup(&self, binding: &VolumeBinding) -> bool {
        binding.copies.keys().any(|node| {
            let has_backup =
                self.backup_target().is_some() && self.newest_backup(&binding.name, *node).is_some();
            has_backup || self.complete_standbys(&binding.name, *node).next().is_some()
        })
    }

    /// Returns `true` if standbys are turned on for the volumes of a service. Its label overrides that of the cluster.
    pub fn wants_standby(&self, spec: &ServiceSpec) -> bool {
        let of_cluster = || self.cluster()?.spec.labels.extensions().wants_standbys;
        self.format() >= FormatVersion::V7
            && spec.labels.extensions().wants_standby.or_else(of_cluster).unwrap_or(STANDBYS_BY_DEFAULT)
    }
}

#[cfg(test)]
mod tests {
    use model::{Cluster, CopyState, Meta, NodeState, StandbyCopy, Timestamp, VolumeId};

    use super::*;
    use crate::samples::{cluster, node, service};
    use crate::{Key, Object, Touched, differences};

    const SOURCE: NodeId = NodeId::from_bits(1);
    const BOUND: VolumeId = VolumeId::from_bits(1);

    fn standby(id: u128, node: u128, completed_at: Option<i64>) -> Standby {
        Standby {
            id: StandbyId::from_bits(id),
            meta: Meta::default(),
            source: SOURCE,
            node: NodeId::from_bits(node),
            volumes: [("data".to_owned(), StandbyCopy { source_id: BOUND, id: VolumeId::from_bits(2) })]
                .into(),
            completed_at: completed_at.map(Timestamp),
            is_diverged: false,
            failure: None,
        }
    }

    /// Returns a view in which `data` is bound on the source, node 2 is ready, and node 3 is down.
    fn view(bound: Option<VolumeId>, standbys: Vec<Standby>) -> View {
        let mut binding = VolumeBinding::new("data");
        binding.rebind(SOURCE, SOURCE, CopyState::Created(bound));
        let mut down = node(3);
        down.status.state = NodeState::Down;
        let objects: [Object; 4] = [node(1).into(), node(2).into(), down.into(), binding.into()];
        View::restore(1, objects.into_iter().chain(standbys.into_iter().map(Object::from))).unwrap()
    }

    #[test]
    fn usable_standby_is_the_newest_complete_one_of_the_bound_copy_on_a_node_that_is_up() {
        let complete = || standby(1, 2, Some(5));
        for (case, bound, standbys, expected) in [
            ("complete", Some(BOUND), vec![complete()], Some(1)),
            ("incomplete", Some(BOUND), vec![standby(1, 2, None)], None),
            (
                "newest",
                Some(BOUND),
                vec![complete(), standby(2, 2, Some(9)), standby(3, 2, Some(7))],
                Some(2),
            ),
            (
                "diverged",
                Some(BOUND),
                vec![Standby { is_diverged: true, ..complete() }, standby(2, 2, None)],
                Some(1),
            ),
            ("node down", Some(BOUND), vec![complete(), standby(2, 3, Some(9))], Some(1)),
            ("node removed", Some(BOUND), vec![standby(1, 4, Some(5))], None),
            ("other source", Some(BOUND), vec![Standby { source: NodeId::from_bits(3), ..complete() }], None),
            ("other copy", Some(VolumeId::from_bits(9)), vec![complete()], None),
            ("unknown copy", None, vec![complete()], None),
        ] {
            let view = view(bound, standbys);

            let usable = view.usable_standby("data", SOURCE);

            assert_eq!(usable.map(|standby| standby.id.bits()), expected, "{case}");
        }
    }

    #[test]
    fn label_of_a_service_overrides_the_cluster_from_format_7_on() {
        for (format, of_cluster, of_service, expected) in [
            (FormatVersion::V7, None, None, STANDBYS_BY_DEFAULT),
            (FormatVersion::V7, Some("true"), None, true),
            (FormatVersion::V7, Some("false"), None, false),
            (FormatVersion::V7, Some("true"), Some("false"), false),
            (FormatVersion::V7, Some("false"), Some("true"), true),
            (FormatVersion::V6, Some("true"), Some("true"), false),
        ] {
            let label = |name: &str, text: Option<&str>| text.map(|text| (name.to_owned(), text.to_owned()));
            let (mut cluster, mut spec) = (Cluster { format, ..cluster(1) }, service(1, "db").spec);
            cluster.spec.labels = label("drover.standbys", of_cluster).into_iter().collect();
            spec.labels = label("drover.standby", of_service).into_iter().collect();

            let view = View::restore(1, [cluster.into()]).unwrap();

            assert_eq!(view.wants_standby(&spec), expected, "{format} {of_cluster:?} {of_service:?}");
        }
    }

    #[test]
    fn standby_is_stored_and_removed_without_anything_to_plan() {
        let (before, standby) = (view(None, Vec::new()), standby(1, 2, None));
        let (mut after, key) = (before.clone(), Key::Standby(standby.id));

        after.put(standby.into());

        assert_eq!(Vec::from_iter(differences(&before, &after).iter().map(crate::Difference::key)), [key]);
        assert!(Touched::between(&before, &after).is_empty());
        assert_eq!((after.objects().count(), after.object_count()), (5, 5));
        after.remove(key);
        assert_eq!(after.get(key), None);
    }
}
