//! Requests and responses on real sockets of the loopback interface.
#![cfg(test)]

use bytes::Bytes;
use http::uri::Authority;
use http::{HeaderMap, Request};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use ingress::http1_client::{Error, Exchange};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

type Body = UnsyncBoxBody<Bytes, ()>;
type Fields = [(&'static str, &'static str)];

const CHUNKED: &str = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n";

fn map(fields: &Fields) -> HeaderMap {
    fields.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect()
}

fn data(text: &'static str) -> Frame<Bytes> {
    Frame::data(text.into())
}

fn channel() -> (UnboundedSender<Result<Frame<Bytes>, ()>>, Body) {
    let (sender, mut frames) = unbounded_channel();
    let frames = futures_util::stream::poll_fn(move |context| frames.poll_recv(context));
    (sender, StreamBody::new(frames).boxed_unsync())
}

/// Returns the exchange, and the socket of its server.
async fn start(method: &str, fields: &Fields, body: Option<Body>) -> (Exchange<Body>, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let socket = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    socket.writable().await.unwrap();
    let mut parts = Request::builder().method(method).uri("https://x/a?b").body(()).unwrap().into_parts().0;
    parts.headers = map(fields);
    (Exchange::new(socket, &parts, &Authority::from_static("h"), body), listener.accept().await.unwrap().0)
}

/// Returns the error of a request that gets no response, and what its server has received after `Host`.
async fn send(fields: &Fields, frames: Vec<Frame<Bytes>>) -> (Error, String) {
    let has_body = !frames.is_empty();
    let body = StreamBody::new(futures_util::stream::iter(frames.into_iter().map(Ok))).boxed_unsync();
    let (exchange, mut server) = start("GET", fields, has_body.then_some(body)).await;
    server.shutdown().await.unwrap();
    let (error, mut received) = (exchange.await.err().unwrap(), String::new());
    server.read_to_string(&mut received).await.unwrap();
    (error, received.strip_prefix("GET /a?b HTTP/1.1\r\nhost: h\r\n").unwrap().to_owned())
}

/// Describes a response that arrives in pieces: status, fields, data, trailers, and whether the connection is reused.
async fn receive(method: &str, response: &str, piece_bytes: usize) -> Result<String, Error> {
    let (exchange, mut server) = start(method, &[], None).await;
    let response = response.to_owned();
    let _server = tokio::spawn(async move {
        server.set_nodelay(true)?;
        for piece in response.as_bytes().chunks(piece_bytes) {
            server.write_all(piece).await?;
            tokio::task::yield_now().await;
        }
        server.shutdown().await.map(|()| server)
    });
    let (parts, mut download) = exchange.await?.into_parts();
    let body = (&mut download).collect().await?;
    let (trailers, is_reused) = (body.trailers().cloned(), download.take_connection().is_some());
    Ok(format!("{:?} {:?} {:?} {trailers:?} {is_reused}", parts.status, parts.headers, body.to_bytes()))
}

#[tokio::test]
async fn cookies_are_joined_and_te_is_a_connection_option() {
    let sent = send(&[("cookie", "a=1"), ("te", "trailers"), ("cookie", "b=2"), ("host", "x")], vec![]).await;

    assert_eq!(sent.1, "cookie: a=1; b=2\r\nte: trailers\r\nconnection: te\r\n\r\n");
}

#[tokio::test]
async fn request_has_one_length_and_no_bytes_beyond_it() {
    let fields = [("content-length", "+3"), ("content-length", "9"), ("transfer-encoding", "chunked")];
    for (frames, error, expected) in [
        (vec![], Error::Closed, "content-length: 0\r\n\r\n"),
        (vec![data("ab"), data("c")], Error::Closed, "content-length: 3\r\n\r\nabc"),
        (vec![data("ab"), data("cGET /")], Error::RequestBody, "content-length: 3\r\n\r\nab"),
        (vec![data("ab")], Error::RequestBody, "content-length: 3\r\n\r\nab"),
    ] {
        assert_eq!(send(&fields, frames).await, (error, expected.to_owned()));
    }
}

#[tokio::test]
async fn body_without_a_length_is_chunked_with_its_declared_trailers() {
    let trailers = map(&[("sum", "1"), ("other", "2"), ("host", "3"), ("x-real-ip", "4")]);
    let frames = vec![data(""), data("0123456789"), Frame::trailers(trailers)];

    let (_, sent) = send(&[("trailer", "Sum, host, x-real-ip")], frames).await;

    assert!(
        sent.ends_with("transfer-encoding: chunked\r\n\r\na\r\n0123456789\r\n0\r\nsum: 1\r\n\r\n"),
        "{sent}"
    );
}

