//! The daemon's configuration: flags take precedence over the configuration file, and that over defaults.

mod dns;
mod docker_keys;
mod file;
mod networks;
mod registries;
mod runtime;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use image::Watermark;
use model::GenericResource;

use dns::{DnsArgs, DnsConfig};
use file::ConfigFile;
use networks::{NetworkArgs, NetworkConfig};
use registries::{RegistryArgs, RegistryConfig};
use runtime::{RuntimeArgs, RuntimeConfig};

/// The configuration file that is read by default; it may be absent.
const FILE_DEFAULT: &str = "/etc/drover/daemon.json";
const SOCKET_DEFAULT: &str = "unix:///run/drover.sock";
const REGISTRY_PORT_DEFAULT: u16 = 5000;
/// The usual variable of programs that send traces.
const OTLP_ENDPOINT_VARIABLE: &str = "OTEL_EXPORTER_OTLP_ENDPOINT";

/// Runs the daemon of this host.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct Args {
    /// Reads the configuration from this file.
    #[arg(long, value_name = "FILE")]
    config_file: Option<PathBuf>,
    /// Where containers, images and the cluster's state are kept [default: /var/lib/drover].
    #[arg(long, value_name = "DIR")]
    data_root: Option<PathBuf>,
    /// Where sockets and namespaces are kept while the daemon runs [default: /run/drover].
    #[arg(long, value_name = "DIR")]
    exec_root: Option<PathBuf>,
    /// Serves the Engine API there: unix://PATH or tcp://HOST:PORT; repeatable [default: unix:///run/drover.sock].
    #[arg(long = "listen", value_name = "ADDRESS")]
    listen: Vec<String>,
    /// Serves tcp:// addresses over TLS, for users with a certificate of the cluster.
    #[arg(long)]
    tlsverify: bool,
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
    /// Serves the metrics for Prometheus at HOST:PORT, without authentication.
    #[arg(long, value_name = "ADDRESS")]
    metrics_addr: Option<String>,
    /// Sends traces of HTTP requests at published ports to this OpenTelemetry collector, such as http://HOST:4318 [env: OTEL_EXPORTER_OTLP_ENDPOINT].
    #[arg(long, value_name = "URL")]
    otlp_endpoint: Option<String>,
    /// The share of requests that begin a trace, from 0 to 1 [default: 1].
    #[arg(long, value_name = "SHARE")]
    trace_sample_ratio: Option<f64>,
    /// Removes unused images, least recently used first, once the disk is fuller than this; 100 disables it [default: 85].
    #[arg(long, value_name = "PERCENT")]
    image_gc_high_threshold: Option<u8>,
    /// Stops removing unused images once the disk is no fuller than this [default: 80].
    #[arg(long, value_name = "PERCENT")]
    image_gc_low_threshold: Option<u8>,
    /// The log level, such as info, debug or consensus=debug.
    #[arg(long, value_name = "LEVEL")]
    log_level: Option<String>,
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
    /// Directory of containers, images and the cluster's state.
    pub data_root: PathBuf,
    /// Directory of sockets and namespaces while the daemon runs.
    pub exec_root: PathBuf,
    /// Addresses at which the Engine API is served.
    pub listen: Vec<Listen>,
    /// Serves TCP addresses over TLS, for users with a certificate of the cluster.
    pub tlsverify: bool,
    /// The name of this host in the cluster, if it is not the hostname.
    pub hostname: Option<String>,
    /// Labels of this engine, for placement constraints.
    pub labels: BTreeMap<String, String>,
    /// Resources that tasks can reserve beside CPUs and memory.
    pub generic_resources: Vec<GenericResource>,
    /// The port of localhost at which this host serves an image registry; `None` disables it.
    pub registry_port: Option<u16>,
    /// The address at which the metrics are served without authentication, `HOST:PORT`.
    pub metrics_addr: Option<String>,
    /// Where traces are sent.
    pub traces: Option<TraceConfig>,
    /// The disk usage at which unused images are removed, and at which that stops.
    pub watermark: Watermark,
    /// Filter of log messages, such as `info` or `consensus=debug`.
    pub log_level: String,
    pub runtime: RuntimeConfig,
    pub networks: NetworkConfig,
    pub dns: DnsConfig,
    pub registries: RegistryConfig,
    /// What the configuration file asks for and the daemon does not do.
    pub warnings: Vec<String>,
}

