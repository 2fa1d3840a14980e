//! Forward authentication, headers and timeouts of routes, in all protocols.

use std::io::{BufReader, Read, Write};
use std::net::SocketAddr;
use std::time::Duration;

use http::{Request, Response};
use http_body_util::Full;
use hyper::body::Incoming;
use load_balancer::RequestFault;

use crate::http2::{echo_request, serve};
use crate::routes::{EdgeProxy, PROTOCOLS, read_head};
use crate::support::{backend, connect, refusing};

const WEBSOCKET: &str = "--http1.1 -H Connection:upgrade -H Upgrade:websocket";

/// Admits the cookies `a=1; user=ann`. Other requests are redirected, with their head as the body.
fn auth_server() -> SocketAddr {
    let answer = |request: Request<Incoming>| async move {
        let response =
            Response::builder().header("set-cookie", "session=new").header("set-cookie", "other=1");
        let response = match request.headers().get("cookie").is_some_and(|it| it == "a=1; user=ann") {
            true => response.header("remote-user", "ann").header("unlisted", "1"),
            false => response.status(302).header("location", "https://login.test/"),
        };
        let head = format!("{} {} {:?}", request.method(), request.uri(), request.headers()).replace('"', "");
        response
            .body(Full::from(if request.uri() == "/large" { "x".repeat(257 << 10) } else { head }))
            .unwrap()
    };
    serve(false, answer).0
}

#[test]
fn authentication_server_decides_and_no_client_forges_its_headers() {
    let (auth, web) = (auth_server(), [echo_request(false, "web")]);
    let forged = |names: &[&str]| names.iter().map(|name| format!("-H {name}:forged ")).collect::<String>();
    let identity = forged(&["Remote-User", "remote_user", "REMOTE.USER", "Remote-Groups"]);
    let description = forged(&["X-Forwarded-Uri", "X_Forwarded_Host", "X-Original-URL"]);

    // The first service is named `0`.
    for host in ["0", "127.0.0.1"] {
        let options = format!(
            "forward_auth=http://{host}:{}/verify?v forward_auth_headers=Remote-User,Remote-Groups forward_auth_cookies=session",
            auth.port()
        );
        let edge = EdgeProxy::start(&[("http://login.test", "", &[auth]), ("shop.test", &options, &web)]);
        for protocol in PROTOCOLS.into_iter().chain([WEBSOCKET, "--http1.1 -H Connection:Remote-User"]) {
            let request = format!("{protocol} --data hello https://shop.test/a?b");

            let refused = edge.expect(
                &format!("{description} {request}"),
                &[
                    " 302",
                    "location: https://login.test/",
                    "other=1",
                    "get /verify?v",
                    "-uri: /a?b",
                    "-method: post",
                    "-host: shop.test",
                    "-proto: https",
                    "-for: 127.0.0.1",
                ],
            );
            let admitted = edge.expect(
                &format!("{identity} -H Cookie:a=1 -H Cookie:user=ann {request}"),
                &["web http/1.1 post /a", "remote-user: ann", "set-cookie: session=new", "hello"],
            );

            assert!(!["forged", "websocket"].iter().any(|text| refused.contains(text)), "{refused}");
            assert!(
                !["forged", "unlisted", "other=1"].iter().any(|text| admitted.contains(text)),
                "{admitted}"
            );
        }
    }
}

#[test]
fn route_is_closed_while_its_authentication_server_fails() {
    let (web, closing, edge) = ([echo_request(false, "web")], backend(drop), EdgeProxy::start(&[]));

    for (url, status) in [
        ("http://missing".to_owned(), " 500"),
        (format!("http://0:{}", closing.port()), " 500"),
        (format!("http://{}", refusing()), " 500"),
        (format!("https://{}", web[0]), " 500"),
        (format!("http://{}/large", auth_server()), " 500"),
        (format!("http://127.0.0.1:{}", edge.http), " 508"),
    ] {
        let option = format!("forward_auth={url}");
        edge.ingress
            .apply(edge.table(&[("login.test", "", &[closing]), ("shop.test http://*", &option, &web)]));

        for protocol in PROTOCOLS {
            edge.expect(&format!("{protocol} https://shop.test/"), &[status, "authentication server"]);
        }
    }
}

#[test]
fn headers_addresses_and_dot_segments_apply_in_all_protocols() {
    let web = [echo_request(false, "web")];
    let edge = EdgeProxy::start(&[
        ("shop.test", "request_headers=X-Tenant:shop response_headers=Date: dot_segments=true", &web),
        ("shop.test/host", "request_headers=Host:inner:81", &web),
        ("shop.test/empty", "response_headers=X-Set:1", &[]),
        ("office.test", "allow=127.0.0.2 response_headers=X-Set:1", &web),
    ]);

    for protocol in PROTOCOLS.into_iter().chain([WEBSOCKET]) {
        let expect = |args: &str, expected: &[&str]| edge.expect(&format!("{protocol} {args}"), expected);
        let output = expect("-H x_tenant:forged https://shop.test/.%2Fa", &["get /.%2fa", "x-tenant: shop"]);
        assert!(!output.contains("forged") && !output.contains("date:"), "{output}");
        expect("https://shop.test/host", &["\nhost: inner:81", "x-forwarded-host: shop.test"]);
        expect("https://shop.test/empty", &[" 503", "x-set: 1"]);
        expect("--insecure -H X-Forwarded-For:127.0.0.2 https://office.test/", &[" 403", "x-set: 1"]);
        expect("--insecure --interface 127.0.0.2 https://office.test/", &[" 200", "x-set: 1"]);
    }
}

