//! Validation of container configurations before anything is created. Where clients match on error messages, they are
//! Docker's.

mod ignored;
mod mode;
mod resources;

use container::Signal;
use engine_json::container::{Config, HostConfig, NetworkingConfig};

use crate::restart::Policy;
use crate::{Error, health, mounts, ports};

pub use ignored::in_cgroup_v2 as ignored_in_cgroup_v2;
pub use mode::{NetworkMode, check_can_connect, check_endpoint as on_network, peer_container};
pub use resources::check as limits;

/// The request to create a container, and the number of CPUs to validate it against.
pub struct CreateInput<'a> {
    pub config: &'a Config,
    pub host_config: &'a HostConfig,
    pub networking: &'a NetworkingConfig,
    /// The number of CPUs of the host.
    pub processors: usize,
}

/// Validates a request, as far as possible without accessing the host.
pub fn create_request(input: &CreateInput<'_>) -> Result<(), Error> {
    let CreateInput { config, host_config, networking, processors } = input;
    validate_config(config)?;
    mode::check(config, host_config, networking)?;
    limits(&host_config.resources, *processors)?;
    validate_host_config(host_config)?;
    validate_restart_policy(host_config)?;
    ports::requested_ports(config, host_config)?;
    for entry in &host_config.volumes_from {
        mounts::parse_volumes_from(entry)?;
    }
    Ok(())
}

/// Validates the adjustment of the kernel's OOM score.
pub fn oom_score_adj(value: i64) -> Result<i32, Error> {
    let score = i32::try_from(value).ok().filter(|value| (-1000..=1000).contains(value));
    let message = || format!("Invalid value {value}, range for oom score adj is [-1000, 1000]");
    score.ok_or_else(|| Error::invalid(message()))
}

/// Returns Docker's warnings about options that are accepted but have no effect.
pub fn warnings(host_config: &HostConfig) -> Vec<String> {
    let is_on_host = host_config.network_mode == "host";
    let discarded = is_on_host && !host_config.port_bindings.is_empty();
    let text = "Published ports are discarded when using host network mode";
    discarded.then(|| text.to_owned()).into_iter().chain(ignored::labels(host_config)).collect()
}

/// Validates the portable configuration of a container.
pub fn validate_config(config: &Config) -> Result<(), Error> {
    if !config.working_dir.is_empty() && !config.working_dir.starts_with('/') {
        return Err(Error::invalid(format!(
            "the working directory '{}' is invalid, it needs to be an absolute path",
            config.working_dir
        )));
    }
    if let Some(entry) = config.env.iter().find(|entry| entry.is_empty() || entry.starts_with('=')) {
        return Err(Error::invalid(format!("invalid environment variable: {entry}")));
    }
    if !config.stop_signal.is_empty() {
        let signal = config.stop_signal.parse::<Signal>();
        signal.map_err(|error| Error::invalid(error.to_string()))?;
    }
    if let Some(check) = &config.healthcheck {
        health::validate(check)?;
    }
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '.' | '_');
    if config.hostname.len() > 64 || !config.hostname.chars().all(is_plain) {
        return Err(Error::invalid(format!("invalid hostname: {}", config.hostname)));
    }
    Ok(())
}

fn validate_host_config(config: &HostConfig) -> Result<(), Error> {
    oom_score_adj(config.oom_score_adj)?;
    if config.shm_size < 0 {
        return Err(Error::invalid("SHM size can not be less than 0"));
    }
    if !matches!(config.runtime.as_str(), "" | "runc" | "io.containerd.runc.v2" | "drover") {
        return Err(Error::invalid(format!("unknown or invalid runtime name: {}", config.runtime)));
    }
    if !matches!(config.isolation.as_str(), "" | "default") {
        return Err(Error::invalid(format!("invalid isolation: {}: use default", config.isolation)));
    }
    if !matches!(config.userns_mode.as_str(), "" | "host") {
        return Err(Error::invalid(format!("invalid user namespace mode: {}", config.userns_mode)));
    }
    if !matches!(config.uts_mode.as_str(), "" | "host") {
        return Err(Error::invalid(format!("invalid UTS mode: {}", config.uts_mode)));
    }
    if !matches!(config.cgroupns_mode.as_str(), "" | "host" | "private") {
        return Err(Error::invalid(format!("invalid cgroup namespace mode: {}", config.cgroupns_mode)));
    }
    for (is_set, option) in [
        (
            !config.storage_opt.is_empty(),
            "--storage-opt: the root file system of a container has no size limit",
        ),
        (!config.cgroup.is_empty(), "a cgroup shared with another container"),
    ] {
        if is_set {
            return Err(Error::invalid(format!("not supported: {option}")));
        }
    }
    Ok(())
}

