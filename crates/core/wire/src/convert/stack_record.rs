//! Conversion of the records of stacks.

use model::{DeploymentRecord, StackRecord};

use crate::field::{convert_list, convert_required};
use crate::{Error, pb};

same!(WrittenPath { service, target, location, source, is_abandoned });
same!(StackOrigin { project, files, services });
same!(StackBuild { name, image, sources, checkout });

impl From<&StackRecord> for pb::StackRecord {
    fn from(StackRecord { id, meta, paths, removed_services, deployments }: &StackRecord) -> Self {
        let DeploymentRecord { origins, builds } = deployments;
        Self {
            id: Some((*id).into()),
            meta: Some(meta.into()),
            paths: paths.iter().map(Into::into).collect(),
            removed_services: removed_services.iter().map(Into::into).collect(),
            origins: origins.iter().map(Into::into).collect(),
            builds: builds.iter().map(Into::into).collect(),
        }
    }
}

impl TryFrom<pb::StackRecord> for StackRecord {
    type Error = Error;

    fn try_from(
        pb::StackRecord { id, meta, paths, removed_services, origins, builds }: pb::StackRecord,
    ) -> Result<Self, Error> {
        Ok(Self {
            id: convert_required(id, "id")?,
            meta: convert_required(meta, "meta")?,
            paths: paths.into_iter().map(Into::into).collect(),
            removed_services: convert_list(removed_services, "removed_services")?,
            deployments: DeploymentRecord {
                origins: origins.into_iter().map(Into::into).collect(),
                builds: builds.into_iter().map(Into::into).collect(),
            },
        })
    }
}
