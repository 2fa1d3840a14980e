//! NTLM and Negotiate, which authenticate a connection.

use std::convert::Infallible;
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use http::{Request, Response};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use ingress::AppProtocol::Http;
use ingress::Policy;
use load_balancer::HttpVersion::{self, Http1, Http2};

use crate::http::{Client, GET, POST, named};
use crate::http2;
use crate::routes::{EdgeProxy, PROTOCOLS};
use crate::service::Service;
use crate::support::{backend, eventually, wait};

/// A minimal challenge message of NTLM.
const CHALLENGE: &str = "NTLM TlRMTVNTUAACAAAAAAAAAAAAAAACAgAAASNFZ4mrze8=";

/// Admits a connection after this many requests with credentials, and answers with the last ones.
async fn serve(stream: TcpStream, version: HttpVersion, steps: usize, signed_in: &AtomicUsize) {
    let credentials = Mutex::new(Vec::new());
    let service = service_fn(|request: Request<Incoming>| {
        let mut credentials = credentials.lock().unwrap();
        if let Some(value) = request.headers().get("authorization") {
            credentials.push(value.to_str().unwrap().to_owned());
            signed_in.fetch_add(usize::from(credentials.len() == steps), SeqCst);
        }
        let response = match credentials.get(steps - 1) {
            Some(user) => Response::builder().body(user.clone()),
            None => Response::builder().status(401).header("www-authenticate", CHALLENGE).body(String::new()),
        };
        std::future::ready(Ok::<_, Infallible>(response.unwrap()))
    });
    stream.set_nonblocking(true).unwrap();
    let io = TokioIo::new(tokio::net::TcpStream::from_std(stream).unwrap());
    let builder = Builder::new(TokioExecutor::new());
    let builder = if version == Http1 { builder.http1_only() } else { builder.http2_only() };
    let _ = builder.serve_connection(io, service).await;
    signed_in.fetch_sub(usize::from(credentials.lock().unwrap().len() >= steps), SeqCst);
}

/// Starts replicas, and counts their open connections that are authenticated.
fn replicas(version: HttpVersion, steps: usize) -> ([SocketAddr; 3], Arc<AtomicUsize>) {
    let signed_in = Arc::new(AtomicUsize::new(0));
    let start =
        |signed_in: Arc<AtomicUsize>| backend(move |stream| wait(serve(stream, version, steps, &signed_in)));
    ([(); 3].map(|()| start(signed_in.clone())), signed_in)
}

fn sign_in(client: &mut Client, user: &str) {
    let request = format!("GET / HTTP/1.1\r\nHost: h\r\nAuthorization: {user}\r\n\r\n");
    assert_eq!([client.ask(&request).body, client.ask(&request).body], ["", user]);
}

#[test]
fn authenticated_connection_serves_only_its_http1_client_and_ends_with_it() {
    let (replicas, signed_in) = replicas(Http1, 2);
    let service = Service::start(Http, Policy::default(), &replicas);
    let mut clients =
        ["NTLM ann", "negotiate bob", "Kerberos eve"].map(|user| (Client::new(service.port), user));

    clients.iter_mut().for_each(|(client, user)| sign_in(client, user));
    // Until the clients are without a task, and a shared connection would be too old for a POST.
    std::thread::sleep(Duration::from_millis(1500));

    for request in [POST, GET].repeat(10) {
        clients.iter_mut().for_each(|(client, user)| assert_eq!(client.ask(request).body, *user));
        assert_eq!(Client::new(service.port).ask(request).first, "HTTP/1.1 401 Unauthorized");
    }
    drop(clients);
    eventually("the connections are closed", || signed_in.load(SeqCst) == 0);
}

#[test]
fn authenticated_connection_serves_only_its_http2_client_and_ends_with_it() {
    for version in [Http1, Http2] {
        let (replicas, signed_in) = replicas(version, 2);
        let service = Service::start(Http, Policy::default(), &replicas);

        wait(async {
            let mut client = http2::client(service.port).await;
            for status in [401, 200] {
                let mut request = http2::get("/");
                request.headers_mut().insert("authorization", "Negotiate ann".parse().unwrap());
                assert_eq!(http2::ask(&mut client, request).await.0, status, "{version:?}");
            }
            for _ in 0..20 {
                let mut stranger = http2::client(service.port).await;
                assert_eq!(http2::ask(&mut stranger, http2::get("/")).await.0, 401, "{version:?}");
                assert_eq!(http2::ask(&mut client, http2::get("/")).await.2, "Negotiate ann", "{version:?}");
            }
        });

        eventually("the connection is closed", || signed_in.load(SeqCst) == 0);
    }
}

#[test]
fn client_signs_in_again_after_its_replica_is_removed() {
    let (replicas, signed_in) = replicas(Http1, 2);
    let service = Service::start(Http, Policy::default(), &replicas[..1]);
    let mut client = Client::new(service.port);
    sign_in(&mut client, "NTLM ann");

    service.update(Policy::default(), &replicas[1..]);

    eventually("the connection is closed", || signed_in.load(SeqCst) == 0);
    sign_in(&mut client, "NTLM ann");
    (0..10).for_each(|_| assert_eq!(client.ask(GET).body, "NTLM ann"));
}

#[test]
fn curl_signs_in_with_ntlm_on_a_route_of_several_services() {
    let (replicas, _) = replicas(Http1, 2);
    let services = Vec::from_iter(replicas.chunks(1).map(|replica| ("shop.test", "weight=1", replica)));
    let edge = EdgeProxy::start(&services);

    for protocol in PROTOCOLS {
        let user = edge.expect(&format!("{protocol} --ntlm -u ann:secret https://shop.test/?[1-10]"), &[]);
        let stranger = edge.expect(&format!("{protocol} https://shop.test/?[1-10]"), &[]);

        assert_eq!(user.matches(" 200 ").count(), 10, "{user}");
        assert_eq!(stranger.matches(" 401 ").count(), 10, "{stranger}");
    }
}

#[test]
fn connection_to_an_authentication_server_admits_no_other_client() {
    let (([auth, ..], _), web) = (replicas(Http1, 1), [named("web")]);
    // The first service is named `0`.
    for host in ["0", "127.0.0.1"] {
        let option = format!("forward_auth=http://{host}:{}", auth.port());
        let edge = EdgeProxy::start(&[("http://login.test", "", &[auth]), ("http://shop", &option, &web)]);
        let mut client = Client::new(edge.http);

        let user = client.ask("GET / HTTP/1.1\r\nHost: shop\r\nAuthorization: Negotiate ann\r\n\r\n");

        assert_eq!(user.body, "web");
        (0..10).for_each(|_| assert_eq!(Client::new(edge.http).ask(GET).first, "HTTP/1.1 401 Unauthorized"));
    }
}

#[test]
fn credentials_that_a_route_adds_authenticate_no_other_client() {
    let ([replica, ..], signed_in) = replicas(Http1, 1);
    let edge = EdgeProxy::start(&[("shop.test", "request_headers=Authorization:Negotiate", &[replica])]);

    for protocol in PROTOCOLS {
        edge.expect(&format!("{protocol} https://shop.test/"), &[" 200 "]);

        eventually("the connection is closed", || signed_in.load(SeqCst) == 0);
    }
}
