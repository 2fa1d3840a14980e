//! HTTP requests to published ports: single ones, and continuous load that counts failures.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use super::size::is_full_size;

/// Longer than the retransmission of a lost packet takes, shorter than a user would wait.
const TIMEOUT: Duration = Duration::from_secs(3);
/// About a hundred requests per second: to each host at full size, otherwise to all hosts of a load together.
/// Unoptimized proxies need much CPU time for them.
const REQUEST_INTERVAL: Duration = Duration::from_millis(10);
/// Enough requests that one of ten replicas without a response is a fault and not chance: 0.9^200 is below one in a
/// billion.
const REQUESTS_MAX: usize = 200;

/// Sends a request to a host's port, and returns the fields of the response.
pub fn fetch(host: Ipv4Addr, port: u16) -> Result<BTreeMap<String, String>, String> {
    fetch_path(host, port, "/")
}

/// Sends a request for a path to a host's port, and returns the fields of the response.
pub fn fetch_path(host: Ipv4Addr, port: u16, path: &str) -> Result<BTreeMap<String, String>, String> {
    let text = request(host, port, path).map_err(|error| format!("ask {host}:{port}: {error}"))?;
    let Some(body) = text.strip_prefix("HTTP/1.1 200 OK\r\n") else {
        return Err(format!("{host}:{port} answered {text:?}"));
    };
    let field = |line: &str| line.split_once(": ").map(|(name, value)| (name.to_owned(), value.to_owned()));
    Ok(body.lines().filter_map(field).collect())
}

/// Sends requests to a host's port until `count` different tasks have responded, and returns their nodes by slot.
pub fn fetch_from_replicas(
    host: Ipv4Addr,
    port: u16,
    count: usize,
) -> Result<BTreeMap<String, String>, String> {
    let mut nodes = BTreeMap::new();
    let mut tasks = BTreeSet::new();
    for _ in 0..REQUESTS_MAX {
        let fields = fetch(host, port)?;
        let field = |name: &str| fields.get(name).cloned().unwrap_or_default();
        tasks.insert(field("task"));
        nodes.insert(field("slot"), field("node"));
        if tasks.len() == count {
            return Ok(nodes);
        }
    }
    Err(format!("only {} of {count} replicas answered through {host}: {nodes:?}", tasks.len()))
}

fn request(host: Ipv4Addr, port: u16, path: &str) -> std::io::Result<String> {
    let mut stream = connect(host, port)?;
    stream.write_all(format!("GET {path} HTTP/1.1\r\nHost: lab\r\nConnection: close\r\n\r\n").as_bytes())?;
    let mut text = String::new();
    stream.read_to_string(&mut text)?;
    Ok(text)
}

