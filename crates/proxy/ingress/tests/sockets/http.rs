//! HTTP ports with real sockets on the loopback interface.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use crate::support::{
    self, DEADLINE, backend, connect, counters, echoes, eventually, line, refusing, start, task, wait,
    wait_until_free,
};
use ingress::{AppProtocol, Config, Ingress, Table, Transport};
use socket2::SockRef;

fn table(port: u16, backends: &[SocketAddr]) -> Table {
    support::table(port, AppProtocol::Http, backends)
}

fn publish(ingress: &Ingress, backends: &[SocketAddr]) -> u16 {
    support::publish(ingress, |port| table(port, backends))
}

/// A request or response: start line, header fields and body.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Message {
    pub first: String,
    fields: BTreeMap<String, String>,
    pub body: String,
}

impl Message {
    pub fn field(&self, name: &str) -> &str {
        self.fields.get(name).map_or("", String::as_str)
    }
}

/// Reads one message; `None` at the end of the stream. `has_body` is `false` for responses to HEAD.
fn read(reader: &mut impl BufRead, has_body: bool) -> Option<Message> {
    let mut first = String::new();
    if reader.read_line(&mut first).ok()? == 0 {
        return None;
    }
    let mut fields = BTreeMap::new();
    loop {
        let mut line = String::new();
        reader.read_line(&mut line).unwrap();
        let Some((name, value)) = line.trim_end().split_once(": ") else { break };
        let previous = fields.insert(name.to_ascii_lowercase(), value.to_owned());
        assert_eq!(previous, None, "{name} is there twice");
    }
    let mut body = Vec::new();
    if fields.get("transfer-encoding").is_some_and(|coding| coding == "chunked") {
        loop {
            let mut size = String::new();
            reader.read_line(&mut size).unwrap();
            let size = usize::from_str_radix(size.trim_end(), 16).unwrap();
            let mut chunk = vec![0; size + 2];
            reader.read_exact(&mut chunk).unwrap();
            body.extend(&chunk[..size]);
            if size == 0 {
                break;
            }
        }
    } else if has_body {
        let length = fields.get("content-length").map_or(0, |length| length.parse().unwrap());
        body.resize(length, 0);
        reader.read_exact(&mut body).unwrap();
    }
    let body = String::from_utf8(body).unwrap();
    Some(Message { first: first.trim_end().to_owned(), fields, body })
}

/// Starts a backend that answers each request with the result of `answer`, and closes the connection if that is
/// `None`.
pub fn web(answer: impl Fn(&Message) -> Option<String> + Send + Sync + 'static) -> SocketAddr {
    backend(move |mut stream| {
        let mut reader = BufReader::new(stream.try_clone().unwrap());
        while let Some(request) = read(&mut reader, true) {
            let Some(answer) = answer(&request) else { return };
            if stream.write_all(answer.as_bytes()).is_err() {
                return;
            }
        }
    })
}

pub fn ok(body: &str) -> String {
    format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len())
}

/// Starts a backend that answers with its name.
pub fn named(name: &'static str) -> SocketAddr {
    web(move |_| Some(ok(name)))
}

/// Starts a backend that answers with the request that it received.
fn echo_request() -> SocketAddr {
    web(|request| {
        let mut text = format!("{}\n", request.first);
        for (name, value) in &request.fields {
            text += &format!("{name}: {value}\n");
        }
        Some(ok(&(text + &request.body)))
    })
}

/// A client's connection.
pub struct Client {
    pub stream: TcpStream,
    reader: BufReader<TcpStream>,
}

impl Client {
    pub fn new(port: u16) -> Client {
        let stream = connect(port);
        let reader = BufReader::new(stream.try_clone().unwrap());
        Client { stream, reader }
    }

    pub fn send(&mut self, text: &str) {
        self.stream.write_all(text.as_bytes()).unwrap();
    }

    pub fn read(&mut self) -> Message {
        read(&mut self.reader, true).unwrap()
    }

    pub fn ask(&mut self, text: &str) -> Message {
        self.send(text);
        self.read()
    }

    /// Returns `true` if the proxy has closed the connection in order.
    fn is_closed(&mut self) -> bool {
        matches!(self.reader.read(&mut [0; 1]), Ok(0))
    }
}

pub const GET: &str = "GET /path?query HTTP/1.1\r\nHost: shop:80\r\n\r\n";
pub const POST: &str = "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 4\r\n\r\nbody";

#[test]
fn requests_of_one_connection_are_spread() {
    let ingress = start();
    let port = publish(&ingress, &[named("a"), named("b"), named("c")]);
    let mut client = Client::new(port);

    let mut counts = BTreeMap::new();
    for _ in 0..300 {
        *counts.entry(client.ask(GET).body).or_insert(0) += 1;
    }

    assert_eq!(counts.len(), 3, "{counts:?}");
    assert!(counts.values().all(|count| *count > 60), "{counts:?}");
    let seen = counters(&ingress, port);
    assert_eq!((seen.active, seen.total, seen.refused), (1, 1, 0));
    assert_eq!(seen.backends.iter().map(|backend| backend.total).sum::<u64>(), 300);
}

