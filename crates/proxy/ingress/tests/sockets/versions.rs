//! Two versions of a service: their responses, probes and assets.

use std::io::{Read, Write};
use std::net::SocketAddr;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;

use ingress::AppProtocol::{Bytes, Http};
use ingress::{Backend, Ingress, Policy, Responses, VersionQuery};

use crate::http::{Client, GET, named, ok, web};
use crate::http2;
use crate::overload::limited;
use crate::routes::EdgeProxy;
use crate::service::{ID, Service, table};
use crate::support::{connect, eventually, refusing, wait};

const NOT_FOUND: &str = "HTTP/1.1 404 Not Found\r\nContent-Length: 4\r\n\r\nnone";
const ERROR: &str = "HTTP/1.1 500 Internal Server Error\r\nContent-Length: 0\r\n\r\n";

fn backends(versions: &[(u32, SocketAddr)]) -> Vec<Backend> {
    let backend = |&(version, address): &(u32, SocketAddr)| Backend {
        version,
        ..Backend::new(address, format!("v{version}"))
    };
    versions.iter().map(backend).collect()
}

fn update(service: &Service, policy: Policy, versions: &[(u32, SocketAddr)]) {
    let mut table = table(service.port, Http, policy, &[]);
    table.ports.get_mut(&service.port).unwrap().tcp.as_mut().unwrap().backends = backends(versions);
    assert!(service.ingress.apply(table).is_empty());
}

fn start(policy: Policy, old: SocketAddr, new: SocketAddr) -> Service {
    let service = Service::start(Http, policy, &[]);
    update(&service, policy, &[(1, old), (2, new)]);
    service
}

/// Starts a route whose two versions are the same server.
fn start_route(url: &str, options: &str, server: SocketAddr) -> EdgeProxy {
    let edge = EdgeProxy::start(&[]);
    let mut table = edge.table(&[(url, options, &[server])]);
    table.routing.services.get_mut(ID).unwrap().backends = backends(&[(1, server), (2, server)]);
    assert!(edge.ingress.apply(table).is_empty());
    edge
}

/// Starts a backend that has only the paths with its name.
fn site(name: &'static str) -> SocketAddr {
    web(move |request| Some(if request.first.contains(name) { ok(name) } else { NOT_FOUND.into() }))
}

/// Returns the bodies for a client of HTTP/1 and for one of HTTP/2.
fn get(port: u16, path: &str) -> [String; 2] {
    [
        Client::new(port).ask(&format!("GET {path} HTTP/1.1\r\nHost: shop\r\n\r\n")).body,
        wait(async { http2::ask(&mut http2::client(port).await, http2::get(path)).await.2 }),
    ]
}

fn responses(ingress: &Ingress, probes: &[&str]) -> Vec<Responses> {
    let probes = probes.iter().map(|path| (*path).to_owned()).collect();
    let query = VersionQuery { service: ID.into(), versions: vec![1, 2], probes };
    ingress.responses(&[query]).remove(ID).unwrap_or_default()
}

/// Probes a path, and returns for each version whether that has failed.
fn probe(ingress: &Ingress, path: &str) -> Vec<bool> {
    responses(ingress, &[path, "no path", "/a\r\nb"]);
    eventually("both probes have ended", || responses(ingress, &[]).len() == 2);
    let responses = responses(ingress, &[]);
    assert!(responses.iter().all(|it| it.requests == 0));
    responses.iter().flat_map(|it| &it.probes).map(|it| it.is_error).collect()
}

#[test]
fn errors_count_for_their_version_despite_ejection_and_retries() {
    for failing in [web(|_| Some(ERROR.into())), web(|_| None)] {
        let service = start(Policy::default(), named("old"), failing);

        let served = (0..50).flat_map(|_| get(service.port, "/")).filter(|body| body == "old").count();

        update(&service, Policy::default(), &[]);
        let [old, new] = &responses(&service.ingress, &[])[..] else { panic!("two versions") };
        assert_eq!((old.requests, old.errors), (served as u64, 0));
        assert!(new.errors >= 20 && new.errors == new.requests, "{new:?}");
        assert!(new.samples.iter().all(|it| it.is_error && it.source == old.samples[0].source));
    }
}

#[test]
fn statuses_on_a_plain_port_count_for_their_version() {
    let service = Service::start(Bytes, Policy::default(), &[]);
    for backend in [(1, named("old")), (2, web(|_| Some(ERROR.into())))] {
        let mut table = table(service.port, Bytes, Policy::default(), &[]);
        table.ports.get_mut(&service.port).unwrap().tcp.as_mut().unwrap().backends = backends(&[backend]);
        assert!(service.ingress.apply(table).is_empty());
        let mut client = Client::new(service.port);

        client.ask(GET);
        client.ask(GET);
    }

    let responses = responses(&service.ingress, &[]);
    assert_eq!(Vec::from_iter(responses.iter().map(|it| (it.requests, it.errors))), [(2, 0), (2, 2)]);
}

#[test]
fn unanswered_request_counts_for_its_version_after_its_client_has_left() {
    for protocol in [Http, Bytes] {
        let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let service = Service::start(protocol, Policy::default(), &[]);
        let mut table = table(service.port, protocol, Policy::default(), &[]);
        table.ports.get_mut(&service.port).unwrap().tcp.as_mut().unwrap().backends =
            backends(&[(2, silent.local_addr().unwrap())]);
        assert!(service.ingress.apply(table).is_empty());
        let mut client = Client::new(service.port);

        client.send(GET);
        eventually("the request has arrived", || !responses(&service.ingress, &[]).is_empty());
        drop(client);

        assert_eq!(responses(&service.ingress, &[])[0].open_requests, 1);
    }
}