/// The export of traces.
#[derive(Debug, Clone, PartialEq)]
pub struct TraceConfig {
    /// The URL of an OpenTelemetry collector.
    pub endpoint: String,
    /// The share of requests that begin a trace.
    pub sample_ratio: f64,
}

/// An address at which the Engine API is served.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Listen {
    Unix(PathBuf),
    /// A TCP address, `HOST:PORT`.
    Tcp(String),
}

impl Config {
    /// Merges flags, the configuration file and defaults, in this order of precedence.
    pub fn read(args: Args) -> anyhow::Result<Self> {
        let mut file = match &args.config_file {
            Some(path) => ConfigFile::read(path)?,
            None if Path::new(FILE_DEFAULT).exists() => ConfigFile::read(Path::new(FILE_DEFAULT))?,
            None => ConfigFile::default(),
        };
        let mut listen = file.parse_list("hosts", args.listen, |address| parse_listen(&address))?;
        if listen.is_empty() {
            listen.push(parse_listen(SOCKET_DEFAULT)?);
        }
        let watermark = watermark(
            file.value("image-gc-high-threshold", args.image_gc_high_threshold)?,
            file.value("image-gc-low-threshold", args.image_gc_low_threshold)?,
        )?;
        let resources = file.parse_list("node-generic-resources", args.node_generic_resources, Ok)?;
        let otlp_endpoint = file.value("otlp-endpoint", args.otlp_endpoint)?;
        Ok(Self {
            data_root: file.value("data-root", args.data_root)?.unwrap_or_else(|| "/var/lib/drover".into()),
            exec_root: file.value("exec-root", args.exec_root)?.unwrap_or_else(|| "/run/drover".into()),
            listen,
            tlsverify: file.value("tlsverify", args.tlsverify.then_some(true))?.unwrap_or(false),
            hostname: file.value("hostname", args.hostname)?,
            labels: file
                .parse_list("labels", args.labels, |label| parse_label(&label))?
                .into_iter()
                .collect(),
            generic_resources: generic_resources(&resources)?,
            registry_port: Some(
                file.value("registry-port", args.registry_port)?.unwrap_or(REGISTRY_PORT_DEFAULT),
            )
            .filter(|port| *port != 0),
            metrics_addr: metrics_addr(file.value("metrics-addr", args.metrics_addr)?)?,
            traces: traces(
                otlp_endpoint.or_else(|| std::env::var(OTLP_ENDPOINT_VARIABLE).ok()),
                file.value("trace-sample-ratio", args.trace_sample_ratio)?,
            )?,
            watermark,
            log_level: file.value("log-level", args.log_level)?.unwrap_or_else(|| "info".into()),
            runtime: RuntimeConfig::read(args.runtime, &mut file)?,
            networks: NetworkConfig::read(args.networks, &mut file)?,
            dns: DnsConfig::read(args.dns, &mut file)?,
            registries: RegistryConfig::read(args.registries, &mut file)?,
            warnings: file.finish()?,
        })
    }
}

fn metrics_addr(address: Option<String>) -> anyhow::Result<Option<String>> {
    let Some(address) = address.filter(|address| !address.is_empty()) else { return Ok(None) };
    let has_port = address.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    if !has_port || address.contains('/') {
        bail!("metrics-addr {address:?} cannot be used: expected HOST:PORT, such as 127.0.0.1:9323");
    }
    Ok(Some(with_host(&address)))
}

/// Returns an address to listen on. As in Docker, one without a host, such as `:2375`, stands for all of this host.
fn with_host(address: &str) -> String {
    match address.rsplit_once(':') {
        Some(("" | "*", port)) => format!("0.0.0.0:{port}"),
        _ => address.to_owned(),
    }
}