#[test]
fn backends_get_forwarded_headers_and_no_hop_by_hop_headers() {
    let ingress = start();
    let port = publish(&ingress, &[echo_request()]);
    let mut client = Client::new(port);

    let seen = client.ask(
        "GET /a HTTP/1.1\r\nHost: shop:80\r\nConnection: keep-alive, X-Hop\r\nX-Hop: 1\r\nCookie: c\r\n\
         X-Forwarded-For: 10.0.0.1\r\n\r\n",
    );

    assert_eq!(
        seen.body,
        "GET /a HTTP/1.1\ncookie: c\nforwarded: for=127.0.0.1;host=\"shop:80\";proto=http\nhost: shop:80\n\
         x-forwarded-for: 10.0.0.1, 127.0.0.1\nx-forwarded-host: shop:80\nx-forwarded-proto: http\n"
    );
    assert_eq!(seen.first, "HTTP/1.1 200 OK");
    assert_eq!(seen.fields.keys().collect::<Vec<_>>(), ["content-length"]);
}

#[test]
fn backend_connections_are_pooled() {
    let ingress = Ingress::start(Config { threads: 1, ..Config::default() }).unwrap();
    let connections = Arc::new(AtomicUsize::new(0));
    let seen = connections.clone();
    let keep_alive_backend = backend(move |mut stream| {
        seen.fetch_add(1, Ordering::Relaxed);
        let mut reader = BufReader::new(stream.try_clone().unwrap());
        while read(&mut reader, true).is_some() {
            stream.write_all(ok("x").as_bytes()).unwrap();
        }
    });
    let port = publish(&ingress, &[keep_alive_backend]);

    for _ in 0..10 {
        let mut client = Client::new(port);
        for _ in 0..10 {
            assert_eq!(client.ask(GET).body, "x");
        }
    }

    assert_eq!(connections.load(Ordering::Relaxed), 1);
}

#[test]
fn bodies_of_any_kind_and_size_pass_both_ways() {
    let ingress = start();
    // Answers chunked requests with a chunked response.
    let backend = web(|request| {
        if request.field("transfer-encoding").is_empty() {
            return Some(ok(&request.body));
        }
        let mut answer = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n".to_owned();
        for part in request.body.as_bytes().chunks(70_000) {
            answer += &format!("{:x};extension\r\n{}\r\n", part.len(), std::str::from_utf8(part).unwrap());
        }
        Some(answer + "0\r\n\r\n")
    });
    let port = publish(&ingress, &[backend]);
    let mut client = Client::new(port);

    for size in [0, 1, 1000, 16_384, 70_000, 3_000_000] {
        let body: String = (0..size).map(|index| (b'a' + (index % 23) as u8) as char).collect();
        let answer =
            client.ask(&format!("PUT / HTTP/1.1\r\nHost: h\r\nContent-Length: {size}\r\n\r\n{body}"));
        assert!(answer.body == body, "{size} bytes with a length");

        let mut request = "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n".to_owned();
        for part in body.as_bytes().chunks(9_999) {
            request += &format!("{:X}\r\n{}\r\n", part.len(), std::str::from_utf8(part).unwrap());
        }
        let answer = client.ask(&(request + "0\r\n\r\n"));
        assert!(answer.body == body, "{size} bytes in chunks");
        assert_eq!(answer.field("transfer-encoding"), "chunked");
    }
}

#[test]
fn slow_reader_applies_backpressure_to_an_upload() {
    let ingress = start();
    let (go_sender, wait_for_go) = mpsc::channel::<()>();
    let wait_for_go = std::sync::Mutex::new(wait_for_go);
    let slow = backend(move |mut stream| {
        wait_for_go.lock().unwrap().recv().unwrap();
        let mut reader = BufReader::new(stream.try_clone().unwrap());
        let request = read(&mut reader, true).unwrap();
        stream.write_all(ok(&request.body.len().to_string()).as_bytes()).unwrap();
    });
    let port = publish(&ingress, &[slow]);
    let mut client = Client::new(port);
    const BYTES: usize = 60_000_000;
    client.send(&format!("POST / HTTP/1.1\r\nHost: h\r\nContent-Length: {BYTES}\r\n\r\n"));

    // The kernel's buffers fill up, and then the proxy reads no more (backpressure).
    client.stream.set_write_timeout(Some(Duration::from_millis(300))).unwrap();
    let (mut sent, part) = (0, vec![b'x'; 100_000]);
    while let Ok(bytes) = client.stream.write(&part) {
        sent += bytes;
        assert!(sent < BYTES, "all of it was taken by somebody");
    }
    go_sender.send(()).unwrap();
    client.stream.set_write_timeout(Some(DEADLINE)).unwrap();
    while sent < BYTES {
        sent += client.stream.write(&part[..part.len().min(BYTES - sent)]).unwrap();
    }

    assert_eq!(client.read().body, BYTES.to_string());
}

