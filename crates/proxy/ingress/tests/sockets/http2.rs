//! HTTP/2 clients of HTTP ports, with real sockets on the loopback interface.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crate::support::{self, DEADLINE, backend, counters, eventually, refusing, start, task, wait};
use bytes::Bytes;
use http::{HeaderMap, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::client::conn::http2::SendRequest;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use ingress::{AppProtocol, Config, Ingress, Table, Timeouts};
use tokio::sync::Notify;

fn table(port: u16, backends: &[SocketAddr]) -> Table {
    support::table(port, AppProtocol::Http, backends)
}

pub fn publish(ingress: &Ingress, backends: &[SocketAddr]) -> u16 {
    support::publish(ingress, |port| table(port, backends))
}

/// Starts a backend of either HTTP version. Returns its address and the number of connections it has accepted.
pub fn serve<F, A>(is_http2: bool, answer: F) -> (SocketAddr, Arc<AtomicUsize>)
where
    F: Fn(Request<Incoming>) -> A + Clone + Send + 'static,
    A: Future<Output = Response<Full<Bytes>>> + Send + 'static,
{
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let connections = Arc::new(AtomicUsize::new(0));
    let seen = connections.clone();
    std::thread::spawn(move || {
        wait(async move {
            listener.set_nonblocking(true).unwrap();
            let listener = tokio::net::TcpListener::from_std(listener).unwrap();
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                seen.fetch_add(1, Ordering::Relaxed);
                let answer = answer.clone();
                let service = service_fn(move |request| {
                    let answer = answer(request);
                    async move { Ok::<_, Infallible>(answer.await) }
                });
                if is_http2 {
                    let builder = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
                    tokio::spawn(builder.serve_connection(TokioIo::new(stream), service));
                } else {
                    let builder = hyper::server::conn::http1::Builder::new();
                    tokio::spawn(builder.serve_connection(TokioIo::new(stream), service));
                }
            }
        })
    });
    (address, connections)
}

/// Starts a backend that answers with its name and the request that it received.
pub fn echo_request(is_http2: bool, name: &'static str) -> SocketAddr {
    let answer = move |request: Request<Incoming>| async move {
        let (parts, body) = request.into_parts();
        let body = body.collect().await.unwrap().to_bytes();
        let mut text = format!("{name} {:?} {} {}\n", parts.version, parts.method, parts.uri.path());
        for (name, value) in &parts.headers {
            text += &format!("{name}: {}\n", value.to_str().unwrap());
        }
        let mut all = text.into_bytes();
        all.extend(body);
        Response::new(Full::from(all))
    };
    serve(is_http2, answer).0
}

pub type Sent = Full<Bytes>;

pub async fn client(port: u16) -> SendRequest<Sent> {
    let stream = tokio::net::TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    let handshake = hyper::client::conn::http2::handshake(TokioExecutor::new(), TokioIo::new(stream));
    let (sender, connection) = handshake.await.unwrap();
    tokio::spawn(connection);
    sender
}

pub fn get(path: &str) -> Request<Sent> {
    Request::get(format!("http://shop:80{path}")).body(Full::default()).unwrap()
}

pub async fn ask(client: &mut SendRequest<Sent>, request: Request<Sent>) -> (StatusCode, HeaderMap, String) {
    let response = tokio::time::timeout(DEADLINE, client.send_request(request)).await.unwrap().unwrap();
    let (parts, body) = response.into_parts();
    let body = body.collect().await.unwrap().to_bytes();
    (parts.status, parts.headers, String::from_utf8(body.to_vec()).unwrap())
}

#[test]
fn requests_use_the_http_version_of_the_backend() {
    for (is_http2, version) in [(true, "HTTP/2.0"), (false, "HTTP/1.1")] {
        let ingress = start();
        let port = publish(&ingress, &[echo_request(is_http2, "a"), echo_request(is_http2, "b")]);
        wait(async {
            let mut client = client(port).await;
            let mut counts = BTreeMap::new();
            for _ in 0..60 {
                let (status, _, body) = ask(&mut client, get("/path")).await;
                assert_eq!(status, StatusCode::OK);
                let first = body.lines().next().unwrap().to_owned();
                assert!(body.contains("forwarded: for=127.0.0.1;host=\"shop:80\";proto=http\n"), "{body}");
                assert!(body.contains("host: shop:80\n"), "{body}");
                *counts.entry(first).or_insert(0) += 1;
            }
            let expected = ["a", "b"].map(|name| format!("{name} {version} GET /path"));
            assert_eq!(counts.keys().collect::<Vec<_>>(), expected.iter().collect::<Vec<_>>(), "{counts:?}");
        });
    }
}

