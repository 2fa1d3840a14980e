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
