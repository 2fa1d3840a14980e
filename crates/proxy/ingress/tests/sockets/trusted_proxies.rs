//! Routes behind a load balancer, with curl in its place.

use std::io::{BufReader, Write};

use route::{Middleware, Redirect, Substitution, TrustedProxies};

use crate::http2::echo_request;
use crate::routes::{EdgeProxy, Service, read_head};
use crate::support::connect;

const PROTOCOLS: [&str; 2] = ["--http1.1", "--http2-prior-knowledge"];
const HTTPS_FOR: &str = "-H X-Forwarded-Proto:https -H X-Forwarded-For";

fn trust(edge: &EdgeProxy, services: &[Service<'_>], ranges: &str) {
    let mut table = edge.table(services);
    table.routing.trusted_proxies = TrustedProxies::parse(ranges).unwrap();
    assert!(edge.ingress.apply(table).is_empty());
}

#[test]
fn only_trusted_proxies_name_the_client_and_the_scheme() {
    let web = [echo_request(false, "web")];
    let services: [Service<'_>; 2] =
        [("https://shop.test", "allow=192.0.2.7", &web), ("http://plain.test", "rate_limit=1/h", &web)];
    let edge = EdgeProxy::start(&services);
    trust(&edge, &services, "127.0.0.1");

    for (index, protocol) in PROTOCOLS.iter().enumerate() {
        let expect =
            |args: &str, expected: &[&str]| edge.expect(&format!("{protocol} {HTTPS_FOR}:{args}"), expected);
        expect("192.0.2.7 http://shop.test/", &["real-ip: 192.0.2.7", "proto: https", "forwarded-port: 443"]);
        expect("192.0.2.7,192.0.2.8 http://shop.test/", &[" 403"]);
        expect("192.0.2.7 --interface 127.0.0.2 http://shop.test/", &[" 308"]);
        expect("192.0.2.7 --interface 127.0.0.2 https://shop.test/", &[" 403"]);
        expect(&format!("192.0.2.{index} http://plain.test/"), &["proto: https"]);
        expect(&format!("192.0.2.{index} http://plain.test/"), &[" 429"]);
    }
}

#[test]
fn redirect_to_https_evades_no_restriction_behind_a_proxy() {
    let web = [echo_request(false, "web")];
    let services: [Service<'_>; 3] = [
        ("http://*.shop.test https://a.shop.test/app", "", &web),
        ("http://plain.test", "", &web),
        ("http://plain.test/admin", "deny=192.0.2.7", &web),
    ];
    let edge = EdgeProxy::start(&services);
    let substitution = Substitution::new("^http:", "https:").unwrap();

    for redirect in
        [Redirect::Https { is_permanent: true }, Redirect::Regex { substitution, is_permanent: true }]
    {
        let mut table = edge.table(&services);
        table.routing.trusted_proxies = TrustedProxies::parse("127.0.0.1").unwrap();
        for route in table.routing.services.values_mut().flat_map(|service| &mut service.routes) {
            route.policy.middlewares.push(Middleware::Redirect(redirect.clone()));
        }
        assert!(edge.ingress.apply(table).is_empty());

        for (url, expected) in [
            ("a.shop.test/app", "web http"),
            ("a.shop.test/metrics", " 404"),
            ("b.shop.test/app", " 404"),
            ("plain.test/", "web http"),
            ("plain.test/admin", " 403"),
            ("plain.test/ADMIN", " 400"),
        ] {
            let (host, path) = url.split_once('/').unwrap();
            edge.expect(
                &format!("{HTTPS_FOR}:192.0.2.7 -H Host:{host} http://shop.test/{path}"),
                &[expected],
            );
        }
    }
}

#[test]
fn replica_gets_the_port_of_the_client() {
    let edge = EdgeProxy::start(&[("http://shop.test", "", &[echo_request(false, "web")])]);

    for protocol in PROTOCOLS {
        edge.expect(&format!("{protocol} http://shop.test/"), &["x-forwarded-port: 80\n"]);
        edge.expect(
            &format!("{protocol} -H Host:shop.test:81 http://shop.test/"),
            &["x-forwarded-port: 81\n"],
        );
    }
}

#[test]
fn proxy_protocol_is_accepted_only_from_trusted_proxies() {
    let services: [Service<'_>; 1] =
        [("https://shop.test http://plain.test", "deny=192.0.2.7", &[echo_request(false, "web")])];
    let edge = EdgeProxy::start(&services);
    trust(&edge, &services, "127.0.0.1");

    for url in ["https://shop.test/", "http://plain.test/", "--http2-prior-knowledge http://plain.test/"] {
        edge.expect(url, &["web http"]);
        edge.expect(&format!("--haproxy-protocol {url}"), &["web http"]);
        let output = edge.expect(&format!("--haproxy-protocol --interface 127.0.0.2 {url}"), &[]);
        assert!(!output.contains("web http"), "{output}");
    }
    // The fields come from the client that the header names, which is not trusted.
    let mut stream = connect(edge.http);
    let request = "GET / HTTP/1.1\r\nHost: plain.test\r\nX-Forwarded-For: 192.0.2.8\r\n\r\n";
    stream.write_all(format!("PROXY TCP4 192.0.2.7 127.0.0.1 5 80\r\n{request}").as_bytes()).unwrap();
    assert!(read_head(&mut BufReader::new(stream)).contains(" 403"));
}

#[test]
fn change_of_trust_applies_to_open_connections() {
    let services: [Service<'_>; 1] = [("http://shop.test", "allow=192.0.2.7 redirect=https://b.test", &[])];
    let edge = EdgeProxy::start(&services);
    let mut stream = BufReader::new(connect(edge.http));

    for (ranges, status) in [("::2", " 403"), ("127.0.0.1", " 308"), ("::2", " 403")] {
        trust(&edge, &services, ranges);
        stream
            .get_mut()
            .write_all(b"HEAD / HTTP/1.1\r\nHost: shop.test\r\nX-Forwarded-For: 192.0.2.7\r\n\r\n")
            .unwrap();

        assert!(read_head(&mut stream).contains(status), "{ranges}");
    }
}

#[test]
fn proxy_protocol_states_that_tls_has_ended_at_the_proxy() {
    const START: &[u8] =
        b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x18\xc0\0\x02\x07\x7f\0\0\x01\0\x05\0\x50\x04\0\x01\0";
    let services: [Service<'_>; 1] =
        [("https://shop.test http://plain.test", "", &[echo_request(false, "web")])];
    let edge = EdgeProxy::start(&services);
    trust(&edge, &services, "127.0.0.1");

    for (extension, host, status) in [
        (b"\x20\0\x05\x01\0\0\0\0", "shop", " 200"),
        (b"\x20\0\x05\x01\0\0\0\0", "plain", " 200"),
        // Without the flag, and with a length beyond the header.
        (b"\x20\0\x05\0\0\0\0\0", "shop", " 308"),
        (b"\x20\0\x06\x01\0\0\0\0", "shop", " 308"),
    ] {
        let mut stream = connect(edge.http);
        let request = format!("GET / HTTP/1.1\r\nHost: {host}.test\r\n\r\n");
        stream.write_all(&[START, extension, request.as_bytes()].concat()).unwrap();

        assert!(read_head(&mut BufReader::new(stream)).contains(status), "{host} {extension:?}");
    }
}
