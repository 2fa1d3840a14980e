//! A fake daemon with canned responses, for tests of requests and output.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixListener;
use tokio::task::JoinSet;

use crate::{CommandError, Console, Context, DaemonHost, EngineClient, finish};

/// The result of a command.
pub struct CommandOutput {
    pub out: String,
    pub err: String,
    pub code: u8,
    /// Each request as `METHOD PATH?QUERY`, with its body.
    pub requests: Vec<(String, Value)>,
}

/// Statuses and bodies of responses, by `METHOD PATH`, without version and query. `METHOD PATH #2` is the response to
/// the second such request.
pub type Responses = BTreeMap<String, (u16, Value)>;

/// The header with the metadata of a file. An object with this key is a response with this header; its `body` is the
/// body.
const PATH_STAT: &str = "X-Docker-Container-Path-Stat";
/// The time limit for streams after the command has ended.
const STREAMS_TIMEOUT: Duration = Duration::from_secs(5);

/// The responses of a fake daemon, and the requests that it received.
struct FakeDaemon {
    responses: Responses,
    requests: Mutex<Vec<(String, Value)>>,
    streams: Mutex<JoinSet<()>>,
}

#[derive(Clone, Default)]
struct Buffer(Arc<Mutex<Vec<u8>>>);

impl Write for Buffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().expect("no writer panics").extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Buffer {
    fn text(&self) -> String {
        String::from_utf8_lossy(&self.0.lock().expect("no writer panics")).into_owned()
    }
}

/// Returns responses with status 200 from pairs of `METHOD PATH` and a body.
pub fn responses<const N: usize>(pairs: [(&str, Value); N]) -> Responses {
    pairs.into_iter().map(|(route, body)| (route.to_owned(), (200, body))).collect()
}

/// Runs a command against a fake daemon with these responses, whose socket is in `dir`. `input` is the standard
/// input.
pub async fn run<E: CommandError>(
    dir: &std::path::Path,
    fake_responses: Responses,
    input: &str,
    command: impl AsyncFnOnce(&mut Context) -> Result<(), E>,
) -> CommandOutput {
    let path = dir.join("d.sock");
    let listener = UnixListener::bind(&path).expect("a test's folder takes a socket");
    let daemon = Arc::new(FakeDaemon {
        responses: fake_responses,
        requests: Mutex::default(),
        streams: Mutex::default(),
    });
    let server = tokio::spawn(serve(listener, daemon.clone()));
    let (out, err) = (Buffer::default(), Buffer::default());
    let console = Console::with_streams(Box::new(out.clone()), Box::new(err.clone()), input);
    let mut context = Context { engine: EngineClient::new(DaemonHost::Unix(path)), console };
    let result = command(&mut context).await;
    let code = finish(result, &mut context.console);
    // Streams that the command no longer reads are still to be recorded.
    let streams = std::mem::take(&mut *daemon.streams.lock().expect("no response panics"));
    let _ = tokio::time::timeout(STREAMS_TIMEOUT, streams.join_all()).await;
    server.abort();
    let requests = daemon.requests.lock().expect("no response panics").clone();
    CommandOutput { out: out.text(), err: err.text(), code, requests }
}

async fn serve(listener: UnixListener, daemon: Arc<FakeDaemon>) {
    while let Ok((stream, _)) = listener.accept().await {
        let daemon = daemon.clone();
        let service = service_fn(move |request| respond(request, daemon.clone()));
        let connection =
            hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service);
        tokio::spawn(connection.with_upgrades());
    }
}

async fn respond(
    mut request: Request<Incoming>,
    daemon: Arc<FakeDaemon>,
) -> Result<Response<Full<Bytes>>, hyper::Error> {
    let upgrade = hyper::upgrade::on(&mut request);
    let (parts, body) = request.into_parts();
    let body = body.collect().await?.to_bytes();
    let path = parts.uri.path_and_query().map(|path| path.as_str()).unwrap_or_default();
    let route = path.strip_prefix("/v1.50").expect("the client names its version").to_owned();
    let key = format!("{} {}", parts.method, route.split('?').next().unwrap_or_default());
    let request_json = serde_json::from_slice(&body).unwrap_or(Value::Null);
    daemon.record(format!("{} {route}", parts.method), request_json);
    let not_found = (404, serde_json::json!({"message": "page not found"}));
    let numbered_key = format!("{key} #{}", daemon.count(&key));
    let response = daemon.responses.get(&numbered_key).or_else(|| daemon.responses.get(&key));
    let (status, body) = response.cloned().unwrap_or(not_found);
    let mut response = Response::builder().status(status);
    if let Some(stat) = body.get(PATH_STAT).and_then(Value::as_str) {
        response = response.header(PATH_STAT, stat);
    }
    // A string is the body itself: lines of progress, output, or nothing.
    let body = match body {
        Value::String(text) => text,
        Value::Object(fields) if fields.contains_key(PATH_STAT) => {
            fields.get("body").and_then(Value::as_str).unwrap_or_default().to_owned()
        }
        other => other.to_string(),
    };
    if status == 101 {
        let stream = serve_stream(upgrade, body, key, daemon.clone());
        daemon.streams.lock().expect("no response panics").spawn(stream);
        response = response.header("connection", "Upgrade").header("upgrade", "tcp");
        let response = response.header("content-type", "application/vnd.docker.raw-stream");
        return Ok(response.body(Full::default()).expect("a status makes a response"));
    }
    let response = response.header("content-type", "application/json");
    Ok(response.body(Full::new(Bytes::from(body))).expect("a status and a body make a response"))
}

impl FakeDaemon {
    fn record(&self, request: String, body: Value) {
        self.requests.lock().expect("no response panics").push((request, body));
    }

    /// Returns the number of requests for `METHOD PATH` so far.
    fn count(&self, key: &str) -> usize {
        let requests = self.requests.lock().expect("no response panics");
        requests.iter().filter(|(request, _)| request.split('?').next() == Some(key)).count()
    }
}

/// Sends output over a hijacked connection, and records the input as `STDIN PATH`.
async fn serve_stream(
    upgrade: hyper::upgrade::OnUpgrade,
    output: String,
    key: String,
    daemon: Arc<FakeDaemon>,
) {
    let Ok(upgraded) = upgrade.await else { return };
    let mut stream = TokioIo::new(upgraded);
    let mut input = Vec::new();
    // The client may close the connection without reading the output.
    let _ = stream.write_all(output.as_bytes()).await;
    let _ = stream.shutdown().await;
    let _ = stream.read_to_end(&mut input).await;
    let path = key.split_once(' ').map_or("", |(_, path)| path);
    daemon.record(format!("STDIN {path}"), Value::from(String::from_utf8_lossy(&input).into_owned()));
}
