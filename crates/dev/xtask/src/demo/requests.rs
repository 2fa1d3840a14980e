//! HTTP requests to the published port of hosts, single or continuous.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

use crate::http::{Body, Connection};

/// Longer than the detection of a dead host, after which the proxy repeats the requests that were in flight there.
const TIMEOUT: Duration = Duration::from_secs(15);
/// Up to a hundred requests per second to each host: enough to notice an interruption, without loading the machine.
const REQUEST_INTERVAL: Duration = Duration::from_millis(10);

/// Sends a request to a host's published port, and returns the fields of the response.
pub fn request(host: Ipv4Addr, port: u16) -> Result<BTreeMap<String, String>> {
    let address = SocketAddr::from((host, port));
    let response = Connection::connect_tcp(address, TIMEOUT)
        .and_then(|mut connection| connection.request("GET", "/", &Body::Empty))
        .with_context(|| format!("request http://{address}/"))?;
    if response.status != 200 {
        bail!("http://{address}/ returned status {}: {}", response.status, response.text());
    }
    let field = |line: &str| line.split_once(": ").map(|(name, value)| (name.to_owned(), value.to_owned()));
    Ok(response.text().lines().filter_map(field).collect())
}

/// Continuous requests to several hosts in parallel.
pub struct RequestLoop {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<RequestStats>>,
}

/// The results of continuous requests.
#[derive(Debug, Default)]
pub struct RequestStats {
    pub sent: usize,
    pub failed: usize,
    /// The longest time without a response from one host.
    pub longest_interruption: Duration,
    pub first_error: Option<String>,
}

impl RequestLoop {
    /// Starts one thread per host.
    pub fn start(hosts: &[Ipv4Addr], port: u16) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let start = |host: &Ipv4Addr| {
            let (host, stop) = (*host, Arc::clone(&stop));
            thread::spawn(move || send_requests(host, port, &stop))
        };
        let threads = hosts.iter().map(start).collect();
        Self { stop, threads }
    }

    /// Stops all threads, and returns their combined results.
    pub fn stop(self) -> RequestStats {
        self.stop.store(true, Ordering::Relaxed);
        let mut sum = RequestStats::default();
        for thread in self.threads {
            let RequestStats { sent, failed, longest_interruption, first_error } =
                thread.join().expect("the request threads do not panic");
            sum.sent += sent;
            sum.failed += failed;
            sum.longest_interruption = sum.longest_interruption.max(longest_interruption);
            sum.first_error = sum.first_error.or(first_error);
        }
        sum
    }
}

fn send_requests(host: Ipv4Addr, port: u16, stop: &AtomicBool) -> RequestStats {
    let mut stats = RequestStats::default();
    let mut last_response = Instant::now();
    while !stop.load(Ordering::Relaxed) {
        stats.sent += 1;
        match request(host, port) {
            Ok(_) => {
                stats.longest_interruption = stats.longest_interruption.max(last_response.elapsed());
                last_response = Instant::now();
            }
            Err(error) => {
                stats.failed += 1;
                stats.first_error.get_or_insert(format!("{error:#}"));
            }
        }
        thread::sleep(REQUEST_INTERVAL);
    }
    stats.longest_interruption = stats.longest_interruption.max(last_response.elapsed());
    stats
}

impl std::fmt::Display for RequestStats {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { sent, failed, longest_interruption, first_error } = self;
        write!(
            f,
            "{sent} requests, {failed} failed, longest interruption {} ms",
            longest_interruption.as_millis()
        )?;
        match first_error {
            Some(error) => write!(f, " (first: {error})"),
            None => Ok(()),
        }
    }
}
