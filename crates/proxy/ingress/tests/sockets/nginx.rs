//! The proxy in front of Debian's nginx, as an independent implementation of HTTP and the PROXY protocol.

use std::io::{Read, Write};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Instant;

use crate::http2;
use crate::support::{self, DEADLINE, connect, publish, start, table};
use ingress::{AppProtocol, ProxyVersion};

/// An nginx process, killed when dropped.
pub struct Nginx {
    child: Child,
    dir: PathBuf,
    pub address: SocketAddr,
}

impl Nginx {
    /// Starts nginx with one server.
    pub fn start(name: &str, listen: &str, server: &str) -> Nginx {
        let dir = std::env::temp_dir().join(format!("ingress-{name}-{}", std::process::id()));
        std::fs::create_dir_all(&dir).unwrap();
        let address = SocketAddr::from(([127, 0, 0, 1], support::free_port()));
        let temporary: String = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
            .map(|kind| format!("{kind}_temp_path {}/{kind}; ", dir.display()))
            .concat();
        let rules = format!(
            "daemon off; master_process off; pid {0}/pid; error_log {0}/error; events {{}}\n\
             http {{ access_log off; {temporary} server {{ listen {address} {listen}; {server} }} }}",
            dir.display()
        );
        std::fs::write(dir.join("nginx.conf"), rules).unwrap();
        let child = Command::new("nginx")
            .args(["-c".into(), dir.join("nginx.conf"), "-p".into(), dir.clone()])
            .stderr(Stdio::null())
            .spawn()
            .expect("start nginx; `make packages-test` provides it");
        let nginx = Nginx { child, dir, address };
        let end = Instant::now() + DEADLINE;
        while std::net::TcpStream::connect(nginx.address).is_err() {
            assert!(Instant::now() < end, "nginx does not listen");
            std::thread::sleep(std::time::Duration::from_millis(10));
        }
        nginx
    }
}

impl Drop for Nginx {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        let _ = std::fs::remove_dir_all(&self.dir);
    }
}

fn ask(port: u16, request: &str) -> (SocketAddr, String) {
    let mut stream = connect(port);
    stream.write_all(request.as_bytes()).unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    (stream.local_addr().unwrap(), answer)
}

#[test]
fn nginx_receives_the_client_address() {
    let server = "location / { return 200 \"$proxy_protocol_addr:$proxy_protocol_port\"; }";
    let nginx = Nginx::start("announced", "proxy_protocol", server);
    let ingress = start();
    for version in [ProxyVersion::V1, ProxyVersion::V2] {
        let backends = [nginx.address];
        let port = publish(&ingress, |port| table(port, AppProtocol::ProxyProtocol(version), &backends));

        let (client, answer) = ask(port, "GET / HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n");

        assert!(answer.ends_with(&format!("\r\n\r\n{client}")), "{answer}");
    }
}

#[test]
fn nginx_receives_well_formed_proxy_requests() {
    let server = "keepalive_requests 3; location / { return 200 \
        \"$request|$host|$http_x_forwarded_for|$http_forwarded|$http_connection|$request_length\"; }";
    let nginx = Nginx::start("seen", "", server);
    let ingress = start();
    let backends = [nginx.address];
    let port = publish(&ingress, |port| table(port, AppProtocol::Http, &backends));

    // More requests than nginx accepts on one connection, so that it closes some.
    for _ in 0..20 {
        let (_, answer) = ask(port, "GET /a?b HTTP/1.1\r\nHost: shop\r\nConnection: close\r\n\r\n");
        let expected = "GET /a?b HTTP/1.1|shop|127.0.0.1|for=127.0.0.1;host=\"shop\";proto=http||";
        assert!(answer.starts_with("HTTP/1.1 200 OK\r\n"), "{answer}");
        assert!(answer.split("\r\n\r\n").nth(1).unwrap().starts_with(expected), "{answer}");
    }
}

#[test]
fn nginx_with_http2_receives_http2_requests() {
    let server = "location / { return 200 \"$server_protocol $host $http_x_forwarded_for\"; }";
    let nginx = Nginx::start("multiplexed", "http2", server);
    let ingress = start();
    let backends = [nginx.address];
    let port = publish(&ingress, |port| table(port, AppProtocol::Http, &backends));

    let (_, _, body) =
        support::wait(async { http2::ask(&mut http2::client(port).await, http2::get("/")).await });

    assert_eq!(body, "HTTP/2.0 shop 127.0.0.1");
}

#[test]
fn requests_above_the_goaway_of_nginx_are_repeated() {
    let upstream = http2::echo_request(false, "upstream");
    let server = format!(
        "keepalive_requests 3; http2_max_concurrent_streams 8; location / {{ proxy_pass http://{upstream}; }}"
    );
    let nginx = Nginx::start("goaway", "http2", &server);
    let ingress = start();
    let port = http2::publish(&ingress, &[nginx.address]);

    support::wait(async {
        let client = http2::client(port).await;
        let calls = (0..40).map(|number| {
            let (mut client, sent) = (client.clone(), format!("<{number}>").repeat(number * 10));
            async move {
                let request = http::Request::post("http://shop/").body(sent.clone().into()).unwrap();
                let (status, _, received) = http2::ask(&mut client, request).await;
                assert!(status == 200 && received.ends_with(&format!("\n{sent}")), "{status} {received}");
            }
        });
        futures_util::future::join_all(calls).await;
    });
}

#[test]
fn nginx_serves_an_http_1_0_request_without_a_host() {
    let nginx = Nginx::start("no-host", "", "location / { return 200 ok; }");
    let ingress = start();
    let port = http2::publish(&ingress, &[nginx.address]);

    let (_, answer) = ask(port, "GET / HTTP/1.0\r\n\r\n");

    assert!(answer.starts_with("HTTP/1.1 200 OK\r\n") && answer.ends_with("\r\n\r\nok"), "{answer}");
}
