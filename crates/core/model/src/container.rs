//! The container specification of a task.

use std::time::Duration;

use image_reference::Reference;

use crate::{ContainerLabels, Invalid, Labels, Mount, SecretMount, mount, secret};

/// The container specification of a task.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ContainerSpec {
    /// The image reference, as written by the user or pinned by digest.
    pub image: String,
    pub labels: ContainerLabels,
    /// Replaces the image's entrypoint.
    pub command: Vec<String>,
    /// Replaces the image's command.
    pub args: Vec<String>,
    pub hostname: String,
    /// `KEY=value` pairs.
    pub env: Vec<String>,
    pub dir: String,
    /// The user, as `name[:group]` or numbers.
    pub user: String,
    /// Supplementary groups.
    pub groups: Vec<String>,
    pub privileges: Option<Privileges>,
    /// Runs an init process that forwards signals and reaps zombies; absent means the node's default.
    pub init: Option<bool>,
    /// The signal that stops the container; empty means the image's.
    pub stop_signal: String,
    /// Allocates a pseudo-terminal.
    pub tty: bool,
    /// Keeps standard input open.
    pub open_stdin: bool,
    /// Mounts the root file system read-only.
    pub read_only: bool,
    pub mounts: Vec<Mount>,
    /// The time between the stop signal and SIGKILL; absent means 10 s.
    pub stop_grace_period: Option<Duration>,
    /// Replaces the image's health check.
    pub healthcheck: Option<Healthcheck>,
    /// Lines for `/etc/hosts`, `ADDRESS NAME [NAME..]`.
    pub hosts: Vec<String>,
    /// The resolver configuration.
    pub dns: Option<Dns>,
    /// Secrets and configs mounted as files.
    pub secrets: Vec<SecretMount>,
    /// The isolation technology; Linux has only the default.
    pub isolation: String,
    /// Sysctls of the container's namespaces.
    pub sysctls: Labels,
    /// Capabilities added to the default ones.
    pub capability_add: Vec<String>,
    /// Capabilities dropped from the default ones.
    pub capability_drop: Vec<String>,
    /// Resource limits (rlimits) of processes.
    pub ulimits: Vec<Ulimit>,
    /// The adjustment of the OOM killer's score, -1000 to 1000.
    pub oom_score_adj: i64,
}

impl ContainerSpec {
    /// The stop grace period if none is set, as in Docker.
    pub const STOP_GRACE_DEFAULT: Duration = Duration::from_secs(10);

    pub(crate) fn validate(&self) -> Result<(), Invalid> {
        if self.image.is_empty() {
            return Err(Invalid::because("ContainerSpec: image reference must be provided"));
        }
        if self.image.parse::<Reference>().is_err() {
            return Err(Invalid::because(format!(
                "ContainerSpec: {:?} is not a valid repository/tag",
                self.image
            )));
        }
        if !matches!(self.isolation.to_ascii_lowercase().as_str(), "" | "default") {
            let isolation = &self.isolation;
            return Err(Invalid::because(format!(
                "ContainerSpec: invalid isolation: {isolation}: use default"
            )));
        }
        self.labels.validate()?;
        mount::validate(&self.mounts)?;
        secret::validate(&self.secrets)?;
        if let Some(healthcheck) = &self.healthcheck {
            healthcheck.validate()?;
        }
        Ok(())
    }
}

/// Security settings of a container.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Privileges {
    /// The seccomp profile; absent means the default one.
    pub seccomp: Option<Seccomp>,
    /// The AppArmor profile; absent means the default one.
    pub app_armor: Option<AppArmor>,
    /// Sets `no_new_privs`, so that `execve` cannot gain privileges.
    pub no_new_privileges: bool,
}

/// The seccomp profile of a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Seccomp {
    /// Docker's default profile.
    Default,
    Unconfined,
    /// A profile of the user, JSON.
    Custom(Vec<u8>),
}

/// The AppArmor profile of a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AppArmor {
    Default,
    Disabled,
}

/// The health check of a container.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Healthcheck {
    /// `NONE`, `CMD` with arguments, or `CMD-SHELL` with a command line; empty means the image's.
    pub test: Vec<String>,
    /// Zero means 30 s.
    pub interval: Duration,
    /// Zero means 30 s.
    pub timeout: Duration,
    /// The time after the start during which failures do not count.
    pub start_period: Duration,
    /// The interval during the start period; zero means 5 s.
    pub start_interval: Duration,
    /// The number of consecutive failures that make the container unhealthy; 0 means 3.
    pub retries: u32,
}

impl Healthcheck {
    fn validate(&self) -> Result<(), Invalid> {
        let durations = [
            ("Interval", self.interval),
            ("Timeout", self.timeout),
            ("StartPeriod", self.start_period),
            ("StartInterval", self.start_interval),
        ];
        for (name, duration) in durations {
            if !duration.is_zero() && duration < Duration::from_millis(1) {
                return Err(Invalid::because(format!(
                    "ContainerSpec: {name} in HealthConfig cannot be less than 1ms"
                )));
            }
        }
        Ok(())
    }
}

/// The resolver configuration of a container.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Dns {
    pub nameservers: Vec<String>,
    pub search: Vec<String>,
    /// Options of `resolv.conf`.
    pub options: Vec<String>,
}

/// A resource limit (rlimit) of a container's processes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ulimit {
    /// The name, such as `nofile`.
    pub name: String,
    /// -1 means unlimited.
    pub soft: i64,
    /// -1 means unlimited.
    pub hard: i64,
}

/// The log driver of a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogDriver {
    /// The name, such as `json-file`.
    pub name: String,
    /// Options of the driver, such as `max-size`.
    pub options: Labels,
}

impl LogDriver {
    /// The names of all drivers, starting with the default one.
    pub const NAMES: &[&str] = &["json-file", "local", "none", "fluentd", "gelf", "journald", "syslog"];
}
