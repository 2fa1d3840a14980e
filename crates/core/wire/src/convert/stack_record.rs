//! Conversion of the records of stacks.

use model::StackRecord;

use crate::field::{convert_list, convert_required};
use crate::{Error, pb};

same!(WrittenPath { service, target, location, source, is_abandoned });

impl From<&StackRecord> for pb::StackRecord {
    fn from(StackRecord { id, meta, paths, removed_services }: &StackRecord) -> Self {
        Self {
            id: Some((*id).into()),
            meta: Some(meta.into()),
            paths: paths.iter().map(Into::into).collect(),
            removed_services: removed_services.iter().map(Into::into).collect(),
        }
    }
}

impl TryFrom<pb::StackRecord> for StackRecord {
    type Error = Error;

    fn try_from(
        pb::StackRecord { id, meta, paths, removed_services }: pb::StackRecord,
    ) -> Result<Self, Error> {
        Ok(Self {
            id: convert_required(id, "id")?,
            meta: convert_required(meta, "meta")?,
            paths: paths.into_iter().map(Into::into).collect(),
            removed_services: convert_list(removed_services, "removed_services")?,
        })
    }
}
