//! The step that overloads a service, and shows how autoscaling restores its latency.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Result, bail};

use super::cluster::Cluster;
use crate::open_loop::{self, Load, Phase};
use crate::program;

const SERVICE: &str = "shop";
const PORT: u16 = 8081;
const REPLICAS_MIN: usize = 2;
/// Two replicas serve 40 requests per second. The rates are low enough for an unoptimized binary.
const PHASES: [Phase; 2] =
    [Phase { requests_per_second: 20, seconds: 2 }, Phase { requests_per_second: 100, seconds: 8 }];
const CONNECTIONS: usize = 200;

pub fn run(cluster: &mut Cluster) -> Result<()> {
    let create = format!(
        "service create --quiet --name {SERVICE} --autoscale {REPLICAS_MIN}..10 --max-concurrency 2 \
         --publish published={PORT},target=8080,app_protocol=http drover/whoami --start-delay 1s --request-time 50ms"
    );
    cluster.run_until_replicas("m1", &create.split(' ').collect::<Vec<_>>(), SERVICE, REPLICAS_MIN)?;
    println!("each replica needs 1 s to start, and serves 20 requests per second");

    let addresses = cluster.hosts.values().map(|host| SocketAddr::from((*host, PORT))).collect();
    let recording =
        Load { addresses, path: "/".into(), connections: CONNECTIONS, phases: PHASES.into() }.run();
    println!("second  requests  failed  p99 latency");
    for (second, samples) in (1..).zip(recording.windows(Duration::from_secs(1))) {
        let (failed, p99) = (open_loop::errors(samples).count(), open_loop::percentile(samples, 99));
        println!("{second:>6} {:>9} {failed:>7} {:>9} ms", samples.len(), p99.as_millis());
    }
    if let Some(error) = open_loop::errors(&recording.samples).next() {
        bail!("requests failed during the spike; the first: {error}");
    }
    if cluster.running_replicas("m1", SERVICE)?.len() <= REPLICAS_MIN {
        bail!("{SERVICE} got no further replicas");
    }
    cluster.run_on("m1", &["service", "why", SERVICE])?;
    program::output(&mut cluster.command_on("m1", &["service", "rm", SERVICE])).map(drop)
}
