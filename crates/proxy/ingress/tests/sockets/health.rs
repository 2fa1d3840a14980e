//! The health checks of load balancers.

use std::io::{BufReader, Write};

use ingress::{AppProtocol, NodeHealth};

use crate::http2::echo_request;
use crate::routes::{EdgeProxy, PROTOCOLS, Service, read_head};
use crate::support::{connect, free_port, start, table};

const PATH: &str = "/.well-known/drover/health";

fn set_health(edge: &EdgeProxy, services: &[Service<'_>], health: NodeHealth) {
    let mut table = edge.table(services);
    table.routing.health = health;
    assert!(edge.ingress.apply(table).is_empty());
}

#[track_caller]
fn expect_status(port: u16, head: &str, status: &str) {
    let mut stream = connect(port);
    stream.write_all(format!("{head}\r\n\r\n").as_bytes()).unwrap();
    let response = read_head(&mut BufReader::new(stream));
    assert!(response.starts_with(&format!("HTTP/1.1{status}")), "{head}: {response}");
}

#[test]
fn health_path_fails_on_a_drained_node_which_serves_all_other_paths() {
    let services: [Service<'_>; 1] = [("https://shop.test http://*", "", &[echo_request(false, "web")])];
    let edge = EdgeProxy::start(&services);

    for (is_drained, status) in [(false, " 200"), (true, " 503"), (false, " 200")] {
        set_health(&edge, &services, NodeHealth { is_drained, ..NodeHealth::default() });

        for protocol in PROTOCOLS {
            for origin in
                ["http://shop.test", "https://shop.test", "http://127.0.0.1", "-k https://127.0.0.1"]
            {
                edge.expect(&format!("{protocol} {origin}{PATH}?from=a"), &[status, "no-store"]);
            }
            for path in ["/health".to_owned(), format!("{PATH}z"), format!("{PATH}/a")] {
                edge.expect(&format!("{protocol} https://shop.test{path}"), &[" 200", "web"]);
            }
        }
        expect_status(edge.http, &format!("OPTIONS {PATH} HTTP/1.0"), status);
        expect_status(edge.http, &format!("HEAD {PATH} HTTP/1.1"), status);
        expect_status(edge.http, "GET / HTTP/1.1", " 400");
    }
}

#[test]
fn health_port_answers_any_request() {
    let ingress = start();

    for (is_drained, status) in [(false, " 200"), (true, " 503")] {
        let is_opened = |port: &u16| {
            let mut table = table(*port, AppProtocol::Health, &[]);
            table.routing.health.is_drained = is_drained;
            ingress.apply(table).is_empty()
        };
        let port = std::iter::repeat_with(free_port).find(is_opened).unwrap();

        expect_status(port, "OPTIONS / HTTP/1.0", status);
        expect_status(port, "PROXY UNKNOWN\r\nGET /up HTTP/1.1\r\nHost: a", status);
    }
}

#[test]
fn connections_end_after_their_requests_before_maintenance() {
    let services: [Service<'_>; 1] = [("https://shop.test", "", &[echo_request(false, "web")])];
    let edge = EdgeProxy::start(&services);

    for (ends_keep_alive, expected) in [(false, "/b=200,0"), (true, "/b=200,1")] {
        set_health(&edge, &services, NodeHealth { port: None, is_drained: true, ends_keep_alive });

        for protocol in PROTOCOLS {
            let args = "-w %{url}=%{http_code},%{num_connects} https://shop.test/a https://shop.test/b";
            edge.expect(&format!("{protocol} {args}"), &["/a=200,1", expected]);
        }
    }
}
