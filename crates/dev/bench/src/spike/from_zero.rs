//! The first request to a service without replicas.
//!
//! Several services take turns, since each needs some seconds to start a replica and to remove it again.

use std::net::SocketAddr;
use std::thread::{self, ScopedJoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use super::lab::{self, Lab, START_TIME, TIMEOUT};
use super::{print_failures, print_with_target};
use crate::engine_client::EngineClient;
use xtask::demo::wait_for;
use xtask::http::{Body, Connection};
use xtask::open_loop::{self, Sample};

const REQUESTS: usize = 200;
/// No multiple of the number of nodes, so that each service is requested through each node.
const SERVICES: usize = 20;
/// Not a round number, so that requests meet periodic timers in all phases.
const INTERVAL: Duration = Duration::from_millis(307);
const OVERHEAD_TARGET: Duration = Duration::from_millis(150);

pub fn measure(lab: &Lab) -> Result<()> {
    let services: Vec<String> = (0..SERVICES).map(|number| format!("zero{number:02}")).collect();
    for service in &services {
        let flags =
            format!("--detach --autoscale 0..1 --autoscale-down-delay 1s {}", lab::route_flags(service));
        lab.create(service, &flags, "")?;
    }
    let samples = request_in_turn(lab, &services)?;
    println!("\nfrom zero replicas through a route, {} times", samples.len());
    let target = START_TIME + OVERHEAD_TARGET;
    let milliseconds = |time: Duration| format!("{} ms", time.as_millis());
    for (title, percent) in [("first response, median", 50), ("… p99", 99), ("… maximum", 100)] {
        let time = open_loop::percentile(&samples, percent);
        print_with_target(title, &milliseconds(time), &milliseconds(target), time <= target);
    }
    print_failures(&samples);
    lab.remove(&services.join(" "))
}

fn request_in_turn(lab: &Lab, services: &[String]) -> Result<Vec<Sample>> {
    let (mut api, addresses) = (lab.api()?, lab.route_addresses());
    // Each service begins with one replica.
    services.iter().try_for_each(|service| wait_for_zero(&mut api, service))?;
    let start = Instant::now();
    let join = |request: ScopedJoinHandle<'_, Sample>| request.join().expect("requests do not panic");
    thread::scope(|scope| {
        let (mut pending, mut samples) = (Vec::new(), Vec::new());
        for (service, address) in services.iter().cycle().zip(addresses.iter().cycle()).take(REQUESTS) {
            thread::sleep(INTERVAL);
            if pending.len() == services.len() {
                samples.push(join(pending.remove(0)));
            }
            wait_for_zero(&mut api, service)?;
            pending.push(scope.spawn(move || {
                let due = start.elapsed();
                let error = request(*address, service).err().map(|error| format!("{error:#}"));
                Sample { due, latency: start.elapsed() - due, error }
            }));
        }
        samples.extend(pending.into_iter().map(join));
        let is_cold = |sample: &Sample| sample.error.is_some() || sample.latency >= START_TIME;
        ensure!(
            samples.iter().all(is_cold),
            "a service without tasks responded before a replica could start"
        );
        Ok(samples)
    })
}

/// Waits until no task of a service starts, runs or drains.
fn wait_for_zero(api: &mut EngineClient, service: &str) -> Result<()> {
    let has_ended = |task: &serde_json::Value| {
        matches!(task["Status"]["State"].as_str(), Some("shutdown" | "complete" | "failed" | "rejected"))
    };
    let poll = || Ok(api.tasks(service)?.iter().all(has_ended).then_some(()));
    wait_for(&format!("scaling {service} to zero"), TIMEOUT, poll).map(drop)
}

fn request(address: SocketAddr, service: &str) -> Result<()> {
    let response =
        Connection::connect_tcp(address, TIMEOUT)?.request("GET", &format!("/{service}"), &Body::Empty)?;
    ensure!(response.status == 200, "status {}", response.status);
    Ok(())
}
