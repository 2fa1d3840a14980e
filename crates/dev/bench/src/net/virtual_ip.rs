//! Virtual IPs: connections of a container to a service, compared with connections to a replica's own address.

use std::path::PathBuf;

use anyhow::{Context, Result};

use super::NetEnvironment;
use super::comparison::{Series, interleaved_order};
use super::hosts::{self, Host};
use super::ingress::SMALL_LOADS;
use super::load;
use super::processes::{BackgroundProcess, InteractiveProcess};
use super::testbed::start_servers;
use xtask::program;

/// Connections to each address that are opened sequentially per round.
const CONNECTS: usize = 2000;

/// The targets of the container: a replica itself (`None`), or a service with so many replicas.
const TARGETS: [Option<usize>; 3] = [None, Some(10), Some(1000)];
const SERVER_ADDRESS: &str = "10.0.1.2";
/// One of the backends of the virtual IP.
const REPLICA_ADDRESS: &str = "10.0.64.0";
const VIRTUAL_IP: &str = "10.0.0.2";

/// Two hosts, each with one container of an overlay.
pub struct HostPair {
    /// The underlay address of the first host is `192.0.2.1`, of the second `192.0.2.2`.
    pub hosts: [Host; 2],
    /// The network namespaces of the containers.
    pub containers: [PathBuf; 2],
    /// The process that manages the networks of the first host.
    pub network: InteractiveProcess,
    _other: InteractiveProcess,
}

impl HostPair {
    /// Creates the hosts, and a container on each.
    pub fn new(environment: &NetEnvironment) -> Result<Self> {
        let (one, two) = (Host::new("one")?, Host::new("two")?);
        one.connect(("u0", "192.0.2.1/24"), &two, ("u0", "192.0.2.2/24"))?;
        let start = |host: &Host, number: u8| {
            let mut command = host.command(environment.host());
            let run = environment.work_dir.join(format!("run{number}"));
            command.arg(run).arg(format!("192.0.2.{number}")).args(["192.0.2.1", "192.0.2.2"]);
            InteractiveProcess::start(&mut command)
        };
        let (mut network, mut other) = (start(&one, 1)?, start(&two, 2)?);
        let first = PathBuf::from(network.request("attach client 10.0.1.1")?);
        let second = PathBuf::from(other.request(&format!("attach server {SERVER_ADDRESS}"))?);
        Ok(Self { hosts: [one, two], containers: [first, second], network, _other: other })
    }
}

/// The samples of one target.
#[derive(Debug, Default)]
struct Samples {
    rates: [Series; SMALL_LOADS.len()],
    connect: ConnectTimes,
    /// Connect times of the replica itself, measured in the same rounds.
    replica_connect: ConnectTimes,
}

/// Connect times in microseconds.
#[derive(Debug, Default)]
struct ConnectTimes {
    median: Series,
    p99: Series,
}

/// Measures all targets, and prints a table.
pub fn measure(environment: &NetEnvironment) -> Result<()> {
    let mut pair = HostPair::new(environment)?;
    let _server = start_server(environment, &pair)?;
    // The replica's address is only reachable while a service has it as a backend.
    pair.network.request("balance 10")?;
    let mut samples: [Samples; TARGETS.len()] = Default::default();
    // Twice the number of rounds, because the differences are small.
    for round in 0..2 * environment.rounds {
        for index in interleaved_order(TARGETS.len(), round) {
            measure_target(environment, &mut pair, TARGETS[index], &mut samples[index])?;
        }
    }
    print(&samples);
    Ok(())
}

/// Starts a server that listens on the addresses of all backends.
fn start_server(environment: &NetEnvironment, pair: &HostPair) -> Result<BackgroundProcess> {
    let container = &pair.containers[1];
    hosts::shell(container, "ip route add local 10.0.64.0/20 dev lo")?;
    pair.containers.iter().try_for_each(|namespace| hosts::tune_for_short_connections(namespace))?;
    start_servers(environment, container, &["80"])
}

fn measure_target(
    environment: &NetEnvironment,
    pair: &mut HostPair,
    backend_count: Option<usize>,
    samples: &mut Samples,
) -> Result<()> {
    let address = match backend_count {
        None => REPLICA_ADDRESS,
        Some(count) => {
            pair.network.request(&format!("balance {count}"))?;
            VIRTUAL_IP
        }
    };
    let client = &pair.containers[0];
    for (load, rates) in SMALL_LOADS.iter().zip(&mut samples.rates) {
        let report = load::run(environment, client, load, &format!("http://{address}"))?;
        anyhow::ensure!(report.errors == 0, "{} requests to {address} failed", report.errors);
        rates.add(report.requests_per_second);
    }
    let mut connect =
        hosts::command_in_namespace(client, std::env::current_exe().context("find this program")?);
    connect.args(["role", "connect", &CONNECTS.to_string()]);
    let stdout =
        program::output(connect.args([REPLICA_ADDRESS, address].map(|address| format!("{address}:80"))))?;
    for (line, connects) in stdout.lines().zip([&mut samples.replica_connect, &mut samples.connect]) {
        let (median, p99) = line.split_once(' ').context("expected two times")?;
        connects.median.add(median.parse()?);
        connects.p99.add(p99.parse()?);
    }
    Ok(())
}

fn print(samples: &[Samples]) {
    println!("\nvirtual IPs: containers of an overlay on two hosts; wrk, and sequential connections");
    println!("  ratio: to the address of a replica; for connect, to one measured in the same rounds");
    println!(
        "  {:<26} {:>10} {:>7} {:>10} {:>7} {:>10} {:>7} {:>10} {:>7}",
        "", "keep-alive", "ratio", "close", "ratio", "connect", "ratio", "p99", "ratio"
    );
    for (backend_count, row) in TARGETS.iter().zip(samples) {
        let name =
            backend_count.map_or("a replica itself".to_owned(), |count| format!("a service of {count}"));
        let direct = &samples[0];
        let ratio = |own: &Series, other: &Series| match backend_count {
            None => String::new(),
            Some(_) => format!("{:.2}", own.ratio(other)),
        };
        let [keep, close] = &row.rates;
        println!(
            "  {name:<26} {:>10.0} {:>7} {:>10.0} {:>7} {:>10} {:>7} {:>10} {:>7}",
            keep.median(),
            ratio(keep, &direct.rates[0]),
            close.median(),
            ratio(close, &direct.rates[1]),
            format!("{:.1} µs", row.connect.median.median()),
            format!("{:.2}", row.connect.median.ratio(&row.replica_connect.median)),
            format!("{:.1} µs", row.connect.p99.median()),
            format!("{:.2}", row.connect.p99.ratio(&row.replica_connect.p99)),
        );
    }
}
