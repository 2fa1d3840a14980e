//! The time from the creation of a service until a worker serves its route or port, by the number of such services.
//! Their replicas run on simulated nodes.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use serde_json::json;

use crate::engine_client::EngineClient;
use crate::lab_hosts::LabHosts;
use crate::net::comparison::Series;
use crate::report;
use crate::simulated_nodes::{self, ProgramArguments, Programs};
use xtask::demo::{require_root, wait_for};

/// The scale of the benchmark.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// What each service has
    #[arg(long, value_enum, default_value = "routed")]
    kind: Kind,
    /// Initial numbers of services, each measured in turn
    #[arg(long, value_delimiter = ',', default_values_t = [10, 5000])]
    services: Vec<usize>,
    /// Number of simulated nodes that run the replicas
    #[arg(long, default_value_t = 10)]
    nodes: u8,
    #[command(flatten)]
    programs: ProgramArguments,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Kind {
    /// A route
    Routed,
    /// A published port, and a virtual IP on an overlay that a container of the worker uses
    Published,
}

const OVERLAY: &str = "app";
/// Leaves room below the ephemeral ports.
const FIRST_PORT: usize = 10_000;
const ADDITIONS: usize = 30;
const TIMEOUT: Duration = Duration::from_secs(120);
/// Lets the replica of the previous service start.
const PAUSE: Duration = Duration::from_millis(200);
const POLL_INTERVAL: Duration = Duration::from_micros(200);

/// Runs the benchmark.
pub fn run(arguments: &Arguments) -> Result<()> {
    require_root()?;
    let Programs { drover, simulator } = arguments.programs.build()?;
    report::warn_about_load();
    let lab = LabHosts::up(drover, "bench-routes", &["--managers", "1", "--workers", "1"])?;
    let _nodes = simulated_nodes::start(&lab, &simulator, arguments.nodes)?;
    let mut api = EngineClient::new(lab.sh("m1", "echo ${DOCKER_HOST#unix://}")?.trim().into());
    let (worker, mut count) = (lab.address("w1")?, 0);
    let kind = arguments.kind;
    if kind == Kind::Published {
        lab.run_on("m1", &["network", "create", "-d", "overlay", "--subnet", "10.64.0.0/16", OVERLAY])?;
        let flags = format!("--name client --network {OVERLAY} --constraint node.hostname==w1");
        lab.sh("m1", &format!("drover service create --quiet {flags} drover/whoami"))?;
    }
    println!("one service added; medians of {ADDITIONS}");
    println!("  {:<16} {:>10} {:>14}", "services", "stored", "on a worker");
    for &services in &arguments.services {
        (count..services).try_for_each(|number| create(&mut api, kind, number))?;
        count = count.max(services);
        wait_for("all replicas run", TIMEOUT, || {
            let replicas =
                lab.run_on("m1", &["service", "ls", "--filter", "name=site", "--format", "{{.Replicas}}"])?;
            Ok((replicas.matches("1/1").count() == count).then_some(()))
        })?;
        let (mut stored, mut served) = (Series::default(), Series::default());
        for number in count..count + ADDITIONS {
            std::thread::sleep(PAUSE);
            let started = Instant::now();
            create(&mut api, kind, number)?;
            stored.add(started.elapsed().as_secs_f64() * 1000.0);
            while !is_served(&worker, kind, number)? {
                ensure!(
                    started.elapsed() < TIMEOUT,
                    "the worker does not serve service {number}: check the limit of open files"
                );
                std::thread::sleep(POLL_INTERVAL);
            }
            served.add(started.elapsed().as_secs_f64() * 1000.0);
        }
        println!("  {count:<16} {:>7.1} ms {:>11.1} ms", stored.median(), served.median());
        count += ADDITIONS;
    }
    Ok(())
}

fn create(api: &mut EngineClient, kind: Kind, number: usize) -> Result<()> {
    let mut spec = json!({
        "Name": format!("site{number}"),
        "TaskTemplate": {
            // Simulated nodes pull nothing.
            "ContainerSpec": { "Image": "127.0.0.1:1/site" },
            "Placement": { "Constraints": ["engine.labels.simulated==yes"] },
        },
    });
    match kind {
        Kind::Routed => spec["Labels"] = json!({ "drover.route": format!("https://site{number}.test") }),
        Kind::Published => {
            spec["TaskTemplate"]["Networks"] = json!([{ "Target": OVERLAY }]);
            spec["EndpointSpec"] =
                json!({ "Ports": [{ "TargetPort": 80, "PublishedPort": FIRST_PORT + number }] });
        }
    }
    api.create_from(&spec).map(drop)
}

fn is_served(node: &str, kind: Kind, number: usize) -> Result<bool> {
    match kind {
        Kind::Routed => is_redirected(node, number),
        // A node opens the port after it has applied the name and the virtual IP. Without a replica, it resets clients.
        Kind::Published => match TcpStream::connect((node, u16::try_from(FIRST_PORT + number)?)) {
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => Ok(false),
            Err(error) if error.kind() != ErrorKind::ConnectionReset => Err(error.into()),
            Ok(_) | Err(_) => Ok(true),
        },
    }
}

/// Returns `true` if a node redirects the host of a service to HTTPS, for which it needs no replica.
fn is_redirected(node: &str, number: usize) -> Result<bool> {
    let mut stream = TcpStream::connect((node, 80))?;
    stream.write_all(format!("GET / HTTP/1.1\r\nHost: site{number}.test\r\n\r\n").as_bytes())?;
    let mut status = [0; 12];
    stream.read_exact(&mut status)?;
    Ok(status.ends_with(b"308"))
}
