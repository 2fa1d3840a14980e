//! Configuration of the registry client.

use std::path::PathBuf;
use std::time::Duration;

use http_client::Proxies;

use crate::insecure_registry::InsecureRegistry;
use crate::local_registry::LocalRegistry;
use crate::mirror::Mirror;
use crate::rate_limit::RateLimits;
use crate::retry::RetryPolicy;

/// The configuration of the registry client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// Registries whose certificates are not verified, and that may use plain HTTP. Those on loopback always may.
    pub insecure_registries: Vec<InsecureRegistry>,
    /// Mirrors of Docker Hub, in the order in which they are tried.
    pub mirrors: Vec<Mirror>,
    /// The registry of this daemon, if it serves one.
    pub local_registry: Option<LocalRegistry>,
    pub proxies: Proxies,
    /// PEM files with additional certificate authorities, for all registries.
    pub extra_roots: Vec<PathBuf>,
    /// Directories in which `HOST[:PORT]/` has the trusted certificates and client certificates for that registry.
    pub certificate_directories: Vec<PathBuf>,
    /// The time after which a transfer that makes almost no progress is aborted.
    pub stall_timeout: Duration,
    /// Limit for the attempts of each request of a pull.
    pub download_attempts_max: u32,
    /// The advice in the error for a registry that is not found on the network, if the likely cause is known.
    pub unreachable_hint: Option<&'static str>,
    pub rate_limits: RateLimits,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            insecure_registries: Vec::new(),
            mirrors: Vec::new(),
            local_registry: None,
            proxies: Proxies::default(),
            extra_roots: Vec::new(),
            certificate_directories: vec!["/etc/docker/certs.d".into(), "/etc/drover/certs.d".into()],
            // Even slow registries send some data within this time.
            stall_timeout: Duration::from_secs(60),
            download_attempts_max: RetryPolicy::DEFAULT.attempts_max,
            unreachable_hint: None,
            rate_limits: RateLimits::default(),
        }
    }
}
