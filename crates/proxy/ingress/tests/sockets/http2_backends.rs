//! Backends of HTTP/2 clients that are slow to greet, limit their streams, refuse them, or end their connections.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use futures_util::future::join_all;
use futures_util::stream;
use h2::server::SendResponse;
use h2::{Reason, RecvStream};
use http::{Request, Response};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::sync::{Barrier, mpsc};
use tokio::time::timeout;

use crate::http2::{Sent, ask, client, echo_request, get, publish};
use crate::support::{DEADLINE, backend, counters, eventually, line, start, task, wait};

const GREETING: [u8; 9] = [0, 0, 0, 4, 0, 0, 0, 0, 0];

/// Starts an HTTP/2 backend with a limit of streams per connection.
pub fn http2_backend<F, A>(streams_max: u32, answer: F) -> SocketAddr
where
    F: Fn(RecvStream, SendResponse<Bytes>) -> A + Send + Sync + 'static,
    A: Future<Output = ()> + Send + 'static,
{
    backend(move |stream| {
        stream.set_nonblocking(true).unwrap();
        wait(async {
            let stream = tokio::net::TcpStream::from_std(stream).unwrap();
            let handshake = h2::server::Builder::new().max_concurrent_streams(streams_max).handshake(stream);
            let Ok(mut connection) = handshake.await else { return };
            while let Some(Ok((request, respond))) = connection.accept().await {
                tokio::spawn(answer(request.into_body(), respond));
            }
        });
    })
}

/// Reads the body of a request, and answers with it.
pub async fn echo_body(mut body: RecvStream, mut respond: SendResponse<Bytes>) {
    let mut received = Vec::new();
    while let Some(data) = body.data().await {
        let Ok(data) = data else { return };
        body.flow_control().release_capacity(data.len()).unwrap();
        received.extend(data);
    }
    respond.send_response(Response::new(()), false).unwrap().send_data(received.into(), true).unwrap();
}

/// Starts a backend that gives its first connection to `first`, and relays the others to `server`.
fn with_first_connection(server: SocketAddr, first: fn(TcpStream)) -> SocketAddr {
    let connections = AtomicUsize::new(0);
    backend(move |mut stream| {
        if connections.fetch_add(1, Ordering::Relaxed) == 0 {
            return first(stream);
        }
        let mut server = TcpStream::connect(server).unwrap();
        let (mut from, mut to) = (server.try_clone().unwrap(), stream.try_clone().unwrap());
        std::thread::spawn(move || std::io::copy(&mut from, &mut to));
        let _ = std::io::copy(&mut stream, &mut server);
    })
}

fn post(body: &str) -> Request<Sent> {
    Request::post("http://h/").body(body.to_owned().into()).unwrap()
}

/// Sends one request on a new connection. Returns the status and the body.
fn call(port: u16, request: Request<Sent>) -> (u16, String) {
    let (status, _, body) = wait(async { ask(&mut client(port).await, request).await });
    (status.as_u16(), body)
}

#[test]
fn backend_that_greets_late_is_sent_http2() {
    let ingress = start();
    let late = with_first_connection(echo_request(true, "a"), |mut stream| {
        // Greets only after the delay with which the probe closes its sending side.
        let _ = stream.read_to_end(&mut Vec::new());
        let _ = stream.write_all(&GREETING);
    });

    let (_, body) = call(publish(&ingress, &[late]), get("/"));

    assert!(body.starts_with("a HTTP/2.0 "), "{body}");
}

#[test]
fn probe_that_fails_once_does_not_decide_the_version() {
    let ingress = start();
    let mut grpc = post("");
    grpc.headers_mut().insert("content-type", "application/grpc".parse().unwrap());
    let [for_grpc, for_others] = [(); 2].map(|()| with_first_connection(echo_request(true, "a"), drop));

    assert_eq!(call(publish(&ingress, &[for_grpc]), grpc).0, 200);

    let port = publish(&ingress, &[for_others]);
    eventually("a second probe", || call(port, get("/")).0 == 200);
}

