//! The daemon's configuration: flags take precedence over the configuration file, and that over defaults.

mod api;
mod backups;
mod containers;
mod directories;
mod dns;
mod docker_keys;
mod dockerd;
mod file;
mod log_archive;
mod monitoring;
mod networks;
mod ports;
mod registries;
mod repeated_keys;
mod runtime;
mod volumes;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use backup_schedule::BackupConfig;
use container_config::DaemonDefaults;
use daemon::{ApiConfig, SOCKET_DEFAULT, docker_socket};
use docker_host::DockerHost;
use image::Watermark;
use model::GenericResource;
use task_runtime::log_archive::LogRetention;

use api::ApiArgs;
use backups::BackupArgs;
use containers::ContainerArgs;
pub use directories::LOCK_FILE;
use directories::{Directories, DirectoryArgs};
use dns::{DnsArgs, DnsConfig};
use file::{ConfigFile, Owner};
use log_archive::LogArchiveArgs;
use monitoring::{MonitoringArgs, MonitoringConfig};
use networks::{NetworkArgs, NetworkConfig};
use registries::{RegistryArgs, RegistryConfig};
use runtime::{RuntimeArgs, RuntimeConfig};

/// The configuration files that are read by default: the first one that exists.
const FILES_DEFAULT: [(&str, Owner); 2] =
    [("/etc/drover/daemon.json", Owner::Drover), ("/etc/docker/daemon.json", Owner::Docker)];
const REGISTRY_PORT_DEFAULT: u16 = model::DaemonPorts::REGISTRY_DEFAULT;

/// Flags of the daemon.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct Args {
    /// Reads the configuration from this file [default: /etc/drover/daemon.json, or else /etc/docker/daemon.json].
    #[arg(long, value_name = "FILE")]
    config_file: Option<PathBuf>,
    #[command(flatten)]
    directories: DirectoryArgs,
    #[command(flatten)]
    api: ApiArgs,
    /// The name of this host in the cluster [default: the hostname].
    #[arg(long)]
    hostname: Option<String>,
    /// A label of this engine, for constraints; repeatable.
    #[arg(long = "label", value_name = "KEY=VALUE")]
    labels: Vec<String>,
    /// A resource that tasks can reserve: KIND=COUNT, or KIND=NAME for each one that has a name; repeatable.
    #[arg(long = "node-generic-resource", value_name = "KIND=VALUE")]
    node_generic_resources: Vec<String>,
    /// The port of localhost at which this host serves an image registry; 0 disables it [default: 5000].
    #[arg(long, value_name = "PORT")]
    registry_port: Option<u16>,
    /// Refuses writes at the port of the registry even for root, so that only the daemon pushes.
    #[arg(long)]
    registry_port_read_only: bool,
    /// Evicts the build cache, unused images and those of old revisions once the disk is fuller than this; 100 disables it [default: 85].
    #[arg(long, value_name = "PERCENT")]
    image_gc_high_threshold: Option<u8>,
    /// Stops evicting once the disk is no fuller than this [default: 80].
    #[arg(long, value_name = "PERCENT")]
    image_gc_low_threshold: Option<u8>,
    /// Lets `drover upgrade` replace the binary of this daemon [default: true].
    #[arg(long, value_name = "BOOL", value_parser = format::boolean::parse)]
    remote_upgrade: Option<bool>,
    #[command(flatten)]
    monitoring: MonitoringArgs,
    #[command(flatten)]
    backups: BackupArgs,
    #[command(flatten)]
    containers: ContainerArgs,
    #[command(flatten)]
    log_archive: LogArchiveArgs,
    #[command(flatten)]
    volumes: volumes::VolumeArgs,
    #[command(flatten)]
    runtime: RuntimeArgs,
    #[command(flatten)]
    networks: NetworkArgs,
    #[command(flatten)]
    dns: DnsArgs,
    #[command(flatten)]
    registries: RegistryArgs,
}