#[test]
fn pipelined_requests_are_answered_in_order() {
    let ingress = start();
    let port = publish(&ingress, &[echo_request(), echo_request()]);
    let mut client = Client::new(port);
    let request = |number| format!("POST /{number} HTTP/1.1\r\nHost: h\r\nContent-Length: 2\r\n\r\nab");

    client.send(&(0..20).map(request).collect::<String>());

    for number in 0..20 {
        let answer = client.read();
        assert!(answer.body.starts_with(&format!("POST /{number} HTTP/1.1\n")), "{answer:?}");
        assert!(answer.body.ends_with("ab"));
    }
}

#[test]
fn head_and_bodiless_responses_keep_the_connection_usable() {
    let ingress = start();
    let port = publish(
        &ingress,
        &[web(|request| {
            Some(match request.first.split(' ').next().unwrap() {
                "HEAD" => "HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\n".to_owned(),
                "DELETE" => "HTTP/1.1 204 No Content\r\n\r\n".to_owned(),
                _ => "HTTP/1.1 304 Not Modified\r\nContent-Length: 100\r\n\r\n".to_owned(),
            })
        })],
    );
    let mut client = Client::new(port);

    for _ in 0..3 {
        for (method, status) in
            [("HEAD", "200 OK"), ("DELETE", "204 No Content"), ("GET", "304 Not Modified")]
        {
            client.send(&format!("{method} / HTTP/1.1\r\nHost: h\r\n\r\n"));
            assert_eq!(read(&mut client.reader, false).unwrap().first, format!("HTTP/1.1 {status}"));
        }
    }
}

#[test]
fn http_1_0_clients_are_served() {
    let ingress = start();
    let chunked = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n2\r\nde\r\n0\r\n\r\n";
    let port = publish(
        &ingress,
        &[web(|request| Some(if request.first.contains("chunks") { chunked.to_owned() } else { ok("abc") }))],
    );

    let mut client = Client::new(port);
    client.send("GET /chunks HTTP/1.0\r\nConnection: keep-alive\r\n\r\n");
    let mut all = String::new();
    client.reader.read_to_string(&mut all).unwrap();
    assert_eq!(all, "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\nabcde");

    let mut client = Client::new(port);
    for _ in 0..2 {
        let answer = client.ask("GET / HTTP/1.0\r\nConnection: keep-alive\r\n\r\n");
        assert_eq!((answer.body.as_str(), answer.field("connection")), ("abc", "keep-alive"));
    }
    assert_eq!(client.ask("GET / HTTP/1.0\r\n\r\n").field("connection"), "close");
    assert!(client.is_closed());
}

#[test]
fn close_delimited_body_is_complete_or_aborted() {
    let ingress = start();
    let port = publish(
        &ingress,
        &[backend(|mut stream| {
            let mut reader = BufReader::new(stream.try_clone().unwrap());
            let request = read(&mut reader, true).unwrap();
            stream.write_all(b"HTTP/1.0 200 OK\r\n\r\nhalf").unwrap();
            if request.first.contains("break") {
                SockRef::from(&stream).set_linger(Some(Duration::ZERO)).unwrap();
            }
        })],
    );

    let mut client = Client::new(port);
    client.send(GET);
    let mut all = String::new();
    client.reader.read_to_string(&mut all).unwrap();
    assert_eq!(all, "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\nhalf");

    let mut client = Client::new(port);
    client.send("GET /break HTTP/1.1\r\nHost: h\r\n\r\n");
    let ended = client.reader.read_to_string(&mut String::new());
    assert_eq!(ended.unwrap_err().kind(), std::io::ErrorKind::ConnectionReset);
}

#[test]
fn reset_during_an_upload_does_not_complete_a_close_delimited_body() {
    let ingress = start();
    let (accepted, connections) = mpsc::channel();
    let port = publish(&ingress, &[backend(move |stream| accepted.send(stream).unwrap())]);
    let mut client = Client::new(port);
    client.send("POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 1000000000\r\n\r\n");
    let mut server = connections.recv().unwrap();
    let mut upload = client.reader.get_ref();
    upload.set_write_timeout(Some(Duration::from_millis(200))).unwrap();
    while upload.write_all(&[b'x'; 8192]).is_ok() {}
    server.write_all(b"HTTP/1.0 200 OK\r\n\r\nhalf!").unwrap();
    client.reader.read_exact(&mut [0]).unwrap();

    // With unread data, this resets the connection.
    drop(server);

    let ended = client.reader.read_to_end(&mut Vec::new());
    assert_eq!(ended.unwrap_err().kind(), std::io::ErrorKind::ConnectionReset);
}

#[test]
fn truncated_response_does_not_appear_complete() {
    let ingress = start();
    for truncated in [
        "HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nhalf",
        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nhalf\r\n",
        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nhalf\r\nnonsense\r\n",
        &format!("HTTP/1.1 200 OK\r\nContent-Length: 5000000\r\n\r\n{}", "x".repeat(3_000_000)),
    ] {
        let truncated = truncated.to_owned();
        let port = publish(
            &ingress,
            &[backend(move |mut stream| {
                let _ = stream.read(&mut [0; 1000]);
                stream.write_all(truncated.as_bytes()).unwrap();
            })],
        );
        let mut client = Client::new(port);
        client.send(GET);
        let mut all = Vec::new();
        let ended = client.reader.read_to_end(&mut all);
        assert_eq!(ended.unwrap_err().kind(), std::io::ErrorKind::ConnectionReset, "{} bytes", all.len());
    }
}

