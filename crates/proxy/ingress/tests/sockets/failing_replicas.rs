//! Outlier detection and the limits of retries.

use std::io::{Read, Write};
use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::Duration;

use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use ingress::AppProtocol::{Bytes, Http};
use ingress::{Config, Ingress, Policy};
use socket2::SockRef;

use crate::http::{Client, GET, POST, named, ok, web};
use crate::http2;
use crate::overload::{BLOCK, blocking, limited, send};
use crate::service::{Service, table};
use crate::support::{backend, connect, eventually, publish, refusing, task, wait};

const UNAVAILABLE: &str = "HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\n\r\n";
const CRASH: &str = "GET /crash HTTP/1.1\r\nHost: h\r\n\r\n";

/// Starts six backends that reset the connection of a request for `/crash`, and count these.
fn crashing() -> ([SocketAddr; 6], Arc<AtomicUsize>) {
    let crashes = Arc::new(AtomicUsize::new(0));
    let start = |_| {
        let crashes = crashes.clone();
        backend(move |mut stream| {
            let mut request = [0; 4096];
            while let Ok(1..) = stream.read(&mut request) {
                if request.starts_with(b"GET /crash") {
                    crashes.fetch_add(1, SeqCst);
                    return SockRef::from(&stream).set_linger(Some(Duration::ZERO)).unwrap();
                }
                let _ = stream.write_all(ok("fine").as_bytes());
            }
        })
    };
    (std::array::from_fn(start), crashes)
}

#[test]
fn replica_with_errors_is_ejected_and_returns_after_a_probe() {
    static IS_REPAIRED: AtomicBool = AtomicBool::new(false);
    let failing = web(|_| Some(if IS_REPAIRED.load(SeqCst) { ok("repaired") } else { UNAVAILABLE.into() }));
    let service = Service::start(Http, Policy::default(), &[named("a"), named("b"), named("c"), failing]);
    let mut client = Client::new(service.port);

    let failed = (0..1000).filter(|_| client.ask(GET).body.is_empty()).count();

    assert!((5..10).contains(&failed), "{failed}");
    assert_eq!((service.counters().ejected, service.counters().ejections), (1, 1));
    IS_REPAIRED.store(true, SeqCst);
    eventually("the replica is probed", || client.ask(GET).body == "repaired");
    eventually("the replica has returned", || service.counters().ejected == 0);
}

#[test]
fn ejected_replica_still_serves_if_no_other_is_left() {
    let failing = web(|request| {
        Some(if request.first.starts_with("POST") { ok("ejected") } else { UNAVAILABLE.into() })
    });
    for policy in [Policy::default(), limited()] {
        // Waiting for the next probe must not pass for serving.
        let policy = Policy { queue_length: 0, ..policy };
        for remaining in [vec![failing], vec![failing, refusing()]] {
            let service = Service::start(Http, policy, &[named("healthy"), failing]);
            let mut client = Client::new(service.port);
            eventually("the replica is ejected", || {
                client.ask(GET);
                service.counters().ejected == 1
            });

            service.update(policy, &remaining);

            assert_eq!(service.counters().ejected, 1);
            (0..10).for_each(|_| assert_eq!(client.ask(POST).body, "ejected", "{policy:?} {remaining:?}"));
        }
    }
}

#[test]
fn grpc_errors_of_the_server_eject_unless_detection_is_off() {
    let replica = |status: &'static str| {
        let answer = move |_| async move {
            Response::builder().header("grpc-status", status).body(Full::default()).unwrap()
        };
        http2::serve(true, answer).0
    };
    let (on, off) = (Policy::default(), Policy { outlier_errors: None, ..Policy::default() });
    for (policy, status, ejected) in [(on, "14", 1), (on, "5", 0), (off, "14", 0)] {
        let service = Service::start(Http, policy, &[replica("0"), replica(status)]);

        wait(async {
            let mut client = http2::client(service.port).await;
            for _ in 0..60 {
                http2::ask(&mut client, http2::get("/")).await;
            }
        });

        assert_eq!(service.counters().ejected, ejected, "{status}");
    }
}

