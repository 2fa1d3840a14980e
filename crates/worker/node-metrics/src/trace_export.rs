//! Export of the ingress proxy's traces over OTLP, the protocol of OpenTelemetry, with JSON over HTTP.
//!
//! [`TraceExporter::run`] takes the spans from the proxy's process and sends them to a collector. The format is a plain
//! document, so that the SDK of OpenTelemetry is not needed.

mod header;
mod otlp;

use std::convert::Infallible;
use std::time::{Duration, SystemTime};

use blocking_task::spawn_blocking;
use dataplane::Dataplane;
use http_client::{Proxies, Tls};
use ingress::Span;
use reqwest::redirect::Policy;
use timing::Backoff;

pub use header::{Header, InvalidHeader};

/// The interval between exports.
const INTERVAL: Duration = Duration::from_secs(2);
const PATH: &str = "/v1/traces";
const TIMEOUT: Duration = Duration::from_secs(10);
/// The number of spans in a request.
const BATCH: usize = 512;
/// The attempts for a batch. Meanwhile, later spans wait in the proxy.
const ATTEMPTS_MAX: u32 = 6;
const BACKOFF: Backoff = Backoff { min: Duration::from_secs(1), max: Duration::from_secs(60) };

/// An error in an export.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{url:?} is not a URL: {message}")]
    Url { url: String, message: String },
    #[error("create an HTTP client: {0}")]
    Client(reqwest::Error),
    #[error("send traces to {url}: {source}")]
    Send { url: String, source: reqwest::Error },
    #[error("{url} refuses traces with {status}: {message}")]
    Refused { url: String, status: reqwest::StatusCode, message: String, retry_after: Option<Duration> },
}

impl Error {
    /// Returns the pause after a failed attempt, counted from 1; `None` if it was the last, or OTLP forbids another.
    fn retry_delay(&self, attempt: u32) -> Option<Duration> {
        let requested = match self {
            Self::Send { .. } => None,
            Self::Refused { status, retry_after, .. } if matches!(status.as_u16(), 429 | 502..=504) => {
                *retry_after
            }
            Self::Refused { .. } | Self::Url { .. } | Self::Client(_) => return None,
        };
        (attempt < ATTEMPTS_MAX).then(|| requested.unwrap_or(BACKOFF.after(attempt)).min(BACKOFF.max))
    }
}

/// A collector, and the way to it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    /// The base URL of the collector, usually with port 4318.
    pub url: String,
    pub headers: Vec<Header>,
    pub proxies: Proxies,
}

/// An exporter to one collector.
pub struct TraceExporter {
    url: String,
    hostname: String,
    client: reqwest::Client,
}

impl TraceExporter {
    pub fn new(endpoint: &Endpoint, hostname: String) -> Result<Self, Error> {
        let url = traces_url(&endpoint.url)?;
        let client = http_client::builder(&endpoint.proxies, Tls::default())
            .timeout(TIMEOUT)
            .default_headers(
                endpoint.headers.iter().cloned().map(|Header(name, value)| (name, value)).collect(),
            )
            // A redirect would take the headers to another server.
            .redirect(if endpoint.headers.is_empty() { Policy::default() } else { Policy::none() })
            .build()
            .map_err(Error::Client)?;
        Ok(Self { url, hostname, client })
    }

    /// Exports the spans of the proxy, forever. Those that the collector does not accept are lost.
    pub async fn run(&self, dataplane: Dataplane) -> Infallible {
        let mut is_failing = false;
        loop {
            tokio::time::sleep(INTERVAL).await;
            let dataplane = dataplane.clone();
            let spans = spawn_blocking(move || dataplane.take_spans()).await;
            let spans = spans.expect("reading a socket does not panic").unwrap_or_default();
            for batch in spans.chunks(BATCH) {
                let result = self.export(batch).await;
                // Logged when it begins, and not with each request.
                if let Err(error) = &result
                    && !is_failing
                {
                    tracing::warn!(%error, "traces are lost");
                }
                is_failing = result.is_err();
            }
        }
    }