#[tokio::test]
async fn response_is_decoded_however_it_is_split() {
    let length = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n";
    let interim = "HTTP/1.1 103 Early Hints\r\nLink: a\r\n\r\n";
    for (method, response, expected) in [
        ("GET", format!("{interim}{length}ab"), Ok(r#"200 {"content-length": "2"} b"ab" None true"#)),
        ("HEAD", length.into(), Ok(r#"200 {"content-length": "2"} b"" None true"#)),
        ("GET", format!("{CHUNKED}1\r\na\r\n1;x\r\nb\r\n0\r\n\r\n"), Ok(r#"200 {} b"ab" None true"#)),
        ("GET", format!("{CHUNKED}0\r\nA: 1\r\nHost: x\r\n\r\n"), Ok(r#"200 {} b"" Some({"a": "1"}) true"#)),
        ("GET", "HTTP/1.1 200 OK\r\nA:\r\n\r\nab".into(), Ok(r#"200 {"a": ""} b"ab" None false"#)),
        (
            "GET",
            "HTTP/1.1 204 \r\nConnection: close, a\r\nA: 1\r\n\r\n".into(),
            Ok(r#"204 {} b"" None false"#),
        ),
        ("GET", format!("{length}a"), Err(Error::Closed)),
        ("GET", format!("{CHUNKED}1\r\na\r\n"), Err(Error::Closed)),
        ("GET", format!("{CHUNKED}1\r\nab"), Err(Error::InvalidResponse("malformed chunked body"))),
    ] {
        for piece_bytes in [1, 7, usize::MAX] {
            assert_eq!(receive(method, &response, piece_bytes).await, expected.map(str::to_owned));
        }
    }
}

#[tokio::test]
async fn connection_with_bytes_after_the_response_is_not_reused() {
    let received = receive("GET", "HTTP/1.1 204 \r\n\r\nHTTP/1.1 200 OK\r\n", usize::MAX).await;

    assert_eq!(received.unwrap(), r#"204 {} b"" None false"#);
}

#[tokio::test]
async fn head_above_the_limit_is_refused() {
    for end in ["", "\r\n\r\n"] {
        let response = format!("HTTP/1.1 200 OK\r\nA: {}{end}", "a".repeat(http1::RESPONSE_HEAD_BYTES_MAX));

        assert_eq!(receive("GET", &response, 50_000).await, Err(Error::InvalidResponse("header too long")));
    }
}

#[tokio::test]
async fn upload_goes_on_after_an_early_response_whose_connection_is_not_reused() {
    let (frames, body) = channel();
    let (exchange, mut server) = start("POST", &[("content-length", "4")], Some(body)).await;
    server.write_all(b"HTTP/1.1 204 \r\n\r\n").await.unwrap();

    assert!(exchange.await.unwrap().into_body().take_connection().is_none());
    frames.send(Ok(data("late"))).unwrap();

    let mut received = String::new();
    server.read_to_string(&mut received).await.unwrap();
    assert!(received.ends_with("\r\n\r\nlate"), "{received}");
}

#[tokio::test]
async fn failed_upload_ends_the_response_and_gets_no_last_chunk() {
    let (frames, body) = channel();
    let (exchange, mut server) = start("POST", &[], Some(body)).await;
    server.write_all(CHUNKED.as_bytes()).await.unwrap();
    let download = exchange.await.unwrap().into_body();

    frames.send(Err(())).unwrap();

    assert_eq!(download.collect().await.err(), Some(Error::RequestBody));
    let mut received = String::new();
    server.read_to_string(&mut received).await.unwrap();
    assert!(received.ends_with("chunked\r\n\r\n"), "{received}");
}

#[tokio::test]
async fn reset_during_the_upload_does_not_complete_a_close_delimited_body() {
    for (sends_fin, expected) in [(false, Err(Error::Closed)), (true, Ok(Bytes::from("ab")))] {
        let (frames, body) = channel();
        let (exchange, mut server) = start("POST", &[], Some(body)).await;
        server.write_all(b"HTTP/1.1 200 OK\r\n\r\nab").await.unwrap();
        let download = exchange.await.unwrap().into_body();
        server.peek(&mut [0]).await.unwrap();

        if sends_fin {
            server.shutdown().await.unwrap();
        }
        // With unread data, this resets the connection.
        drop(server);
        while frames.send(Ok(data("x"))).is_ok() {
            tokio::task::yield_now().await;
        }

        assert_eq!(download.collect().await.map(|body| body.to_bytes()), expected);
    }
}
