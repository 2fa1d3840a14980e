//! Routes, with curl as an independent client of TLS, HTTP/2 and gzip.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};

use ingress::{AppProtocol, HostCertificate, Ingress, Pem, RouteDelta, RoutedService, Routing, Table};
use route::LabelFormat;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use tempfile::TempDir;

use crate::http2::echo_request;
use crate::support::{DEADLINE, backend, connect, free_port, members, start, table, task};

const HOST: &str = "shop.test";
pub const PROTOCOLS: [&str; 2] = ["--http1.1", "--http2"];

/// A proxy with both ports of routes.
pub struct EdgeProxy {
    pub ingress: Ingress,
    pub http: u16,
    https: u16,
    /// The certificate of [`HOST`], and its key.
    pem: (String, String),
    dir: TempDir,
}

/// The URLs of a service, its options as `name=value`, and its backends, which share a port.
pub type Service<'a> = (&'a str, &'a str, &'a [SocketAddr]);

fn generate() -> (String, String) {
    let generated = rcgen::generate_simple_self_signed([HOST.to_owned()]).unwrap();
    (generated.cert.pem(), generated.signing_key.serialize_pem())
}

impl EdgeProxy {
    pub fn start(services: &[Service<'_>]) -> EdgeProxy {
        let mut edge = EdgeProxy {
            ingress: start(),
            http: 0,
            https: 0,
            pem: generate(),
            dir: tempfile::tempdir().unwrap(),
        };
        std::fs::write(edge.dir.path().join("ca.pem"), &edge.pem.0).unwrap();
        loop {
            (edge.http, edge.https) = (free_port(), free_port());
            if edge.http != edge.https && edge.ingress.apply(edge.table(services)).is_empty() {
                return edge;
            }
        }
    }

    pub fn table(&self, services: &[Service<'_>]) -> Table {
        let service = |(index, (urls, options, backends)): (usize, &Service<'_>)| {
            let options = options.split_whitespace().map(|option| option.split_once('=').unwrap());
            let labels = options.map(|(name, value)| (format!("drover.route.{name}"), value.to_owned()));
            let labels = labels.chain([("drover.route".to_owned(), (*urls).to_owned())]).collect();
            let routes = LabelFormat::Drover.parse(&labels, backends.first().map(SocketAddr::port)).unwrap();
            (
                index.to_string(),
                RoutedService {
                    name: index.to_string(),
                    routes,
                    backends: members(backends),
                    ..Default::default()
                },
            )
        };
        let certificate =
            HostCertificate { pem: Some(Pem(self.pem.0.clone() + &self.pem.1)), key_authorization: None };
        let (services, certificates) =
            (services.iter().enumerate().map(service).collect(), [(HOST.to_owned(), certificate)].into());
        let mut ports = table(self.http, AppProtocol::RoutedHttp, &[]).ports;
        ports.extend(table(self.https, AppProtocol::RoutedHttps, &[]).ports);
        Table { ports, routing: Routing { services, certificates, ..Routing::default() }, ..Table::default() }
    }

    /// Returns what curl prints, with the fields of responses.
    fn curl(&self, args: &str) -> String {
        let mut command = Command::new("curl");
        command.current_dir(self.dir.path()).args([
            "--silent",
            "--show-error",
            "--include",
            "--noproxy",
            "*",
        ]);
        command.args(["--max-time", "30", "--cacert", "ca.pem"]);
        for (port, own) in [(80, self.http), (443, self.https)] {
            command.args(["--connect-to", &format!(":{port}:127.0.0.1:{own}")]);
        }
        let output = command.args(args.split_whitespace()).output().expect("the package curl is installed");
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).to_lowercase()
    }

    #[track_caller]
    pub fn expect(&self, args: &str, expected: &[&str]) -> String {
        let output = self.curl(args);
        assert!(expected.iter().all(|text| output.contains(text)), "{args}: {expected:?} in {output:.2000}");
        output
    }

    fn connect_tls(&self) -> rustls::StreamOwned<rustls::ClientConnection, TcpStream> {
        let mut roots = rustls::RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(self.pem.0.as_bytes()).unwrap()).unwrap();
        let builder =
            rustls::ClientConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
        let config = builder
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
        let connection = rustls::ClientConnection::new(config.into(), HOST.try_into().unwrap()).unwrap();
        rustls::StreamOwned::new(connection, connect(self.https))
    }
}

