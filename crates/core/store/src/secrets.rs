//! The table of secrets and configs.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{Secret, SecretId, Version};

use crate::table::{RowDifference, Table};

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Secrets {
    by_id: Table<SecretId, Secret>,
    /// The same rows, for comparisons. Ids are random, so that each write changes another path of `by_id`. Here recent
    /// writes are adjacent.
    by_version: Table<(Version, SecretId), Secret>,
}

impl Secrets {
    pub(crate) fn get(&self, id: &SecretId) -> Option<&Arc<Secret>> {
        self.by_id.get(id)
    }

    pub(crate) fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Returns the rows, ordered by id.
    pub(crate) fn rows(&self) -> impl Iterator<Item = &Arc<Secret>> {
        self.by_id.rows()
    }

    pub(crate) fn insert(&mut self, id: SecretId, secret: Arc<Secret>) -> Option<Arc<Secret>> {
        let before = self.by_id.insert(id, Arc::clone(&secret));
        if let Some(before) = &before {
            self.by_version.remove(&(before.meta.version, id));
        }
        self.by_version.insert((secret.meta.version, id), secret);
        before
    }

    pub(crate) fn remove(&mut self, id: &SecretId) -> Option<Arc<Secret>> {
        let before = self.by_id.remove(id)?;
        self.by_version.remove(&(before.meta.version, *id))
    }

    /// Returns the rows that differ, ordered by id.
    pub(crate) fn differences<'a>(
        &'a self,
        after: &'a Self,
    ) -> impl Iterator<Item = RowDifference<'a, Secret>> {
        use RowDifference::{Added, Changed, Removed};
        let mut by_id = BTreeMap::new();
        for difference in self.by_version.differences(&after.by_version) {
            let (Added(row) | Removed(row) | Changed { after: row, .. }) = difference;
            let merged = match (by_id.remove(&row.id), difference) {
                (Some(Removed(before)), Added(after)) | (Some(Added(after)), Removed(before)) => {
                    Changed { before, after }
                }
                (_, difference) => difference,
            };
            by_id.insert(row.id, merged);
        }
        by_id.into_values()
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
        fn differences_equal_those_by_id(writes in prop::collection::vec((0..8u128, 0..4u64, 0..3usize), 40)) {
            let (mut before, mut after) = (Secrets::default(), Secrets::default());
            for (count, (id, version, kind)) in writes.into_iter().enumerate() {
                let (id, meta) = (SecretId::from_bits(id), Meta { version: Version(version), ..Meta::default() });
                match SecretKind::ALL.get(kind) {
                    Some(&kind) => after.insert(id, Arc::new(Secret { id, meta, kind, spec: SecretSpec::default() })),
                    None => after.remove(&id),
                };

                prop_assert!(before.differences(&after).map(sides).eq(before.by_id.differences(&after.by_id).map(sides)));
                if count % 10 == 0 {
                    before = after.clone();
                }
            }
        }
    }
}