#[test]
fn long_close_delimited_body_is_complete_or_aborted() {
    const BYTES: usize = 5_000_000;
    let ingress = start();
    let (read_all, done_receiver) = mpsc::channel();
    let done_receiver = std::sync::Mutex::new(done_receiver);
    let streaming_backend = backend(move |mut stream| {
        let request = read(&mut BufReader::new(stream.try_clone().unwrap()), true).unwrap();
        stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap();
        stream.write_all(&vec![b'x'; BYTES]).unwrap();
        if request.first.contains("break") {
            done_receiver.lock().unwrap().recv().unwrap();
            SockRef::from(&stream).set_linger(Some(Duration::ZERO)).unwrap();
        }
    });
    let port = publish(&ingress, &[streaming_backend]);
    let head = "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n";

    let mut client = Client::new(port);
    client.send(GET);
    let mut all = String::new();
    client.reader.read_to_string(&mut all).unwrap();
    assert_eq!(all.len(), head.len() + BYTES);

    let mut client = Client::new(port);
    client.send("GET /break HTTP/1.1\r\nHost: h\r\n\r\n");
    client.reader.read_exact(&mut vec![0; head.len() + BYTES]).unwrap();
    read_all.send(()).unwrap();
    let end = client.reader.read(&mut [0; 1]);
    assert_eq!(end.unwrap_err().kind(), std::io::ErrorKind::ConnectionReset);
}

#[test]
fn interim_responses_come_before_the_body_is_sent() {
    let ingress = start();
    let port = publish(
        &ingress,
        &[backend(|mut stream| {
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                let mut byte = [0];
                stream.read_exact(&mut byte).unwrap();
                head.push(byte[0]);
            }
            assert!(String::from_utf8(head).unwrap().contains("Expect: 100-continue\r\n"));
            stream
                .write_all(b"HTTP/1.1 103 Early Hints\r\nLink: a\r\n\r\nHTTP/1.1 100 Continue\r\n\r\n")
                .unwrap();
            let mut body = [0; 4];
            stream.read_exact(&mut body).unwrap();
            stream.write_all(ok(std::str::from_utf8(&body).unwrap()).as_bytes()).unwrap();
        })],
    );
    let mut client = Client::new(port);

    client.send("POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 4\r\nExpect: 100-continue\r\n\r\n");
    assert_eq!(client.read().first, "HTTP/1.1 103 Early Hints");
    assert_eq!(client.read().first, "HTTP/1.1 100 Continue");

    assert_eq!(client.ask("body").body, "body");
}

#[test]
fn response_before_the_end_of_the_request_reaches_the_client() {
    let ingress = start();
    let port = publish(
        &ingress,
        &[backend(|mut stream| {
            let _ = stream.read(&mut [0; 100]);
            let _ = stream.write_all(b"HTTP/1.1 413 Too Large\r\nContent-Length: 3\r\n\r\nbig");
        })],
    );
    let mut client = Client::new(port);
    client.send("POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 100000000\r\n\r\n");
    // As much as the buffers take.
    let part = vec![b'x'; 100_000];
    for _ in 0..20 {
        let _ = client.stream.write(&part);
    }

    let answer = client.read();

    assert_eq!((answer.first.as_str(), answer.body.as_str()), ("HTTP/1.1 413 Too Large", "big"));
    assert_eq!(answer.field("connection"), "close");
}

#[test]
fn upgraded_connection_is_a_tunnel() {
    let ingress = start();
    let early_responder = backend(|mut stream| {
        let mut reader = BufReader::new(stream.try_clone().unwrap());
        let request = read(&mut reader, true).unwrap();
        assert_eq!((request.field("upgrade"), request.field("connection")), ("websocket", "upgrade"));
        stream
            .write_all(b"HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\nhello\n")
            .unwrap();
        let _ = std::io::copy(&mut reader, &mut stream);
    });
    let port = publish(&ingress, &[early_responder]);
    let mut stream = connect(port);
    // Bytes that follow the head at once belong to the new protocol.
    let ask = b"GET /chat HTTP/1.1\r\nHost: h\r\nUpgrade: websocket\r\nConnection: keep-alive, Upgrade\r\n\r\nearly\n";
    stream.write_all(ask).unwrap();

    assert_eq!(line(&mut stream), "HTTP/1.1 101 Switching Protocols\r");
    while line(&mut stream) != "\r" {}
    assert_eq!(line(&mut stream), "hello");
    assert_eq!(line(&mut stream), "early");
    assert!(echoes(&mut stream, "GET / HTTP/1.1\r\n\r\n"));
    assert_eq!(ingress.in_flight(&task(early_responder)), 1);
    // The tunnel also survives the withdrawal of the backend.
    ingress.apply(table(port, &[named("other")]));
    assert!(echoes(&mut stream, "still there"));
    stream.shutdown(Shutdown::Write).unwrap();
    assert_eq!(stream.read(&mut [0; 1]).unwrap(), 0);
    assert_eq!(wait(ingress.drained(&task(early_responder), DEADLINE)), 0);
}

