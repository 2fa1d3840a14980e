//! The time from the creation of a routed service until a worker knows its route, by the number of such services.
//! Their replicas run on simulated nodes.

use std::io::{Read, Write};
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
    /// Initial numbers of routed services, each measured in turn
    #[arg(long, value_delimiter = ',', default_values_t = [10, 5000])]
    services: Vec<usize>,
    /// Number of simulated nodes that run the replicas
    #[arg(long, default_value_t = 10)]
    nodes: u8,
    #[command(flatten)]
    programs: ProgramArguments,
}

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
    println!("one routed service added; medians of {ADDITIONS}");
    println!("  {:<16} {:>10} {:>14}", "services", "stored", "on a worker");
    for &services in &arguments.services {
        (count..services).try_for_each(|number| create(&mut api, number))?;
        count = count.max(services);
        wait_for("all replicas run", TIMEOUT, || {
            let replicas = lab.run_on("m1", &["service", "ls", "--format", "{{.Replicas}}"])?;
            Ok((replicas.matches("1/1").count() == count).then_some(()))
        })?;
        let (mut stored, mut served) = (Series::default(), Series::default());
        for number in count..count + ADDITIONS {
            std::thread::sleep(PAUSE);
            let started = Instant::now();
            create(&mut api, number)?;
            stored.add(started.elapsed().as_secs_f64() * 1000.0);
            while !is_served(&worker, number)? {
                ensure!(started.elapsed() < TIMEOUT, "the worker does not serve route {number}");
                std::thread::sleep(POLL_INTERVAL);
            }
            served.add(started.elapsed().as_secs_f64() * 1000.0);
        }
        println!("  {count:<16} {:>7.1} ms {:>11.1} ms", stored.median(), served.median());
        count += ADDITIONS;
    }
    Ok(())
}

fn create(api: &mut EngineClient, number: usize) -> Result<()> {
    let spec = json!({
        "Name": format!("site{number}"),
        "Labels": { "drover.route": format!("https://site{number}.test") },
        "TaskTemplate": {
            // Simulated nodes pull nothing. For an image without a registry, nodes would rewrite the list of its owners.
            "ContainerSpec": { "Image": "127.0.0.1:1/site" },
            "Placement": { "Constraints": ["engine.labels.simulated==yes"] },
        },
    });
    api.create_from(&spec).map(drop)
}

/// Returns `true` if a node redirects the host of a service to HTTPS, for which it needs no replica.
fn is_served(node: &str, number: usize) -> Result<bool> {
    let mut stream = TcpStream::connect((node, 80))?;
    stream.write_all(format!("GET / HTTP/1.1\r\nHost: site{number}.test\r\n\r\n").as_bytes())?;
    let mut status = [0; 12];
    stream.read_exact(&mut status)?;
    Ok(status.ends_with(b"308"))
}
