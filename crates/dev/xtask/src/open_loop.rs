//! Open-loop HTTP load: requests are due at fixed times, however slow the responses are.
//!
//! Latency counts from the time at which a request was due, so it includes the wait for a free connection. That avoids
//! coordinated omission, as in wrk2.

use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};

use crate::http::{Body, Connection};

/// Longer than a request may wait in the proxy by default.
const TIMEOUT: Duration = Duration::from_secs(35);
/// Allows for the start of a thread before the first request is due.
const THREAD_START_TIME: Duration = Duration::from_micros(500);

/// The description of a load.
#[derive(Debug, Serialize, Deserialize)]
pub struct Load {
    /// The servers, among which the connections are divided.
    pub addresses: Vec<SocketAddr>,
    pub path: String,
    /// The number of keep-alive connections. They are used in turn, and opened on first use.
    pub connections: usize,
    pub phases: Vec<Phase>,
}

/// A period with evenly spaced requests.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Phase {
    pub requests_per_second: u32,
    pub seconds: u32,
}

/// The result of a load.
#[derive(Debug, Serialize, Deserialize)]
pub struct Recording {
    pub started: SystemTime,
    /// Ordered by [`Sample::due`].
    pub samples: Vec<Sample>,
}

/// The result of a request.
#[derive(Debug, Serialize, Deserialize)]
pub struct Sample {
    /// Relative to the start of the load.
    pub due: Duration,
    pub latency: Duration,
    /// Absent for status 200.
    pub error: Option<String>,
}

impl Load {
    /// Sends each request once, and waits for all responses.
    pub fn run(&self) -> Recording {
        let (schedule, next) = (self.schedule(), AtomicUsize::new(0));
        let lead = self.lead_time();
        let (start, started) = (Instant::now() + lead, SystemTime::now() + lead);
        let client = &|address| {
            let (mut connection, mut samples) = (None, Vec::new());
            while let Some(&due) = schedule.get(next.fetch_add(1, Ordering::Relaxed)) {
                thread::sleep((start + due).saturating_duration_since(Instant::now()));
                let result = self.request(&mut connection, address, start + due);
                let error = result.err().map(|error| format!("{error:#}"));
                samples.push(Sample { due, latency: (start + due).elapsed(), error });
            }
            samples
        };
        let mut samples: Vec<Sample> = thread::scope(|scope| {
            let addresses = self.addresses.iter().cycle().take(self.connections);
            let clients: Vec<_> = addresses.map(|address| scope.spawn(move || client(*address))).collect();
            clients.into_iter().flat_map(|client| client.join().expect("clients do not panic")).collect()
        });
        samples.sort_by_key(|sample| sample.due);
        Recording { started, samples }
    }

    /// Returns the time from the call of [`Load::run`] until the first request is due.
    pub fn lead_time(&self) -> Duration {
        THREAD_START_TIME * self.connections as u32
    }

    fn schedule(&self) -> Vec<Duration> {
        let rates =
            self.phases.iter().flat_map(|phase| (0..phase.seconds).map(|_| phase.requests_per_second));
        let times = |(second, rate): (u64, u32)| {
            (0..rate).map(move |index| Duration::from_secs(second) + Duration::from_secs(1) * index / rate)
        };
        (0..).zip(rates).flat_map(times).collect()
    }

    fn request(
        &self,
        idle: &mut Option<Connection<TcpStream>>,
        address: SocketAddr,
        due: Instant,
    ) -> Result<()> {
        ensure!(due.elapsed() < TIMEOUT, "no connection became free");
        let mut connection = idle.take().map_or_else(|| Connection::connect_tcp(address, TIMEOUT), Ok)?;
        let response = connection.request("GET", &self.path, &Body::Empty)?;
        // Servers may close the connection after an error, which must not fail the next request too.
        ensure!(response.status == 200, "status {}", response.status);
        *idle = Some(connection);
        Ok(())
    }
}

impl Recording {
    /// Groups the samples by the window of time in which they were due.
    pub fn windows(&self, length: Duration) -> impl DoubleEndedIterator<Item = &[Sample]> {
        let index = move |sample: &Sample| sample.due.as_nanos() / length.as_nanos();
        self.samples.chunk_by(move |a, b| index(a) == index(b))
    }
}

/// Returns a percentile of the latencies by the nearest-rank method, or zero without samples.
pub fn percentile(samples: &[Sample], percent: usize) -> Duration {
    let mut latencies: Vec<Duration> = samples.iter().map(|sample| sample.latency).collect();
    latencies.sort_unstable();
    let rank = (latencies.len() * percent).div_ceil(100);
    latencies.get(rank.saturating_sub(1)).copied().unwrap_or_default()
}

/// Returns the errors of the failed requests.
pub fn errors(samples: &[Sample]) -> impl Iterator<Item = &str> {
    samples.iter().filter_map(|sample| sample.error.as_deref())
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn stalled_response_adds_to_the_latency_of_the_requests_behind_it() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let addresses = vec![listener.local_addr().unwrap()];
        let server = thread::spawn(move || {
            let (stream, _) = listener.accept().unwrap();
            for (stall_ms, status) in [(700, 200), (0, 503)] {
                BufReader::new(&stream).lines().map(Result::unwrap).find(String::is_empty).unwrap();
                thread::sleep(Duration::from_millis(stall_ms));
                write!(&stream, "HTTP/1.1 {status} -\r\nContent-Length: 0\r\n\r\n").unwrap();
            }
        });
        let phases = vec![Phase { requests_per_second: 2, seconds: 1 }];

        let samples = Load { addresses, path: "/".into(), connections: 1, phases }.run().samples;

        assert_eq!(samples[1].due, Duration::from_millis(500));
        assert!(samples[1].latency >= Duration::from_millis(200), "{samples:?}");
        assert_eq!(errors(&samples).collect::<Vec<_>>(), ["status 503"]);
        server.join().unwrap();
    }
}
