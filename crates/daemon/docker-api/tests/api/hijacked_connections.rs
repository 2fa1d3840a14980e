//! Hijacked connections: attach and exec.

use docker_api::LocalState;
use engine::AttachOptions;
use engine_json::container::Inspect;
use engine_json::{Channel, Frame};
use http::Request;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::time::timeout;

use crate::support::{Host, TIMEOUT, container};

/// A connection after its HTTP request.
struct RawConnection {
    stream: UnixStream,
    head: String,
}

impl RawConnection {
    /// Sends a request, and reads the head of the response byte by byte.
    async fn open(host: &Host, request: &str, body: &str) -> Self {
        let mut stream = UnixStream::connect(&host.socket).await.unwrap();
        let request = request.replace('\n', "\r\n");
        let length = body.len();
        let request = format!(
            "{request}\r\nHost: docker\r\nContent-Type: application/json\r\nContent-Length: {length}\r\n\r\n{body}"
        );
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            head.push(timeout(TIMEOUT, stream.read_u8()).await.expect("a head comes").unwrap());
        }
        Self { stream, head: String::from_utf8(head).unwrap() }
    }

    async fn upgrade(host: &Host, request: &str, body: &str) -> Self {
        Self::open(host, &format!("{request}\nConnection: Upgrade\nUpgrade: tcp"), body).await
    }

    async fn exactly(&mut self, expected: &[u8]) {
        let mut bytes = vec![0; expected.len()];
        timeout(TIMEOUT, self.stream.read_exact(&mut bytes)).await.expect("something comes").unwrap();
        assert_eq!(String::from_utf8_lossy(&bytes), String::from_utf8_lossy(expected));
    }

    async fn rest(&mut self) -> Vec<u8> {
        let mut rest = Vec::new();
        timeout(TIMEOUT, self.stream.read_to_end(&mut rest)).await.expect("it ends").unwrap();
        rest
    }

    fn has(&self, line: &str) -> bool {
        self.head.split("\r\n").any(|header| header == line)
    }
}

fn stdout(text: &str) -> Vec<u8> {
    Frame { channel: Channel::Stdout, payload: text.as_bytes() }.encode()
}

fn stderr(text: &str) -> Vec<u8> {
    Frame { channel: Channel::Stderr, payload: text.as_bytes() }.encode()
}

/// Returns a host with two containers, one with framed output and one with a terminal.
fn host() -> Host {
    let host = Host::not_a_manager(LocalState::Inactive);
    host.engine.has_details(container("web"));
    let mut terminal = container("term");
    terminal.id = "bbbb".into();
    terminal.config.tty = true;
    host.engine.has_details(terminal);
    host
}

#[tokio::test]
async fn upgrade_response_matches_docker_and_supports_half_close() {
    let host = host();
    let attach = "POST /v1.54/containers/web/attach?stream=1&stdin=1&stdout=1&stderr=1 HTTP/1.1";

    let mut wire = RawConnection::upgrade(&host, attach, "").await;

    assert!(wire.head.starts_with("HTTP/1.1 101 UPGRADED\r\n"), "{}", wire.head);
    assert!(wire.has("Content-Type: application/vnd.docker.multiplexed-stream"), "{}", wire.head);
    assert!(wire.has("Connection: Upgrade") && wire.has("Upgrade: tcp"), "{}", wire.head);
    assert!(wire.has("Api-Version: 1.54"), "{}", wire.head);
    wire.exactly(&stdout("hello\n")).await;
    wire.stream.write_all(b"one ").await.unwrap();
    wire.stream.write_all(b"two").await.unwrap();
    wire.stream.shutdown().await.unwrap();
    // Output after the end of the input still arrives.
    assert_eq!(wire.rest().await, stderr("heard one two"));
}

#[tokio::test]
async fn input_sent_before_the_response_is_not_lost() {
    let host = host();
    let mut stream = UnixStream::connect(&host.socket).await.unwrap();
    let eager = "POST /containers/web/attach?stream=1&stdin=1 HTTP/1.1\r\nHost: d\r\nConnection: Upgrade\r\n\
                 Upgrade: tcp\r\nContent-Length: 0\r\n\r\nearly";

    stream.write_all(eager.as_bytes()).await.unwrap();
    let mut hello = [0; 5];
    while hello != *b"hello" {
        hello.rotate_left(1);
        hello[4] = timeout(TIMEOUT, stream.read_u8()).await.expect("a greeting comes").unwrap();
    }
    stream.shutdown().await.unwrap();
    let mut rest = String::new();
    timeout(TIMEOUT, stream.read_to_string(&mut rest)).await.expect("it ends").unwrap();

    assert!(rest.ends_with("heard early"), "{rest}");
}

