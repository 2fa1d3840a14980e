//! The program of the embedded image: an HTTP server that reports which task responds, and a small client for it.
//!
//! A request for `/?wait=MILLISECONDS` is answered after that delay. Flags make the server behave like an application
//! that starts slowly, has a limited capacity, or fails.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;
use tokio::time::Instant;

/// Timeout of a request by the client.
const GET_TIMEOUT: Duration = Duration::from_secs(10);

/// The longest delay that a request can ask for.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// Runs the server, or sends one request.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The port to answer on.
    #[arg(long, default_value_t = 8080)]
    port: u16,
    /// Asks the server at this URL (http://HOST[:PORT][/PATH]) and prints its answer.
    #[arg(long, value_name = "URL", conflicts_with_all = ["start_delay", "request_time", "fail_slot"])]
    get: Option<String>,
    /// Waits this long before it listens.
    #[arg(long, value_name = "DURATION", value_parser = format::duration::parse_unsigned)]
    start_delay: Option<Duration>,
    /// Serves one request at a time, each for this long.
    #[arg(long, value_name = "DURATION", value_parser = format::duration::parse_unsigned)]
    request_time: Option<Duration>,
    /// Answers each request at once with 503 if this is the slot of its task.
    #[arg(long, value_name = "SLOT")]
    fail_slot: Option<u64>,
}

/// The treatment of requests, shared by all connections.
enum Mode {
    Concurrent,
    Serial { request_time: Duration, busy_until: Mutex<Instant> },
    Failing,
}

impl Mode {
    fn new(args: &Args, slot: Option<u64>) -> Self {
        if slot.is_some() && slot == args.fail_slot {
            return Self::Failing;
        }
        let serial = |request_time| Self::Serial { request_time, busy_until: Mutex::new(Instant::now()) };
        args.request_time.map_or(Self::Concurrent, serial)
    }

    /// Returns the status of a request that arrives at `now`, and the time of its response.
    async fn schedule(&self, now: Instant) -> (StatusCode, Instant) {
        match self {
            Self::Concurrent => (StatusCode::OK, now),
            Self::Failing => (StatusCode::SERVICE_UNAVAILABLE, now),
            // Sleeping with the lock would add the lateness of each timer, and lower the capacity.
            Self::Serial { request_time, busy_until } => {
                let mut busy_until = busy_until.lock().await;
                *busy_until = now.max(*busy_until) + *request_time;
                (StatusCode::OK, *busy_until)
            }
        }
    }
}

/// Runs the server until it is stopped, or sends one request.
pub fn run(args: Args) -> anyhow::Result<()> {
    // A single thread, since one host may run many of these.
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().context("start the runtime")?;
    runtime.block_on(async {
        match &args.get {
            Some(url) => get(url).await,
            None => serve(&args).await,
        }
    })
}

async fn serve(args: &Args) -> anyhow::Result<()> {
    let mut terminated = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate())
        .context("listen for the stop signal")?;
    if let Some(delay) = args.start_delay
        && tokio::time::timeout(delay, terminated.recv()).await.is_ok()
    {
        return Ok(());
    }
    let slot = std::env::var("DROVER_TASK_SLOT").ok().and_then(|slot| slot.parse().ok());
    let (mode, port) = (Arc::new(Mode::new(args, slot)), args.port);
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, port))
        .await
        .with_context(|| format!("listen on port {port}"))?;
    println!("whoami answers on port {port}");
    let mut connections = tokio::task::JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                if let Ok((stream, peer)) = accepted {
                    connections.spawn(connection(stream, peer, Arc::clone(&mode)));
                }
            }
            Some(_ended) = connections.join_next() => {}
            _ = terminated.recv() => return Ok(()),
        }
    }
}

async fn connection(stream: TcpStream, peer: SocketAddr, mode: Arc<Mode>) {
    let mode = &*mode;
    let local_address = stream.local_addr().ok();
    let _no_delay = stream.set_nodelay(true);
    let service = service_fn(move |request: Request<Incoming>| async move {
        let (status, due) = mode.schedule(Instant::now()).await;
        tokio::time::sleep_until(due + wanted_wait(request.uri())).await;
        let body = Full::new(Bytes::from(text(&request, local_address, peer)));
        Response::builder().status(status).header("content-type", "text/plain; charset=utf-8").body(body)
    });
    // Clients may disconnect at any time.
    let _broken =
        hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service).await;
}

