//! Load generation with wrk, and with h2load for what that cannot do.

use std::path::Path;

use anyhow::{Context, Result};

use super::hosts;
use crate::program;

/// A kind of load.
#[derive(Debug, Clone, Copy)]
pub struct Load {
    pub title: &'static str,
    pub path: &'static str,
    pub client: Client,
    pub connections: usize,
}

/// The behaviour of the client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Client {
    KeepAlive,
    /// With TLS, wrk resumes the session of its last connection.
    ConnectionPerRequest,
    /// All connections are opened at once, each for one request.
    FullHandshakes,
    /// Eight concurrent streams per connection.
    Http2,
}

/// The results of a load.
#[derive(Debug, Clone, Copy)]
pub struct Report {
    pub requests: u64,
    pub requests_per_second: f64,
    pub p99_ms: f64,
    pub errors: u64,
}

/// Runs a load against a URL without a path, from inside a network namespace.
pub fn run(namespace: &Path, load: &Load, url: &str, seconds: u64) -> Result<Report> {
    let (connections, duration) = (load.connections.to_string(), format!("{seconds}s"));
    let (program, args): (_, &[&str]) = match load.client {
        Client::KeepAlive => ("wrk", &["-d", &duration, "--latency"]),
        Client::ConnectionPerRequest => ("wrk", &["-d", &duration, "--latency", "-H", "Connection: close"]),
        Client::FullHandshakes => ("h2load", &["-n", &connections, "--h1", "--log-file", "/dev/stdout"]),
        Client::Http2 => ("h2load", &["-D", &duration, "-m", "8", "--log-file", "/dev/stdout"]),
    };
    let mut command = hosts::command_in_namespace(namespace, program);
    let output = program::output(
        command.args(["-t", "1", "-c", &connections]).args(args).arg(format!("{url}{}", load.path)),
    )?;
    if program == "wrk" { parse_report(&output) } else { parse_h2load(&output) }
}

/// Parses the summary of h2load, and its log of requests: start, status and microseconds, between tabs.
fn parse_h2load(text: &str) -> Result<Report> {
    let before = |label: &str| text.split_once(label)?.0.rsplit(' ').next();
    let mut times: Vec<u64> = text.lines().filter_map(|line| line.split('\t').nth(2)?.parse().ok()).collect();
    times.sort_unstable();
    Ok(Report {
        requests: times.len() as u64,
        requests_per_second: before(" req/s,")
            .and_then(|word| word.parse().ok())
            .context("h2load printed no rate")?,
        p99_ms: *times.get(times.len() * 99 / 100).context("h2load logged no request")? as f64 / 1000.0,
        errors: before(" failed,").map_or(0, sum_of_numbers),
    })
}

/// Parses the output of wrk.
fn parse_report(text: &str) -> Result<Report> {
    let after = |label: &str| text.lines().find_map(|line| line.trim().strip_prefix(label)).map(str::trim);
    let errors =
        ["Socket errors:", "Non-2xx or 3xx responses:"].map(|label| after(label).map_or(0, sum_of_numbers));
    Ok(Report {
        requests: text
            .split_once(" requests in")
            .and_then(|(start, _)| start.lines().last())
            .map_or(0, sum_of_numbers),
        requests_per_second: after("Requests/sec:")
            .and_then(|word| word.parse().ok())
            .context("wrk printed no rate")?,
        p99_ms: after("99%").and_then(milliseconds).context("wrk printed no 99th percentile")?,
        errors: errors.iter().sum(),
    })
}

fn sum_of_numbers(text: &str) -> u64 {
    text.split(|letter: char| !letter.is_ascii_digit()).filter_map(|word| word.parse::<u64>().ok()).sum()
}

fn milliseconds(text: &str) -> Option<f64> {
    let units = [("us", 0.001), ("ms", 1.0), ("s", 1000.0), ("m", 60_000.0)];
    units.iter().find_map(|(unit, factor)| Some(text.strip_suffix(unit)?.parse::<f64>().ok()? * factor))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_wrk_prints_is_read() {
        let text = "Running 1s test @ http://10.1.0.1:8002/small\n  Latency Distribution\n     50%  704.00us\n     \
                    75%    1.10ms\n     90%    1.90ms\n     99%   13.72ms\n  Socket errors: connect 0, read 3, write 0, \
                    timeout 1\n  Non-2xx or 3xx responses: 2\nRequests/sec:  87848.12\n";

        let report = parse_report(text).unwrap();

        assert_eq!((report.p99_ms, report.errors), (13.72, 6));
        assert_eq!(report.requests_per_second, 87848.12);
        assert!(parse_report("").is_err());
    }
}
