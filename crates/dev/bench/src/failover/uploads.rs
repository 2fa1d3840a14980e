//! The CPU time that the standby of an idle volume with many files costs.

use std::fs;
use std::path::Path;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result};

use super::{Lab, Placement, SETTLE_TIME, print_figure};
use crate::report::print_verdict;

const IDLE_TIME: Duration = Duration::from_secs(100);
const FILES_PER_DIRECTORY: usize = 100;
const FILE_BYTES: usize = 2000;
const TICKS_PER_SECOND: f64 = 100.0;

/// Compares the idle daemons without and with a standby.
pub(super) fn measure(lab: &Lab, files: usize) -> Result<()> {
    let placement = lab.start_service("/data", "busybox sleep 99999")?;
    let inspect = ["volume", "inspect", "--format", "{{.Mountpoint}}", "data"];
    let volume = lab.hosts.run_on(placement.primary, &inspect)?;
    fill(Path::new(volume.trim()), files).context("fill the volume")?;
    println!("\nAn idle volume with {files} files, CPU in % of a core");

    let without = idle_percent(lab, placement)?;
    print_figure("two daemons without a standby", without);
    print_figure("first copy, s", lab.add_standby(placement.standby)?.as_secs_f64());
    let with = idle_percent(lab, placement)?;
    lab.require_standby(placement.standby)?;
    print_figure("two daemons with a standby", with);
    print_verdict("the standby's share", with - without, 1.0);
    Ok(())
}

fn fill(volume: &Path, files: usize) -> Result<()> {
    for number in 0..files {
        let directory = volume.join((number / FILES_PER_DIRECTORY).to_string());
        fs::create_dir_all(&directory)?;
        fs::write(directory.join(number.to_string()), format!("{number:FILE_BYTES$}"))?;
    }
    Ok(())
}

/// Returns the CPU usage of the daemons of both workers, in percent of a core.
fn idle_percent(lab: &Lab, placement: Placement) -> Result<f64> {
    let pids = [lab.hosts.daemon_pid(placement.primary)?, lab.hosts.daemon_pid(placement.standby)?];
    let total = || pids.into_iter().map(cpu_seconds).sum::<Result<f64>>();
    thread::sleep(SETTLE_TIME);
    let before = total()?;
    thread::sleep(IDLE_TIME);
    Ok((total()? - before) / IDLE_TIME.as_secs_f64() * 100.0)
}

/// Returns the CPU time of a process and its ended children.
fn cpu_seconds(pid: u32) -> Result<f64> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).context("read the CPU time of a daemon")?;
    // After the name come the state and ten numbers, then `utime`, `stime`, `cutime` and `cstime`.
    let times = stat.rsplit(')').next().unwrap_or_default().split_whitespace().skip(11).take(4);
    Ok(times.flat_map(str::parse::<f64>).sum::<f64>() / TICKS_PER_SECOND)
}
