//! The table of secrets and configs.

use std::sync::Arc;

use model::{Secret, SecretId, Version};

use crate::table::{Map, RowDifference, Table};

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Secrets {
    /// Ids are random, so that each write copies another leaf. A leaf with rows would change the reference count of each.
    versions: Map<SecretId, Version>,
    /// Recent writes are adjacent, which makes them cheap to insert and to compare.
    by_version: Table<(Version, SecretId), Secret>,
}

impl Secrets {
    pub(crate) fn get(&self, id: &SecretId) -> Option<&Arc<Secret>> {
        self.by_version.get(&(*self.versions.get(id)?, *id))
    }

    pub(crate) fn len(&self) -> usize {
        self.versions.len()
    }

    /// Returns the rows, ordered by id.
    pub(crate) fn rows(&self) -> impl Iterator<Item = &Arc<Secret>> {
        self.versions.iter().filter_map(|(id, version)| self.by_version.get(&(*version, *id)))
    }

    pub(crate) fn insert(&mut self, id: SecretId, secret: Arc<Secret>) -> Option<Arc<Secret>> {
        let replaced = self.versions.insert(id, secret.meta.version);
        let before = replaced.and_then(|version| self.by_version.remove(&(version, id)));
        self.by_version.insert((secret.meta.version, id), secret);
        before
    }

    pub(crate) fn remove(&mut self, id: &SecretId) -> Option<Arc<Secret>> {
        let version = self.versions.remove(id)?;
        self.by_version.remove(&(version, *id))
    }

    /// Returns the rows that differ, ordered by id.
    pub(crate) fn differences<'a>(
        &'a self,
        after: &'a Self,
    ) -> impl Iterator<Item = RowDifference<'a, Secret>> {
        use RowDifference::{Added, Changed, Removed};
        let mut found = Vec::new();
        for difference in self.by_version.differences(&after.by_version) {
            let (Added(row) | Removed(row) | Changed { after: row, .. }) = difference;
            found.push((row.id, difference));
        }
        found.sort_unstable_by_key(|(id, _)| *id);
        let mut found = found.into_iter().peekable();
        std::iter::from_fn(move || {
            let (id, difference) = found.next()?;
            // A row with another version appears under both of its keys.
            Some(match (difference, found.next_if(|(next, _)| *next == id)) {
                (Removed(before), Some((_, Added(after)))) | (Added(after), Some((_, Removed(before)))) => {
                    Changed { before, after }
                }
                (difference, _) => difference,
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use model::{Meta, SecretKind, SecretSpec};
    use proptest::prelude::*;

    use super::*;

    fn sides(difference: RowDifference<'_, Secret>) -> [Option<&Arc<Secret>>; 2] {
        match difference {
            RowDifference::Added(after) => [None, Some(after)],
            RowDifference::Changed { before, after } => [Some(before), Some(after)],
            RowDifference::Removed(before) => [Some(before), None],
        }
    }

    proptest! {
        #[test]
        fn secrets_equal_a_table_by_id(writes in prop::collection::vec((0..8u128, 0..4u64, 0..3usize), 40)) {
            let (mut before, mut after) = (Secrets::default(), Secrets::default());
            let mut table = Table::<SecretId, Secret>::default();
            let mut table_before = table.clone();
            for (count, (id, version, kind)) in writes.into_iter().enumerate() {
                let (id, meta) = (SecretId::from_bits(id), Meta { version: Version(version), ..Meta::default() });
                let (replaced, expected) = match SecretKind::ALL.get(kind) {
                    Some(&kind) => {
                        let secret = Arc::new(Secret { id, meta, kind, spec: SecretSpec::default() });
                        (after.insert(id, Arc::clone(&secret)), table.insert(id, secret))
                    }
                    None => (after.remove(&id), table.remove(&id)),
                };

                prop_assert_eq!(replaced, expected);
                prop_assert_eq!((after.get(&id), after.len()), (table.get(&id), table.len()));
                prop_assert!(after.rows().eq(table.rows()));
                prop_assert!(before.differences(&after).map(sides).eq(table_before.differences(&table).map(sides)));
                if count % 10 == 0 {
                    (before, table_before) = (after.clone(), table.clone());
                }
            }
        }
    }
}
