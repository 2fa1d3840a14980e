//! Defaults of containers that the configuration of the daemon sets. They are applied when a container is created, so
//! that inspect shows them, and a later change leaves existing containers as they are.

use container::Seccomp;
use engine_json::Ulimit;
use engine_json::container::{HostConfig, LogConfig};

use crate::spec::{self, HostSettings, LOG_DRIVERS, LogSettings};
use crate::{Error, IpcMode};

/// The rotation of `json-file` logs without a `max-size`. Docker has none, so that one container can fill the disk.
const JSON_FILE_ROTATION: [(&str, &str); 2] = [("max-size", "100m"), ("max-file", "3")];

/// The defaults of containers on this host.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DaemonDefaults {
    /// The log driver, and options for all containers that use this driver.
    pub log: LogConfig,
    pub ulimits: Vec<Ulimit>,
    /// The size of `/dev/shm`.
    pub shm_bytes: Option<i64>,
    pub init: bool,
    pub no_new_privileges: bool,
    /// `None` selects the built-in profile.
    pub seccomp_profile: Option<SeccompProfile>,
    /// `None` keeps the decision that the data root stores.
    pub docker_paths: Option<DockerPaths>,
}

/// What the sources of bind mounts in `/var/lib/docker` mean on a host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum DockerPaths {
    /// The paths of the host.
    Host,
    /// The logs and volumes in the data root.
    Drover,
}

impl DockerPaths {
    /// Returns the value of the setting.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Parses a value of the setting.
    pub fn from_name(name: &str) -> Option<Self> {
        [Self::Host, Self::Drover].into_iter().find(|paths| paths.name() == name)
    }
}

/// A default seccomp profile.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SeccompProfile {
    /// The path of its file, or `unconfined`.
    pub name: String,
    /// The JSON text, or `unconfined`.
    pub text: String,
}

impl DaemonDefaults {
    /// Returns the name of the default log driver.
    pub fn log_driver(&self) -> &str {
        if self.log.kind.is_empty() { LOG_DRIVERS[0] } else { &self.log.kind }
    }

    /// Fills in what a container does not set itself.
    pub fn apply(&self, mut config: HostConfig) -> HostConfig {
        config.log_config = self.log_config(config.log_config);
        for limit in &self.ulimits {
            if config.resources.ulimits.iter().all(|own| own.name != limit.name) {
                config.resources.ulimits.push(limit.clone());
            }
        }
        if config.shm_size == 0 && IpcMode::parse(&config.ipc_mode).is_ok_and(|mode| mode.has_own_shm()) {
            config.shm_size = self.shm_bytes.unwrap_or(0);
        }
        config.init = config.init.or(self.init.then_some(true));
        let lacks =
            |config: &HostConfig, key| !config.security_opt.iter().any(|option| option.starts_with(key));
        if self.no_new_privileges && lacks(&config, "no-new-privileges") {
            config.security_opt.push("no-new-privileges".to_owned());
        }
        if let Some(profile) = &self.seccomp_profile
            && !config.privileged
            && lacks(&config, "seccomp")
        {
            config.security_opt.push(format!("seccomp={}", profile.text));
        }
        config
    }

    /// Fills in the limits and security options that a task does not set itself, as [`DaemonDefaults::apply`] does.
    pub fn apply_to_task(&self, mut settings: HostSettings) -> HostSettings {
        for Ulimit { name, soft, hard } in &self.ulimits {
            if settings.ulimits.iter().all(|own| own.name != *name) {
                settings.ulimits.push(spec::ulimit(name, *soft, *hard));
            }
        }
        let shm_bytes =
            self.shm_bytes.and_then(|bytes| u64::try_from(bytes).ok()).filter(|bytes| *bytes != 0);
        settings.shm_bytes = settings.shm_bytes.or(shm_bytes);
        settings.no_new_privileges |= self.no_new_privileges;
        if let Some(profile) = &self.seccomp_profile
            && !settings.privileged
            && settings.seccomp == Seccomp::Default
        {
            settings.seccomp = spec::parse_seccomp(&profile.text);
        } else if let Seccomp::Profile(text) = &settings.seccomp {
            // Parsed only now, so that an explicit `builtin` overrides the profile of the daemon.
            settings.seccomp = spec::parse_seccomp(text);
        }
        settings
    }