#[test]
fn timeouts_end_silent_requests() {
    let silent = [serve(false, |_| std::future::pending()).0];
    let edge = EdgeProxy::start(&[
        ("shop.test/a", "response_timeout=100ms", &silent),
        ("shop.test/b", "stream_idle_timeout=100ms", &silent),
    ]);

    for protocol in PROTOCOLS {
        edge.expect(&format!("{protocol} --data a https://shop.test/a"), &[" 504"]);
        edge.expect(&format!("{protocol} https://shop.test/b"), &[" 504"]);
    }
}

#[test]
fn response_timeout_counts_no_pauses_in_bodies() {
    const PAUSE: Duration = Duration::from_secs(4);
    let pausing = backend(|mut stream| {
        if read_head(&mut BufReader::new(&stream)).starts_with("GET") {
            stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n").unwrap();
            std::thread::sleep(PAUSE);
            stream.write_all(b"done").unwrap();
        }
    });
    let edge = &EdgeProxy::start(&[
        ("shop.test", "response_timeout=3s", &[pausing]),
        ("http://upload", "response_timeout=3s", &[echo_request(false, "web")]),
    ]);
    let (mut upload, mut response) = (connect(edge.http), String::new());

    upload.write_all(b"PUT / HTTP/1.0\r\nHost: upload\r\nContent-Length: 4\r\n\r\n").unwrap();
    std::thread::scope(|scope| {
        for protocol in PROTOCOLS {
            scope.spawn(move || edge.expect(&format!("{protocol} https://shop.test/"), &["done"]));
        }
    });
    upload.write_all(b"done").unwrap();

    upload.read_to_string(&mut response).unwrap();
    assert!(response.ends_with("done"), "{response}");
}

#[test]
fn redirect_to_https_counts_for_its_service_and_is_a_refusal_in_a_loop() {
    let edge = EdgeProxy::start(&[("shop.test", "", &[echo_request(false, "web")])]);

    for (header, refusals) in
        [("", vec![]), (" -H X-Forwarded-Proto:https", vec![(RequestFault::RouteReply(308), 1)])]
    {
        edge.expect(&format!("http://shop.test/{header}"), &[" 308"]);

        assert_eq!(edge.ingress.take_outcomes().remove("0").unwrap_or_default().refusals, refusals);
    }
    let mut counters = edge.ingress.counters();
    counters.retain(|port| !port.service.is_empty());
    assert_eq!(
        Vec::from_iter(counters.iter().filter_map(|port| port.http.as_ref()?.statuses.get(&308))),
        [&2]
    );
}

#[test]
fn redirect_of_an_application_to_the_same_url_is_a_refusal() {
    let redirect = |request: hyper::Request<hyper::body::Incoming>| async move {
        let location = request.headers()["x-location"].clone();
        Response::builder().status(301).header("location", location).body(Full::from(String::new())).unwrap()
    };
    let edge = EdgeProxy::start(&[("shop.test", "", &[serve(false, redirect).0])]);

    for (location, is_loop) in [
        ("https://shop.test/a?b", true),
        ("/a?b", true),
        ("https://www.shop.test/a?b", false),
        ("http://shop.test/a?b", false),
        ("/a", false),
    ] {
        for protocol in PROTOCOLS {
            let headers = format!("-H Host:shop.test -H X-Location:{location}");
            edge.expect(&format!("{protocol} {headers} https://shop.test/a?b"), &[" 301"]);
        }

        let refusals = edge.ingress.take_outcomes().remove("0").unwrap().refusals;
        assert_eq!(
            refusals,
            Vec::from_iter(is_loop.then_some((RequestFault::ClientError(301), 2))),
            "{location}"
        );
    }
}

#[test]
fn replies_of_route_options_and_failures_of_authentication_are_counted() {
    let web = [echo_request(false, "web")];
    let failing =
        serve(false, |_| async { Response::builder().status(500).body(Full::from(String::new())).unwrap() })
            .0;

    for (option, status, is_fault) in [
        (format!("forward_auth=http://{}", backend(drop)), 500, true),
        (format!("forward_auth=http://{failing}"), 500, true),
        (format!("forward_auth=http://{}", auth_server()), 302, false),
        ("allow=127.0.0.2".to_owned(), 403, false),
    ] {
        let edge = EdgeProxy::start(&[("shop.test", &option, &web)]);

        for protocol in PROTOCOLS {
            edge.expect(&format!("{protocol} https://shop.test/"), &[&format!(" {status}")]);
        }

        let outcomes = edge.ingress.take_outcomes().remove("0").unwrap_or_default();
        let expected = match is_fault {
            true => (vec![(RequestFault::Authentication, 2)], vec![]),
            false if status == 302 => (vec![], vec![]),
            false => (vec![], vec![(RequestFault::RouteReply(status), 2)]),
        };
        assert_eq!((outcomes.faults, outcomes.refusals), expected, "{option}");
    }
}
