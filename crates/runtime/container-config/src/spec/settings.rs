//! The typed settings of a container on its host.

use container::{CgroupNamespace, Device, Resources, Seccomp, TerminalSize, Ulimit, UtsNamespace};
use engine_json::Labels;
use engine_json::container::{DeviceMapping, HostConfig};
use model::Dns;

use super::files::ExtraHost;
use super::log::LogSettings;
use super::resolv_conf;
use super::{RequestedDevices, resources, security, terminal_size};
use crate::{Error, IpcMode, PidMode, check};

/// The settings of a container on its host, independent of its state.
///
/// The API's [`HostConfig`] is parsed into them, and the spec of a service is converted to them.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct HostSettings {
    /// Supplementary groups.
    pub groups: Vec<String>,
    pub read_only: bool,
    /// Additional entries of `/etc/hosts`.
    pub extra_hosts: Vec<ExtraHost>,
    /// The resolver configuration; empty lists are completed from the host's.
    pub dns: Dns,
    pub ipc: IpcMode,
    pub pid: PidMode,
    pub uts: UtsNamespace,
    pub cgroup_namespace: CgroupNamespace,
    /// The parent of the container's cgroup; empty selects the default.
    pub cgroup_parent: String,
    /// The size of `/dev/shm`; `None` selects the default.
    pub shm_bytes: Option<u64>,
    pub devices: Vec<Device>,
    pub device_requests: Vec<RequestedDevices>,
    /// Additional rules of the device cgroup, such as `c 13:* rwm`.
    pub device_rules: Vec<String>,
    pub resources: Resources,
    pub ulimits: Vec<Ulimit>,
    pub capabilities_add: Vec<String>,
    pub capabilities_drop: Vec<String>,
    pub privileged: bool,
    pub seccomp: Seccomp,
    pub no_new_privileges: bool,
    /// The AppArmor profile; `None` selects the default.
    pub apparmor: Option<String>,
    /// Hidden paths; `None` selects the default ones.
    pub masked_paths: Option<Vec<String>>,
    /// Read-only paths; `None` selects the default ones.
    pub read_only_paths: Option<Vec<String>>,
    pub sysctls: Labels,
    pub oom_score_adj: i32,
    /// The umask of the processes; `None` selects the default.
    pub umask: Option<u32>,
    /// Runs an init process that forwards signals and reaps zombies.
    pub init: bool,
    /// The initial size of the terminal.
    pub console: Option<TerminalSize>,
    pub log: LogSettings,
}

impl HostSettings {
    /// Parses the host configuration of the Engine API.
    pub fn parse(config: &HostConfig) -> Result<Self, Error> {
        let security = security::parse_options(config)?;
        Ok(Self {
            groups: config.group_add.clone(),
            read_only: config.readonly_rootfs,
            extra_hosts: config.extra_hosts.iter().map(|text| text.parse()).collect::<Result<_, _>>()?,
            dns: resolv_conf::requested(config),
            ipc: IpcMode::parse(&config.ipc_mode)?,
            pid: PidMode::parse(&config.pid_mode)?,
            uts: if config.uts_mode == "host" { UtsNamespace::Host } else { UtsNamespace::Private },
            cgroup_namespace: match config.cgroupns_mode.as_str() {
                "private" => CgroupNamespace::Private,
                "host" => CgroupNamespace::Host,
                _ => CgroupNamespace::Default,
            },
            cgroup_parent: config.resources.cgroup_parent.clone(),
            shm_bytes: u64::try_from(config.shm_size).ok().filter(|size| *size != 0),
            devices: config.resources.devices.iter().map(device).collect(),
            device_requests: config
                .resources
                .device_requests
                .iter()
                .map(RequestedDevices::parse)
                .collect::<Result<_, _>>()?,
            device_rules: config.resources.device_cgroup_rules.clone(),
            resources: resources::resources(&config.resources),
            ulimits: config
                .resources
                .ulimits
                .iter()
                .map(|limit| resources::ulimit(&limit.name, limit.soft, limit.hard))
                .collect(),
            capabilities_add: config.cap_add.clone(),
            capabilities_drop: config.cap_drop.clone(),
            privileged: config.privileged,
            seccomp: security.seccomp,
            no_new_privileges: security.no_new_privileges,
            apparmor: security.apparmor,
            masked_paths: config.masked_paths.clone(),
            read_only_paths: config.readonly_paths.clone(),
            sysctls: config.sysctls.clone(),
            oom_score_adj: check::oom_score_adj(config.oom_score_adj)?,
            umask: None,
            init: config.init.unwrap_or(false),
            console: Some(config.console_size).filter(|size| *size != [0, 0]).map(terminal_size),
            log: LogSettings::parse(&config.log_config.kind, &config.log_config.config)?,
        })
    }
}

fn device(device: &DeviceMapping) -> Device {
    let target =
        if device.path_in_container.is_empty() { &device.path_on_host } else { &device.path_in_container };
    Device {
        host: device.path_on_host.clone().into(),
        target: target.into(),
        permissions: device.cgroup_permissions.clone(),
    }
}
