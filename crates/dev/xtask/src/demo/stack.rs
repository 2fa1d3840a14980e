//! The steps that deploy a stack, overload its service, and restore the latency with `service scale`.

use std::net::SocketAddr;
use std::time::Duration;
use std::{fs, thread};

use anyhow::{Context, Result, bail};

use super::cluster::Cluster;
use crate::open_loop::{self, Load, Phase};
use crate::workspace;

const FILE: &str = "examples/shop/compose.yaml";
pub const SERVICE: &str = "shop_web";
pub const PORT: u16 = 8081;
pub const REPLICAS_SCALED: usize = 10;
/// Twice the capacity of the two replicas in the file, and low enough for an unoptimized binary.
const OVERLOAD: Phase = Phase { requests_per_second: 40, seconds: 10 };
const SCALE_AFTER: Duration = Duration::from_secs(3);
const CONNECTIONS: usize = 200;

pub fn deploy(cluster: &mut Cluster) -> Result<()> {
    let path = workspace::root().join(FILE).display().to_string();
    let text = fs::read_to_string(&path).with_context(|| format!("read {path}"))?;
    println!("m1$ cat {path}\n{text}");
    cluster.run_on("m1", &["stack", "deploy", "-c", &path, "shop"])?;
    cluster.run_on("m1", &["stack", "services", "shop"])
}

pub fn scale_under_load(cluster: &mut Cluster) -> Result<()> {
    let addresses = cluster.hosts.values().map(|host| SocketAddr::from((*host, PORT))).collect();
    let load = Load { addresses, path: "/".into(), connections: CONNECTIONS, phases: vec![OVERLOAD] };
    let rate = OVERLOAD.requests_per_second;
    println!("{rate} requests per second overload {SERVICE}; after {SCALE_AFTER:?}:");
    let clients = thread::spawn(move || load.run());
    thread::sleep(SCALE_AFTER);
    cluster.run_on("m1", &["service", "scale", &format!("{SERVICE}={REPLICAS_SCALED}")])?;
    let recording = clients.join().expect("the clients do not panic");

    println!("second  requests  failed  p99 latency");
    for (second, samples) in (1..).zip(recording.windows(Duration::from_secs(1))) {
        let (failed, p99) = (open_loop::errors(samples).count(), open_loop::percentile(samples, 99));
        println!("{second:>6} {:>9} {failed:>7} {:>9} ms", samples.len(), p99.as_millis());
    }
    if let Some(error) = open_loop::errors(&recording.samples).next() {
        bail!("requests failed while the service was scaled; the first: {error}");
    }
    Ok(())
}
