//! Settings of the container runtime.

use std::path::PathBuf;

use anyhow::{bail, ensure};
use container::{CgroupDriver, CgroupNamespace, RuntimeOptions, is_slice};

use super::ConfigFile;

const DRIVER_OPTION: &str = "native.cgroupdriver";

/// Flags of the container runtime.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct RuntimeArgs {
    /// The parent cgroup of containers: a systemd slice or a path [default: system.slice with systemd, else drover].
    #[arg(long, value_name = "NAME")]
    cgroup_parent: Option<String>,
    /// The cgroup driver: native.cgroupdriver=systemd or =cgroupfs [default: systemd on its hosts with cgroup v2].
    #[arg(long, value_name = "OPTION")]
    exec_opt: Vec<String>,
    /// The cgroup namespace of containers, private or host [default: private with cgroup v2, else host].
    #[arg(long, value_name = "MODE")]
    default_cgroupns_mode: Option<String>,
    /// A directory of CDI specifications; repeatable [default: /etc/cdi and /var/run/cdi].
    #[arg(long = "cdi-spec-dir", value_name = "DIR")]
    cdi_spec_dirs: Vec<PathBuf>,
}

/// Settings of the container runtime.
#[derive(Debug, Clone, PartialEq)]
pub struct RuntimeConfig {
    /// The parent cgroup of containers.
    pub cgroup_parent: String,
    pub options: RuntimeOptions,
}

impl RuntimeConfig {
    pub fn read(args: RuntimeArgs, file: &mut ConfigFile) -> anyhow::Result<Self> {
        Self::for_host(args, file, CgroupDriver::detect())
    }

    fn for_host(args: RuntimeArgs, file: &mut ConfigFile, detected: CgroupDriver) -> anyhow::Result<Self> {
        let RuntimeArgs { cgroup_parent, exec_opt, default_cgroupns_mode, cdi_spec_dirs } = args;
        let requested = file.parse_list("exec-opts", exec_opt, |option| parse_driver(&option))?.pop();
        let driver = requested.unwrap_or(detected);
        // Many installation guides set this option; containers work without the driver too.
        let is_available = driver == CgroupDriver::Cgroupfs || driver == detected;
        if !is_available {
            file.warn(
                "exec-opts",
                "the systemd driver needs systemd as PID 1 and cgroup v2; cgroupfs is used",
            );
        }
        let parent = file.parse("cgroup-parent", cgroup_parent, |parent| {
            ensure!(parent.split('/').all(|name| name != ".."), "{parent:?} must not contain \"..\"");
            ensure!(
                parent.is_empty() || is_slice(&parent) || requested != Some(CgroupDriver::Systemd),
                "the systemd driver needs a slice, such as \"drover.slice\", not {parent:?}"
            );
            Ok(parent)
        })?;
        let parent = parent.filter(|parent| !parent.is_empty());
        let cgroup_driver = if is_available && parent.as_deref().is_none_or(is_slice) {
            driver
        } else {
            CgroupDriver::Cgroupfs
        };
        let namespace =
            file.parse("default-cgroupns-mode", default_cgroupns_mode, |mode| parse_namespace(&mode))?;
        let cdi_spec_dirs =
            file.value("cdi-spec-dirs", Some(cdi_spec_dirs).filter(|dirs| !dirs.is_empty()))?;
        Ok(Self {
            cgroup_parent: parent.unwrap_or_else(|| cgroup_driver.default_parent().into()),
            options: RuntimeOptions {
                cgroup_driver,
                cgroup_namespace: namespace.unwrap_or_default(),
                has_apparmor: false,
                cdi_spec_dirs: cdi_spec_dirs
                    .unwrap_or_else(|| cdi::DEFAULT_SPEC_DIRS.map(PathBuf::from).into()),
            },
        })
    }
}

fn parse_driver(option: &str) -> anyhow::Result<CgroupDriver> {
    let option = option.to_lowercase();
    match option.split_once('=').map(|(key, value)| (key.trim(), value.trim())) {
        Some((DRIVER_OPTION, "systemd")) => Ok(CgroupDriver::Systemd),
        Some((DRIVER_OPTION, "cgroupfs")) => Ok(CgroupDriver::Cgroupfs),
        _ => bail!(
            "unknown option {option:?}; use \"{DRIVER_OPTION}=systemd\" or \"{DRIVER_OPTION}=cgroupfs\""
        ),
    }
}

fn parse_namespace(mode: &str) -> anyhow::Result<CgroupNamespace> {
    match mode {
        "" => Ok(CgroupNamespace::Default),
        "private" => Ok(CgroupNamespace::Private),
        "host" => Ok(CgroupNamespace::Host),
        _ => bail!("unknown mode {mode:?}; use \"private\" or \"host\""),
    }
}

#[cfg(test)]
mod tests {
    use CgroupDriver::{Cgroupfs, Systemd};

    use super::*;

    fn read(json: &str, detected: CgroupDriver) -> anyhow::Result<(RuntimeConfig, Vec<String>)> {
        let mut file = ConfigFile::from_json(json);
        Ok((RuntimeConfig::for_host(RuntimeArgs::default(), &mut file, detected)?, file.finish()?))
    }

    #[test]
    fn driver_is_that_of_the_host_unless_the_settings_need_the_other() {
        for (json, detected, expected) in [
            ("{}", Systemd, (Systemd, "system.slice", 0)),
            ("{}", Cgroupfs, (Cgroupfs, "drover", 0)),
            (r#"{"cgroup-parent": ""}"#, Systemd, (Systemd, "system.slice", 0)),
            (r#"{"cgroup-parent": "shop.slice"}"#, Systemd, (Systemd, "shop.slice", 0)),
            (r#"{"cgroup-parent": "/shop"}"#, Systemd, (Cgroupfs, "/shop", 0)),
            (r#"{"exec-opts": ["native.cgroupdriver = cgroupfs"]}"#, Systemd, (Cgroupfs, "drover", 0)),
            (r#"{"exec-opts": ["native.cgroupdriver=systemd"]}"#, Systemd, (Systemd, "system.slice", 0)),
            (r#"{"exec-opts": ["native.cgroupdriver=systemd"]}"#, Cgroupfs, (Cgroupfs, "drover", 1)),
        ] {
            let (config, warnings) = read(json, detected).unwrap();

            assert_eq!(
                (config.options.cgroup_driver, config.cgroup_parent.as_str(), warnings.len()),
                expected,
                "{json}"
            );
        }
    }

    #[test]
    fn default_cgroup_namespace_can_be_chosen() {
        let (config, _) = read(r#"{"default-cgroupns-mode": "host"}"#, Systemd).unwrap();

        assert_eq!(config.options.cgroup_namespace, CgroupNamespace::Host);
    }

    #[test]
    fn invalid_values_are_refused_with_key_and_remedy() {
        for (json, expected) in [
            (r#"{"exec-opts": ["systemd"]}"#, r#""exec-opts": unknown option "systemd"; use "native."#),
            (r#"{"default-cgroupns-mode": "own"}"#, r#""default-cgroupns-mode": unknown mode "own"; use"#),
            (r#"{"cgroup-parent": "a/../.."}"#, r#""cgroup-parent": "a/../.." must not"#),
            (
                r#"{"cgroup-parent": "shop", "exec-opts": ["native.cgroupdriver=systemd"]}"#,
                r#""cgroup-parent": the systemd driver needs a slice"#,
            ),
        ] {
            let error = format!("{:#}", read(json, Systemd).unwrap_err());

            assert!(error.contains(expected), "{error}");
        }
    }
}
