//! The standby of a volume: what it costs, and what a client of PostgreSQL loses in a drain and in a power cut.

mod client;
mod database;
mod uploads;

use std::path::Path;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::lab_hosts::LabHosts;
use crate::{binary, report};
use xtask::demo::{require_root, wait_for};
use xtask::{dist, image};

/// The scale of the benchmark.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Size of the database, such as 0.5; the disk needs four times as much, and 0 omits the database
    #[arg(long, default_value_t = 10.0)]
    gigabytes: f64,
    /// Duration of each measurement of latency, and of the load before the power cut
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Files in the idle volume; 0 omits it
    #[arg(long, default_value_t = 100_000)]
    files: usize,
    /// Use an unoptimized build, for a first look
    #[arg(long)]
    quick: bool,
}

const TIMEOUT: Duration = Duration::from_secs(300);
const COPY_TIMEOUT: Duration = Duration::from_secs(1800);
/// Longer than the time for which a written file counts as changing.
const SETTLE_TIME: Duration = Duration::from_secs(3);
/// Each poll starts processes, which compete with what is measured.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Runs the benchmark.
pub fn run(arguments: &Arguments) -> Result<()> {
    require_root()?;
    let drover = binary::selected_or_built(dist::Arguments { quick: arguments.quick })?;
    report::warn_about_load();
    if arguments.gigabytes > 0.0 {
        let duration = Duration::from_secs(arguments.seconds);
        database::measure(&Lab::up(&drover, "postgres")?, arguments.gigabytes, duration)?;
    }
    if arguments.files > 0 {
        uploads::measure(&Lab::up(&drover, "busybox")?, arguments.files)?;
    }
    Ok(())
}

/// The workers that have the volume and its standby.
#[derive(Clone, Copy)]
struct Placement {
    primary: &'static str,
    standby: &'static str,
}

/// A manager and two workers, which all have the image.
struct Lab {
    hosts: LabHosts,
}

impl Lab {
    fn up(drover: &Path, image: &str) -> Result<Self> {
        let archive = image::build(image, false)?.display().to_string();
        let flags = ["--managers", "1", "--workers", "2"];
        let hosts = LabHosts::up(drover.to_owned(), "bench-failover", &flags)?;
        for host in hosts.cluster.hosts.keys() {
            hosts.run_on(host, &["load", "-i", &archive])?;
        }
        Ok(Self { hosts })
    }

    fn drover(&self, line: &str) -> Result<String> {
        Ok(self.hosts.sh("m1", &format!("drover {line}"))?.trim().to_owned())
    }

    /// Starts the service `app` on a worker, with the volume `data` and without a standby.
    fn start_service(&self, mount_point: &str, arguments: &str) -> Result<Placement> {
        self.drover(&format!(
            "service create --detach --name app --no-resolve-image --constraint node.role==worker \
             --label drover.standby=false --mount source=data,target={mount_point} {arguments}"
        ))?;
        self.placement()
    }

    fn placement(&self) -> Result<Placement> {
        let (replicas, _) = self.hosts.cluster.wait_for_replicas("m1", "app", 1, |_| true)?;
        let node = &replicas.first().context("the service has no replica")?.node;
        let (primary, standby) = if node == "w1" { ("w1", "w2") } else { ("w2", "w1") };
        Ok(Placement { primary, standby })
    }

    /// Turns the standby on, and returns the time until its first copy is complete.
    fn add_standby(&self, host: &str) -> Result<Duration> {
        self.drover("service update --detach --label-add drover.standby=true app")?;
        self.wait_for_standby(host)
    }

    fn wait_for_standby(&self, host: &str) -> Result<Duration> {
        let waited = wait_for(&format!("a complete standby on {host}"), COPY_TIMEOUT, || {
            thread::sleep(POLL_INTERVAL);
            self.require_standby(host).map(Some)
        });
        Ok(waited?.1)
    }

    fn require_standby(&self, host: &str) -> Result<()> {
        let listing = self.drover("volume ls --all-nodes")?;
        ensure!(has_complete_standby(&listing, host), "{host} has no complete standby:\n{listing}");
        Ok(())
    }
}

/// Returns `true` if the output of `volume ls` has a standby on a host that follows its volume.
fn has_complete_standby(listing: &str, host: &str) -> bool {
    let prefix = format!(" {host} (");
    let mut states = listing.lines().filter_map(|line| line.split_once(&prefix));
    states.any(|(_, state)| !["copying", "failing", "diverged"].iter().any(|word| state.contains(word)))
}

fn print_figure(label: &str, value: f64) {
    println!("{label:<55} {value:>10.2}   no target");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn standby_is_complete_only_while_it_follows() {
        for (row, expected) in [
            ("data  w1  w2 (4s, 1MB)", true),
            ("data  w1  w2 (copying, 1MB)", false),
            ("data  w1  w2 (4s, 1MB, failing)", false),
            ("data  w1  w2 (4s, 1MB, diverged)", false),
            ("data  w2  w1 (4s, 1MB)", false),
            ("data  w2", false),
        ] {
            assert_eq!(has_complete_standby(row, "w2"), expected, "{row}");
        }
    }
}