#[test]
fn delivered_request_is_retried_at_most_once() {
    let (backends, crashes) = crashing();
    // The earlier requests fill the pools, where a crash looks like a stale connection.
    for (retries_delivered, earlier, expected) in [(true, 0, 2), (true, 30, 2), (false, 0, 1), (false, 30, 1)]
    {
        let start =
            |protocol| Service::start(protocol, Policy { retries_delivered, ..Policy::default() }, &backends);
        let [http1, http2, tcp] = [Http, Http, Bytes].map(start);

        let mut client = Client::new(http1.port);
        (0..earlier).for_each(|_| assert_eq!(client.ask(GET).body, "fine"));
        assert_eq!(client.ask(CRASH).first, "HTTP/1.1 502 Bad Gateway");
        assert_eq!(crashes.swap(0, SeqCst), expected, "HTTP/1");

        wait(async {
            let mut client = http2::client(http2.port).await;
            for _ in 0..earlier {
                assert_eq!(http2::ask(&mut client, http2::get("/")).await.0, 200);
            }
            assert_eq!(http2::ask(&mut client, http2::get("/crash")).await.0, 502);
        });
        assert_eq!(crashes.swap(0, SeqCst), expected, "HTTP/2");

        let mut client = connect(tcp.port);
        client.write_all(CRASH.as_bytes()).unwrap();
        assert!(client.read(&mut [0]).is_err());
        assert_eq!(crashes.swap(0, SeqCst), expected, "TCP");
    }
}

#[test]
fn error_response_is_not_retried() {
    static REQUESTS: AtomicUsize = AtomicUsize::new(0);
    for status in [429_u16, 500, 502, 503, 504] {
        let failing = || {
            web(move |request| {
                REQUESTS.fetch_add(usize::from(request.first.starts_with("GET ")), SeqCst);
                Some(format!("HTTP/1.1 {status} Error\r\nContent-Length: 6\r\n\r\nfailed"))
            })
        };
        let service = Service::start(Http, Policy::default(), &[failing(), failing()]);

        assert_eq!(Client::new(service.port).ask(GET).body, "failed");
        wait(async {
            let mut client = http2::client(service.port).await;
            assert_eq!(http2::ask(&mut client, http2::get("/")).await.0, status);
        });

        assert_eq!(REQUESTS.swap(0, SeqCst), 2, "{status}");
    }
}

#[test]
fn retries_end_with_the_budget() {
    let (backends, crashes) = crashing();
    let service = Service::start(Http, Policy::default(), &backends);
    let mut client = Client::new(service.port);

    (0..200).for_each(|_| drop(client.ask(CRASH)));

    let counters = service.counters();
    assert_eq!((crashes.load(SeqCst), counters.retries, counters.retries_denied), (340, 140, 60));
}

#[test]
fn undelivered_request_fails_over_without_retries() {
    let policy = Policy { retries_delivered: false, ..Policy::default() };
    for protocol in [Http, Bytes] {
        let service = Service::start(protocol, policy, &[refusing(), refusing(), refusing(), named("a")]);

        (0..10).for_each(|_| assert_eq!(Client::new(service.port).ask(GET).body, "a"));
    }
}

#[test]
fn request_stays_with_a_lost_replica_without_retries() {
    let policy = Policy { retries_delivered: false, is_measured: true, ..Policy::default() };
    let (lost, release) = blocking();
    let service = Service::start(Http, policy, &[lost]);
    let mut client = send(&service.ingress, service.port, BLOCK);

    service.update(policy, &[named("other")]);
    service.ingress.mark_lost(&[task(lost)]);
    eventually("the loss was noticed", || service.load().request_time > Duration::from_millis(600));

    drop(release);
    assert_eq!(client.read().body, "old");
}

#[test]
fn broken_connection_of_an_http2_request_counts_against_its_replica() {
    for response in ["", "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\npart"] {
        let replica = backend(move |mut stream| {
            let _ = stream.read(&mut [0; 4096]).and_then(|_| stream.write_all(response.as_bytes()));
        });
        let service = Service::start(Http, Policy::default(), &[replica]);

        wait(async {
            let request = Request::post("http://h/").body(Full::default()).unwrap();
            if let Ok(response) = http2::client(service.port).await.send_request(request).await {
                assert!(response.status() == 502 || response.collect().await.is_err());
            }
        });

        assert_eq!(service.ingress.counters()[0].backends[0].failed, 1, "{response:?}");
    }
}

#[test]
fn replica_that_hangs_is_ejected() {
    let policy = Policy { outlier_errors: NonZeroU32::new(1), ..Policy::default() };
    let over_http1: fn(u16) = |port| drop(Client::new(port).ask(GET));
    let over_http2 =
        |port| drop(wait(async { http2::ask(&mut http2::client(port).await, http2::get("/")).await }));
    for ask in [over_http1, over_http2] {
        let backends = [http2::echo_request(false, "a"), http2::serve(false, |_| std::future::pending()).0];
        let config = Config { threads: 1, stall_timeout: Duration::from_millis(500), ..Config::default() };
        let ingress = Ingress::start(config).unwrap();
        let port = publish(&ingress, |port| table(port, Http, policy, &backends));

        eventually("the replica is ejected", || {
            ask(port);
            ingress.service_counters()[0].ejected == 1
        });
    }
}
