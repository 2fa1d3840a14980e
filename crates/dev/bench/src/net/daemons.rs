//! What needs a whole cluster: the time from `service create` to valid HTTPS, and the cost of client addresses.

use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};

use super::comparison::{Series, interleaved_order};
use super::ingress::SMALL_LOADS;
use super::testbed::create_certificate;
use super::{NetEnvironment, load};
use crate::binary;
use crate::lab_hosts::LabHosts;
use xtask::program;

const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub fn measure(environment: &NetEnvironment) -> Result<()> {
    let drover = binary::path()?;
    let lab = LabHosts::up(drover, "bench-net", &["--managers", "3", "--workers", "2"])?;
    measure_time_to_https(&lab, environment.rounds)?;
    measure_client_address(&lab, environment)
}

fn measure_time_to_https(lab: &LabHosts, rounds: usize) -> Result<()> {
    let (dir, server) = (lab.directory().display().to_string(), lab.address("w1")?);
    let (pem, root) = (format!("{dir}/pebble.pem"), format!("{dir}/root.pem"));
    create_certificate(&pem, &server)?;
    let config = serde_json::json!({"pebble": {
        "listenAddress": ":14000", "managementListenAddress": ":15000", "certificate": pem, "privateKey": pem,
        "httpPort": 80, "tlsPort": 443,
    }});
    fs::write(format!("{dir}/pebble.json"), config.to_string())?;
    // Pebble caches the file.
    let names: String = (0..rounds).map(|round| format!(" site{round}.test")).collect();
    writeln!(
        OpenOptions::new().append(true).open(format!("{dir}/hosts/w1/hosts"))?,
        "{}{names}",
        lab.address("w2")?
    )?;
    let mut pebble = lab.cluster.lab_command("exec");
    pebble.args([
        "w1",
        "--",
        "env",
        "PEBBLE_VA_NOSLEEP=1",
        "pebble",
        "-config",
        &format!("{dir}/pebble.json"),
    ]);
    // It ends with the lab.
    let _pebble = pebble.stdout(File::create(format!("{dir}/pebble.log"))?).spawn()?;
    wait_for(&["--cacert", &pem, "--output", &root, &format!("https://{server}:15000/roots/0")])?;
    let update =
        format!("drover swarm update --acme-directory https://{server}:14000/dir --acme-ca {dir}/ca.pem");
    lab.sh("m1", &format!("openssl x509 -in {pem} -out {dir}/ca.pem && {update}"))?;
    let mut times = Series::default();
    for round in 0..rounds {
        let host = format!("site{round}.test");
        let (started, url) = (Instant::now(), format!("https://{host}"));
        let flags = format!("--detach --name site{round} --route {url} --label drover.route.port=8080");
        lab.sh("m1", &format!("drover service create {flags} drover/whoami"))?;
        for node in lab.cluster.hosts.values() {
            wait_for(&["--cacert", &root, "--connect-to", &format!("::{node}:"), &url])?;
        }
        times.add(started.elapsed().as_secs_f64());
    }
    let orders = fs::read_to_string(format!("{dir}/pebble.log"))?.matches("Added order").count();
    println!("\nfrom `service create` to valid HTTPS on five nodes; Pebble without its artificial delay");
    println!("  {:.2} s; {orders} orders for {rounds} hosts", times.median());
    Ok(())
}

/// Repeats a request with curl until it succeeds.
fn wait_for(args: &[&str]) -> Result<()> {
    let started = Instant::now();
    while let Err(error) = program::output(Command::new("curl").args(["-sSf", "--noproxy", "*"]).args(args)) {
        if started.elapsed() > TIMEOUT {
            bail!(error);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

fn measure_client_address(lab: &LabHosts, environment: &NetEnvironment) -> Result<()> {
    let ports = [(8001, "preserve"), (8002, "hide")];
    let node = lab.address("w1")?;
    for (port, value) in ports {
        let flags = format!(
            "--constraint node.hostname==w2 --publish published={port},target=8080,client_address={value}"
        );
        lab.sh("m1", &format!("drover service create --name {value} {flags} drover/whoami"))?;
        wait_for(&[&format!("http://{node}:{port}")])?;
    }
    println!("\nclient addresses: a TCP port of one node, drover/whoami on another; wrk");
    println!("  {:<26} {:>10} {:>10} {:>7} {:>7}", "requests/s", "preserved", "hidden", "ratio", "errors");
    for load in &SMALL_LOADS {
        let (mut rates, mut errors) = ([Series::default(), Series::default()], 0);
        for index in (0..environment.rounds).flat_map(|round| interleaved_order(ports.len(), round)) {
            let url = format!("http://{node}:{}", ports[index].0);
            let report = load::run(environment, Path::new("/proc/self/ns/net"), load, &url)?;
            rates[index].add(report.requests_per_second);
            errors += report.errors;
        }
        let [preserved, hidden] = &rates;
        let (title, ratio) = (load.title, preserved.ratio(hidden));
        println!(
            "  {title:<26} {:>10.0} {:>10.0} {ratio:>7.2} {errors:>7}",
            preserved.median(),
            hidden.median()
        );
    }
    Ok(())
}