fn validate_restart_policy(config: &HostConfig) -> Result<(), Error> {
    let requested = &config.restart_policy;
    let policy = Policy::parse(&requested.name, requested.maximum_retry_count);
    let policy = policy.map_err(|error| Error::invalid(error.to_string()))?;
    if config.auto_remove && policy != Policy::No {
        return Err(Error::invalid("can't create 'AutoRemove' container with restart policy"));
    }
    Ok(())
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Validates a request in JSON and returns the error message.
    pub(crate) fn error_text(json: &str) -> Option<String> {
        let body: engine_json::container::CreateBody = engine_json::decode(json.as_bytes()).unwrap();
        let input = CreateInput {
            config: &body.config,
            host_config: &body.host_config,
            networking: &body.networking_config,
            processors: 2,
        };
        create_request(&input).err().map(|error| error.message().to_owned())
    }

    #[test]
    fn invalid_configurations_are_refused() {
        for (json, expected) in [
            (
                r#"{"WorkingDir": "srv"}"#,
                "the working directory 'srv' is invalid, it needs to be an absolute path",
            ),
            (r#"{"Env": ["=x"]}"#, "invalid environment variable: =x"),
            (r#"{"StopSignal": "SIGFOO"}"#, "invalid signal: SIGFOO"),
            (r#"{"Hostname": "a b"}"#, "invalid hostname: a b"),
            (
                r#"{"HostConfig": {"OomScoreAdj": 1001}}"#,
                "Invalid value 1001, range for oom score adj is [-1000, 1000]",
            ),
            (r#"{"HostConfig": {"ShmSize": -1}}"#, "SHM size can not be less than 0"),
            (r#"{"HostConfig": {"Runtime": "gvisor"}}"#, "unknown or invalid runtime name: gvisor"),
            (
                r#"{"HostConfig": {"AutoRemove": true, "RestartPolicy": {"Name": "always"}}}"#,
                "can't create 'AutoRemove' container with restart policy",
            ),
            (
                r#"{"HostConfig": {"RestartPolicy": {"Name": "no", "MaximumRetryCount": 2}}}"#,
                "invalid restart policy: maximum retry count can only be used with 'on-failure'",
            ),
        ] {
            assert_eq!(error_text(json).as_deref(), Some(expected), "{json}");
        }
    }

    #[test]
    fn published_ports_cause_a_warning_in_host_mode() {
        let ports = r#""PortBindings": {"80/tcp": [{"HostPort": "80"}]}"#;
        for (host_config, count) in [
            (format!(r#"{{"NetworkMode": "host", {ports}}}"#), 1),
            (format!(r#"{{"NetworkMode": "bridge", {ports}}}"#), 0),
            (r#"{"NetworkMode": "host"}"#.to_owned(), 0),
        ] {
            let parsed: HostConfig = engine_json::decode(host_config.as_bytes()).unwrap();
            assert_eq!(warnings(&parsed).len(), count, "{host_config}");
        }
    }

    #[test]
    fn request_of_docker_run_is_valid() {
        let json = r#"{"Hostname":"","Domainname":"","User":"","AttachStdin":false,"Env":["A=1","B"],"Cmd":["true"],
            "Image":"busybox","Volumes":{},"WorkingDir":"","Entrypoint":null,"OnBuild":null,"Labels":{},
            "HostConfig":{"Binds":null,"NetworkMode":"bridge","PortBindings":{"80/tcp":[{"HostIp":"","HostPort":"80"}]},
            "RestartPolicy":{"Name":"on-failure","MaximumRetryCount":3},"ConsoleSize":[24,80],"OomKillDisable":false,
            "MemorySwappiness":-1,"PidsLimit":0,"MaskedPaths":null},
            "NetworkingConfig":{"EndpointsConfig":{"bridge":{"IPAMConfig":null,"Links":null,"Aliases":null}}}}"#;

        assert_eq!(error_text(json), None);
    }
}