#[test]
fn http1_backend_that_ignores_the_preface_and_serves_one_connection_at_a_time_is_reached() {
    let ingress = start();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = publish(&ingress, &[listener.local_addr().unwrap()]);
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            if line(&mut stream).starts_with("GET") {
                let _ = stream.write_all(b"HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n");
            }
            let _ = stream.read_to_end(&mut Vec::new());
        }
    });

    assert_eq!(call(port, get("/")).0, 204);
}

#[test]
fn requests_beyond_the_limit_of_streams_get_further_connections() {
    const CALLS: usize = 7;
    let ingress = start();
    let all_arrived = Arc::new(Barrier::new(CALLS));
    let limited = http2_backend(2, move |body, respond| {
        let all_arrived = all_arrived.clone();
        async move {
            all_arrived.wait().await;
            echo_body(body, respond).await;
        }
    });
    let port = publish(&ingress, &[limited]);

    wait(async {
        let mut clients = vec![client(port).await; CALLS];
        let answers = join_all(clients.iter_mut().map(|client| ask(client, post("x")))).await;
        assert!(answers.iter().all(|(_, _, body)| body == "x"), "{answers:?}");
    });
}

#[test]
fn refused_stream_is_repeated_with_its_body_as_long_as_that_is_kept() {
    let ingress = start();
    for (bytes, refusals, status) in [(100_000, 2, 200), (1_000_000, 1, 502), (1, usize::MAX, 502)] {
        let calls = AtomicUsize::new(0);
        let refusing = http2_backend(100, move |mut body, mut respond| {
            let is_refused = calls.fetch_add(1, Ordering::Relaxed) < refusals;
            async move {
                if !is_refused {
                    return echo_body(body, respond).await;
                }
                while let Some(Ok(data)) = body.data().await {
                    body.flow_control().release_capacity(data.len()).unwrap();
                }
                respond.send_reset(Reason::REFUSED_STREAM);
            }
        });
        let sent: String = ('a'..='w').cycle().take(bytes).collect();

        let answer = call(publish(&ingress, &[refusing]), post(&sent));

        let expected = if status == 200 { &sent } else { "the replica refused the request\n" };
        assert!(answer == (status, expected.to_owned()), "{bytes} bytes: {}", answer.0);
    }
}

#[test]
fn request_below_a_goaway_is_not_repeated() {
    let ingress = start();
    let requests = Arc::new(AtomicUsize::new(0));
    let seen = requests.clone();
    let leaving = backend(move |mut stream| {
        stream.read_exact(&mut [0; 24]).unwrap();
        stream.write_all(&GREETING).unwrap();
        let mut frame = [0; 9];
        while stream.read_exact(&mut frame).is_ok() {
            stream.read_exact(&mut vec![0; usize::from(frame[2])]).unwrap();
            // HEADERS are answered by a GOAWAY with the last stream id 1 and INTERNAL_ERROR.
            if frame[3] == 1 {
                seen.fetch_add(1, Ordering::Relaxed);
                stream.write_all(&[0, 0, 8, 7, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 2]).unwrap();
                stream.shutdown(std::net::Shutdown::Write).unwrap();
            }
        }
    });

    assert_eq!(call(publish(&ingress, &[leaving]), post("x")).0, 502);
    assert_eq!(requests.load(Ordering::Relaxed), 1);
}

#[test]
fn idempotent_request_on_a_stale_connection_is_repeated_with_the_only_backend() {
    let ingress = start();
    // Answers one request, and closes the connection at the next.
    let once = backend(|mut stream| {
        while !line(&mut stream).trim().is_empty() {}
        let _ = stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n");
        line(&mut stream);
    });
    let port = publish(&ingress, &[once]);

    wait(async {
        let mut client = client(port).await;
        for _ in 0..5 {
            assert_eq!(ask(&mut client, get("/")).await.0, 204);
        }
    });
}

#[test]
fn reset_of_a_backend_reaches_the_client_with_its_code() {
    let ingress = start();
    let busy =
        http2_backend(100, |_, mut respond| async move { respond.send_reset(Reason::ENHANCE_YOUR_CALM) });
    let port = publish(&ingress, &[busy]);

    let error = wait(async { client(port).await.send_request(get("/")).await }).unwrap_err();

    let reason =
        std::error::Error::source(&error).and_then(|source| source.downcast_ref::<h2::Error>()?.reason());
    assert_eq!(reason, Some(Reason::ENHANCE_YOUR_CALM));
}