/// The daemon's settings.
#[derive(Debug, Clone, PartialEq)]
pub struct Config {
    /// The configuration file that was read.
    pub file: Option<PathBuf>,
    /// Directory of containers, images and the cluster's state.
    pub data_root: PathBuf,
    /// The directory to which the data root is to be created as a symbolic link.
    pub data_root_target: Option<PathBuf>,
    /// Directory of sockets and namespaces while the daemon runs.
    pub exec_root: PathBuf,
    pub api: ApiConfig,
    /// The name of this host in the cluster, if it is not the hostname.
    pub hostname: Option<String>,
    /// Labels of this engine, for placement constraints.
    pub labels: BTreeMap<String, String>,
    /// Resources that tasks can reserve beside CPUs and memory.
    pub generic_resources: Vec<GenericResource>,
    /// The port of localhost at which this host serves an image registry; `None` disables it.
    pub registry_port: Option<u16>,
    pub is_registry_port_read_only: bool,
    /// The disk usage at which unused images are removed, and at which that stops.
    pub watermark: Watermark,
    /// Lets clients of the Engine API replace the binary.
    pub allows_remote_upgrade: bool,
    pub monitoring: MonitoringConfig,
    /// The scheduled backups, if there are any.
    pub backups: Option<BackupConfig>,
    pub container_defaults: DaemonDefaults,
    pub log_retention: LogRetention,
    pub anonymous_volume_age_max: std::time::Duration,
    pub runtime: RuntimeConfig,
    pub networks: NetworkConfig,
    /// The subnets that are left to the bridges of dockerd.
    pub docker_subnets: Vec<network::Ipv4Net>,
    pub dns: DnsConfig,
    pub registries: RegistryConfig,
    /// What the configuration file asks for and the daemon does not do.
    pub warnings: Vec<String>,
}

impl Config {
    /// Merges flags, the configuration file and defaults, in this order of precedence.
    pub fn read(args: Args) -> anyhow::Result<Self> {
        let source = choose_file(args.config_file, |path| path.exists());
        let mut file = match &source {
            Some((path, owner)) => ConfigFile::read(path)?.with_owner(*owner),
            None => ConfigFile::default(),
        };
        let docker = DockerHost::find();
        if docker.is_some() {
            dockerd::remove_addresses(&mut file)?;
        }
        let dockerd = docker_socket::detect(Path::new(docker_socket::PATH), Path::new(SOCKET_DEFAULT));
        let Directories { data_root, data_root_target, exec_root } =
            Directories::read(args.directories, &mut file, |path| path.symlink_metadata().is_ok())?;
        let watermark = watermark(
            file.value("image-gc-high-threshold", args.image_gc_high_threshold)?,
            file.value("image-gc-low-threshold", args.image_gc_low_threshold)?,
        );
        let resources = Some(args.node_generic_resources).filter(|flags| !flags.is_empty());
        let resources = file.parse("node-generic-resources", resources, |texts| generic_resources(&texts))?;
        let labels = file.parse_list("labels", args.labels, |label| parse_key_value(&label))?;
        let registry_port = file.value("registry-port", args.registry_port)?.unwrap_or(REGISTRY_PORT_DEFAULT);
        let registries = RegistryConfig::read(args.registries, &mut file)?;
        let api = api::read(args.api, &mut file, dockerd)?;
        crate::unauthenticated_api::check(&api.unconfirmed_addresses, &data_root)?;
        let networks = NetworkConfig::read(args.networks, &mut file)?;
        Ok(Self {
            file: source.map(|(path, _)| path),
            data_root,
            data_root_target,
            exec_root,
            api,
            hostname: file.value("hostname", args.hostname)?,
            labels: labels.into_iter().collect(),
            generic_resources: resources.unwrap_or_default(),
            registry_port: Some(registry_port).filter(|port| *port != 0),
            is_registry_port_read_only: file
                .switch("registry-port-read-only", args.registry_port_read_only)?,
            watermark: watermark.with_context(|| file.locate("image-gc-high-threshold"))?,
            allows_remote_upgrade: file.value("remote-upgrade", args.remote_upgrade)?.unwrap_or(true),
            monitoring: MonitoringConfig::read(args.monitoring, &mut file, dockerd, registries.proxies())?,
            backups: backups::read(args.backups, &mut file)?,
            container_defaults: containers::read(args.containers, &mut file)?,
            anonymous_volume_age_max: volumes::read(args.volumes, &mut file)?,
            log_retention: log_archive::read(args.log_archive, &mut file)?,
            runtime: RuntimeConfig::read(args.runtime, &mut file)?,
            docker_subnets: docker
                .map(|docker| dockerd::subnets(&docker, &networks.settings))
                .unwrap_or_default(),
            networks,
            dns: DnsConfig::read(args.dns, &mut file)?,
            registries,
            warnings: file.finish()?,
        })
    }
}