#[test]
fn body_of_an_upgrade_request_precedes_the_new_protocol() {
    let ingress = start();
    // Switches before it has the body, and then echoes everything.
    let backend = backend(|mut stream| {
        while line(&mut stream) != "\r" {}
        stream.write_all(b"HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n").unwrap();
        let _ = std::io::copy(&mut stream.try_clone().unwrap(), &mut stream);
    });
    let port = publish(&ingress, &[backend]);

    for (length, sent, forwarded) in [
        ("Content-Length: 0", "", ""),
        ("Content-Length: 2", "{}", "{}"),
        // The extension is removed only if the bytes are taken for the body.
        ("Transfer-Encoding: chunked", "2;a\r\n{}\r\n0\r\n\r\n", "2\r\n{}\r\n0\r\n\r\n"),
    ] {
        let mut stream = connect(port);
        write!(
            stream,
            "POST / HTTP/1.1\r\nHost: h\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n{length}\r\n\r\n"
        )
        .unwrap();
        assert_eq!(line(&mut stream), "HTTP/1.1 101 UPGRADED\r");
        while line(&mut stream) != "\r" {}

        stream.write_all(format!("{sent}tunnel").as_bytes()).unwrap();
        stream.shutdown(Shutdown::Write).unwrap();

        assert_eq!(std::io::read_to_string(stream).unwrap(), format!("{forwarded}tunnel"));
    }
}

#[test]
fn client_that_closes_its_sending_side_gets_its_responses() {
    let ingress = start();
    let after_the_fin = backend(|mut stream| {
        stream.read_to_end(&mut Vec::new()).unwrap();
        stream.write_all(ok("a").as_bytes()).unwrap();
    });

    for (backend, requests) in [(named("a"), 1), (named("a"), 3), (after_the_fin, 1)] {
        let mut stream = connect(publish(&ingress, &[backend]));
        stream.write_all(GET.repeat(requests).as_bytes()).unwrap();
        stream.shutdown(Shutdown::Write).unwrap();

        assert_eq!(std::io::read_to_string(stream).unwrap(), ok("a").repeat(requests));
    }
}

#[test]
fn response_after_its_client_has_given_up_is_counted_as_499() {
    let ingress = start();
    let after_the_fin = backend(|mut stream| {
        stream.read_to_end(&mut Vec::new()).unwrap();
        stream.write_all(ok("a").as_bytes()).unwrap();
    });
    let port = publish(&ingress, &[after_the_fin]);

    connect(port).write_all(GET.as_bytes()).unwrap();

    let statuses = || counters(&ingress, port).http.unwrap_or_default().statuses;
    eventually("the request has ended", || !statuses().is_empty());
    assert_eq!(statuses(), [(499, 1)].into());
}

