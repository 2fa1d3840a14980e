//! Defaults of containers: logs, limits and restrictions.

use std::collections::BTreeMap;

use anyhow::{Context, anyhow, bail, ensure};
use container::Seccomp;
use container_config::spec::{LOG_DRIVERS, LogSettings};
use container_config::{DaemonDefaults, DockerPaths, SeccompProfile};
use engine_json::container::LogConfig;
use engine_json::{Labels, Ulimit};
use serde::Deserialize;
use serde_json::Value;

use super::{ConfigFile, parse_key_value};

/// Flags for the defaults of containers.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct ContainerArgs {
    /// The default log driver: json-file, local, none, syslog, journald, fluentd or gelf [default: json-file].
    #[arg(long, value_name = "DRIVER")]
    log_driver: Option<String>,
    /// An option of the default log driver, such as max-size=10m; repeatable.
    #[arg(long = "log-opt", value_name = "KEY=VALUE")]
    log_opts: Vec<String>,
    /// A default resource limit of containers; repeatable.
    #[arg(long = "default-ulimit", value_name = "NAME=SOFT[:HARD]")]
    default_ulimits: Vec<String>,
    /// The default size of /dev/shm [default: 64m].
    #[arg(long, value_name = "SIZE")]
    default_shm_size: Option<String>,
    /// Runs an init process in containers by default.
    #[arg(long)]
    init: bool,
    /// Sets no-new-privileges for containers by default.
    #[arg(long)]
    no_new_privileges: bool,
    /// The default seccomp profile: a file, builtin or unconfined [default: builtin].
    #[arg(long, value_name = "FILE")]
    seccomp_profile: Option<String>,
    /// Whose files bind mounts of /var/lib/docker get: host or drover [default: decided at the first start].
    #[arg(long, value_name = "OWNER")]
    docker_paths: Option<String>,
}

/// An entry of `default-ulimits`. Docker accepts the names of its fields in any case.
#[derive(Deserialize)]
struct UlimitEntry {
    #[serde(alias = "Soft")]
    soft: i64,
    #[serde(alias = "Hard")]
    hard: i64,
}

pub fn read(args: ContainerArgs, file: &mut ConfigFile) -> anyhow::Result<DaemonDefaults> {
    if file.take::<bool>("live-restore")? == Some(false) {
        file.warn("live-restore", "containers always keep running while the daemon is stopped");
    }
    Ok(DaemonDefaults {
        log: log_config(args.log_driver, &args.log_opts, file)?,
        ulimits: ulimits(&args.default_ulimits, file)?,
        shm_bytes: file.parse("default-shm-size", args.default_shm_size.map(Value::String), shm_bytes)?,
        init: file.switch("init", args.init)?,
        no_new_privileges: file.switch("no-new-privileges", args.no_new_privileges)?,
        seccomp_profile: file.parse("seccomp-profile", args.seccomp_profile, seccomp_profile)?.flatten(),
        docker_paths: file.parse("docker-paths", args.docker_paths, |name: String| {
            DockerPaths::from_name(&name).context("expected host or drover")
        })?,
    })
}

fn log_config(
    driver: Option<String>,
    options: &[String],
    file: &mut ConfigFile,
) -> anyhow::Result<LogConfig> {
    let kind = file.value("log-driver", driver)?.unwrap_or_default();
    if !kind.is_empty() && !LOG_DRIVERS.contains(&kind.as_str()) {
        let drivers = LOG_DRIVERS.join(", ");
        file.warn(
            "log-driver",
            &format!("{kind} is not supported, only {drivers}; containers use json-file"),
        );
        // They are options of the other driver.
        file.take::<Value>("log-opts")?;
        return Ok(LogConfig::default());
    }
    let flags = options.iter().map(|option| parse_key_value(option).map(|(key, value)| (key, value.into())));
    let flags: BTreeMap<String, Value> = flags.collect::<anyhow::Result<_>>().context("--log-opt")?;
    let config = file.parse("log-opts", Some(flags).filter(|flags| !flags.is_empty()), |options| {
        let options: Labels = options.into_iter().map(|(key, value)| (key, text_of(value))).collect();
        LogSettings::parse(&kind, &options)?;
        Ok(options)
    })?;
    if config.is_none() {
        LogSettings::parse(&kind, &Labels::new())
            .with_context(|| format!("the log driver {kind} needs log-opts"))?;
    }
    Ok(LogConfig { kind, config: config.unwrap_or_default() })
}

/// Returns a value as text, also if its quotes were left out: `"max-file": 3`.
fn text_of(value: Value) -> String {
    match value {
        Value::String(text) => text,
        other => other.to_string(),
    }
}

fn ulimits(flags: &[String], file: &mut ConfigFile) -> anyhow::Result<Vec<Ulimit>> {
    let entry = |text: &String| {
        let Ulimit { name, soft, hard } = flags::ulimit(text).context("--default-ulimit")?;
        anyhow::Ok((name, UlimitEntry { soft, hard }))
    };
    let entries: BTreeMap<String, UlimitEntry> = flags.iter().map(entry).collect::<anyhow::Result<_>>()?;
    let ulimits =
        file.parse("default-ulimits", Some(entries).filter(|entries| !entries.is_empty()), |entries| {
            let ulimit =
                |(name, UlimitEntry { soft, hard })| Ok(flags::ulimit(&format!("{name}={soft}:{hard}"))?);
            entries.into_iter().map(ulimit).collect()
        })?;
    Ok(ulimits.unwrap_or_default())
}

