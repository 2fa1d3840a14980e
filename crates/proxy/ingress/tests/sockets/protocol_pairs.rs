//! Failures and interim responses, over all pairs of protocols. HTTP/1 clients are never forwarded as HTTP/2.

use std::future::poll_fn;
use std::io::{BufReader, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use h2::RecvStream;
use h2::server::SendResponse;
use http::{Request, Response};
use ingress::AppProtocol::Http;
use ingress::Policy;
use load_balancer::HttpVersion::{self, Http1, Http2};
use tokio::time::timeout;

use crate::http::Client;
use crate::routes::read_head;
use crate::service::{Service, table};
use crate::support::{DEADLINE, backend, eventually, task, wait};

const PAIRS: [(HttpVersion, HttpVersion); 3] = [(Http1, Http1), (Http2, Http1), (Http2, Http2)];
const KEPT_BYTES: usize = 256 << 10;

/// What a replica does once it has read a request.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Action {
    Answer(u16),
    Close,
    CloseWithinHead,
    Hang,
    /// It hangs, and its node is declared down.
    LoseNode,
}
use Action::{Answer, Close, CloseWithinHead, Hang, LoseNode};

#[derive(Debug, Clone)]
struct Case {
    method: &'static str,
    body_bytes: usize,
    /// What replicas send before they read the body. The client waits for a 100 among them.
    interim: &'static [u16],
    /// One for each expected delivery.
    actions: Vec<Action>,
}

struct Script {
    case: Case,
    /// The replicas that have read the request, and whether its body was intact.
    deliveries: Mutex<Vec<(SocketAddr, bool)>>,
}

impl Case {
    fn body(&self) -> String {
        ('a'..='w').cycle().take(self.body_bytes).collect()
    }
}

impl Script {
    /// Returns the status of the response, if the request gets one.
    fn deliver(&self, body: &[u8], mut socket: &TcpStream) -> Option<u16> {
        let mut deliveries = self.deliveries.lock().unwrap();
        deliveries.push((socket.local_addr().unwrap(), body == self.case.body().as_bytes()));
        match self.case.actions.get(deliveries.len() - 1).unwrap_or(&Answer(200)) {
            Answer(status) => return Some(*status),
            Hang | LoseNode => return None,
            // Also too short for the header of a frame.
            CloseWithinHead => socket.write_all(b"HT").unwrap(),
            Close => {}
        }
        socket.shutdown(Shutdown::Write).unwrap();
        None
    }

    fn serve_http1(&self, mut socket: &TcpStream) {
        let mut reader = BufReader::new(socket);
        if read_head(&mut reader).starts_with(self.case.method) {
            self.case.interim.iter().for_each(|status| write!(socket, "HTTP/1.1 {status} \r\n\r\n").unwrap());
            let mut body = vec![0; self.case.body_bytes];
            reader.read_exact(&mut body).unwrap();
            if let Some(status) = self.deliver(&body, socket) {
                write!(socket, "HTTP/1.1 {status} \r\nContent-Length: 0\r\n\r\n").unwrap();
            }
            let _ = reader.read_to_end(&mut Vec::new());
        }
    }

    async fn serve_http2(&self, socket: &TcpStream) {
        socket.set_nonblocking(true).unwrap();
        let stream = tokio::net::TcpStream::from_std(socket.try_clone().unwrap()).unwrap();
        let Ok(mut connection) = h2::server::handshake(stream).await else { return };
        let Some(Ok((request, mut respond))) = connection.accept().await else { return };
        let mut body = request.into_body();
        let _ = tokio::join!(self.serve_stream(&mut body, &mut respond, socket), connection.accept());
    }

    async fn serve_stream(
        &self,
        body: &mut RecvStream,
        respond: &mut SendResponse<Bytes>,
        socket: &TcpStream,
    ) {
        let response = |status: u16| Response::builder().status(status).body(()).unwrap();
        self.case.interim.iter().for_each(|status| respond.send_informational(response(*status)).unwrap());
        let mut received = Vec::new();
        while let Some(Ok(data)) = body.data().await {
            body.flow_control().release_capacity(data.len()).unwrap();
            received.extend_from_slice(&data);
        }
        if let Some(status) = self.deliver(&received, socket) {
            respond.send_response(response(status), true).unwrap();
        }
    }
}

fn ask_http1(port: u16, case: &Case) -> Vec<u16> {
    let (mut client, mut statuses) = (Client::new(port), Vec::new());
    let expect = if case.interim.contains(&100) { "Expect: 100-continue\r\n" } else { "" };
    let Case { method, body_bytes, .. } = case;
    client.send(&format!("{method} / HTTP/1.1\r\nHost: h\r\n{expect}Content-Length: {body_bytes}\r\n\r\n"));
    while statuses.last().is_none_or(|status| *status < 200) {
        if statuses.last() == case.interim.iter().find(|status| **status == 100) {
            client.send(&case.body());
        }
        statuses.push(client.read().first[9..12].parse().unwrap());
    }
    statuses
}

