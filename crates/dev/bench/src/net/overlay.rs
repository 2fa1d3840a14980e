//! Throughput between containers of two hosts, compared with a plain VXLAN between the hosts.

use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use serde_json::Value;

use super::NetEnvironment;
use super::comparison::{Series, interleaved_order};
use super::hosts;
use super::processes::{BackgroundProcess, wait_for_port};
use super::virtual_ip::HostPair;

const PORT: u16 = 5201;
const TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Measures the throughput of each path, and prints a table.
pub fn measure(environment: &NetEnvironment) -> Result<()> {
    let pair = HostPair::new(environment)?;
    for (host, number, peer) in [(&pair.hosts[0], 1, 2), (&pair.hosts[1], 2, 1)] {
        host.shell(&format!(
            "ip link add bare type vxlan id 77 dstport 4790 local 192.0.2.{number} remote 192.0.2.{peer} dev u0; \
             ip addr add 10.9.0.{number}/24 dev bare; ip link set bare up"
        ))?;
    }
    let [first, second] = &pair.hosts;
    let (first, second) = (first.path(), second.path());
    let paths = [
        ("the hosts themselves", &first, &second, "192.0.2.2"),
        ("plain VXLAN", &first, &second, "10.9.0.2"),
        ("containers of an overlay", &pair.containers[0], &pair.containers[1], "10.0.1.2"),
    ];
    let _servers = [serve(&second)?, serve(&pair.containers[1])?];
    let mut rates: [Series; 3] = Default::default();
    for round in 0..environment.rounds {
        for index in interleaved_order(paths.len(), round) {
            let (_, from, _, address) = paths[index];
            rates[index].add(transfer(from, address, environment.seconds)?);
        }
    }
    println!("\nthroughput between two hosts, one TCP stream; iperf3");
    println!("  {:<26} {:>10} {:>20}", "", "Gbit/s", "of plain VXLAN");
    for ((name, ..), rate) in paths.iter().zip(&rates) {
        println!("  {name:<26} {:>10.2} {:>20.2}", rate.median(), rate.ratio(&rates[1]));
    }
    Ok(())
}

/// Starts the server of iperf3.
pub fn serve(namespace: &Path) -> Result<BackgroundProcess> {
    let running = BackgroundProcess::start(hosts::command_in_namespace(namespace, "iperf3").args([
        "-s",
        "--logfile",
        "/dev/null",
    ]))?;
    wait_for_port(namespace, PORT)?;
    Ok(running)
}

/// Returns the received throughput in Gbit/s.
pub fn transfer(from: &Path, address: &str, seconds: u64) -> Result<f64> {
    let started = Instant::now();
    loop {
        let mut client = hosts::command_in_namespace(from, "iperf3");
        // iperf3 fails while its server still ends a former transfer, and reports the reason in its JSON.
        let output = client.args(["-J", "-c", address, "-t", &seconds.to_string()]).output();
        let text = output.context("start iperf3")?.stdout;
        let report: Value = serde_json::from_slice(&text).context("read what iperf3 printed")?;
        if let Some(bits) = report["end"]["sum_received"]["bits_per_second"].as_f64() {
            return Ok(bits / 1e9);
        }
        if started.elapsed() > TIMEOUT {
            bail!("iperf3 to {address} reported no throughput, but: {}", report["error"]);
        }
        thread::sleep(RETRY_INTERVAL);
    }
}