fn shm_bytes(size: Value) -> anyhow::Result<i64> {
    let size = text_of(size);
    match format::size::parse(&size) {
        Ok(bytes) if bytes >= 0 => Ok(bytes),
        Ok(_) | Err(_) => bail!("{size:?} is not a size; expected one such as 64m"),
    }
}

fn seccomp_profile(name: String) -> anyhow::Result<Option<SeccompProfile>> {
    match name.as_str() {
        "" | "builtin" => Ok(None),
        "unconfined" => Ok(Some(SeccompProfile { text: name.clone(), name })),
        path => {
            let profile = text_file::read_text(path).with_context(|| format!("read {path}"))?;
            let profile: Value =
                serde_json::from_str(&profile).with_context(|| format!("{path} is not JSON"))?;
            ensure!(
                profile.get("defaultAction").is_some(),
                "{path} is not a seccomp profile: it has no defaultAction"
            );
            let text = profile.to_string();
            Seccomp::Profile(text.clone()).validate().map_err(|reason| anyhow!("{path}: {reason}"))?;
            Ok(Some(SeccompProfile { name, text }))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn defaults(json: &str) -> Result<(DaemonDefaults, Vec<String>), String> {
        let mut file = ConfigFile::from_json(json);
        let defaults = read(ContainerArgs::default(), &mut file).map_err(|error| format!("{error:#}"))?;
        Ok((defaults, file.finish().unwrap()))
    }

    #[test]
    fn keys_are_read_as_people_write_them() {
        let (defaults, warnings) = defaults(
            r#"{"log-driver": "local", "log-opts": {"max-size": "10m", "max-file": 3}, "default-shm-size": "1G",
                "default-ulimits": {"nofile": {"Name": "nofile", "Hard": 64000, "Soft": 1000},
                                    "memlock": {"name": "memlock", "soft": -1, "hard": -1}},
                "no-new-privileges": true, "live-restore": true}"#,
        )
        .unwrap();

        assert_eq!((defaults.log.kind.as_str(), defaults.log.config["max-file"].as_str()), ("local", "3"));
        assert_eq!(defaults.ulimits[0], Ulimit { name: "memlock".into(), soft: -1, hard: -1 });
        assert_eq!(defaults.ulimits[1], Ulimit { name: "nofile".into(), soft: 1000, hard: 64000 });
        assert_eq!((defaults.shm_bytes, defaults.no_new_privileges), (Some(1 << 30), true));
        assert!(warnings.is_empty(), "{warnings:?}");
    }

    #[test]
    fn unsupported_log_driver_is_replaced_with_a_warning() {
        let (defaults, warnings) =
            defaults(r#"{"log-driver": "awslogs", "log-opts": {"awslogs-group": "a"}}"#).unwrap();

        assert_eq!(defaults.log, LogConfig::default());
        assert!(matches!(&warnings[..], [one] if one.contains("awslogs is not supported")), "{warnings:?}");
    }

    #[test]
    fn log_drivers_with_a_collector_are_validated() {
        let (accepted, warnings) =
            defaults(r#"{"log-driver": "syslog", "log-opts": {"tag": "{{.Name}}"}}"#).unwrap();

        assert_eq!((accepted.log_driver(), warnings.len()), ("syslog", 0));
        assert!(
            defaults(r#"{"log-driver": "gelf"}"#)
                .unwrap_err()
                .contains("gelf-address is a required parameter")
        );
    }

    #[test]
    fn seccomp_profile_is_compiled_at_the_start() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let with_action = |action: &str| {
            let rule = serde_json::json!({"names": ["mount"], "action": action, "includes": {"caps": ["CAP_SYS_ADMIN"]}});
            std::fs::write(&file, format!(r#"{{"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [{rule}]}}"#))
                .unwrap();
            defaults(&format!(r#"{{"seccomp-profile": {:?}}}"#, file.path()))
        };

        let (accepted, _) = with_action("SCMP_ACT_ERRNO").unwrap();

        let shown = daemon::security_options(&container::RuntimeOptions::default(), &accepted);
        assert_eq!(shown[0], format!("name=seccomp,profile={}", file.path().display()));
        assert!(with_action("SCMP_ACT_NONSENSE").unwrap_err().contains("SCMP_ACT_NONSENSE"));
    }

    #[test]
    fn invalid_values_are_refused_with_their_key() {
        for (key, value, reason) in [
            ("log-opts", r#"{"max-size": "lots"}"#, "invalid value for 'max-size': lots"),
            ("default-ulimits", r#"{"files": {"Soft": 1, "Hard": 1}}"#, "invalid ulimit type: files"),
            ("default-ulimits", r#"{"nofile": {"Soft": 2, "Hard": 1}}"#, "less than or equal"),
            ("default-ulimits", r#"{"nofile": {"Soft": 2}}"#, "missing field `hard`"),
            ("docker-paths", r#""both""#, "host or drover"),
            ("default-shm-size", r#""big""#, "such as 64m"),
            ("seccomp-profile", r#""/absent.json""#, "read /absent.json"),
        ] {
            let error = defaults(&format!(r#"{{"{key}": {value}}}"#)).unwrap_err();

            assert!(error.starts_with(&format!("daemon.json: {key:?}")) && error.contains(reason), "{error}");
        }
    }
}