async fn ask_http2(port: u16, case: &Case) -> Vec<u16> {
    let stream = tokio::net::TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    let (mut client, connection) = h2::client::handshake(stream).await.unwrap();
    tokio::spawn(connection);
    let mut request = Request::get("http://h/").method(case.method).header("content-length", case.body_bytes);
    if case.interim.contains(&100) {
        request = request.header("expect", "100-continue");
    }
    let (mut response, mut upload) =
        client.send_request(request.body(()).unwrap(), case.body_bytes == 0).unwrap();
    let mut statuses = Vec::new();
    loop {
        if case.body_bytes > 0 && statuses.last() == case.interim.iter().find(|status| **status == 100) {
            upload.send_data(case.body().into(), true).unwrap();
        }
        let Some(interim) = poll_fn(|context| response.poll_informational(context)).await else { break };
        statuses.push(interim.unwrap().status().as_u16());
    }
    statuses.push(response.await.unwrap().status().as_u16());
    statuses
}

/// Sends the request to three replicas, checks its deliveries, and returns the statuses that the client has received.
fn run(case: &Case, pair: (HttpVersion, HttpVersion)) -> Vec<u16> {
    let script = Arc::new(Script { case: case.clone(), deliveries: Mutex::default() });
    let replicas = [(); 3].map(|()| script.clone()).map(|script| {
        backend(move |socket| match pair.1 {
            Http1 => script.serve_http1(&socket),
            Http2 => wait(script.serve_http2(&socket)),
        })
    });
    let service = Service::start(Http, Policy::default(), &replicas);
    let (port, sent, mut lost_at) = (service.port, case.clone(), None);
    if case.actions[0] == Hang {
        let mut table = table(port, Http, Policy::default(), &replicas);
        table.ports.get_mut(&port).unwrap().tcp_timeouts.stream_idle = Some(Duration::from_secs(2));
        service.ingress.apply(table);
    }

    let client = std::thread::spawn(move || match pair.0 {
        Http1 => ask_http1(port, &sent),
        Http2 => wait(async { timeout(DEADLINE, ask_http2(port, &sent)).await.unwrap() }),
    });
    if case.actions[0] == LoseNode {
        eventually("the first delivery", || !script.deliveries.lock().unwrap().is_empty());
        let (lost, _) = script.deliveries.lock().unwrap()[0];
        service.update(Policy::default(), &Vec::from_iter(replicas.into_iter().filter(|it| *it != lost)));
        service.ingress.mark_lost(&[task(lost)]);
        lost_at = Some(Instant::now());
    }
    let statuses = client.join().unwrap();

    let intact = Vec::from_iter(script.deliveries.lock().unwrap().iter().map(|(_, is_intact)| *is_intact));
    assert_eq!(intact, vec![true; case.actions.len()], "{case:?} {pair:?}");
    let failed: u64 = service.ingress.counters()[0].backends.iter().map(|backend| backend.failed).sum();
    let failures = case.actions.iter().filter(|action| matches!(action, Close | CloseWithinHead | Hang));
    assert_eq!(failed, failures.count() as u64, "{case:?} {pair:?}");
    let has_waited = lost_at.is_some_and(|since| since.elapsed() >= Duration::from_secs(5));
    assert!(!has_waited, "a retry needs no grace period: {case:?} {pair:?}");
    statuses
}

#[test]
fn failures_have_the_same_outcome_in_all_pairs_of_protocols() {
    for (method, body_bytes, actions, status) in [
        ("GET", 0, vec![Close, Answer(200)], 200),
        ("GET", 0, vec![CloseWithinHead, Answer(200)], 200),
        ("GET", 0, vec![Close, Close], 502),
        ("GET", 0, vec![Answer(503)], 503),
        ("GET", 0, vec![Hang], 504),
        ("QUERY", 4, vec![Close, Answer(200)], 200),
        ("PUT", 4, vec![Close, Answer(200)], 200),
        ("PUT", 4, vec![LoseNode, Answer(200)], 200),
        ("PUT", KEPT_BYTES, vec![Close, Answer(200)], 200),
        ("PUT", KEPT_BYTES + 1, vec![Close], 502),
        ("POST", 0, vec![Close], 502),
        ("POST", 4, vec![Close], 502),
    ] {
        let case = &Case { method, body_bytes, interim: &[], actions };

        std::thread::scope(|scope| {
            for pair in PAIRS {
                scope.spawn(move || assert_eq!(run(case, pair), [status], "{case:?} {pair:?}"));
            }
        });
    }
}

#[test]
fn interim_responses_pass_in_all_pairs_of_protocols() {
    for (method, actions, statuses) in [
        ("POST", vec![Answer(200)], vec![103, 100, 200]),
        ("POST", vec![Close], vec![103, 100, 502]),
        ("PUT", vec![Close, Answer(200)], vec![103, 100, 103, 200]),
        ("PUT", vec![LoseNode, Answer(200)], vec![103, 100, 103, 200]),
    ] {
        let case = Case { method, body_bytes: 4, interim: &[103, 100], actions };

        PAIRS.into_iter().for_each(|pair| assert_eq!(run(&case, pair), statuses, "{case:?} {pair:?}"));
    }
}

#[test]
fn interim_responses_beyond_their_limit_are_dropped() {
    let case = Case { method: "GET", body_bytes: 0, interim: &[102; 2100], actions: vec![Answer(200)] };

    let statuses = run(&case, (Http2, Http1));

    assert_eq!((statuses.len(), statuses.last()), (2048, Some(&200)));
}
