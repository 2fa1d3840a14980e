//! Load generation with wrk, with h2load for TLS, and with the example `tls_client` for TLS handshakes.

use std::path::Path;

use anyhow::{Context, Result, bail};

use super::{NetEnvironment, hosts};
use xtask::program;

/// The time in which h2load makes its handshakes, and does not measure.
const WARM_UP_SECONDS: f64 = 0.4;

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
    ConnectionPerRequest,
    /// Keep-alive, measured after the handshakes.
    TlsKeepAlive,
    /// Eight concurrent streams per connection.
    Http2,
    /// A TLS connection per request.
    FullHandshakes,
    ResumedHandshakes,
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
pub fn run(environment: &NetEnvironment, namespace: &Path, load: &Load, url: &str) -> Result<Report> {
    let (url, seconds) = (format!("{url}{}", load.path), environment.seconds);
    let (connections, duration) = (load.connections.to_string(), seconds.to_string());
    let run = |program: &str, args: &[&str]| {
        let mut command = hosts::command_in_namespace(namespace, program);
        program::output(command.args(["-t", "1", "-c", &connections]).args(args).arg(&url))
    };
    let wrk = |args: &[&str]| parse_report(&run("wrk", &[&["-d", &duration, "--latency"], args].concat())?);
    let h2load = |flag| {
        let warm_up = format!("--warm-up-time={}ms", WARM_UP_SECONDS * 1000.0);
        parse_h2load(&run("h2load", &["-D", &duration, &warm_up, "--log-file=/dev/stdout", flag])?, seconds)
    };
    let handshakes = |kind: &str| {
        let mut command = hosts::command_in_namespace(namespace, environment.programs.join("tls_client"));
        parse_tls_client(
            &program::output(command.args([
                url.as_str(),
                &connections,
                &duration,
                kind,
                &environment.pem(),
            ]))?,
            seconds,
        )
    };
    match load.client {
        Client::KeepAlive => wrk(&[]),
        Client::ConnectionPerRequest => wrk(&["-H", "Connection: close"]),
        Client::TlsKeepAlive => h2load("--h1"),
        Client::Http2 => h2load("--max-concurrent-streams=8"),
        Client::FullHandshakes => handshakes("full"),
        Client::ResumedHandshakes => handshakes("resumed"),
    }
}

fn parse_tls_client(text: &str, seconds: u64) -> Result<Report> {
    let [requests, p99_ms, errors] = text.split_whitespace().collect::<Vec<_>>()[..] else {
        bail!("tls_client printed {text:?}");
    };
    let requests: u64 = requests.parse()?;
    Ok(Report {
        requests,
        requests_per_second: requests as f64 / seconds as f64,
        p99_ms: p99_ms.parse()?,
        errors: errors.parse()?,
    })
}

/// Parses the summary of h2load, and its log of requests: start, status and microseconds, between tabs.
fn parse_h2load(text: &str, seconds: u64) -> Result<Report> {
    let before = |label: &str| text.split_once(label)?.0.rsplit(' ').next();
    let mut times: Vec<u64> = text.lines().filter_map(|line| line.split('\t').nth(2)?.parse().ok()).collect();
    times.sort_unstable();
    Ok(Report {
        // The CPU time that is divided by it includes the warm-up.
        requests: (times.len() as f64 * (1.0 + WARM_UP_SECONDS / seconds as f64)) as u64,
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
    fn wrk_output_is_parsed() {
        let text = "Running 1s test @ http://10.1.0.1:8002/small\n  Latency Distribution\n     50%  704.00us\n     \
                    75%    1.10ms\n     90%    1.90ms\n     99%   13.72ms\n  Socket errors: connect 0, read 3, write 0, \
                    timeout 1\n  Non-2xx or 3xx responses: 2\nRequests/sec:  87848.12\n";

        let report = parse_report(text).unwrap();

        assert_eq!((report.p99_ms, report.errors), (13.72, 6));
        assert_eq!(report.requests_per_second, 87848.12);
        assert!(parse_report("").is_err());
    }
}