/// Reads the head of a message; empty at the end of the connection.
pub fn read_head(reader: &mut impl BufRead) -> String {
    reader.lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect::<Vec<_>>().join("\n")
}

/// Answers each request with a text, which is all that it has of HTTP.
fn respond_with(text: &str) -> impl Fn(TcpStream) + use<> {
    let response = format!(
        "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: {}\r\n\r\n{text}",
        text.len()
    );
    move |mut stream| {
        let mut reader = BufReader::new(stream.try_clone().unwrap());
        while read_head(&mut reader).starts_with("GET") {
            let _ = stream.write_all(response.as_bytes());
        }
    }
}

/// Starts a backend that answers `first`, and one with the same port on another address.
fn pair(second: impl Fn(TcpStream) + Send + Sync + 'static) -> [SocketAddr; 2] {
    let (first, listener) = loop {
        let first = backend(respond_with("first"));
        if let Ok(listener) = TcpListener::bind(("127.0.0.2", first.port())) {
            break (first, listener);
        }
    };
    let (address, second) = (listener.local_addr().unwrap(), Arc::new(second));
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let second = second.clone();
            std::thread::spawn(move || second(stream.unwrap()));
        }
    });
    [first, address]
}

#[test]
fn requests_reach_the_service_of_their_host_and_path_in_its_version_of_http() {
    let (web, api) = ([echo_request(false, "web")], [echo_request(true, "api")]);
    let edge = EdgeProxy::start(&[
        ("https://shop.test http://*.plain.test", "", &web),
        ("https://shop.test/api", "strip_prefix=true", &api),
    ]);

    for protocol in PROTOCOLS {
        let forwarded = [
            "web http/1.1 get /apis",
            "x-forwarded-for: 127.0.0.1\n",
            "x-forwarded-proto: https",
            "host: shop.test",
        ];
        edge.expect(&format!("{protocol} -H X-Forwarded-For:192.0.2.1 https://shop.test/apis"), &forwarded);
        edge.expect(&format!("{protocol} --path-as-is https://shop.test/x/../api"), &[" 400 "]);
        edge.expect(&format!("{protocol} --insecure https://other.test/"), &[" 404 "]);
    }
    edge.expect(
        "--http2 --data hello https://shop.test/api/users",
        &["http/2 200", "api http/2.0 post /users", "x-forwarded-prefix: /api", "hello"],
    );
    edge.expect("http://a.plain.test/", &["web http/1.1", "x-forwarded-proto: http\n"]);
    edge.expect("--http2-prior-knowledge http://a.plain.test/", &["http/2 200"]);
    edge.expect("http://shop.test/a?b", &[" 308 ", "location: https://shop.test/a?b"]);
    edge.expect("--tls-max 1.2 https://shop.test/", &[" 200"]);
}

#[test]
fn old_versions_of_tls_and_ciphers_without_aead_are_refused() {
    let edge = EdgeProxy::start(&[("https://shop.test", "", &[echo_request(false, "web")])]);

    for (offer, expected) in [
        ("--tls-max 1.2 --ciphers ECDHE-ECDSA-AES128-GCM-SHA256", " 200"),
        ("--tls-max 1.2 --ciphers ALL:!AESGCM:!CHACHA20:@SECLEVEL=0", "alert"),
        ("--tlsv1.0 --tls-max 1.1 --ciphers ALL:@SECLEVEL=0", "alert"),
    ] {
        edge.expect(&format!("{offer} https://shop.test/"), &[expected]);
    }
}

#[test]
fn forwarding_fields_of_clients_do_not_reach_the_replica() {
    let edge = EdgeProxy::start(&[("https://shop.test", "", &[echo_request(false, "web")])]);
    let fields =
        ["Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Forwarded-Prefix"];
    let fields = fields.map(|name| format!("-H {name}:forged")).join(" ");

    for protocol in PROTOCOLS {
        let output =
            edge.expect(&format!("{protocol} {fields} -H Other:kept https://shop.test/"), &["other: kept"]);

        assert!(!output.contains("forged"), "{output}");
    }
}