#[test]
fn many_requests_at_once_share_few_connections() {
    let ingress = Ingress::start(Config { threads: 1, ..Config::default() }).unwrap();
    let (address, connections) = serve(true, |_| async {
        tokio::time::sleep(Duration::from_millis(20)).await;
        Response::new(Full::from("x"))
    });
    let port = publish(&ingress, &[address]);

    wait(async {
        let sender = client(port).await;
        let requests = (0..100).map(|_| {
            let mut sender = sender.clone();
            tokio::spawn(async move { ask(&mut sender, get("/")).await.2 })
        });
        for request in requests.collect::<Vec<_>>() {
            assert_eq!(request.await.unwrap(), "x");
        }
    });

    // One connection to detect the version, and one for the requests.
    assert_eq!(connections.load(Ordering::Relaxed), 2);
    assert_eq!(counters(&ingress, port).backends[0].total, 100);
}

#[test]
fn long_bodies_pass_whole_on_one_connection_to_an_http1_backend() {
    let ingress = start();
    let (address, connections) = serve(false, |request: Request<Incoming>| async {
        Response::new(Full::from(request.into_body().collect().await.unwrap().to_bytes()))
    });
    let port = publish(&ingress, &[address]);

    wait(async {
        let mut client = client(port).await;
        let body = "0123456789".repeat(500_000);
        let request = Request::post("http://h/").body(Full::from(body.clone())).unwrap();
        assert!(ask(&mut client, request).await.2 == body);
        for _ in 0..2 {
            assert_eq!(ask(&mut client, get("/")).await.0, StatusCode::OK);
        }
    });

    // One connection to detect the version, and one for the requests.
    assert_eq!(connections.load(Ordering::Relaxed), 2);
}

#[test]
fn bodies_and_trailers_pass_whole() {
    let ingress = start();
    // As in gRPC, where the status is in the trailers.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        wait(async move {
            listener.set_nonblocking(true).unwrap();
            let listener = tokio::net::TcpListener::from_std(listener).unwrap();
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                let service = service_fn(|request: Request<Incoming>| async {
                    let body = request.into_body().collect().await?.to_bytes();
                    let mut trailers = HeaderMap::new();
                    trailers.insert("grpc-status", "0".parse().unwrap());
                    let frames = [Ok::<_, Infallible>(Frame::data(body)), Ok(Frame::trailers(trailers))];
                    let body = StreamBody::new(futures_util::stream::iter(frames));
                    Ok::<_, hyper::Error>(Response::new(body))
                });
                let builder = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
                tokio::spawn(builder.serve_connection(TokioIo::new(stream), service));
            }
        })
    });
    let port = publish(&ingress, &[address]);

    wait(async {
        let mut client = client(port).await;
        for size in [0, 10, 70_000, 3_000_000] {
            let body = Bytes::from(vec![b'x'; size]);
            let request =
                Request::post("http://h/call").header("te", "trailers").body(Full::from(body.clone()));
            let response = client.send_request(request.unwrap()).await.unwrap();
            let collected = response.into_body().collect().await.unwrap();
            assert_eq!(collected.trailers().unwrap()["grpc-status"], "0");
            assert!(collected.to_bytes() == body);
        }
    });
}

#[test]
fn refusing_backends_are_replaced_and_errors_reported() {
    let ingress = start();
    let port = publish(&ingress, &[refusing(), echo_request(false, "good"), refusing()]);
    wait(async {
        let mut client = client(port).await;
        for _ in 0..20 {
            assert!(ask(&mut client, get("/")).await.2.starts_with("good "));
        }
    });

    let breaking = backend(|mut stream| {
        let _ = stream.read(&mut [0; 1000]);
    });
    for (backends, status) in [(vec![], 503), (vec![refusing()], 502), (vec![breaking], 502)] {
        let port = publish(&ingress, &backends);
        wait(async {
            let (seen, headers, body) = ask(&mut client(port).await, get("/")).await;
            assert_eq!(seen.as_u16(), status);
            assert_eq!(headers["content-type"], "text/plain; charset=utf-8");
            assert!(body.contains("replica"), "{body}");
        });
        assert_eq!(counters(&ingress, port).refused, 1);
    }
}

#[test]
fn truncated_response_resets_its_stream_and_an_ambiguous_one_gets_502() {
    let ingress = start();
    for (rest, expected) in [
        ("Content-Length: 2\r\n\r\nab", Some(200)),
        ("Content-Length: 3\r\n\r\nab", None),
        ("Transfer-Encoding: chunked\r\n\r\n2\r\nab\r\n", None),
        ("Transfer-Encoding: chunked\r\nContent-Length: 5\r\n\r\n0\r\n\r\n", Some(502)),
    ] {
        let address = backend(move |mut stream| {
            let _ = stream.read(&mut [0; 1000]);
            let _ = stream.write_all(format!("HTTP/1.1 200 OK\r\n{rest}").as_bytes());
        });
        let port = publish(&ingress, &[address]);

        let status = wait(async {
            let mut client = client(port).await;
            let (parts, body) = client.send_request(get("/")).await.ok()?.into_parts();
            body.collect().await.ok().map(|_| parts.status.as_u16())
        });

        assert_eq!(status, expected, "{rest}");
    }
}

#[test]
fn request_header_above_the_limit_gets_431() {
    let ingress = start();
    let port = publish(&ingress, &[echo_request(false, "a")]);

    for (bytes, expected) in [(31 * 1024, 200), (33 * 1024, 431)] {
        let request = Request::get("http://h/").header("a", "a".repeat(bytes)).body(Full::default()).unwrap();

        let status = wait(async { ask(&mut client(port).await, request).await.0 });

        assert_eq!(status.as_u16(), expected);
    }
}