#[tokio::test]
async fn docker_py_receives_the_response_head_separately() {
    let host = host();
    let mut stream = UnixStream::connect(&host.socket).await.unwrap();
    let request = "POST /containers/web/attach?stream=1&stdout=1 HTTP/1.1\r\nHost: d\r\nConnection: Upgrade\r\n\
                   Upgrade: tcp\r\nUser-Agent: docker-sdk-python/7.1.0\r\nContent-Length: 0\r\n\r\n";

    stream.write_all(request.as_bytes()).await.unwrap();
    let mut ahead = vec![0; 8192];
    let length = timeout(TIMEOUT, stream.read(&mut ahead)).await.expect("a head comes").unwrap();
    let mut rest = Vec::new();
    timeout(TIMEOUT, stream.read_to_end(&mut rest)).await.expect("it ends").unwrap();

    assert!(ahead[..length].ends_with(b"\r\n\r\n"), "{:?}", String::from_utf8_lossy(&ahead[..length]));
    assert_eq!(rest, stdout("hello\n"));
}

#[tokio::test]
async fn content_type_marks_multiplexed_streams_by_api_version() {
    let host = host();
    let attach = async |version: &str, name: &str| {
        let request = format!("POST {version}/containers/{name}/attach?stream=1&stdout=1 HTTP/1.1");
        let mut wire = RawConnection::upgrade(&host, &request, "").await;
        let raw = wire.has("Content-Type: application/vnd.docker.raw-stream");
        (raw, wire.rest().await)
    };

    assert_eq!(attach("/v1.42", "web").await, (false, stdout("hello\n")));
    assert_eq!(attach("/v1.41", "web").await, (true, stdout("hello\n")));
    assert_eq!(attach("", "term").await, (true, b"hello\n".to_vec()));
}

#[tokio::test]
async fn attach_without_upgrade_streams_output() {
    let host = host();
    let attach = "/containers/web/attach?stream=1&stdin=1&stdout=1&logs=1";

    let silent = host.send(Request::post("/containers/web/attach?stream=1&stdout=1"), "").await;
    let missing = RawConnection::upgrade(&host, "POST /containers/nope/attach HTTP/1.1", "").await;
    let mut lines = host.open(Request::post(attach), "").await.into_body();
    let first = http_body_util::BodyExt::frame(&mut lines).await.unwrap().unwrap();

    assert_eq!((silent.status, silent.body.to_vec()), (200, stdout("hello\n")));
    assert_eq!(silent.header("content-type"), "application/vnd.docker.multiplexed-stream");
    assert_eq!(first.into_data().unwrap(), stdout("hello\n"));
    assert!(missing.head.starts_with("HTTP/1.1 404 Not Found\r\n"), "{}", missing.head);
    let parameters =
        AttachOptions { stream: true, stdin: true, stdout: true, logs: true, ..AttachOptions::default() };
    assert_eq!(host.engine.calls()[1], format!("attach web {parameters:?}"));
}