/// Returns the delay that a request asks for.
fn wanted_wait(uri: &hyper::Uri) -> Duration {
    let mut fields = uri.query().unwrap_or_default().split('&');
    let wait = fields.find_map(|field| field.strip_prefix("wait=")?.parse().ok());
    Duration::from_millis(wait.unwrap_or_default()).min(WAIT_MAX)
}

/// Returns the identity of this task and the request, as `name: value` lines.
fn text(request: &Request<Incoming>, local_address: Option<SocketAddr>, peer: SocketAddr) -> String {
    let env = |key: &str| std::env::var(key).unwrap_or_default();
    let service = env("DROVER_SERVICE_NAME");
    let slot = env("DROVER_TASK_SLOT");
    let mut lines = vec![
        ("service".to_owned(), service),
        ("slot".to_owned(), slot),
        ("task".to_owned(), env("DROVER_TASK_ID")),
        ("node".to_owned(), env("DROVER_NODE_HOSTNAME")),
        (
            "hostname".to_owned(),
            std::fs::read_to_string("/etc/hostname").unwrap_or_default().trim().to_owned(),
        ),
        ("address".to_owned(), local_address.map(|address| address.to_string()).unwrap_or_default()),
        ("client".to_owned(), peer.to_string()),
        ("request".to_owned(), format!("{} {}", request.method(), request.uri())),
    ];
    for (name, value) in request.headers() {
        lines.push((format!("header {name}"), String::from_utf8_lossy(value.as_bytes()).into_owned()));
    }
    lines.into_iter().map(|(name, value)| format!("{name}: {value}\n")).collect()
}

async fn get(url: &str) -> anyhow::Result<()> {
    let uri: hyper::Uri = url.parse().with_context(|| format!("{url:?} is not a URL"))?;
    if uri.scheme_str() != Some("http") {
        bail!("{url:?} is not an http URL: expected http://HOST[:PORT][/PATH]");
    }
    let host = uri.host().with_context(|| format!("{url:?} names no host"))?.to_owned();
    let address = (host.trim_matches(['[', ']']).to_owned(), uri.port_u16().unwrap_or(80));
    let result = tokio::time::timeout(GET_TIMEOUT, async {
        let stream = TcpStream::connect(address).await.with_context(|| format!("connect to {host}"))?;
        let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        let path = uri.path_and_query().map_or("/", |path| path.as_str());
        let request = Request::get(path).header("host", &host).body(Full::<Bytes>::default())?;
        let response = sender.send_request(request).await?;
        let status = response.status();
        let body = response.into_body().collect().await?.to_bytes();
        anyhow::Ok((status, body))
    });
    let (status, body) = result
        .await
        .with_context(|| format!("{url} did not answer within {} s", GET_TIMEOUT.as_secs()))??;
    print!("{}", String::from_utf8_lossy(&body));
    if !status.is_success() {
        bail!("{url} answered {status}");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the status and the time of the response to each request. Times are in milliseconds.
    async fn responses(slot: Option<u64>, fail_slot: Option<u64>, arrivals: &[u64]) -> Vec<(u16, u128)> {
        let request_time = Some(Duration::from_millis(20));
        let mode = Mode::new(&Args { port: 0, get: None, start_delay: None, request_time, fail_slot }, slot);
        let (start, mut responses) = (Instant::now(), Vec::new());
        for arrival in arrivals {
            let (status, due) = mode.schedule(start + Duration::from_millis(*arrival)).await;
            responses.push((status.as_u16(), (due - start).as_millis()));
        }
        responses
    }

    #[tokio::test]
    async fn requests_are_served_one_after_the_other() {
        assert_eq!(responses(None, None, &[0, 5, 100]).await, [(200, 20), (200, 40), (200, 120)]);
    }

    #[tokio::test]
    async fn only_the_named_slot_fails() {
        assert_eq!(responses(Some(2), Some(2), &[0]).await, [(503, 0)]);
        assert_eq!(responses(Some(1), Some(2), &[0]).await, [(200, 20)]);
    }
}