    /// Sends spans to the collector, and retries after temporary failures.
    async fn export(&self, spans: &[Span]) -> Result<(), Error> {
        let mut attempt = 1;
        while let Err(error) = self.send(spans).await {
            tokio::time::sleep(error.retry_delay(attempt).ok_or(error)?).await;
            attempt += 1;
        }
        Ok(())
    }

    async fn send(&self, spans: &[Span]) -> Result<(), Error> {
        let body = otlp::request(&self.hostname, spans).to_string();
        let request = self.client.post(&self.url).header("Content-Type", "application/json").body(body);
        let error = |source| Error::Send { url: self.url.clone(), source };
        let response = request.send().await.map_err(error)?;
        let status = response.status();
        if status.is_success() {
            return Ok(());
        }
        let retry_after = http_client::retry_after(response.headers(), SystemTime::now());
        let message = response.text().await.unwrap_or_default();
        Err(Error::Refused {
            url: self.url.clone(),
            status,
            message: message.chars().take(200).collect(),
            retry_after,
        })
    }
}

/// Returns the URL for traces. The endpoint may have their path already.
fn traces_url(endpoint: &str) -> Result<String, Error> {
    let base = endpoint.trim_end_matches('/').trim_end_matches(PATH);
    let url = format!("{base}{PATH}");
    match reqwest::Url::parse(&url) {
        Ok(_url) => Ok(url),
        Err(error) => Err(Error::Url { url, message: error.to_string() }),
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn collector_is_reached_through_the_proxy_unless_it_is_on_loopback() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let proxies = Proxies { http: address.parse().ok(), ..Proxies::default() };

        // Requests to a proxy have the whole URL.
        for (host, target) in [("collector.invalid", "http://collector.invalid/v1/traces"), (&address, PATH)]
        {
            let endpoint =
                Endpoint { url: format!("http://{host}"), headers: Vec::new(), proxies: proxies.clone() };
            let exporter = TraceExporter::new(&endpoint, "m1".to_owned()).unwrap();
            let receive = async {
                let mut line = String::new();
                BufReader::new(listener.accept().await.unwrap().0).read_line(&mut line).await.unwrap();
                line
            };

            let (_unanswered, line) = tokio::join!(exporter.send(&[]), receive);

            assert_eq!(line, format!("POST {target} HTTP/1.1\r\n"));
        }
    }

    #[tokio::test]
    async fn only_temporary_failures_are_retried_up_to_the_limit() {
        for (statuses, is_exported) in [(&[503, 429, 200][..], true), (&[401], false), (&[503; 6], false)] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let url = format!("http://{}", listener.local_addr().unwrap());
            let endpoint =
                Endpoint { url, headers: vec!["api-key=k".parse().unwrap()], proxies: Proxies::default() };
            let exporter = TraceExporter::new(&endpoint, "m1".to_owned()).unwrap();
            let mut requests = 0;
            let serve = async {
                for status in statuses.iter().cycle() {
                    let mut lines = BufReader::new(listener.accept().await.unwrap().0).lines();
                    while lines.next_line().await.unwrap().unwrap() != "api-key: k" {}
                    requests += 1;
                    let response =
                        format!("HTTP/1.0 {status} X\r\nRetry-After: 0\r\nContent-Length: 0\r\n\r\n");
                    lines.get_mut().write_all(response.as_bytes()).await.unwrap();
                    while let Ok(Some(_)) = lines.next_line().await {}
                }
            };

            let result = tokio::select! {
                result = exporter.export(&[]) => result,
                () = serve => panic!("the collector has ended"),
            };

            assert_eq!((result.is_ok(), requests), (is_exported, statuses.len()));
        }
    }

    #[test]
    fn endpoints_are_accepted_with_and_without_the_path() {
        for endpoint in
            ["http://c:4318", "http://c:4318/", "http://c:4318/v1/traces", "http://c:4318/v1/traces/"]
        {
            assert_eq!(traces_url(endpoint).unwrap(), "http://c:4318/v1/traces");
        }
        assert!(traces_url("http://[::1").is_err());
    }
}
