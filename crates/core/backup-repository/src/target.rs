//! The addresses and keys of targets and repositories.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// A passphrase or key, which `Debug` does not show.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, derive_more::Debug)]
#[debug("Secret")]
pub struct Secret(pub String);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
pub enum Location {
    #[display("{}", _0.display())]
    Directory(PathBuf),
    #[display("s3://{}/{}", _0.name, _0.prefix.trim_matches('/'))]
    S3(Box<Bucket>),
}

/// A prefix in an S3 bucket. Credentials come from nowhere else.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bucket {
    pub name: String,
    pub prefix: String,
    /// The URL of the server, if it is not AWS.
    pub endpoint: Option<String>,
    pub region: Option<String>,
    pub access_key_id: String,
    pub secret_access_key: Secret,
    /// Certificates that are trusted beside those of the system.
    pub ca_pem: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Access {
    /// Nothing is written, not even a lock.
    ReadOnly,
    ReadWrite,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    pub location: Location,
    pub access: Access,
}

/// What a node needs to use one repository.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repository {
    pub target: Target,
    /// The path in the target.
    pub name: String,
    /// The master key.
    pub key: Secret,
}