#[test]
fn options_apply_in_both_versions_of_http() {
    let (echo, text) =
        ([echo_request(false, "web")], [backend(respond_with(&"compressible ".repeat(100_000)))]);
    let edge = EdgeProxy::start(&[
        ("https://shop.test/auth", "basic_auth=ann:{SHA}EfatjsUqKYSrqv18O1FlA3hcIHI= hsts=true", &echo),
        ("https://shop.test/upload", "body_limit=1k", &echo),
        ("https://shop.test/old", "redirect=https://new.test/shop", &[]),
        ("https://shop.test/text", "compress=true", &text),
        ("https://shop.test/limited", "rate_limit=2/h", &echo),
        ("https://shop.test/empty", "", &[]),
    ]);
    std::fs::write(edge.dir.path().join("large"), [b'x'; 1025]).unwrap();

    for protocol in PROTOCOLS {
        let expect = |args: &str, expected: &[&str]| edge.expect(&format!("{protocol} {args}"), expected);
        expect("--user ann:wrong https://shop.test/auth", &[" 401 ", "www-authenticate: basic"]);
        expect("--user ann:x https://shop.test/auth", &[" 200 ", "strict-transport-security: max-age="]);
        expect("--data small https://shop.test/upload", &[" 200 "]);
        expect("--data @large https://shop.test/upload", &[" 413 "]);
        expect("--data @large -H Transfer-Encoding:chunked https://shop.test/upload", &[" 413 "]);
        expect("https://shop.test/old/a?b", &[" 308 ", "location: https://new.test/shop/a?b"]);
        let output =
            expect("--compressed https://shop.test/text https://shop.test/text", &["content-encoding: gzip"]);
        assert_eq!(output.matches("compressible ").count(), 200_000);
        expect("https://shop.test/text", &["content-length: 1300000", "vary: accept-encoding"]);
        expect("https://shop.test/limited", &[" 200 "]);
        expect("https://shop.test/empty", &[" 503 "]);
    }
    edge.expect("https://shop.test/limited", &[" 429 ", "retry-after: "]);
}

#[test]
fn change_of_one_service_leaves_the_routes_and_the_state_of_others() {
    let backends = pair(respond_with("second"));
    let limited = ("http://shop.test/limited", "rate_limit=1/h", &backends[..1]);
    let edge = EdgeProxy::start(&[limited]);
    let mut change = ingress::ServiceChange::default();
    let mut set = |url: Option<&str>| {
        let routing = url.map(|url| edge.table(&[limited, (url, "", &backends[1..])]).routing);
        change.before = std::mem::take(&mut change.after);
        change.after.routing.services.extend(routing.and_then(|mut it| it.services.remove_entry("1")));
        edge.ingress.change_services(change.clone());
    };
    edge.expect("http://shop.test/limited", &["first"]);

    set(Some("https://shop.test/new"));
    edge.expect("https://shop.test/new", &["second"]);
    set(Some("http://other.test"));
    edge.expect("https://shop.test/new", &[" 404"]);
    edge.expect("http://other.test", &["second"]);
    set(None);
    edge.expect("http://other.test", &[" 404"]);
    let mut removal = ingress::ServiceChange::default();
    removal.before.routing.certificates.insert(HOST.into(), Default::default());
    edge.ingress.change_services(removal);

    edge.expect("https://shop.test", &["curl: (60)"]);
    edge.expect("http://shop.test/limited", &[" 429"]);
    assert_eq!(edge.ingress.service_counters().len(), 1);
}

#[test]
fn weights_split_requests_and_a_cookie_keeps_the_replica() {
    let backends = pair(respond_with("second"));
    let edge = EdgeProxy::start(&[
        ("https://shop.test/split", "weight=9", &backends[..1]),
        ("https://shop.test/split", "weight=1", &backends[1..]),
        ("https://shop.test/sticky", "sticky=true", &backends),
    ]);

    let canary = edge.curl("https://shop.test/split?[1-500]").matches("second").count();
    // The mean is 50, with a standard deviation below 7.
    assert!((10..100).contains(&canary), "{canary}");
    for protocol in PROTOCOLS {
        let output =
            edge.expect(&format!("{protocol} --cookie none https://shop.test/sticky?[1-40]"), &["; secure"]);
        assert_eq!(
            (output.matches("set-cookie").count(), output.matches("first").count() % 40),
            (1, 0),
            "{output}"
        );
    }
}