#[test]
fn request_that_its_server_closes_on_a_plain_port_is_not_open() {
    let service = Service::start(Bytes, Policy::default(), &[]);
    let mut table = table(service.port, Bytes, Policy::default(), &[]);
    table.ports.get_mut(&service.port).unwrap().tcp.as_mut().unwrap().backends =
        backends(&[(2, web(|_| None))]);
    assert!(service.ingress.apply(table).is_empty());
    let mut client = connect(service.port);

    client.write_all(GET.as_bytes()).unwrap();

    assert_eq!(client.read(&mut [0]).unwrap(), 0);
    assert_eq!(responses(&service.ingress, &[]), []);
}

#[test]
fn refused_request_counts_once_for_its_version() {
    let service = Service::start(Http, Policy::default(), &[]);
    update(&service, Policy::default(), &[(2, refusing())]);

    get(service.port, "/");

    assert_eq!(Vec::from_iter(responses(&service.ingress, &[]).iter().map(|version| version.errors)), [2]);
}

#[test]
fn fallback_serves_requests_that_count_for_no_version() {
    let service = Service::start(Http, Policy::default(), &[]);
    let mut table = table(service.port, Http, Policy::default(), &[]);
    let fallback = Backend { is_fallback: true, version: 1, ..Backend::new(named("old"), "old") };
    table.ports.get_mut(&service.port).unwrap().tcp.as_mut().unwrap().backends = vec![fallback];
    assert!(service.ingress.apply(table).is_empty());

    assert_eq!(get(service.port, "/"), ["old", "old"]);
    assert_eq!(responses(&service.ingress, &[]), []);
}

#[test]
fn version_with_enough_samples_is_ejected() {
    let service = start(Policy::default(), named("old"), web(|_| Some(ERROR.into())));
    let mut client = Client::new(service.port);

    eventually("the replica is ejected", || {
        client.ask(GET);
        service.counters().ejected == 1
    });

    assert!(responses(&service.ingress, &[])[1].samples.len() >= 64);
}

#[test]
fn missing_asset_is_fetched_from_the_other_version() {
    for policy in [Policy::default(), Policy { retries_delivered: false, ..limited() }] {
        let service = start(policy, site("old"), site("new"));

        std::thread::scope(|scope| {
            for name in ["old", "new"].repeat(15) {
                let port = service.port;
                scope.spawn(move || assert_eq!(get(port, &format!("/{name}.js?a=b.c")), [name; 2]));
            }
        });

        assert_eq!(service.counters().retries, 0);
    }
}

#[test]
fn removed_version_serves_its_assets_for_a_while() {
    for (old, expected) in [(site("old"), "old"), (refusing(), "none")] {
        let new = site("new");
        let service = start(Policy::default(), old, new);

        update(&service, Policy::default(), &[(2, new)]);

        assert_eq!(get(service.port, "/old.css"), [expected; 2]);
        assert_eq!(get(service.port, "/old"), ["none"; 2]);
        let mut client = Client::new(service.port);
        eventually("the grace period has ended", || {
            client.ask("GET /old.css HTTP/1.1\r\nHost: h\r\n\r\n").body == "none"
        });
    }
}

#[test]
fn only_assets_are_repeated_and_only_once() {
    static RECEIVED: AtomicUsize = AtomicUsize::new(0);
    let server = web(|_| {
        RECEIVED.fetch_add(1, SeqCst);
        Some(NOT_FOUND.into())
    });
    let edge = start_route("http://shop", "sticky=id", server);
    for (line, end, expected) in [
        ("GET /a.JS", "\r\n", 2),
        ("GET /a", "Sec-Fetch-Dest: font\r\n\r\n", 2),
        ("GET /a?b.js", "Sec-Fetch-Dest: document\r\n\r\n", 1),
        ("GET /a.js/b", "\r\n", 1),
        ("DELETE /a.js", "\r\n", 1),
        ("GET /a.js", "Content-Length: 1\r\n\r\na", 1),
        ("GET /a.js", "Authorization: NTLM a\r\n\r\n", 1),
    ] {
        let response = Client::new(edge.http).ask(&format!("{line} HTTP/1.1\r\nHost: shop\r\n{end}"));

        assert_eq!((response.body.as_str(), RECEIVED.swap(0, SeqCst)), ("none", expected), "{line} {end}");
    }
}

#[test]
fn asset_from_the_other_version_keeps_the_sticky_cookie() {
    let edge = start_route("http://shop", "sticky=id", site("old"));
    let cookie = |sent: &str| {
        let request = format!("GET /a.js HTTP/1.1\r\nHost: shop\r\nCookie: id={sent}\r\n\r\n");
        Client::new(edge.http).ask(&request).field("set-cookie").to_owned()
    };

    assert!(cookie("gone").starts_with("id=v"));
    assert_eq!(cookie("v1"), "");
}

#[test]
fn probe_reaches_each_version_and_no_other() {
    for new in [site("new"), web(|_| None), refusing()] {
        let service = start(Policy::default(), site("old"), new);

        assert_eq!(probe(&service.ingress, "/old.js"), [false, true]);
    }
}

#[test]
fn probe_has_the_host_and_scheme_of_its_route() {
    let server = web(|request| {
        let origin = (request.field("x-forwarded-proto"), request.field("host"));
        Some(if origin == ("https", "shop.test") { ok("") } else { ERROR.into() })
    });
    let edge = start_route("https://shop.test", "", server);

    assert_eq!(probe(&edge.ingress, "/a?b"), [false, false]);
}