fn connect(host: Ipv4Addr, port: u16) -> std::io::Result<TcpStream> {
    let stream = TcpStream::connect_timeout(&SocketAddr::from((host, port)), TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Sends a request over a keep-alive connection, which is opened if there is none, and returns the connection with
/// the head of the response.
fn fetch_keep_alive(
    idle_connection: Option<BufReader<TcpStream>>,
    host: Ipv4Addr,
    port: u16,
) -> Result<(BufReader<TcpStream>, String), String> {
    let fetch_once = || {
        let mut stream = match idle_connection {
            Some(stream) => stream,
            None => BufReader::new(connect(host, port)?),
        };
        stream.get_mut().write_all(b"GET / HTTP/1.1\r\nHost: lab\r\n\r\n")?;
        let (mut head, mut length) = (String::new(), 0);
        while !head.ends_with("\r\n\r\n") {
            let from = head.len();
            if stream.read_line(&mut head)? == 0 {
                return Err(std::io::Error::other(format!("the connection ended after {head:?}")));
            }
            if let Some(value) = head[from..].to_lowercase().strip_prefix("content-length:") {
                length = value.trim().parse().map_err(std::io::Error::other)?;
            }
        }
        stream.read_exact(&mut vec![0; length])?;
        if head.starts_with("HTTP/1.1 200 ") { Ok((stream, head)) } else { Err(std::io::Error::other(head)) }
    };
    fetch_once().map_err(|error: std::io::Error| format!("ask {host}:{port} again: {error}"))
}

/// Continuous requests to several hosts in parallel.
pub struct Load {
    stop: Arc<AtomicBool>,
    request_count: Arc<AtomicUsize>,
    threads: Vec<JoinHandle<LoadStats>>,
}

/// The results of continuous requests.
#[derive(Debug, Default)]
pub struct LoadStats {
    pub sent: usize,
    pub failed: usize,
    /// The longest time without a response from one host.
    pub longest_interruption: Duration,
    pub first_error: Option<String>,
}

impl Load {
    /// Starts a load with a new connection for each request.
    pub fn start(hosts: &[Ipv4Addr], port: u16) -> Self {
        Self::spawn(hosts, port, |host, port, _| fetch(host, port).map(|_| None))
    }

    /// Starts a load over keep-alive connections.
    pub fn start_keep_alive(hosts: &[Ipv4Addr], port: u16) -> Self {
        Self::spawn(hosts, port, |host, port, idle_connection| {
            fetch_keep_alive(idle_connection, host, port).map(|(connection, _)| Some(connection))
        })
    }

    /// Starts a load over keep-alive connections that the server may end with `Connection: close`.
    pub fn start_reconnecting(hosts: &[Ipv4Addr], port: u16) -> Self {
        Self::spawn(hosts, port, |host, port, idle_connection| {
            let (connection, head) = fetch_keep_alive(idle_connection, host, port)?;
            Ok((!head.to_lowercase().contains("\r\nconnection: close\r\n")).then_some(connection))
        })
    }

    fn spawn(hosts: &[Ipv4Addr], port: u16, fetch_once: FetchFn) -> Self {
        let (stop, request_count) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
        let interval =
            REQUEST_INTERVAL * if is_full_size() { 1 } else { u32::try_from(hosts.len()).unwrap() };
        let start_thread = |host: &Ipv4Addr| {
            let (host, stop, request_count) = (*host, Arc::clone(&stop), Arc::clone(&request_count));
            thread::spawn(move || send_requests(host, port, fetch_once, interval, &stop, &request_count))
        };
        let threads = hosts.iter().map(start_thread).collect();
        Self { stop, request_count, threads }
    }

    /// Returns the number of requests up to now.
    pub fn requests(&self) -> usize {
        self.request_count.load(Ordering::Relaxed)
    }

    /// Stops the load, and returns its results.
    pub fn stop(mut self) -> LoadStats {
        self.stop.store(true, Ordering::Relaxed);
        let mut sum = LoadStats::default();
        for thread in self.threads.drain(..) {
            let LoadStats { sent, failed, longest_interruption, first_error } = thread.join().unwrap();
            sum.sent += sent;
            sum.failed += failed;
            sum.longest_interruption = sum.longest_interruption.max(longest_interruption);
            sum.first_error = sum.first_error.or(first_error);
        }
        sum
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}

impl LoadStats {
    /// Panics if there were no requests or one has failed.
    #[track_caller]
    pub fn assert_no_failures(self) -> Self {
        assert!(self.sent > 0 && self.failed == 0, "{self}");
        self
    }
}

impl std::fmt::Display for LoadStats {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { sent, failed, longest_interruption, first_error } = self;
        write!(
            f,
            "{sent} requests, {failed} failed, longest interruption {} ms",
            longest_interruption.as_millis()
        )?;
        first_error.iter().try_for_each(|error| write!(f, " (first: {error})"))
    }
}

/// A function that sends one request, over the given keep-alive connection if there is one.
type FetchFn =
    fn(Ipv4Addr, u16, Option<BufReader<TcpStream>>) -> Result<Option<BufReader<TcpStream>>, String>;

fn send_requests(
    host: Ipv4Addr,
    port: u16,
    fetch_once: FetchFn,
    interval: Duration,
    stop: &AtomicBool,
    request_count: &AtomicUsize,
) -> LoadStats {
    let mut stats = LoadStats::default();
    let mut last_response = Instant::now();
    let mut idle_connection = None;
    while !stop.load(Ordering::Relaxed) {
        stats.sent += 1;
        request_count.fetch_add(1, Ordering::Relaxed);
        match fetch_once(host, port, idle_connection.take()) {
            Ok(connection) => {
                idle_connection = connection;
                stats.longest_interruption = stats.longest_interruption.max(last_response.elapsed());
                last_response = Instant::now();
            }
            Err(error) => {
                stats.failed += 1;
                stats.first_error.get_or_insert(error);
            }
        }
        thread::sleep(interval);
    }
    stats.longest_interruption = stats.longest_interruption.max(last_response.elapsed());
    stats
}
