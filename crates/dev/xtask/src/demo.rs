//! The demo: starts a cluster of five hosts on this machine, deploys a service, kills hosts, overloads a service,
//! and prints how long recovery takes.
//!
//! It uses only commands of the `drover` binary and published ports.

pub mod cluster;
mod requests;
mod spike;
mod steps;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

use crate::{dist, program};
use cluster::Cluster;

/// Flags of the demo.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// The lab's name; an existing lab of that name is taken down first
    #[arg(long, default_value = "lab")]
    name: String,
    /// A drover binary to use; by default an unoptimized one is built, which takes a third of the time
    #[arg(long, value_name = "FILE")]
    drover: Option<PathBuf>,
    /// Let the hosts pull from public registries
    #[arg(long)]
    egress: bool,
}

/// A step of the demo.
struct Step {
    title: &'static str,
    /// Printed when the step fails.
    hint: &'static str,
    run: fn(&mut Cluster) -> Result<()>,
}

const STEPS: &[Step] = &[
    Step {
        title: "Five hosts: 3 managers and 2 workers, joined over mutual TLS",
        hint: "the daemons' logs are /var/lib/drover-lab/LAB/hosts/HOST/daemon.log",
        run: steps::bring_up,
    },
    Step {
        title: "A service of 3 replicas, published on port 8080",
        hint: "see `drover lab exec m1 -- drover service ps web --no-trunc`",
        run: steps::create,
    },
    Step {
        title: "Port 8080 of every host answers, from every replica",
        hint: "see `drover lab exec m1 -- drover service ps web` and curl port 8080 of the hosts in `drover lab ps`",
        run: steps::request_every_host,
    },
    Step {
        title: "Scale to 10 replicas",
        hint: "see `drover lab exec m1 -- drover service ps web --no-trunc`",
        run: steps::scale,
    },
    Step {
        title: "Kill the leader's daemon: the cluster stays available, no container stops, the daemon catches up",
        hint: "see `drover lab exec m2 -- drover node ls` and the managers' daemon.log",
        run: steps::kill_leader,
    },
    Step {
        title: "A traffic spike: requests wait in the proxy while autoscaling adds replicas",
        hint: "see `drover lab exec m1 -- drover service why shop`",
        run: spike::run,
    },
    Step {
        title: "Kill a worker host under load: its replicas are replaced on other hosts",
        hint: "see `drover lab exec m1 -- drover service ps web` and `drover lab ps`",
        run: steps::kill_worker,
    },
    Step { title: "The lab keeps running", hint: "", run: steps::print_next_steps },
];

/// Runs all steps, and leaves the lab running.
pub fn run(arguments: Arguments) -> Result<()> {
    require_root()?;
    let drover = match arguments.drover {
        Some(path) => std::fs::canonicalize(&path).with_context(|| format!("find {}", path.display()))?,
        None => {
            eprintln!("building drover from its sources; the first time takes some minutes");
            dist::run(dist::Arguments { quick: true })?
        }
    };
    let mut cluster = Cluster::new(drover, arguments.name);
    cluster.has_egress = arguments.egress;
    let started = Instant::now();
    for (index, step) in STEPS.iter().enumerate() {
        println!("\n=== {}. {}", index + 1, step.title);
        let failed = || {
            format!(
                "step {} failed\nhint: {}\nthe lab keeps running for inspection; take it down with: {} lab down --name {}",
                index + 1,
                step.hint,
                cluster.drover().display(),
                cluster.name()
            )
        };
        let failed = failed();
        (step.run)(&mut cluster).context(failed)?;
    }
    println!("\nall steps passed; {} in total", format_seconds(started.elapsed()));
    Ok(())
}

/// Fails unless this process runs as root, which creating namespaces requires.
pub fn require_root() -> Result<()> {
    let user = program::output(std::process::Command::new("id").arg("-u"))?;
    if user.trim() != "0" {
        bail!("this creates network namespaces and containers, which requires root");
    }
    Ok(())
}

/// Formats a duration in seconds.
pub fn format_seconds(time: Duration) -> String {
    format!("{:.2} s", time.as_secs_f64())
}

/// Polls until a value is available. Returns it with the elapsed time, or the last error after a timeout.
pub fn wait_for<T>(
    condition: &str,
    timeout: Duration,
    mut poll: impl FnMut() -> Result<Option<T>>,
) -> Result<(T, Duration)> {
    /// Short compared with the measured times, long compared with the cost of a poll.
    const POLL_INTERVAL: Duration = Duration::from_millis(20);
    let started = Instant::now();
    let mut last = None;
    while started.elapsed() < timeout {
        match poll() {
            Ok(Some(value)) => return Ok((value, started.elapsed())),
            Ok(None) => last = None,
            Err(error) => last = Some(error),
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    let gave_up = format!("{condition} did not happen within {} s", timeout.as_secs());
    Err(last.map_or_else(|| anyhow::anyhow!(gave_up.clone()), |last| last.context(gave_up.clone())))
}
