//! The steps that start the cluster, create a service, and kill hosts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

use super::cluster::Cluster;
use super::requests::{self, RequestLoop};
use super::stack::{self, REPLICAS_SCALED};
use super::{format_seconds, wait_for};
use crate::program;

const SERVICE: &str = "web";
const REPLICAS: usize = 3;
pub const PORT: u16 = 8080;
/// Enough requests that a replica without a response is a fault and not chance: (2/3)^60 is below one in a billion.
const REQUESTS_PER_HOST_MAX: usize = 60;
const TIMEOUT: Duration = Duration::from_secs(60);

pub fn bring_up(cluster: &mut Cluster) -> Result<()> {
    let is_up = program::output(&mut cluster.lab_command("ps")).is_ok();
    if is_up {
        println!("a lab called {} exists; taking it down first", cluster.name());
        program::output(&mut cluster.lab_command("down"))?;
    }
    let mut flags = vec!["--managers", "3", "--workers", "2"];
    if cluster.has_egress {
        flags.push("--egress");
    }
    println!("$ drover lab up {}", flags.join(" "));
    program::run(cluster.lab_command("up").args(flags))?;
    cluster.find_hosts()?;
    cluster.run_on("m1", &["node", "ls"])
}

pub fn create(cluster: &mut Cluster) -> Result<()> {
    let replicas = REPLICAS.to_string();
    let publish = format!("{PORT}:{PORT}");
    let args = [
        "service",
        "create",
        "--name",
        SERVICE,
        "--replicas",
        &replicas,
        "--publish",
        &publish,
        "drover/whoami",
    ];
    let time = cluster.run_until_replicas("m1", &args, SERVICE, REPLICAS)?;
    println!("{REPLICAS}/{REPLICAS} running after {}", format_seconds(time));
    cluster.run_on("m1", &["service", "ps", SERVICE])
}

pub fn request_every_host(cluster: &mut Cluster) -> Result<()> {
    let replicas = cluster.running_replicas("m1", SERVICE)?;
    let nodes: BTreeSet<&str> = replicas.iter().map(|replica| replica.node.as_str()).collect();
    for (host, address) in &cluster.hosts {
        let mut responses: BTreeMap<String, usize> = BTreeMap::new();
        for _ in 0..REQUESTS_PER_HOST_MAX {
            let fields = requests::request(*address, PORT)?;
            let field = |name: &str| fields.get(name).map_or("?", String::as_str);
            *responses.entry(format!("{SERVICE}.{} on {}", field("slot"), field("node"))).or_default() += 1;
        }
        let summary: Vec<String> =
            responses.iter().map(|(replica, count)| format!("{replica} ×{count}")).collect();
        let note = if nodes.contains(host.as_str()) { "" } else { "  (runs no replica itself)" };
        println!("{host} {address}:{PORT} → {}{note}", summary.join(", "));
        if responses.len() < replicas.len() {
            bail!("only {} of {} replicas answered through {host}", responses.len(), replicas.len());
        }
    }
    Ok(())
}

pub fn kill_leader(cluster: &mut Cluster) -> Result<()> {
    const PROOF: &str = "proof";
    let managers = cluster.managers("m1")?;
    let leader = managers.iter().find(|(_, status)| *status == "Leader").map(|(name, _)| name.clone());
    let leader = leader.context("`drover node ls` names no leader")?;
    let other_manager = managers.keys().find(|name| **name != leader).context("there is only one manager")?;
    let pids_before = cluster.replica_pids()?;
    let stream = RequestLoop::start(&cluster.addresses_except(&leader), stack::PORT);

    println!("$ drover lab kill --daemon {leader}");
    program::run(cluster.lab_command("kill").args(["--daemon", &leader]))?;
    let create = ["service", "create", "--detach", "--name", PROOF, "--replicas", "0", "drover/whoami"];
    let ((), time) = wait_for("a write without the old leader", TIMEOUT, || {
        program::output(&mut cluster.command_on(other_manager, &create)).map(|_| Some(()))
    })?;
    println!("the next write was accepted through {other_manager} after {}", format_seconds(time));
    cluster.wait_for_replicas(other_manager, stack::SERVICE, REPLICAS_SCALED, |_| true)?;
    let stats = stream.stop();
    let pids_after = cluster.replica_pids()?;
    println!(
        "{} of {} containers kept running; {stats}",
        pids_after.intersection(&pids_before).count(),
        pids_before.len()
    );
    if pids_after != pids_before {
        bail!("containers stopped or started while {leader}'s daemon was away");
    }
    if stats.failed > 0 {
        bail!("requests failed although only a daemon was killed");
    }

    println!("$ drover lab start {leader}");
    let started = Instant::now();
    program::run(cluster.lab_command("start").arg(&leader))?;
    wait_for(&format!("{leader} to catch up"), TIMEOUT, || {
        let has_service =
            program::output(&mut cluster.command_on(&leader, &["service", "inspect", PROOF])).is_ok();
        let is_back = cluster.managers(&leader)?.values().all(|status| status != "Unreachable");
        Ok((has_service && is_back && cluster.ready_nodes(&leader)? == cluster.hosts.len()).then_some(()))
    })?;
    println!("{leader} caught up {} after its start", format_seconds(started.elapsed()));
    if cluster.replica_pids()? != pids_before {
        bail!("containers of {leader} did not survive the start of its daemon");
    }
    program::output(&mut cluster.command_on(&leader, &["service", "rm", PROOF])).map(drop)
}

pub fn kill_worker(cluster: &mut Cluster) -> Result<()> {
    let replicas = cluster.running_replicas("m1", stack::SERVICE)?;
    let replicas_on = |host: &str| replicas.iter().filter(|replica| replica.node == host).count();
    let workers = cluster.hosts.keys().filter(|host| host.starts_with('w'));
    let worker = workers.max_by_key(|host| replicas_on(host)).context("the lab has no worker")?.clone();
    let lost_replicas = replicas_on(&worker);
    let stream = RequestLoop::start(&cluster.addresses_except(&worker), stack::PORT);

    println!("$ drover lab kill {worker}        # {lost_replicas} replicas run there");
    let started = Instant::now();
    program::run(cluster.lab_command("kill").arg(&worker))?;
    cluster.wait_for_replicas("m1", stack::SERVICE, REPLICAS_SCALED, |replicas| {
        replicas.iter().all(|replica| replica.node != worker)
    })?;
    println!(
        "{REPLICAS_SCALED}/{REPLICAS_SCALED} again without {worker}: {}",
        format_seconds(started.elapsed())
    );
    let stats = stream.stop();
    println!("{stats}");
    if stats.sent == stats.failed {
        bail!("no request was answered");
    }
    cluster.run_on("m1", &["service", "ps", stack::SERVICE, "--filter", "desired-state=running"])
}
