//! A step of the load from half of two replicas' capacity to four times it.

use std::process::Command;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};

use super::lab::{self, CAPACITY, Lab, NETWORK, OUTSIDE, REPLICA_PORT, START_TIME};
use super::{print_failures, print_figure, print_with_target};
use xtask::demo::format_seconds;
use xtask::open_loop::{self, Load, Phase, Recording, Sample};
use xtask::program;

const SCALING: &str = "--autoscale 2..20 --max-concurrency 4";
const REPLICAS_BEFORE: usize = 2;
const REPLICAS_NEEDED: usize = 8;
const BEFORE: Phase = Phase { requests_per_second: CAPACITY, seconds: 4 };
const AFTER: Phase = Phase { requests_per_second: CAPACITY * REPLICAS_NEEDED as u32, seconds: 12 };
const STEP_TIME: Duration = Duration::from_secs(BEFORE.seconds as u64);
/// More than the backlog, as with independent users.
const ROUTE_CONNECTIONS: usize = 1500;
/// Fewer than the requests before the step, so that all are open before there is a new replica.
const POOLED_CONNECTIONS: usize = 64;
/// Has a hundred requests after the step.
const WINDOW: Duration = Duration::from_millis(250);
const LATENCY_TARGET: Duration = Duration::from_millis(100);
const CREATION_TARGET: Duration = Duration::from_secs(1);
const RECOVERY_TARGET: Duration = START_TIME.saturating_add(Duration::from_secs(3));

pub fn measure_route(lab: &Lab) -> Result<()> {
    let service = "shop";
    lab.create(service, &format!("{SCALING} {}", lab::route_flags(service)), "")?;
    let (addresses, path) = (lab.route_addresses(), format!("/{service}"));
    let load = Load { addresses, path, connections: ROUTE_CONNECTIONS, phases: vec![BEFORE, AFTER] };
    let recording = lab::send(&load, OUTSIDE)?;
    print("through a route of three nodes", &recording, &creation_times(lab, service)?)?;
    lab.remove(service)
}

pub fn measure_virtual_ip(lab: &Lab) -> Result<()> {
    let service = "api";
    lab.create(service, &format!("{SCALING} --network {NETWORK} --balance-requests {REPLICA_PORT}"), "")?;
    let format = "{{(index .Endpoint.VirtualIPs 0).Addr}}";
    let virtual_ip = lab.hosts.run_on("m1", &["service", "inspect", "--format", format, service])?;
    let addresses = vec![lab::socket_address(&virtual_ip, REPLICA_PORT)?];
    let load =
        Load { addresses, path: "/".into(), connections: POOLED_CONNECTIONS, phases: vec![BEFORE, AFTER] };
    let recording = lab::send(&load, lab.client_namespace("w1")?)?;
    let title = format!("between services, on {POOLED_CONNECTIONS} pooled connections");
    print(&title, &recording, &creation_times(lab, service)?)?;
    lab.remove(service)
}

fn print(title: &str, recording: &Recording, created: &[SystemTime]) -> Result<()> {
    let step = recording.started + STEP_TIME;
    let before = created.partition_point(|time| *time < step);
    ensure!(
        before == REPLICAS_BEFORE,
        "{before} replicas were created before the step; is the machine idle?"
    );
    let creation = |count: usize| created.get(count - 1)?.duration_since(step).ok();
    let print_time = |title: &str, time: Option<Duration>, target: Duration| {
        let (value, is_met) =
            time.map_or(("never".into(), false), |time| (format_seconds(time), time <= target));
        print_with_target(title, &value, &format_seconds(target), is_met);
    };
    println!("\n{} → {} requests per second {title}", BEFORE.requests_per_second, AFTER.requests_per_second);
    print_time("first new replica created after", creation(REPLICAS_BEFORE + 1), CREATION_TARGET);
    print_time("enough for the load created after", creation(REPLICAS_NEEDED), CREATION_TARGET);
    print_time("p99 stays under 100 ms after", recovery_time(recording), RECOVERY_TARGET);
    print_failures(&recording.samples);
    print_figure("replicas at the end", &created.len().to_string());
    let p99 = |samples| open_loop::percentile(samples, 99).as_millis().to_string();
    let seconds: Vec<String> = recording.windows(Duration::from_secs(1)).map(p99).collect();
    println!("  p99 of each second in ms: {}", seconds.join(" "));
    Ok(())
}

/// Returns the time from the step to the window from which on all have a low latency and no failure.
fn recovery_time(recording: &Recording) -> Option<Duration> {
    let is_good = |samples: &&[Sample]| {
        open_loop::percentile(samples, 99) < LATENCY_TARGET && open_loop::errors(samples).next().is_none()
    };
    let first_good = recording.windows(WINDOW).rev().take_while(is_good).last()?;
    Some(first_good[0].due.saturating_sub(STEP_TIME))
}

/// Returns the times at which the tasks of a service were created, in order. The hosts have this machine's clock.
fn creation_times(lab: &Lab, service: &str) -> Result<Vec<SystemTime>> {
    let mut times = Vec::new();
    for task in lab.api()?.tasks(service)? {
        let text = task["CreatedAt"].as_str().context("a task has no creation time")?;
        let nanoseconds = program::output(Command::new("date").args(["--date", text, "+%s%N"]))?;
        times.push(SystemTime::UNIX_EPOCH + Duration::from_nanos(nanoseconds.trim().parse()?));
    }
    times.sort_unstable();
    Ok(times)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each character is a window after the step: `.` is fast, `s` slow, and `f` fails fast.
    fn recovery(windows: &str) -> Option<Duration> {
        let sample = |(index, kind): (u32, char)| Sample {
            due: STEP_TIME + WINDOW * index,
            latency: if kind == 's' { LATENCY_TARGET } else { Duration::ZERO },
            error: (kind == 'f').then(String::new),
        };
        let samples = (0..).zip(windows.chars()).map(sample).collect();
        recovery_time(&Recording { started: SystemTime::UNIX_EPOCH, samples })
    }

    #[test]
    fn recovery_follows_the_last_slow_or_failed_window() {
        assert_eq!(recovery("..."), Some(Duration::ZERO));
        assert_eq!(recovery("ss.s.."), Some(WINDOW * 4));
        assert_eq!(recovery("sff."), Some(WINDOW * 3));
        assert_eq!(recovery("s..s"), None);
    }
}