#[test]
fn messages_flow_both_ways_until_the_client_cancels() {
    let ingress = start();
    let (ended_sender, mut ended) = mpsc::unbounded_channel();
    let echo = http2_backend(100, move |mut body, mut respond| {
        let ended_sender = ended_sender.clone();
        async move {
            let mut response = respond.send_response(Response::new(()), false).unwrap();
            while let Some(data) = body.data().await {
                match data {
                    Ok(data) => response.send_data(data, false).unwrap(),
                    Err(error) => return ended_sender.send(error.reason()).unwrap(),
                }
            }
        }
    });
    let port = publish(&ingress, &[echo]);

    let conversation = async {
        let stream = tokio::net::TcpStream::connect(("127.0.0.1", port)).await.unwrap();
        let (mut client, connection) = h2::client::handshake(stream).await.unwrap();
        tokio::spawn(connection);
        let (response, mut upload) = client.send_request(post("").map(drop), false).unwrap();
        let mut download = response.await.unwrap().into_body();
        for message in ["one", "two"] {
            upload.send_data(message.into(), false).unwrap();
            assert_eq!(download.data().await.unwrap().unwrap(), message);
        }
        upload.send_reset(Reason::CANCEL);
        assert_eq!(ended.recv().await.unwrap(), Some(Reason::CANCEL));
    };
    wait(async { timeout(DEADLINE, conversation).await }).unwrap();

    eventually("nothing in flight", || ingress.in_flight(&task(echo)) == 0);
    assert_eq!(counters(&ingress, port).backends[0].failed, 0);
}

#[test]
fn downloads_that_are_not_read_do_not_block_others() {
    let ingress = ingress::Ingress::start(ingress::Config { threads: 1, ..Default::default() }).unwrap();
    let long = Bytes::from(vec![b'x'; 4_000_000]);
    let downloads = http2_backend(100, move |_, mut respond| {
        let mut response = respond.send_response(Response::new(()), false).unwrap();
        response.send_data(long.clone(), true).unwrap();
        async {}
    });
    let port = publish(&ingress, &[downloads]);

    wait(async {
        let mut not_reading = client(port).await;
        let mut responses = Vec::new();
        for _ in 0..40 {
            responses.push(not_reading.send_request(get("/")).await.unwrap());
        }

        let mut reading = client(port).await;
        let (_, _, body) = timeout(DEADLINE, ask(&mut reading, get("/"))).await.unwrap();

        assert_eq!(body.len(), 4_000_000);
    });
}

#[test]
fn long_response_headers_pass() {
    let ingress = start();
    let verbose = http2_backend(100, |_, mut respond| async move {
        let response = Response::builder().header("grpc-message", "x".repeat(40_000)).body(()).unwrap();
        respond.send_response(response, true).unwrap();
    });
    let port = publish(&ingress, &[verbose]);

    let response = wait(async {
        let stream = tokio::net::TcpStream::connect(("127.0.0.1", port)).await.unwrap();
        let (mut client, connection) = h2::client::handshake(stream).await.unwrap();
        tokio::spawn(connection);
        client.send_request(get("/").map(drop), true).unwrap().0.await.unwrap()
    });

    assert_eq!(response.headers()["grpc-message"].len(), 40_000);
    assert!(response.body().is_end_stream(), "gRPC's \"Trailers-Only\" is a single frame");
}

#[test]
fn body_of_a_get_without_a_length_reaches_an_http1_backend() {
    let ingress = start();
    let port = publish(&ingress, &[echo_request(false, "a")]);

    let body = wait(async {
        let io = TokioIo::new(tokio::net::TcpStream::connect(("127.0.0.1", port)).await.unwrap());
        let (mut client, connection) =
            hyper::client::conn::http2::handshake(TokioExecutor::new(), io).await.unwrap();
        tokio::spawn(connection);
        let query = StreamBody::new(stream::iter([Ok::<_, hyper::Error>(Frame::data(Bytes::from("query")))]));
        let response = client.send_request(get("/").map(|_| query)).await.unwrap();
        response.into_body().collect().await.unwrap().to_bytes()
    });

    assert!(body.ends_with(b"\nquery"), "{body:?}");
}
