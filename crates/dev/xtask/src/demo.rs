//! The demo: starts a cluster of five hosts on this machine, creates a service, deploys a stack, scales it under
//! load, kills hosts, and prints how long recovery takes.
//!
//! It uses only commands of the `drover` binary and published ports.

pub mod cluster;
mod requests;
mod stack;
mod steps;

use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

use crate::{dist, sudo};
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
        title: "Five hosts: 3 managers and 2 workers",
        hint: "the daemons' logs are /var/lib/drover-lab/LAB/hosts/HOST/daemon.log",
        run: steps::bring_up,
    },
    Step {
        title: "A service of 3 replicas, published on port 8080",
        hint: "in `make shell`, see `drover service ps web --no-trunc`",
        run: steps::create,
    },
    Step {
        title: "Port 8080 of every host answers, from every replica",
        hint: "in `make shell`, see `drover why` and `curl localhost:8080`",
        run: steps::request_every_host,
    },
    Step {
        title: "A stack from a compose file",
        hint: "in `make shell`, see `drover stack ps shop --no-trunc`",
        run: stack::deploy,
    },
    Step {
        title: "Scale from 2 to 10 replicas under load: requests wait in the proxy, and none fails",
        hint: "in `make shell`, see `drover service why shop_web`",
        run: stack::scale_under_load,
    },
    Step {
        title: "Kill the leader's daemon: the cluster stays available, no container stops, the daemon catches up",
        hint: "the managers' logs are /var/lib/drover-lab/LAB/hosts/HOST/daemon.log",
        run: steps::kill_leader,
    },
    Step {
        title: "Kill a worker host under load: its replicas are replaced on other hosts",
        hint: "in `make shell`, see `drover service ps shop_web`",
        run: steps::kill_worker,
    },
];

/// Runs all steps, and leaves the lab running.
pub fn run(arguments: Arguments) -> Result<()> {
    sudo::keep_authenticated();
    let drover = match arguments.drover {
        Some(path) => std::fs::canonicalize(&path).with_context(|| format!("find {}", path.display()))?,
        None => {
            eprintln!("building drover from its sources; the first time takes some minutes");
            dist::run(dist::Arguments { quick: true })?
        }
    };
    if !sudo::is_root() {
        let mut demo = sudo::xtask();
        demo.args(["demo", "--name", &arguments.name, "--drover"]).arg(drover);
        if arguments.egress {
            demo.arg("--egress");
        }
        return Err(demo.exec()).context("start sudo");
    }
    let mut cluster = Cluster::new(drover, arguments.name);
    cluster.has_egress = arguments.egress;
    let started = Instant::now();
    for (index, step) in STEPS.iter().enumerate() {
        println!("\n=== {}. {}", index + 1, step.title);
        (step.run)(&mut cluster).with_context(|| {
            let clean = make_command(&cluster, "clean-lab");
            format!(
                "step {} failed\nhint: {}\nthe lab keeps running until `{clean}`\ncause",
                index + 1,
                step.hint
            )
        })?;
    }
    println!("\nall steps passed; {} in total", format_seconds(started.elapsed()));
    print_next_steps(&cluster);
    Ok(())
}

fn print_next_steps(cluster: &Cluster) {
    println!("\nThe lab keeps running: http://{}:{}/", cluster.hosts["m1"], steps::PORT);
    let socket = format!("unix:///var/lib/drover-lab/{}/hosts/m1/drover.sock", cluster.name());
    println!("To open its web interface, run as root: {} -H {socket} ui", cluster.drover().display());
    if !cluster.has_egress {
        println!("The lab cannot pull public images; that of `make demo EGRESS=1` can.");
    }
    println!("  {}        # a shell on m1; try `drover service ls`", make_command(cluster, "shell"));
    println!("  {}    # removes the lab with its processes and files", make_command(cluster, "clean-lab"));
}

/// Returns the command that runs a target of the Makefile for this lab.
fn make_command(cluster: &Cluster, target: &str) -> String {
    match cluster.name() {
        "lab" => format!("make {target}"),
        name => format!("make {target} NAME={name}"),
    }
}

/// Fails unless this process runs as root, which creating namespaces requires.
pub fn require_root() -> Result<()> {
    if !sudo::is_root() {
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