#[test]
fn websocket_outlives_its_certificate_and_its_route() {
    let upgraded = backend(|mut stream| {
        let mut reader = BufReader::new(stream.try_clone().unwrap());
        assert!(read_head(&mut reader).to_lowercase().contains("upgrade: websocket"));
        stream
            .write_all(
                b"HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n",
            )
            .unwrap();
        let _ = std::io::copy(&mut reader, &mut stream);
    });
    let mut edge = EdgeProxy::start(&[("https://shop.test", "compress=true", &[upgraded])]);
    let mut client = BufReader::new(edge.connect_tls());
    client
        .get_mut()
        .write_all(b"GET / HTTP/1.1\r\nHost: shop.test\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n")
        .unwrap();
    assert!(read_head(&mut client).starts_with("HTTP/1.1 101"));

    edge.pem = generate();
    edge.ingress.apply(edge.table(&[("https://shop.test/other", "", &[])]));

    let (message, mut echoed) = (vec![7; 50_000], vec![0; 50_000]);
    client.get_mut().write_all(&message).unwrap();
    client.read_exact(&mut echoed).unwrap();
    assert!(echoed == message);
    edge.connect_tls().write_all(b"GET").expect("new connections get the new certificate");
}

#[test]
fn tls_is_passed_through_by_its_server_name() {
    let inner = EdgeProxy::start(&[("https://shop.test", "", &[echo_request(false, "inner")])]);
    let outer = EdgeProxy::start(&[("tls://shop.test", "", &[([127, 0, 0, 1], inner.https).into()])]);

    let ca = inner.dir.path().join("ca.pem");
    outer.expect(&format!("--cacert {} https://shop.test/", ca.display()), &["http/2 200", "inner"]);
    outer.expect("--insecure https://other.test/", &[" 404 "]);
    outer.expect("http://shop.test:443/", &[" 400 ", "https://"]);
}

/// Returns the output of curl for a request whose backend is lost and replaced once it has received `method`.
fn ask_lost_backend(options: &str, method: &'static str) -> String {
    let (arrived, arrivals) = mpsc::channel();
    let backends = pair(move |mut stream| {
        let mut start = vec![0; method.len()];
        if stream.read_exact(&mut start).is_ok() && start == method.as_bytes() {
            let _ = arrived.send(());
            let _ = stream.read_to_end(&mut Vec::new());
        }
    });
    let edge = EdgeProxy::start(&[("https://shop.test", "", &backends[1..])]);

    std::thread::scope(|scope| {
        let client = scope.spawn(|| edge.curl(&format!("{options} https://shop.test/")));
        arrivals.recv_timeout(DEADLINE).unwrap();
        let (removed, added) = (members(&backends[1..]), members(&backends[..1]));
        edge.ingress.apply_route_deltas(&[RouteDelta { service: "0".into(), removed, added }]);
        edge.ingress.mark_lost(&[task(backends[1])]);
        client.join().unwrap()
    })
}

#[test]
fn idempotent_request_to_a_lost_backend_is_retried() {
    // `PRI` begins the version probe.
    for (protocol, method) in [("--http1.1", "GET"), ("--http2", "PRI"), ("--http2", "GET")] {
        let output = ask_lost_backend(protocol, method);

        assert!(output.ends_with("first"), "{protocol}: {output}");
    }
}

#[test]
fn post_to_a_lost_backend_fails_after_a_grace_period() {
    let clients = PROTOCOLS.map(|protocol| {
        std::thread::spawn(move || ask_lost_backend(&format!("{protocol} --data a"), "POST"))
    });

    for output in clients.map(|client| client.join().unwrap()) {
        assert!(output.contains(" 502 "), "{output}");
    }
}

#[test]
fn no_request_fails_while_routes_and_replicas_change() {
    let backends = pair(respond_with("second"));
    let edge = EdgeProxy::start(&[("https://shop.test", "", &backends)]);
    let is_done = AtomicBool::new(false);

    let outputs = std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                edge.ingress.apply(edge.table(&[("https://shop.test", "hsts=true", &backends[..1])]));
                edge.ingress.apply(
                    edge.table(&[("https://other.test", "", &[]), ("https://shop.test", "", &backends[1..])]),
                );
            }
        });
        let outputs = PROTOCOLS.map(|protocol| edge.curl(&format!("{protocol} https://shop.test/?[1-500]")));
        is_done.store(true, Ordering::Relaxed);
        outputs
    });

    for output in outputs {
        let failure = output.split("http/").skip(1).find(|response| !response.contains(" 200 "));
        assert_eq!((failure, output.matches(" 200 ").count()), (None, 500));
    }
}