fn traces(endpoint: Option<String>, sample_ratio: Option<f64>) -> anyhow::Result<Option<TraceConfig>> {
    let sample_ratio = sample_ratio.unwrap_or(1.0);
    if !(0.0..=1.0).contains(&sample_ratio) {
        bail!("trace-sample-ratio {sample_ratio} cannot be used: it is a share from 0 to 1");
    }
    let Some(endpoint) = endpoint.filter(|endpoint| !endpoint.is_empty()) else { return Ok(None) };
    if !endpoint.starts_with("http://") && !endpoint.starts_with("https://") {
        bail!("otlp-endpoint {endpoint:?} cannot be used: expected a URL such as http://collector:4318");
    }
    Ok(Some(TraceConfig { endpoint, sample_ratio }))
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

fn parse_listen(address: &str) -> anyhow::Result<Listen> {
    if let Some(path) = address.strip_prefix("unix://").filter(|path| path.starts_with('/')) {
        return Ok(Listen::Unix(path.into()));
    }
    if let Some(address) = address.strip_prefix("tcp://").filter(|address| address.contains(':')) {
        return Ok(Listen::Tcp(with_host(address)));
    }
    bail!("cannot listen on {address:?}: expected unix:///PATH or tcp://HOST:PORT")
}

fn parse_label(label: &str) -> anyhow::Result<(String, String)> {
    let (key, value) = label.split_once('=').with_context(|| format!("label {label:?} is not KEY=VALUE"))?;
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
    fn flags_stand_over_the_file_over_defaults() {
        let args = Args { hostname: Some("flag".into()), ..Args::default() };

        let config = read(r#"{"hostname": "file", "labels": ["rack=a"]}"#, args).unwrap();

        assert_eq!(config.hostname.as_deref(), Some("flag"));
        assert_eq!(config.labels.get("rack").map(String::as_str), Some("a"));
        assert_eq!(config.data_root, PathBuf::from("/var/lib/drover"));
    }

    #[test]
    fn a_file_for_docker_works() {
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
    fn monitoring_is_off_by_default_and_checked() {
        let config = |json: &str| read(json, Args::default());

        let (absent, present) = (
            config("{}").unwrap(),
            config(r#"{"metrics-addr": "0.0.0.0:9323", "otlp-endpoint": "http://c:4318"}"#),
        );
        let present = present.unwrap();

        assert_eq!((absent.metrics_addr, absent.traces), (None, None));
        assert_eq!(present.metrics_addr.as_deref(), Some("0.0.0.0:9323"));
        assert_eq!(present.traces.unwrap().sample_ratio, 1.0);
        let everywhere = config(r#"{"metrics-addr": ":9323"}"#).unwrap();
        assert_eq!(everywhere.metrics_addr.as_deref(), Some("0.0.0.0:9323"));
        for invalid in [
            r#"{"metrics-addr": "9323"}"#,
            r#"{"metrics-addr": "http://a:9323"}"#,
            r#"{"otlp-endpoint": "c:4318"}"#,
            r#"{"trace-sample-ratio": 2}"#,
        ] {
            assert!(config(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn an_unknown_key_is_named() {
        let error = read(r#"{"data-rot": "/x"}"#, Args::default()).unwrap_err();

        assert!(format!("{error:#}").contains("data-rot"), "{error:#}");
    }

    #[test]
    fn marks_of_the_disk_are_checked() {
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
    fn resources_have_a_number_or_names() {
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

    #[test]
    fn addresses_are_checked() {
        assert_eq!(parse_listen("unix:///run/a.sock").unwrap(), Listen::Unix("/run/a.sock".into()));
        assert_eq!(parse_listen("tcp://127.0.0.1:2375").unwrap(), Listen::Tcp("127.0.0.1:2375".into()));
        assert_eq!(parse_listen("tcp://:2375").unwrap(), Listen::Tcp("0.0.0.0:2375".into()));
        assert!(parse_listen("/run/a.sock").is_err() && parse_listen("tcp://x").is_err());
    }
}
