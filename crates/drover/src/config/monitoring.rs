//! Settings for the log of the daemon, metrics and traces.

use anyhow::{Context, bail, ensure};
use daemon::docker_socket::Dockerd;
use http_client::Proxies;
use node_metrics::trace_export::{Endpoint, Header};
use tracing_subscriber::EnvFilter;

use super::file::Owner;
use super::{ConfigFile, with_host};

/// The usual variables of programs that send traces.
const OTLP_ENDPOINT_VARIABLE: &str = "OTEL_EXPORTER_OTLP_ENDPOINT";
const OTLP_HEADERS_VARIABLE: &str = "OTEL_EXPORTER_OTLP_HEADERS";

/// Flags for the log, metrics and traces.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct MonitoringArgs {
    /// Serves the metrics for Prometheus at HOST:PORT, without authentication.
    #[arg(long, value_name = "ADDRESS")]
    metrics_addr: Option<String>,
    /// Sends traces of HTTP requests at published ports to this OpenTelemetry collector, such as http://HOST:4318 [env: OTEL_EXPORTER_OTLP_ENDPOINT].
    #[arg(long, value_name = "URL")]
    otlp_endpoint: Option<String>,
    /// Sends this header to the collector; repeatable [env: OTEL_EXPORTER_OTLP_HEADERS].
    #[arg(long, value_name = "NAME=VALUE")]
    otlp_header: Vec<String>,
    /// The share of requests that begin a trace, from 0 to 1 [default: 1].
    #[arg(long, value_name = "SHARE")]
    trace_sample_ratio: Option<f64>,
    /// The log level, such as info, debug or consensus=debug.
    #[arg(long, value_name = "LEVEL")]
    log_level: Option<String>,
}

/// Settings for the log, metrics and traces.
#[derive(Debug, Clone, PartialEq)]
pub struct MonitoringConfig {
    /// The address at which the metrics are served without authentication, `HOST:PORT`.
    pub metrics_addr: Option<String>,
    /// Where traces are sent.
    pub traces: Option<TraceConfig>,
    /// Filter of log messages, such as `info` or `consensus=debug`.
    pub log_level: String,
}

/// The export of traces.
#[derive(Debug, Clone, PartialEq)]
pub struct TraceConfig {
    /// An OpenTelemetry collector.
    pub endpoint: Endpoint,
    /// The share of requests that begin a trace.
    pub sample_ratio: f64,
}

impl MonitoringConfig {
    pub fn read(
        args: MonitoringArgs,
        file: &mut ConfigFile,
        dockerd: Dockerd,
        proxies: &Proxies,
    ) -> anyhow::Result<Self> {
        if file.owner() == Owner::Docker
            && dockerd == Dockerd::Present
            && file.take::<String>("metrics-addr")?.is_some()
        {
            file.warn("metrics-addr", "not used, since dockerd serves this address");
        }
        let sample_ratio = file.parse("trace-sample-ratio", args.trace_sample_ratio, |ratio| {
            ensure!((0.0..=1.0).contains(&ratio), "{ratio} cannot be used: expected a share from 0 to 1");
            Ok(ratio)
        })?;
        let endpoint = match file.parse("otlp-endpoint", args.otlp_endpoint, otlp_endpoint)? {
            Some(endpoint) => endpoint,
            None => otlp_endpoint(std::env::var(OTLP_ENDPOINT_VARIABLE).unwrap_or_default())
                .context(OTLP_ENDPOINT_VARIABLE)?,
        };
        let mut headers = file.parse_list("otlp-headers", args.otlp_header, |text| Ok(text.parse()?))?;
        if endpoint.is_none() && !headers.is_empty() {
            file.warn("otlp-headers", "not used without \"otlp-endpoint\"");
        } else if endpoint.is_some() && headers.is_empty() {
            headers = Header::parse_list(&std::env::var(OTLP_HEADERS_VARIABLE).unwrap_or_default())
                .context(OTLP_HEADERS_VARIABLE)?;
        }
        let default_level = if file.switch("debug", false)? { "debug" } else { "info" };
        Ok(Self {
            metrics_addr: file.parse("metrics-addr", args.metrics_addr, metrics_addr)?.flatten(),
            traces: endpoint.map(|url| TraceConfig {
                endpoint: Endpoint { url, headers, proxies: proxies.clone() },
                sample_ratio: sample_ratio.unwrap_or(1.0),
            }),
            log_level: file
                .parse("log-level", args.log_level, log_level)?
                .flatten()
                .unwrap_or_else(|| default_level.into()),
        })
    }
}

fn metrics_addr(address: String) -> anyhow::Result<Option<String>> {
    if address.is_empty() {
        return Ok(None);
    }
    let has_port = address.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    if !has_port || address.contains('/') {
        bail!("{address:?} cannot be used: expected HOST:PORT, such as 127.0.0.1:9323");
    }
    Ok(Some(with_host(&address)))
}

fn otlp_endpoint(url: String) -> anyhow::Result<Option<String>> {
    if !url.is_empty() && !url.starts_with("http://") && !url.starts_with("https://") {
        bail!("{url:?} cannot be used: expected a URL such as http://collector:4318");
    }
    Ok(Some(url).filter(|url| !url.is_empty()))
}

fn log_level(level: String) -> anyhow::Result<Option<String>> {
    // A filter would take these levels of Docker for names of crates, and log nothing.
    let level = match level.as_str() {
        "" => return Ok(None),
        "fatal" | "panic" => "error".to_owned(),
        "warning" => "warn".to_owned(),
        _ => level,
    };
    EnvFilter::try_new(&level).with_context(|| {
        format!("{level:?} cannot be used: expected a level such as info or consensus=debug")
    })?;
    Ok(Some(level))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(json: &str) -> anyhow::Result<MonitoringConfig> {
        MonitoringConfig::read(
            MonitoringArgs::default(),
            &mut ConfigFile::from_json(json),
            Dockerd::Absent,
            &Proxies::default(),
        )
    }

    #[test]
    fn monitoring_is_off_by_default_and_checked() {
        let absent = read("{}").unwrap();
        let present = read(r#"{"metrics-addr": ":9323", "otlp-endpoint": "http://c:4318"}"#).unwrap();

        assert_eq!((absent.metrics_addr, absent.traces), (None, None));
        assert_eq!(present.metrics_addr.as_deref(), Some("0.0.0.0:9323"));
        assert_eq!(present.traces.unwrap().sample_ratio, 1.0);
        for invalid in [
            r#"{"metrics-addr": "9323"}"#,
            r#"{"metrics-addr": "http://a:9323"}"#,
            r#"{"otlp-endpoint": "c:4318"}"#,
            r#"{"otlp-headers": ["key"]}"#,
            r#"{"trace-sample-ratio": 2}"#,
            r#"{"log-level": "consensus=loud"}"#,
        ] {
            assert!(read(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn log_levels_of_docker_are_understood() {
        for (json, expected) in
            [("{}", "info"), (r#"{"debug": true}"#, "debug"), (r#"{"log-level": "fatal"}"#, "error")]
        {
            assert_eq!(read(json).unwrap().log_level, expected);
        }
    }

    #[test]
    fn metrics_address_of_a_running_dockerd_is_not_used() {
        let mut file = ConfigFile::from_json(r#"{"metrics-addr": ":9323"}"#).with_owner(Owner::Docker);

        let config = MonitoringConfig::read(
            MonitoringArgs::default(),
            &mut file,
            Dockerd::Present,
            &Proxies::default(),
        )
        .unwrap();

        assert_eq!((config.metrics_addr, file.finish().unwrap().len()), (None, 1));
    }
}