fn choose_file(flag: Option<PathBuf>, exists: impl Fn(&Path) -> bool) -> Option<(PathBuf, Owner)> {
    let mut defaults = FILES_DEFAULT.into_iter().map(|(path, owner)| (PathBuf::from(path), owner));
    match flag {
        Some(path) => Some((path, Owner::Drover)),
        None => defaults.find(|(path, _)| exists(path)),
    }
}

/// Returns an address to listen on. As in Docker, one without a host, such as `:2375`, stands for all of this host.
fn with_host(address: &str) -> String {
    match address.rsplit_once(':') {
        Some(("" | "*", port)) => format!("0.0.0.0:{port}"),
        _ => address.to_owned(),
    }
}

fn watermark(high: Option<u8>, low: Option<u8>) -> anyhow::Result<Watermark> {
    let defaults = Watermark::default();
    let high_percent = high.unwrap_or(defaults.high_percent);
    // If only the high threshold is set, the distance to the low one stays as in the defaults.
    let gap = defaults.high_percent - defaults.low_percent;
    let low_percent = low.unwrap_or_else(|| defaults.low_percent.min(high_percent.saturating_sub(gap)));
    if high_percent > 100 || low_percent > high_percent {
        bail!(
            "image-gc-high-threshold {high_percent} and image-gc-low-threshold {low_percent} cannot be used: \
             both are percents, and the low one is not above the high one"
        );
    }
    Ok(Watermark { high_percent, low_percent, ..defaults })
}

fn parse_key_value(text: &str) -> anyhow::Result<(String, String)> {
    let (key, value) = text.split_once('=').with_context(|| format!("{text:?} is not KEY=VALUE"))?;
    Ok((key.to_owned(), value.to_owned()))
}