    /// Returns the log driver of a task. Its options are valid only together with those of the daemon.
    pub fn log_settings(&self, driver: Option<&model::LogDriver>) -> Result<LogSettings, Error> {
        let requested =
            driver.map(|driver| LogConfig { kind: driver.name.clone(), config: driver.options.clone() });
        let LogConfig { kind, config } = self.log_config(requested.unwrap_or_default());
        LogSettings::parse(&kind, &config)
    }

    fn log_config(&self, mut log: LogConfig) -> LogConfig {
        if log.kind.is_empty() {
            log.kind = self.log_driver().to_owned();
        }
        if log.kind == self.log_driver() {
            log.config = self.log.config.clone().into_iter().chain(log.config).collect();
        }
        if log.kind == LOG_DRIVERS[0] && !log.config.contains_key("max-size") {
            let rotation = JSON_FILE_ROTATION.map(|(key, value)| (key.to_owned(), value.to_owned()));
            log.config = rotation.into_iter().chain(log.config).collect();
        }
        log
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    /// Parses `DRIVER KEY=VALUE…`; `-` stands for no driver.
    fn log(text: &str) -> LogConfig {
        let mut words = text.split(' ');
        let kind = words.next().unwrap().trim_start_matches('-').to_owned();
        let options = words.map(|word| word.split_once('=').unwrap());
        LogConfig { kind, config: options.map(|(key, value)| (key.to_owned(), value.to_owned())).collect() }
    }

    fn ulimit(name: &str, limit: i64) -> Ulimit {
        Ulimit { name: name.to_owned(), soft: limit, hard: limit }
    }

    fn strict_defaults() -> DaemonDefaults {
        DaemonDefaults {
            log: log("local max-file=2"),
            ulimits: vec![ulimit("nofile", 100), ulimit("nproc", 200)],
            shm_bytes: Some(1 << 20),
            init: true,
            docker_paths: None,
            no_new_privileges: true,
            seccomp_profile: Some(SeccompProfile { name: "/strict.json".into(), text: "{}".into() }),
        }
    }

    #[test]
    fn log_options_come_from_the_container_then_the_daemon_then_the_built_in_rotation() {
        for (daemon, container, expected) in [
            ("-", "-", "json-file max-size=100m max-file=3"),
            ("-", "json-file max-file=5", "json-file max-size=100m max-file=5"),
            ("-", "- max-size=1m", "json-file max-size=1m"),
            ("- max-size=-1", "-", "json-file max-size=-1"),
            ("- max-size=10m max-file=2", "- max-size=1m", "json-file max-size=1m max-file=2"),
            ("- max-size=10m", "local", "local"),
            ("local max-size=10m", "-", "local max-size=10m"),
            ("local max-size=10m", "json-file", "json-file max-size=100m max-file=3"),
            ("none", "-", "none"),
        ] {
            let defaults = DaemonDefaults { log: log(daemon), ..DaemonDefaults::default() };

            let config = defaults.apply(HostConfig { log_config: log(container), ..HostConfig::default() });

            assert_eq!(config.log_config, log(expected), "{daemon}, {container}");
        }
    }

    #[test]
    fn settings_of_a_container_take_precedence() {
        let security_opt = vec!["no-new-privileges=false".to_owned(), "seccomp:unconfined".to_owned()];
        let mut own = HostConfig { shm_size: 5, init: Some(false), security_opt, ..HostConfig::default() };
        own.resources.ulimits = vec![ulimit("nofile", 7)];

        let config = strict_defaults().apply(own.clone());

        assert_eq!((config.shm_size, config.init, config.security_opt), (5, Some(false), own.security_opt));
        assert_eq!(config.resources.ulimits, [ulimit("nofile", 7), ulimit("nproc", 200)]);
    }

    #[test]
    fn tasks_get_all_defaults_and_keep_their_other_settings() {
        let own = HostSettings { read_only: true, ..HostSettings::default() };

        let settings = strict_defaults().apply_to_task(own);
        let driver = strict_defaults().log_settings(None).unwrap();

        assert!(settings.read_only && settings.no_new_privileges);
        assert_eq!((settings.seccomp, settings.shm_bytes), (Seccomp::Profile("{}".into()), Some(1 << 20)));
        assert_eq!((settings.ulimits.len(), driver.options.max_files), (2, Some(2)));
        assert_eq!(*driver.config(), log("local max-file=2"));
    }
}