#[test]
fn silent_response_ends_when_its_client_has_left() {
    let ingress = start();
    let silent = backend(|mut stream| {
        stream.set_read_timeout(None).unwrap();
        while line(&mut stream) != "\r" {}
        stream.write_all(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n").unwrap();
        let _ = stream.read_to_end(&mut Vec::new());
    });
    let port = publish(&ingress, &[silent]);
    let [mut closing, mut resetting] = [connect(port), connect(port)];
    closing.write_all(GET.as_bytes()).unwrap();
    resetting.write_all(b"GET / HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n").unwrap();
    resetting.shutdown(Shutdown::Write).unwrap();
    for stream in [&mut closing, &mut resetting] {
        while line(stream) != "\r" {}
    }

    SockRef::from(&resetting).set_linger(Some(Duration::ZERO)).unwrap();
    drop((closing, resetting));

    eventually("nothing in flight", || ingress.in_flight(&task(silent)) == 0);
    assert_eq!(counters(&ingress, port).backends[0].failed, 0);
}

#[test]
fn refused_upgrade_is_forwarded_as_a_normal_response() {
    let ingress = start();
    let port = publish(&ingress, &[echo_request()]);
    let mut client = Client::new(port);

    let offer = "GET / HTTP/1.1\r\nHost: h\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n";
    assert!(client.ask(offer).body.contains("upgrade: websocket\n"));
    assert!(!client.ask(GET).body.contains("upgrade"));
}

#[test]
fn refusing_backend_is_replaced_for_any_request() {
    let ingress = start();
    let port = publish(&ingress, &[refusing(), named("good"), refusing()]);

    for _ in 0..50 {
        let mut client = Client::new(port);
        assert_eq!(client.ask(POST).body, "good");
        assert_eq!(client.ask(GET).body, "good");
    }
}

#[test]
fn only_idempotent_requests_are_retried() {
    let config = Config { ejection_time: Duration::ZERO, ..Config::default() };
    let ingress = Ingress::start(config).unwrap();
    let breaking = || {
        backend(|stream| {
            let mut reader = BufReader::new(stream.try_clone().unwrap());
            let _ = read(&mut reader, true);
            let _ = stream.shutdown(Shutdown::Both);
        })
    };
    let port = publish(&ingress, &[breaking(), echo_request()]);

    for _ in 0..30 {
        let request = "PUT / HTTP/1.1\r\nHost: h\r\nContent-Length: 4\r\n\r\nbody";
        assert!(Client::new(port).ask(request).body.ends_with("\nbody"));
    }
    let mut counts = BTreeMap::new();
    for _ in 0..60 {
        *counts.entry(Client::new(port).ask(POST).first).or_insert(0) += 1;
    }

    assert_eq!(
        counts.keys().collect::<Vec<_>>(),
        ["HTTP/1.1 200 OK", "HTTP/1.1 502 Bad Gateway"],
        "{counts:?}"
    );
}

#[test]
fn pooled_connection_closed_by_the_backend_fails_no_request() {
    let ingress = Ingress::start(Config { threads: 1, ..Config::default() }).unwrap();
    // Answers one request per connection and closes it without `Connection: close`.
    let port = publish(
        &ingress,
        &[backend(|mut stream| {
            let mut reader = BufReader::new(stream.try_clone().unwrap());
            if read(&mut reader, true).is_some() {
                stream.write_all(ok("once").as_bytes()).unwrap();
            }
        })],
    );
    let mut client = Client::new(port);

    for _ in 0..300 {
        assert_eq!(client.ask(GET).body, "once");
    }
}

#[test]
fn each_proxy_error_has_a_status_and_a_message() {
    let silent = backend(|mut stream| {
        let _ = stream.read_to_end(&mut Vec::new());
    });
    let garbage = backend(|mut stream| {
        let _ = stream.read(&mut [0; 1000]);
        let _ = stream.write_all(b"SSH-2.0-OpenSSH\r\n");
    });
    let smuggler =
        web(|_| Some("HTTP/1.1 200 OK\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nxx".into()));
    let ending = backend(|mut stream| {
        let _ = stream.read(&mut [0; 1000]);
    });
    let ingress = start();

    for (backends, status, text) in [
        (vec![], "503 Service Unavailable", "no replica"),
        (vec![refusing(), refusing()], "502 Bad Gateway", "no replica of the service accepts connections"),
        (vec![ending], "502 Bad Gateway", "closed the connection"),
        (vec![garbage], "502 Bad Gateway", "invalid response"),
        (vec![smuggler], "502 Bad Gateway", "Content-Length"),
        (vec![silent], "504 Gateway Timeout", "in time"),
    ] {
        let port = support::publish(&ingress, |port| {
            let mut table = table(port, &backends);
            table.ports.get_mut(&port).unwrap().tcp_timeouts.stream_idle =
                backends.contains(&silent).then_some(Duration::from_millis(200));
            table
        });
        let mut client = Client::new(port);
        let answer = client.ask(GET);
        assert_eq!(answer.first, format!("HTTP/1.1 {status}"));
        assert!(answer.body.contains(text), "{answer:?}");
        assert_eq!(answer.field("content-type"), "text/plain; charset=utf-8");
        if backends.is_empty() {
            assert_eq!(counters(&ingress, port).refused, 1);
            assert!(client.is_closed());
        } else {
            // The client's connection is still usable.
            ingress.apply(table(port, &[named("good")]));
            assert_eq!(client.ask(GET).body, "good", "after {status}");
        }
    }
}

#[test]
fn ambiguous_request_is_refused_and_the_connection_closed() {
    let ingress = start();
    let requests = Arc::new(AtomicUsize::new(0));
    let seen = requests.clone();
    let port = publish(
        &ingress,
        &[web(move |_| {
            seen.fetch_add(1, Ordering::Relaxed);
            Some(ok("x"))
        })],
    );

    for (invalid_request, status) in [
        (
            "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 4\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
            "400",
        ),
        ("POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 4\r\nContent-Length: 5\r\n\r\nabcde", "400"),
        ("POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: xchunked\r\n\r\n0\r\n\r\n", "501"),
        ("GET / HTTP/1.1\r\nHost: h\r\nA: b\r\n c\r\n\r\n", "400"),
        ("GET / HTTP/1.1\nHost: h\n\n", "400"),
        ("\x16\x03\x01\x02\0\x01\0\x01", "400"),
        ("GET / HTTP/3.7\r\n\r\n", "505"),
        ("hello\r\n\r\n", "400"),
        ("POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n5 \r\nhello\r\n0\r\n\r\n", "400"),
    ] {
        let mut client = Client::new(port);
        client.send(&format!("{invalid_request}GET /smuggled HTTP/1.1\r\nHost: h\r\n\r\n"));
        let answer = client.read();
        assert_eq!(answer.first.split(' ').nth(1), Some(status), "{invalid_request:?}: {answer:?}");
        assert_eq!(answer.field("connection"), "close");
        assert!(client.is_closed(), "{invalid_request:?}");
    }

    assert_eq!(requests.load(Ordering::Relaxed), 0, "a backend was asked");
}

#[test]
fn heads_that_are_long_or_slow_are_refused() {
    let config = Config { head_timeout: Duration::from_millis(300), ..Config::default() };
    let ingress = Ingress::start(config).unwrap();
    let port = publish(&ingress, &[echo_request()]);

    let patient = start();
    let mut client = Client::new(publish(&patient, &[echo_request()]));
    let _ =
        client.stream.write_all(format!("GET /{} HTTP/1.1\r\nHost: h\r\n", "a".repeat(40_000)).as_bytes());
    assert_eq!(client.read().first, "HTTP/1.1 431 Request Header Fields Too Large");

    // Single bytes do not extend the timeout.
    let mut client = Client::new(port);
    let begin = Instant::now();
    let mut drops = "GET /".bytes().chain(std::iter::repeat(b'a'));
    client.stream.set_read_timeout(Some(Duration::from_millis(50))).unwrap();
    let answer = loop {
        let _ = client.stream.write_all(&[drops.next().unwrap()]);
        let mut byte = [0];
        if let Ok(1) = client.stream.peek(&mut byte) {
            client.stream.set_read_timeout(Some(DEADLINE)).unwrap();
            break client.read();
        }
        assert!(begin.elapsed() < DEADLINE);
    };
    assert_eq!(answer.first, "HTTP/1.1 408 Request Timeout");

    // A client that sent nothing gets no response.
    let mut client = Client::new(port);
    assert!(client.is_closed());
    eventually("no connection", || counters(&ingress, port).active == 0);
}

#[test]
fn response_heads_that_are_long_or_have_many_fields_are_refused() {
    let ingress = start();
    let head = |fields: &str| format!("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n{fields}\r\n");
    let of_size = |bytes: usize| head(&format!("x: {}\r\n", "a".repeat(bytes - head("x: \r\n").len())));
    let of_fields = |count: usize| head(&(1..count).map(|at| format!("x{at}: a\r\n")).collect::<String>());

    for (response, status) in [
        (of_size(64 << 10), "200 OK"),
        (of_size((64 << 10) + 1), "502 Bad Gateway"),
        (of_fields(256), "200 OK"),
        (of_fields(257), "502 Bad Gateway"),
    ] {
        let bytes = response.len();
        let port = publish(&ingress, &[web(move |_| Some(response.clone()))]);

        let answer = Client::new(port).ask(GET);

        assert_eq!(answer.first, format!("HTTP/1.1 {status}"), "{bytes} bytes");
    }
}

#[test]
fn idle_client_times_out_and_busy_client_does_not() {
    let config = Config { idle_timeout: Duration::from_millis(300), ..Config::default() };
    let ingress = Ingress::start(config).unwrap();
    let port = publish(
        &ingress,
        &[web(|_| {
            std::thread::sleep(Duration::from_millis(500));
            Some(ok("late"))
        })],
    );
    let mut client = Client::new(port);

    // The idle timeout starts between the requests, where the client must not pause.
    client.send(&GET.repeat(2));

    assert_eq!([client.read().body, client.read().body], ["late"; 2]);
    assert!(client.is_closed());
}

#[test]
fn client_disconnect_cancels_its_request() {
    let ingress = start();
    let (closed_sender, closed_receiver) = mpsc::channel();
    let waiting = backend(move |mut stream| {
        let _ = stream.read(&mut [0; 1000]);
        closed_sender.send(matches!(stream.read(&mut [0; 1]), Ok(0) | Err(_))).unwrap();
    });
    let port = publish(&ingress, &[waiting]);
    let mut client = Client::new(port);
    client.send(GET);
    eventually("the request", || ingress.in_flight(&task(waiting)) == 1);

    drop(client);

    assert!(closed_receiver.recv_timeout(DEADLINE).unwrap());
    eventually("nothing in flight", || ingress.in_flight(&task(waiting)) == 0);
}

#[test]
fn draining_backend_finishes_its_requests_and_gets_no_new_request() {
    let ingress = start();
    let (answer, wait_for_answer) = mpsc::channel::<()>();
    let wait_for_answer = std::sync::Mutex::new(wait_for_answer);
    let old = web(move |request| {
        if request.first.contains("slow") {
            wait_for_answer.lock().unwrap().recv().unwrap();
        }
        Some(ok("old"))
    });
    let port = publish(&ingress, &[old]);
    let mut client = Client::new(port);
    assert_eq!(client.ask(GET).body, "old");
    let mut slow = Client::new(port);
    slow.send("GET /slow HTTP/1.1\r\nHost: h\r\n\r\n");
    eventually("the request", || counters(&ingress, port).backends[0].total == 2);

    ingress.apply(table(port, &[named("new")]));

    for _ in 0..20 {
        assert_eq!(client.ask(GET).body, "new");
        assert_eq!(Client::new(port).ask(GET).body, "new");
    }
    assert_eq!(ingress.in_flight(&task(old)), 1);
    let waiting = ingress.drained(&task(old), DEADLINE);
    answer.send(()).unwrap();
    assert_eq!(slow.read().body, "old");
    assert_eq!(wait(waiting), 0);
    assert_eq!(slow.ask(GET).body, "new", "the client's connection stays");
}

#[test]
fn tables_change_under_load_without_a_failure() {
    let ingress = Arc::new(start());
    let all: Vec<SocketAddr> = ["a", "b", "c", "d", "e", "f"].map(named).to_vec();
    let port = publish(&ingress, &all);
    let end = Instant::now() + Duration::from_secs(3);
    let client_threads = (0..4).map(|_| {
        std::thread::spawn(move || {
            let mut client = Client::new(port);
            let mut count = 0;
            while Instant::now() < end || count <= 50 {
                assert_eq!(client.ask(if count % 3 == 0 { POST } else { GET }).first, "HTTP/1.1 200 OK");
                count += 1;
            }
        })
    });
    let short = (0..2).map(|_| {
        std::thread::spawn(move || {
            let mut count = 0;
            while Instant::now() < end || count <= 50 {
                assert_eq!(Client::new(port).ask(POST).first, "HTTP/1.1 200 OK");
                count += 1;
            }
        })
    });
    let clients: Vec<_> = client_threads.chain(short).collect();

    let mut round = 0;
    while !clients.iter().all(|client| client.is_finished()) {
        round += 1;
        let some: Vec<_> = all.iter().copied().cycle().skip(round % 6).take(1 + round % 5).collect();
        ingress.apply(table(port, &some));
        std::thread::sleep(Duration::from_millis(2));
    }

    clients.into_iter().for_each(|client| client.join().unwrap());
}

#[test]
fn shutdown_closes_client_connections_gracefully() {
    let ingress = start();
    let port = publish(&ingress, &[named("a")]);
    let (mut busy, mut idle) = (Client::new(port), Client::new(port));
    assert_eq!(busy.ask(GET).field("connection"), "");
    assert_eq!(idle.ask(GET).body, "a");

    let begin = Instant::now();
    let shutdown = std::thread::spawn(move || wait(ingress.shutdown(DEADLINE)));

    let answer = loop {
        let answer = busy.ask(GET);
        if answer.field("connection") == "close" {
            break answer;
        }
    };
    assert_eq!(answer.body, "a");
    assert!(busy.is_closed() && idle.is_closed());
    shutdown.join().unwrap();
    assert!(begin.elapsed() < DEADLINE / 2, "one that says nothing does not hold it up");
    wait_until_free(Transport::Tcp, port);
}

#[test]
fn connection_limit_evicts_idle_connections() {
    let config = Config { connections_max: 10, threads: 2, ..Config::default() };
    let ingress = Ingress::start(config).unwrap();
    let port = publish(&ingress, &[named("a")]);

    // Each is served, although all earlier connections are still open.
    let mut clients = Vec::new();
    for _ in 0..40 {
        let mut client = Client::new(port);
        assert_eq!(client.ask(GET).body, "a");
        clients.push(client);
        // One more per worker may wait for a permit.
        assert!(counters(&ingress, port).active <= 12);
    }

    assert_eq!(counters(&ingress, port).refused, 0);
}

#[test]
fn process_restart_is_transparent_to_clients() {
    let first = start();
    let port = publish(&first, &[named("a")]);
    let end = Instant::now() + Duration::from_secs(4);
    let client_thread = std::thread::spawn(move || {
        let (mut client, mut count) = (Client::new(port), 0);
        while Instant::now() < end || count <= 100 {
            let answer = client.ask(GET);
            assert_eq!(answer.first, "HTTP/1.1 200 OK");
            if answer.field("connection") == "close" {
                client = Client::new(port);
            }
            count += 1;
        }
    });
    let short = std::thread::spawn(move || {
        let mut count = 0;
        while Instant::now() < end || count <= 100 {
            assert_eq!(Client::new(port).ask(POST).first, "HTTP/1.1 200 OK");
            count += 1;
        }
    });

    let mut ingress = first;
    for threads in [3, 1, 2] {
        let sockets = ingress.listening_sockets().unwrap();
        wait(ingress.shutdown(DEADLINE));
        // No process accepts connections for a moment.
        std::thread::sleep(Duration::from_millis(50));
        ingress = Ingress::resume(Config { threads, ..Config::default() }, sockets).unwrap();
        let backends = [named("b")];
        assert!(ingress.apply(table(port, &backends)).is_empty());
    }

    client_thread.join().unwrap();
    short.join().unwrap();
    ingress.apply(Table::default());
    wait_until_free(Transport::Tcp, port);
}

#[test]
fn response_arrives_despite_unread_request_data() {
    let (request_sender, request_receiver) = mpsc::channel();
    let (go_on, may_go_on) = mpsc::channel();
    let may_go_on = std::sync::Mutex::new(may_go_on);
    let slow_backend = backend(move |mut stream| {
        let _ = stream.read(&mut [0; 1024]).unwrap();
        request_sender.send(()).unwrap();
        may_go_on.lock().unwrap().recv().unwrap();
        stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok").unwrap();
    });
    let ingress = start();
    let port = publish(&ingress, &[slow_backend]);
    let mut stream = connect(port);
    stream.write_all(b"GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n").unwrap();
    request_receiver.recv_timeout(DEADLINE).unwrap();

    stream.write_all(b"\r\n").unwrap();
    go_on.send(()).unwrap();

    assert_eq!(line(&mut stream).trim_end(), "HTTP/1.1 200 OK");
}
