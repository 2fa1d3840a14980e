//! Clients that stop sending or reading while they hold a permit.

use std::io::{Read, Write};
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use h2::client::SendRequest;
use http::Request;
use ingress::AppProtocol::Http;
use ingress::{Config, Ingress};

use crate::http::{Client, GET, POST, ok};
use crate::http2;
use crate::overload::{BLOCK, blocking, limited, send};
use crate::service::{ID, table};
use crate::support::{backend, eventually, publish};

const LIMIT: Duration = Duration::from_millis(200);

fn start(replica: SocketAddr) -> (Ingress, u16) {
    let ingress =
        Ingress::start(Config { threads: 1, client_stall_timeout: LIMIT, ..Config::default() }).unwrap();
    let port = publish(&ingress, |port| table(port, Http, limited(), &[replica]));
    (ingress, port)
}

/// Starts a backend that never answers a POST, and has a body without an end at `/endless`.
fn replica() -> SocketAddr {
    backend(|mut stream| {
        let mut request = [0; 4096];
        while let Ok(1..) = stream.read(&mut request) {
            if request.starts_with(b"GET /endless") {
                let _ = stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n");
                while stream.write_all(&[0; 64 * 1024]).is_ok() {}
            } else if !request.starts_with(b"POST") {
                let _ = stream.write_all(ok("fine").as_bytes());
            }
        }
    })
}

async fn http2_client(port: u16) -> SendRequest<Bytes> {
    let stream = tokio::net::TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    let (sender, connection) = h2::client::handshake(stream).await.unwrap();
    tokio::spawn(connection);
    sender
}

#[test]
fn stalled_client_loses_its_permit_and_is_no_failure_of_the_replica() {
    let (ingress, port) = start(replica());
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let mut client = runtime.block_on(http2_client(port));
    let [mut upload, mut download] = [port; 2].map(Client::new);

    upload.send(POST.trim_end_matches("dy"));
    download.send("GET /endless HTTP/1.1\r\nHost: h\r\n\r\n");
    let _upload = client.send_request(Request::post("http://h/").body(()).unwrap(), false).unwrap();
    let _download = client.send_request(Request::get("http://h/endless").body(()).unwrap(), true).unwrap();
    eventually("all have arrived", || ingress.load()[ID].arrived == 4);

    assert_eq!(Client::new(port).ask(GET).body, "fine");
    assert_eq!(upload.read().first, "HTTP/1.1 408 Request Timeout");
    eventually("no load is left", || ingress.load()[ID].requests == 0);
    assert_eq!(ingress.counters()[0].backends[0].failed, 0);
}

#[test]
fn slow_replica_and_pause_of_a_grpc_client_have_no_limit() {
    let (slow, release) = blocking();
    let [(http, http_port), (grpc, grpc_port)] = [slow, http2::echo_request(true, "a")].map(start);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let mut waiting = send(&http, http_port, BLOCK);
    let call = Request::post("http://h/").header("content-type", "application/grpc").body(()).unwrap();
    let (response, mut messages) =
        runtime.block_on(http2_client(grpc_port)).send_request(call, false).unwrap();
    eventually("both have waited for longer", || grpc.load()[ID].request_time > 3 * LIMIT);

    drop(release);
    messages.send_data(Bytes::new(), true).unwrap();

    assert_eq!(waiting.read().body, "old");
    assert_eq!(runtime.block_on(response).unwrap().status(), 200);
}
