//! The daemon and its host.

use std::collections::BTreeMap;

use async_trait::async_trait;
use engine_json as json;
use engine_json::container::DiskUsage;

use crate::backend::error::ApiError;

/// Operations on the daemon and its host.
#[async_trait]
pub trait System: Send + Sync + 'static {
    /// Returns the version of the daemon, for `docker version`.
    fn version(&self) -> json::Version;

    /// Returns the properties of this host, for `docker info`; the API adds those of the cluster.
    async fn info(&self) -> json::Info;

    /// Returns what bind mounts of these paths would find.
    async fn host_paths(&self, paths: Vec<String>) -> BTreeMap<String, json::PathStatus>;

    /// Measures the disk usage. Kinds that were not requested are `None`.
    async fn disk_usage(&self, request: DiskUsageRequest) -> Result<DiskUsage, ApiError>;

    /// Checks credentials with a registry.
    async fn login(&self, auth: json::RegistryAuth) -> Result<json::LoginResponse, ApiError>;
}

/// The selection of a disk usage report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "each is asked for by itself")]
pub struct DiskUsageRequest {
    pub images: bool,
    pub containers: bool,
    pub volumes: bool,
    /// The build cache, which is always empty.
    pub build_cache: bool,
}
