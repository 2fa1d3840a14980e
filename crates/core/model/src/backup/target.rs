//! The target of backups: a prefix in an S3 bucket, or a directory.

use std::fmt;

use crate::{BackupSchedule, Invalid, Retention, Timestamp};

/// The maximum size of the texts of a target. Each write of the cluster object contains them.
const BYTES_MAX: usize = 64 << 10;

/// The target of the cluster's backups, with their default policy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupTarget {
    pub location: TargetLocation,
    pub passphrase: BackupSecret,
    pub schedule: BackupSchedule,
    pub keep: Retention,
    pub access: TargetAccess,
    /// The random token by which the target knows its writer. A restored cluster has the id of the original.
    pub owner: String,
    /// The time from which backups are expected at this location.
    pub set_at: Timestamp,
}

/// A passphrase or a secret access key.
#[derive(Clone, PartialEq, Eq, derive_more::Debug)]
#[debug("BackupSecret")]
pub struct BackupSecret(pub String);

/// What a cluster may do with its target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TargetAccess {
    ReadWrite,
    /// Read-only, because another cluster writes to it.
    Foreign,
    /// Read-only, because the cluster was restored and may be a rehearsal.
    Restored,
}

/// The address of a target, with its credentials.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TargetLocation {
    /// An absolute path, which managers and the nodes with data have mounted.
    Directory(String),
    S3(Box<S3Location>),
}

/// A prefix in a bucket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct S3Location {
    pub bucket: String,
    /// Without a slash at either end; empty for the whole bucket.
    pub prefix: String,
    /// The URL of the server; absent for AWS.
    pub endpoint: Option<String>,
    pub region: Option<String>,
    pub credentials: S3Credentials,
    /// The CA certificates of the server.
    pub ca_pem: Option<String>,
}

/// The settings that accompany an address with `s3://`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct S3Options {
    pub endpoint: Option<String>,
    pub region: Option<String>,
    pub credentials: Option<S3Credentials>,
    pub ca_pem: Option<String>,
}

/// An access key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct S3Credentials {
    pub access_key_id: String,
    pub secret_access_key: BackupSecret,
}

impl BackupTarget {
    /// Creates a writable target with the default policy.
    pub fn new(location: TargetLocation, passphrase: BackupSecret) -> Self {
        Self {
            location,
            passphrase,
            schedule: BackupSchedule::default(),
            keep: Retention::default(),
            access: TargetAccess::ReadWrite,
            owner: String::new(),
            set_at: Timestamp::default(),
        }
    }

    pub fn is_read_only(&self) -> bool {
        self.access != TargetAccess::ReadWrite
    }

    /// Refuses an empty passphrase, and settings that are too large for the log.
    pub fn validate(&self) -> Result<(), Invalid> {
        if self.passphrase.0.is_empty() {
            return Err(Invalid::because("the passphrase is empty"));
        }
        if self.passphrase.0.len() + self.location.size_bytes() > BYTES_MAX {
            return Err(Invalid::because(format!(
                "the settings of a backup target can have {} KiB: give only the CA certificates of its server",
                BYTES_MAX >> 10
            )));
        }
        Ok(())
    }
}

impl TargetLocation {
    /// Parses `s3://BUCKET[/PREFIX]` or an absolute path. Errors quote no URL, since it may contain a password.
    pub fn parse(address: &str, options: S3Options) -> Result<Self, Invalid> {
        if let Some(path) = address.strip_prefix("s3://") {
            return Ok(Self::S3(Box::new(S3Location::parse(path, options)?)));
        }
        let path = normalize(address).filter(|path| address.starts_with('/') && !path.is_empty());
        let path = path.ok_or_else(|| {
            Invalid::because(
                "invalid backup target: use s3://BUCKET/PREFIX, or the absolute path of a directory, such as /mnt/backups",
            )
        })?;
        if options != S3Options::default() {
            return Err(Invalid::because(
                "a directory takes no endpoint, region, credentials or CA certificate",
            ));
        }
        Ok(Self::Directory(format!("/{path}")))
    }

    /// Returns `true` if both name the same files, whatever their credentials.
    pub fn has_same_address(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::S3(a), Self::S3(b)) => {
                (&a.endpoint, &a.bucket, &a.prefix) == (&b.endpoint, &b.bucket, &b.prefix)
            }
            (Self::Directory(_), _) | (_, Self::Directory(_)) => self == other,
        }
    }

    fn size_bytes(&self) -> usize {
        match self {
            Self::Directory(path) => path.len(),
            Self::S3(location) => {
                let S3Location { bucket, prefix, endpoint, region, credentials, ca_pem } = &**location;
                let texts = [bucket, prefix, &credentials.access_key_id, &credentials.secret_access_key.0];
                texts.into_iter().chain(endpoint).chain(region).chain(ca_pem).map(String::len).sum()
            }
        }
    }
}

impl S3Location {
    fn parse(path: &str, options: S3Options) -> Result<Self, Invalid> {
        let S3Options { endpoint, region, credentials, ca_pem } = options;
        let (bucket, prefix) = path.split_once('/').unwrap_or((path, ""));
        let prefix = normalize(prefix).filter(|_| is_name(bucket)).ok_or_else(|| {
            Invalid::because(
                "invalid backup target: use s3://BUCKET/PREFIX, and name the server with --endpoint",
            )
        })?;
        let endpoint = endpoint.map(|url| url.trim_end_matches('/').to_owned());
        if !endpoint.as_deref().is_none_or(is_endpoint) {
            return Err(Invalid::because(
                "invalid endpoint: use a URL without credentials or a query, such as https://s3.example.com",
            ));
        }
        if !region.as_deref().is_none_or(is_name) {
            return Err(Invalid::because("invalid region: use a name such as eu-central-1"));
        }
        let credentials = credentials
            .filter(|it| is_word(&it.access_key_id) && !it.secret_access_key.0.is_empty())
            .ok_or_else(|| Invalid::because("an S3 target needs an access key: use --credentials-file"))?;
        Ok(Self { bucket: bucket.to_owned(), prefix, endpoint, region, credentials, ca_pem })
    }
}

/// Returns a path without redundant slashes, unless it has `.`, `..` or a control character.
fn normalize(path: &str) -> Option<String> {
    let parts: Vec<&str> = path.split('/').filter(|part| !part.is_empty()).collect();
    let is_plain = !path.contains(char::is_control) && !parts.iter().any(|part| matches!(*part, "." | ".."));
    is_plain.then(|| parts.join("/"))
}

fn is_name(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
}

fn is_word(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic())
}

fn is_endpoint(url: &str) -> bool {
    let rest = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"));
    rest.is_some_and(|rest| is_word(rest) && !rest.starts_with('/') && !rest.contains(['@', '?', '#']))
}

impl fmt::Display for TargetLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory(path) => f.write_str(path),
            Self::S3(it) if it.prefix.is_empty() => write!(f, "s3://{}", it.bucket),
            Self::S3(it) => write!(f, "s3://{}/{}", it.bucket, it.prefix),
        }
    }
}
