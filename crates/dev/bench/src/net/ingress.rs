//! Published ports: Drover's proxy compared with HAProxy, nginx, Caddy and Traefik.

use anyhow::Result;

use super::NetEnvironment;
use super::comparison::{Direction, Series, interleaved_order};
use super::load::{self, Client, Load};
use super::testbed::{Capacity, DataPath, LARGE, Proxy, SMALL, Testbed};
use crate::memory;

const KEEP_ALIVE: Load =
    Load { title: "keep-alive", path: SMALL, client: Client::KeepAlive, connections: 64 };
const CONNECTION_PER_REQUEST: Load =
    Load { title: "a connection per request", client: Client::ConnectionPerRequest, ..KEEP_ALIVE };
const LARGE_BODIES: Load = Load { title: "1 MiB bodies", path: LARGE, connections: 16, ..KEEP_ALIVE };
const HTTP2: Load = Load { title: "HTTP/2", client: Client::Http2, connections: 8, ..KEEP_ALIVE };
const TLS_LOADS: [Load; 5] = [
    Load { client: Client::TlsKeepAlive, ..KEEP_ALIVE },
    HTTP2,
    Load { title: "full handshakes", client: Client::FullHandshakes, ..KEEP_ALIVE },
    Load { title: "resumed handshakes", client: Client::ResumedHandshakes, ..KEEP_ALIVE },
    Load { client: Client::TlsKeepAlive, ..LARGE_BODIES },
];
/// The loads with small responses.
pub const SMALL_LOADS: [Load; 2] = [KEEP_ALIVE, CONNECTION_PER_REQUEST];

/// The samples of one data path under one load.
#[derive(Debug, Default)]
struct Samples {
    rate: Series,
    p99: Series,
    /// CPU time of the proxy per request, in microseconds.
    cpu_us: Series,
    errors: u64,
}

/// Measures the data paths without TLS.
pub fn measure(environment: &NetEnvironment) -> Result<()> {
    println!("\ningress: a client host, a node with the proxies, a host with two servers (nginx); wrk");
    compare(environment, &DataPath::PLAIN, &[KEEP_ALIVE, CONNECTION_PER_REQUEST, LARGE_BODIES])
}

/// Measures those with TLS.
pub fn measure_https(environment: &NetEnvironment) -> Result<()> {
    println!("\nHTTPS: the same hosts, TLS 1.3 with ECDSA; h2load, and a client with rustls for handshakes");
    compare(environment, &DataPath::TLS, &TLS_LOADS)
}

/// Measures those with TLS under the HTTP/2 load alone.
pub fn measure_http2(environment: &NetEnvironment) -> Result<()> {
    compare(environment, &DataPath::TLS, &[HTTP2])
}

/// Measures the cost of choosing among routes.
pub fn measure_routes(environment: &NetEnvironment) -> Result<()> {
    println!("\nroutes: the same hosts; wrk. One route is compared with Traefik, 5,000 routes with one");
    compare(environment, &DataPath::ROUTES, &[KEEP_ALIVE])
}

/// Measures data paths under loads, and prints a table per load.
fn compare(environment: &NetEnvironment, paths: &[DataPath], loads: &[Load]) -> Result<()> {
    let testbed = Testbed::new(environment)?;
    let proxies = paths.iter().map(|data_path| testbed.start(*data_path, Capacity::Full));
    let proxies: Vec<Option<Proxy>> = proxies.collect::<Result<_>>()?;
    for load in loads {
        let mut samples: Vec<Samples> = paths.iter().map(|_| Samples::default()).collect();
        for round in 0..environment.rounds {
            for index in interleaved_order(paths.len(), round) {
                let _translation =
                    (paths[index] == DataPath::Dnat).then(|| testbed.enable_dnat()).transpose()?;
                let cpu_time =
                    || proxies[index].as_ref().map_or(0.0, |proxy| memory::process_tree_cpu_us(proxy.id()));
                let cpu_start = cpu_time();
                let report = load::run(environment, &testbed.client.path(), load, &paths[index].url())?;
                let row = &mut samples[index];
                row.rate.add(report.requests_per_second);
                row.p99.add(report.p99_ms);
                row.cpu_us.add((cpu_time() - cpu_start) / report.requests as f64);
                row.errors += report.errors;
            }
        }
        print(load, paths, &samples);
    }
    Ok(())
}

/// Returns the data paths that a path of Drover is compared with.
fn competitors(data_path: DataPath) -> &'static [DataPath] {
    match data_path {
        DataPath::DroverTcp => &[DataPath::HaproxyTcp],
        DataPath::DroverHttp => &[DataPath::HaproxyHttp, DataPath::NginxHttp, DataPath::CaddyHttp],
        DataPath::DroverHttps => &DataPath::TLS[1..],
        DataPath::DroverOneRoute | DataPath::TraefikManyRoutes => &[DataPath::TraefikOneRoute],
        DataPath::DroverManyRoutes => &[DataPath::DroverOneRoute],
        DataPath::Direct
        | DataPath::TraefikHttps
        | DataPath::TraefikOneRoute
        | DataPath::Dnat
        | DataPath::HaproxyTcp
        | DataPath::HaproxyHttp
        | DataPath::NginxHttp
        | DataPath::CaddyHttp
        | DataPath::HaproxyHttps
        | DataPath::NginxHttps
        | DataPath::CaddyHttps => &[],
    }
}

fn print(load: &Load, paths: &[DataPath], samples: &[Samples]) {
    println!(
        "\n  {:<26} {:>10} {:>7} {:>10} {:>7} {:>10} {:>7} {:>7}",
        load.title, "requests/s", "ratio", "p99", "ratio", "CPU", "ratio", "errors"
    );
    for (data_path, row) in paths.iter().zip(samples) {
        let format_ratio = |series: fn(&Samples) -> &Series, direction| {
            let competing =
                paths.iter().zip(samples).filter(|(other, _)| competitors(*data_path).contains(other));
            let ratio =
                series(row).ratio_to_best(competing.map(|(_, competitor)| series(competitor)), direction);
            ratio.map_or_else(String::new, |ratio| format!("{ratio:.2}"))
        };
        let cost = row.cpu_us.median();
        println!(
            "  {:<26} {:>10.0} {:>7} {:>10} {:>7} {:>10} {:>7} {:>7}",
            data_path.name(),
            row.rate.median(),
            format_ratio(|row| &row.rate, Direction::HigherIsBetter),
            format!("{:.2} ms", row.p99.median()),
            format_ratio(|row| &row.p99, Direction::LowerIsBetter),
            if cost > 0.0 { format!("{cost:.1} µs") } else { String::new() },
            format_ratio(|row| &row.cpu_us, Direction::LowerIsBetter),
            row.errors,
        );
    }
}