/// Parses generic resources. Those of one kind are either named, or a single count.
fn generic_resources(texts: &[String]) -> anyhow::Result<Vec<GenericResource>> {
    let mut resources: Vec<GenericResource> = Vec::new();
    for text in texts {
        let parts = text.split_once('=').filter(|(kind, value)| !kind.is_empty() && !value.is_empty());
        let (kind, value) = parts.with_context(|| format!("generic resource {text:?} is not KIND=VALUE"))?;
        let is_same_kind = |existing: &&GenericResource| existing.amount().0 == kind;
        let kind = kind.to_owned();
        let resource = match value.parse::<i64>() {
            Ok(count) if count < 0 => bail!("generic resource {text:?}: the number must not be negative"),
            Ok(value) => GenericResource::Discrete { kind, value },
            Err(_) => GenericResource::Named { kind, value: value.to_owned() },
        };
        let is_named = |resource: &GenericResource| matches!(resource, GenericResource::Named { .. });
        if resources
            .iter()
            .find(is_same_kind)
            .is_some_and(|existing| !is_named(existing) || !is_named(&resource))
        {
            bail!("generic resource {text:?}: give one number of a kind, or a name for each");
        }
        resources.push(resource);
    }
    Ok(resources)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(json: &str, args: Args) -> anyhow::Result<Config> {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("daemon.json");
        std::fs::write(&path, json).unwrap();
        Config::read(Args { config_file: Some(path), ..args })
    }

    #[test]
    fn flags_override_the_file_and_the_file_overrides_defaults() {
        let args = Args { hostname: Some("flag".into()), ..Args::default() };

        let config = read(r#"{"hostname": "file", "labels": ["rack=a"]}"#, args).unwrap();

        assert_eq!(config.hostname.as_deref(), Some("flag"));
        assert_eq!(config.labels.get("rack").map(String::as_str), Some("a"));
        assert_eq!(config.data_root, PathBuf::from("/var/lib/drover"));
    }

    #[test]
    fn file_for_docker_works() {
        let config = |json: &str| read(json, Args::default());

        let moved = config(r#"{"storage-driver": "zfs", "iptables": true, "labels": ["a=b"]}"#).unwrap();

        assert_eq!((moved.warnings.len(), moved.labels.len()), (1, 1));
        assert!(moved.warnings[0].contains("storage-driver"), "{:?}", moved.warnings);
    }

    #[test]
    fn registry_has_a_port_unless_it_is_disabled() {
        let port = |json: &str, flag| {
            read(json, Args { registry_port: flag, ..Args::default() }).unwrap().registry_port
        };

        assert_eq!(port("{}", None), Some(5000));
        assert_eq!(port(r#"{"registry-port": 5001}"#, None), Some(5001));
        assert_eq!(port(r#"{"registry-port": 0}"#, None), None);
        assert_eq!(port(r#"{"registry-port": 5001}"#, Some(0)), None);
    }

    #[test]
    fn file_of_docker_is_read_if_there_is_no_other() {
        let owner = |flag: Option<&str>, existing: &str| {
            choose_file(flag.map(PathBuf::from), |path| path.starts_with(existing)).map(|(_, owner)| owner)
        };

        assert_eq!(owner(None, "/etc/docker"), Some(Owner::Docker));
        assert_eq!(owner(None, "/etc"), Some(Owner::Drover));
        assert_eq!(owner(Some("/a.json"), "/etc/docker"), Some(Owner::Drover));
        assert_eq!(owner(None, "/none"), None);
    }

    #[test]
    fn unknown_key_is_named_in_the_error() {
        let error = read(r#"{"data-rot": "/x"}"#, Args::default()).unwrap_err();

        assert!(format!("{error:#}").contains("data-rot"), "{error:#}");
    }

    #[test]
    fn image_gc_thresholds_are_validated() {
        let thresholds = |json: &str, args: Args| {
            let config = read(json, args).map_err(|error| format!("{error:#}"));
            config.map(|config| (config.watermark.high_percent, config.watermark.low_percent))
        };
        let high = |percent| Args { image_gc_high_threshold: Some(percent), ..Args::default() };

        assert_eq!(thresholds("{}", Args::default()), Ok((85, 80)));
        assert_eq!(thresholds(r#"{"image-gc-high-threshold": 90}"#, Args::default()), Ok((90, 80)));
        assert_eq!(thresholds(r#"{"image-gc-low-threshold": 30}"#, high(40)), Ok((40, 30)));
        assert_eq!(thresholds("{}", high(50)), Ok((50, 45)));
        assert_eq!(thresholds("{}", high(100)), Ok((100, 80)));
        assert!(thresholds(r#"{"image-gc-low-threshold": 90}"#, high(85)).is_err());
        assert!(thresholds("{}", high(101)).is_err());
    }

    #[test]
    fn generic_resources_are_discrete_or_named() {
        let resources = |texts: &[&str]| {
            let args = texts.iter().map(|text| (*text).to_owned()).collect();
            let config = read("{}", Args { node_generic_resources: args, ..Args::default() });
            config.map(|config| config.generic_resources.iter().map(|one| one.amount().1).sum::<i64>())
        };

        assert_eq!(resources(&["ssd=3", "gpu=UUID1", "gpu=UUID2"]).unwrap(), 5);
        for invalid in
            [["gpu", "a=1"], ["gpu=", "a=1"], ["gpu=-1", "a=1"], ["gpu=1", "gpu=2"], ["gpu=x", "gpu=2"]]
        {
            assert!(resources(&invalid).is_err(), "{invalid:?}");
        }
    }
}