#[tokio::test]
async fn execs_are_created_started_and_inspected() {
    let host = host();
    let body =
        json!({"Cmd": ["sh"], "AttachStdin": true, "AttachStdout": true, "User": "1", "Detach": false});

    let created = host.post("/containers/web/exec", &body).await;
    let mut wire = RawConnection::upgrade(
        &host,
        "POST /v1.54/exec/e0e0/start HTTP/1.1",
        r#"{"Detach":false,"ConsoleSize":[24,80]}"#,
    )
    .await;
    wire.exactly(&stdout("hello\n")).await;
    wire.stream.write_all(b"input").await.unwrap();
    wire.stream.shutdown().await.unwrap();
    let rest = wire.rest().await;
    let resized = host.post("/exec/e0e0/resize?h=24&w=80", &json!(null)).await;
    let detached = host.post("/exec/e0e0/start", &json!({"Detach": true})).await;
    let exec = host.get("/exec/e0e0/json").await.json();

    assert_eq!((created.status, created.json()), (201, json!({"Id": "e0e0"})));
    assert!(wire.head.starts_with("HTTP/1.1 101 UPGRADED\r\n"), "{}", wire.head);
    assert_eq!(rest, stderr("heard input"));
    assert_eq!((resized.status, detached.status, detached.body.len()), (200, 200, 0));
    assert_eq!((&exec["ID"], &exec["ExitCode"]), (&json!("e0e0"), &json!(3)));
    assert_eq!(
        host.engine.calls(),
        [r#"exec web ["sh"] "1""#, "start e0e0 Some([24, 80])", "resize e0e0 24x80", "start e0e0 detached"]
    );
}

#[tokio::test]
async fn invalid_execs_are_refused() {
    let host = host();
    let mut ended = container("ended");
    ended.id = "dddd".into();
    ended.state.running = false;
    host.engine.has_details(Inspect { ..ended });

    let nothing = host.post("/containers/web/exec", &json!({"Cmd": []})).await.error();
    let nobody = host.post("/containers/nope/exec", &json!({"Cmd": ["a"]})).await.error();
    let stopped = host.post("/containers/ended/exec", &json!({"Cmd": ["a"]})).await.error();
    let unknown = host.post("/exec/nope/start", &json!({})).await.error();

    assert_eq!(nothing, (400, "No exec command specified".into()));
    assert_eq!(nobody, (404, "No such container: nope".into()));
    assert_eq!(stopped, (409, "container ended is not running".into()));
    assert_eq!(unknown, (404, "No such exec instance: nope".into()));
    for query in ["", "h=1", "h=x&w=1", "h=70000&w=1"] {
        assert_eq!(host.post(&format!("/containers/web/resize?{query}"), &json!(null)).await.error().0, 400);
    }
}

#[tokio::test]
async fn websockets_carry_input_and_output_without_stream_frames() {
    let host = host();
    let open = async |path: &str| {
        let request = format!(
            "GET {path} HTTP/1.1\nConnection: Upgrade\nUpgrade: websocket\nSec-WebSocket-Version: 13\n\
             Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\nOrigin: http://localhost"
        );
        RawConnection::open(&host, &request, "").await
    };

    let mut binary = open("/containers/web/attach/ws?stream=1&stdout=1").await;
    let mut text = open("/v1.27/containers/web/attach/ws?stream=1").await;
    let missing = open("/containers/nope/attach/ws").await;

    // A frame of RFC 6455 has its type, its length and its payload. Type 8 closes the connection.
    assert_eq!(binary.rest().await, b"\x82\x06hello\n\x88\x00");
    text.exactly(b"\x81\x06hello\n").await;
    assert!(host.engine.calls()[1].contains("stdin: true, stdout: true, stderr: true"));
    assert!(missing.head.starts_with("HTTP/1.1 404"), "{}", missing.head);
    assert_eq!(host.get("/containers/web/attach/ws").await.error().0, 400);
}

#[tokio::test]
async fn websocket_message_above_1_mib_ends_the_connection() {
    let host = host();
    let request = "GET /containers/web/attach/ws?stream=1 HTTP/1.1\nConnection: Upgrade\nUpgrade: websocket\n\
                   Sec-WebSocket-Version: 13\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==";
    let mut wire = RawConnection::open(&host, request, "").await;
    wire.exactly(b"\x82\x06hello\n").await;
    let payload = vec![b'x'; (1 << 20) + 1];
    // A binary frame with a length of 64 bits, and a mask that changes nothing.
    let frame = [&b"\x82\xff"[..], &(payload.len() as u64).to_be_bytes(), &[0; 4], &payload].concat();

    timeout(TIMEOUT, wire.stream.write_all(&frame)).await.expect("it is read").unwrap();

    assert!(!wire.rest().await.contains(&b'x'), "the process repeats what it has read");
}

#[tokio::test]
async fn body_that_no_handler_needs_is_read_before_the_response() {
    let host = host();
    let mut stream = UnixStream::connect(&host.socket).await.unwrap();
    // More than the buffers of the socket and of the server hold.
    let body = vec![b' '; 4 << 20];
    let head =
        format!("POST /containers/web/start HTTP/1.1\r\nHost: d\r\nContent-Length: {}\r\n\r\n", body.len());

    stream.write_all(head.as_bytes()).await.unwrap();
    stream.write_all(&body).await.unwrap();

    RawConnection { stream, head }.exactly(b"HTTP/1.1 304").await;
}

#[tokio::test]
async fn client_that_has_closed_its_direction_gets_a_late_response() {
    let host = host();
    let mut wire = RawConnection::open(&host, "POST /containers/web/wait HTTP/1.1", "").await;

    wire.stream.shutdown().await.unwrap();
    // The server has seen the end of the input when it has answered a later request.
    host.get("/_ping").await;
    host.engine.end(7);

    assert!(String::from_utf8(wire.rest().await).unwrap().contains(r#""StatusCode":7"#));
}

#[tokio::test]
async fn silent_stream_ends_when_its_client_disconnects() {
    let host = host();
    let wire =
        RawConnection::open(&host, "GET /events?filters=%7B%22type%22:[%22volume%22]%7D HTTP/1.1", "").await;
    assert_eq!(host.engine.listeners(), 1);

    drop(wire);

    let has_ended = async {
        while host.engine.listeners() > 0 {
            // Finds the closed streams. The filter keeps the event from being written to the connection.
            host.engine.publish(engine_json::Event::default());
            tokio::time::sleep(std::time::Duration::from_millis(5)).await;
        }
    };
    timeout(TIMEOUT, has_ended).await.expect("the stream is dropped");
}

#[tokio::test]
async fn hijacked_connections_close_on_server_shutdown() {
    let host = host();
    let request = "POST /containers/web/attach?stream=1&stdin=1&stdout=1 HTTP/1.1";
    let mut wire = RawConnection::upgrade(&host, request, "").await;
    wire.exactly(&stdout("hello\n")).await;

    drop(host);

    assert_eq!(wire.rest().await, b"");
}
