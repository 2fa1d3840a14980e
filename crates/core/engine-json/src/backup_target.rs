//! The target of backups. These types are extensions to Docker's API.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::ignored_fields::RequestBody;

/// A target with all that opens it, in a request. Empty fields are absent.
#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct BackupTarget {
    /// `s3://BUCKET/PREFIX`, or the absolute path of a directory.
    pub location: String,
    /// The URL of the S3 server; the default is AWS.
    pub endpoint: String,
    pub region: String,
    #[serde(rename = "AccessKeyID")]
    pub access_key_id: String,
    pub secret_access_key: String,
    /// The CA of the S3 server, in PEM.
    #[serde(rename = "CACertificate")]
    pub ca_certificate: String,
    pub passphrase: String,
}

impl RequestBody for BackupTarget {}

/// Omits the secrets, so that they cannot be logged.
impl fmt::Debug for BackupTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BackupTarget").field("location", &self.location).finish_non_exhaustive()
    }
}

/// A request to set the target. An empty part of the policy stays as it is.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct BackupTargetUpdate {
    pub target: BackupTarget,
    pub schedule: String,
    pub keep: String,
}

impl RequestBody for BackupTargetUpdate {}

/// The target in a response, which has no credentials.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct BackupTargetSummary {
    pub location: String,
    pub endpoint: String,
    pub region: String,
    pub schedule: String,
    pub keep: String,
    /// The cluster makes no backups until `backup resume`.
    pub read_only: bool,
    /// The cluster was restored, and starts no scheduled job until then either.
    pub restored: bool,
}

impl From<&model::BackupTarget> for BackupTargetSummary {
    fn from(target: &model::BackupTarget) -> Self {
        let (endpoint, region) = match &target.location {
            model::TargetLocation::Directory(_) => (None, None),
            model::TargetLocation::S3(bucket) => (bucket.endpoint.clone(), bucket.region.clone()),
        };
        Self {
            location: target.location.to_string(),
            endpoint: endpoint.unwrap_or_default(),
            region: region.unwrap_or_default(),
            schedule: target.schedule.to_string(),
            keep: target.keep.to_string(),
            read_only: target.is_read_only(),
            restored: target.access == model::TargetAccess::Restored,
        }
    }
}
