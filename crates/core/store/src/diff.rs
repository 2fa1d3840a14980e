//! Differences between two views.

use std::sync::Arc;

use model::ServiceId;

use crate::table::RowDifference;
use crate::{Key, Object, View};

/// The difference of one object between two views.
#[derive(Debug, Clone, PartialEq)]
pub enum Difference {
    /// The object is only in the later view.
    Added(Object),
    /// The object is in both views and was written in between.
    Changed { before: Object, after: Object },
    /// The object is only in the earlier view.
    Removed(Object),
}

impl Difference {
    /// Returns the key of the object.
    pub fn key(&self) -> Key {
        match self {
            Self::Added(object) | Self::Removed(object) => object.key(),
            Self::Changed { after, .. } => after.key(),
        }
    }

    /// Returns the object in the earlier and in the later view.
    pub fn sides(&self) -> (Option<&Object>, Option<&Object>) {
        match self {
            Self::Added(after) => (None, Some(after)),
            Self::Changed { before, after } => (Some(before), Some(after)),
            Self::Removed(before) => (Some(before), None),
        }
    }
}

/// Returns the differences, grouped by kind and ordered as in the views. The cost is proportional to what was written
/// between the views, not to their size.
pub fn differences(before: &View, after: &View) -> Vec<Difference> {
    let mut found = Vec::new();
    collect(before.clusters.differences(&after.clusters), &mut found);
    collect(before.nodes.differences(&after.nodes), &mut found);
    collect(before.services.differences(&after.services), &mut found);
    collect(before.revisions.table.differences(&after.revisions.table), &mut found);
    collect(before.specs.differences(&after.specs), &mut found);
    collect(before.kept_images.table.differences(&after.kept_images.table), &mut found);
    // A plan that is split writes bindings before the tasks that rely on them.
    collect(before.volume_bindings.differences(&after.volume_bindings), &mut found);
    collect(before.tasks.differences(&after.tasks), &mut found);
    collect(before.networks.differences(&after.networks), &mut found);
    collect(before.secrets.differences(&after.secrets), &mut found);
    collect(before.image_tags.differences(&after.image_tags), &mut found);
    collect(before.manifest_references.differences(&after.manifest_references), &mut found);
    collect(before.releases.table.differences(&after.releases.table), &mut found);
    collect(before.stack_records.differences(&after.stack_records), &mut found);
    collect(before.backup_records.differences(&after.backup_records), &mut found);
    collect(before.standbys.differences(&after.standbys), &mut found);
    collect(before.certificates.differences(&after.certificates), &mut found);
    found
}

/// Returns the differences of nodes, services, networks, secrets and configs. The cost does not depend on the number of
/// tasks that were written.
pub fn named_object_differences(before: &View, after: &View) -> Vec<Difference> {
    let mut found = Vec::new();
    collect(before.nodes.differences(&after.nodes), &mut found);
    collect(before.services.differences(&after.services), &mut found);
    collect(before.networks.differences(&after.networks), &mut found);
    collect(before.secrets.differences(&after.secrets), &mut found);
    found
}

/// Returns the services that were added, changed or removed.
pub fn changed_services<'a>(before: &'a View, after: &'a View) -> impl Iterator<Item = ServiceId> + 'a {
    use RowDifference::{Added, Changed, Removed};
    let differences = before.services.differences(&after.services);
    differences.map(|(Added(service) | Removed(service) | Changed { after: service, .. })| service.id)
}

fn collect<'a, V: 'a>(
    differences: impl IntoIterator<Item = RowDifference<'a, V>>,
    found: &mut Vec<Difference>,
) where
    Object: From<Arc<V>>,
{
    let object = |row: &Arc<V>| Object::from(Arc::clone(row));
    found.extend(differences.into_iter().map(|difference| match difference {
        RowDifference::Added(after) => Difference::Added(object(after)),
        RowDifference::Changed { before, after } => {
            Difference::Changed { before: object(before), after: object(after) }
        }
        RowDifference::Removed(before) => Difference::Removed(object(before)),
    }));
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::Change;
    use crate::samples::{any_changes, extend, task, view_with};

    /// Applies the differences to `view`, with the objects as they are.
    fn follow(view: &mut View, differences: &[Difference]) {
        for difference in differences {
            match difference {
                Difference::Added(after) | Difference::Changed { after, .. } => {
                    view.apply_unchecked(&Change::Put(after.clone()));
                }
                Difference::Removed(before) => {
                    view.apply_unchecked(&Change::Delete(before.key(), before.meta().version));
                }
            }
        }
        *view = ended(view.clone());
    }

    /// Equalizes what differences do not cover.
    fn ended(mut view: View) -> View {
        view.advance_to(u64::MAX);
        view
    }

    proptest! {
        #[test]
        fn applying_the_diff_yields_the_target_view(
            random_changes in any_changes(), more in any_changes(),
        ) {
            let before = view_with(&random_changes);
            let mut after = before.clone();
            extend(&mut after, &more);
            let (mut forward, mut backward) = (before.clone(), after.clone());

            follow(&mut forward, &differences(&before, &after));
            follow(&mut backward, &differences(&after, &before));

            prop_assert_eq!(forward, ended(after));
            prop_assert_eq!(backward, ended(before));
        }

        #[test]
        fn differences_of_large_tables_are_exact(
            removed in prop::collection::btree_set(0..3000u128, 0..400),
            added in prop::collection::btree_set(3000..4000u128, 0..400),
            changed in prop::collection::btree_set(0..3000u128, 0..400),
        ) {
            let objects = (0..3000u128).map(|id| Object::from(task(id * 7919 % 3001, id % 10)));
            let before = View::restore(1, objects).unwrap();
            let mut after = before.clone();
            for id in &changed {
                after.put(task(*id, 77).into());
            }
            for id in added.iter() {
                after.put(task(*id + 5000, 1).into());
            }
            for id in &removed {
                after.remove(Key::Task(model::TaskId::from_bits(*id)));
            }

            let mut follower = before.clone();
            let found = differences(&before, &after);
            follow(&mut follower, &found);

            prop_assert_eq!(follower, ended(after));
            prop_assert!(found.len() <= removed.len() + added.len() + changed.len());
        }
    }

    #[test]
    fn rows_are_compared_by_value_not_by_pointer() {
        let one = View::restore(1, [task(1, 1).into()]).unwrap();
        let other = View::restore(1, [task(1, 1).into()]).unwrap();

        assert_eq!(differences(&one, &other), []);
    }
}