#[test]
fn draining_backend_finishes_its_requests_and_gets_no_new_request() {
    static ARRIVED: Notify = Notify::const_new();
    static RELEASED: Notify = Notify::const_new();
    let ingress = start();
    let (old, _) = serve(true, |request: Request<Incoming>| async move {
        if request.uri().path() == "/slow" {
            ARRIVED.notify_one();
            RELEASED.notified().await;
        }
        Response::new(Full::from("old"))
    });
    let port = publish(&ingress, &[old]);

    wait(async {
        let mut sender = client(port).await;
        assert_eq!(ask(&mut sender, get("/")).await.2, "old");
        let mut other = sender.clone();
        let slow = tokio::spawn(async move { ask(&mut other, get("/slow")).await.2 });
        tokio::time::timeout(DEADLINE, ARRIVED.notified()).await.unwrap();

        ingress.apply(table(port, &[echo_request(true, "new")]));

        for _ in 0..10 {
            assert!(ask(&mut sender, get("/")).await.2.starts_with("new "));
        }
        assert_eq!(ingress.in_flight(&task(old)), 1);
        RELEASED.notify_one();
        assert_eq!(ingress.drained(&task(old), DEADLINE).await, 0);
        assert_eq!(slow.await.unwrap(), "old");
    });
}

#[test]
fn idle_connection_is_closed_gracefully() {
    let short = Duration::from_millis(200);
    let config = Config { idle_timeout: short, head_timeout: short, ..Config::default() };
    let ingress = Ingress::start(config).unwrap();
    let backends = [echo_request(false, "a")];
    // The short timeouts apply only after the last request.
    let port = support::publish(&ingress, |port| {
        let mut table = table(port, &backends);
        table.ports.get_mut(&port).unwrap().tcp_timeouts =
            Timeouts { header: Some(DEADLINE), idle: Some(DEADLINE), ..Timeouts::default() };
        table
    });

    wait(async {
        let mut client = client(port).await;
        assert_eq!(ask(&mut client, get("/")).await.0, StatusCode::OK);
        ingress.apply(table(port, &backends));
        assert_eq!(ask(&mut client, get("/")).await.0, StatusCode::OK);
    });
    eventually("no connection", || counters(&ingress, port).active == 0);

    // A client that sends nothing but the preface is closed too.
    let mut stream = support::connect(port);
    stream.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").unwrap();
    stream.read_to_end(&mut Vec::new()).unwrap();
}

#[test]
fn stream_above_the_limit_waits_until_another_ends() {
    let ingress = start();
    let (arrived, mut arrivals) = tokio::sync::mpsc::unbounded_channel();
    // A request is answered when its sender is dropped.
    let (holding, _) = serve(true, move |_| {
        let (hold, released) = tokio::sync::oneshot::channel::<()>();
        let _ = arrived.send(hold);
        async move {
            let _ = released.await;
            Response::new(Full::default())
        }
    });
    let port = publish(&ingress, &[holding]);

    wait(async {
        let client = client(port).await;
        let mut requests = tokio::task::JoinSet::new();
        let mut send = || drop(requests.spawn(client.clone().send_request(get("/"))));
        let mut next = async |wait| tokio::time::timeout(wait, arrivals.recv()).await.ok().flatten();
        let mut held = Vec::new();
        for _ in 0..1024 {
            send();
            held.push(next(DEADLINE).await.unwrap());
        }

        send();

        assert!(next(Duration::from_millis(100)).await.is_none());
        held.pop();
        assert!(next(DEADLINE).await.is_some());
    });
}

#[test]
fn garbage_after_the_preface_closes_only_that_connection() {
    let ingress = start();
    let port = publish(&ingress, &[echo_request(false, "a")]);
    let mut stream = support::connect(port);
    stream.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").unwrap();
    let _ = stream.write_all(&[0xff; 5000]);
    let _ = stream.read_to_end(&mut Vec::new());

    wait(async {
        assert_eq!(ask(&mut client(port).await, get("/")).await.0, StatusCode::OK);
    });
}

#[test]
fn shutdown_lets_requests_finish() {
    static ARRIVED: Notify = Notify::const_new();
    let ingress = start();
    let (slow, _) = serve(false, |_| async {
        ARRIVED.notify_one();
        tokio::time::sleep(Duration::from_millis(300)).await;
        Response::new(Full::from("late"))
    });
    let port = publish(&ingress, &[slow]);

    wait(async {
        let mut client = client(port).await;
        let mut other = client.clone();
        let request = tokio::spawn(async move { ask(&mut other, get("/")).await.2 });
        tokio::time::timeout(DEADLINE, ARRIVED.notified()).await.unwrap();
        ingress.shutdown(DEADLINE).await;
        assert_eq!(request.await.unwrap(), "late");
        let closed = async {
            while client.ready().await.is_ok() {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(DEADLINE, closed).await.unwrap();
    });
}
