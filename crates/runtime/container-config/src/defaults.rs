//! Defaults that Docker fills in when a container is created, and then shows in inspect.

use container::{MASKED_PATHS, READ_ONLY_PATHS};
use engine_json::container::{Config, HostConfig};

use crate::check::NetworkMode;
use crate::spec::LOG_DRIVERS;
use crate::{Error, IpcMode};

/// The default size of `/dev/shm` in bytes.
const SHM_BYTES: i64 = 64 << 20;

/// Sets the default hostname, the short container ID, if the container has a UTS namespace of its own.
pub fn config(mut config: Config, host_config: &HostConfig, id: &str) -> Result<Config, Error> {
    let network = NetworkMode::effective(&config, host_config)?;
    let has_own_hostname = match network {
        NetworkMode::Bridge | NetworkMode::None | NetworkMode::Named(_) => host_config.uts_mode != "host",
        NetworkMode::Host | NetworkMode::Container(_) => false,
    };
    if config.hostname.is_empty() && has_own_hostname {
        config.hostname = format::short_id(id).to_owned();
    }
    Ok(config)
}

/// Fills in the defaults of the host configuration.
pub fn host_config(mut config: HostConfig) -> HostConfig {
    let set_default = |text: &mut String, default: &str| {
        if text.is_empty() {
            *text = default.to_owned();
        }
    };
    if matches!(config.network_mode.as_str(), "" | "default") {
        config.network_mode = "bridge".to_owned();
    }
    set_default(&mut config.log_config.kind, LOG_DRIVERS[0]);
    set_default(&mut config.restart_policy.name, "no");
    set_default(&mut config.ipc_mode, "private");
    set_default(&mut config.runtime, "runc");
    if config.shm_size == 0 && IpcMode::parse(&config.ipc_mode).is_ok_and(|mode| mode.has_own_shm()) {
        config.shm_size = SHM_BYTES;
    }
    let limits = &mut config.resources;
    if limits.memory > 0 && limits.memory_swap == 0 {
        limits.memory_swap = limits.memory.saturating_mul(2);
    }
    if limits.memory_swappiness == Some(-1) {
        limits.memory_swappiness = None;
    }
    config
}

/// Fills in the default masked and read-only paths, which privileged containers do not have.
pub fn paths(mut config: HostConfig) -> HostConfig {
    let list = |paths: &[&str]| Some(paths.iter().map(|path| (*path).to_owned()).collect());
    if !config.privileged {
        config.masked_paths = config.masked_paths.or_else(|| list(MASKED_PATHS));
        config.readonly_paths = config.readonly_paths.or_else(|| list(READ_ONLY_PATHS));
    }
    config
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_match_docker_output() {
        let mut input = HostConfig::default();
        input.resources.memory = 64 << 20;

        let result = host_config(input);

        assert_eq!((result.network_mode.as_str(), result.ipc_mode.as_str()), ("bridge", "private"));
        assert_eq!(
            (result.log_config.kind.as_str(), result.restart_policy.name.as_str()),
            ("json-file", "no")
        );
        assert_eq!((result.shm_size, result.resources.memory_swap), (SHM_BYTES, 128 << 20));
    }

    #[test]
    fn privileged_containers_have_no_masked_paths() {
        let privileged = HostConfig { privileged: true, ..HostConfig::default() };
        let unmasked = HostConfig { masked_paths: Some(Vec::new()), ..HostConfig::default() };

        assert_eq!(paths(privileged).masked_paths, None);
        assert_eq!(paths(unmasked).masked_paths, Some(Vec::new()));
        assert!(paths(HostConfig::default()).readonly_paths.is_some());
    }
}
