//! PostgreSQL under pgbench: a backup, a standby, a drain and a power cut.

use std::fs;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::client::{Client, now};
use super::{COPY_TIMEOUT, Lab, POLL_INTERVAL, Placement, TIMEOUT, print_figure};
use crate::report::print_verdict;
use xtask::demo::wait_for;
use xtask::program;

/// The size of the tables and indexes of pgbench at scale factor 1.
const GIGABYTES_PER_SCALE: f64 = 0.0157;

/// Runs all phases on one database.
pub(super) fn measure(lab: &Lab, gigabytes: f64, duration: Duration) -> Result<()> {
    set_backup_target(lab)?;
    lab.drover("network create --driver overlay --attachable bench")?;
    let arguments = "--network bench --env POSTGRES_PASSWORD=bench postgres";
    let placement = lab.start_service("/var/lib/postgresql/data", arguments)?;
    let client = Client::start(lab)?;
    let scale = (gigabytes / GIGABYTES_PER_SCALE).ceil();
    client.sh(&format!("pgbench --initialize --init-steps dtGvp --scale {scale}"))?;
    client.query("CHECKPOINT")?;
    let megabytes = client.query("SELECT pg_database_size('postgres') / 1000000")?;
    println!("\nPostgreSQL with {} MB at 100 transactions/s", megabytes.trim());

    measure_latencies(lab, &client, placement, duration)?;
    client.start_writing()?;
    let placement = measure_drain(lab, &client, placement)?;
    lab.wait_for_standby(placement.standby)?;
    thread::sleep(duration);
    measure_power_cut(lab, &client, placement)
}

fn set_backup_target(lab: &Lab) -> Result<()> {
    let [target, passphrase] = ["target", "passphrase"].map(|name| lab.hosts.host_file("m1", name));
    fs::create_dir_all(&target).context("create the target")?;
    fs::write(&passphrase, "the passphrase of the benchmark").context("write the passphrase")?;
    lab.drover(&format!(
        "backup target set {} --passphrase-file {}",
        target.display(),
        passphrase.display()
    ))?;
    lab.drover("backup run").map(drop)
}

fn measure_latencies(lab: &Lab, client: &Client<'_>, placement: Placement, duration: Duration) -> Result<()> {
    let p99_seconds = || -> Result<f64> {
        let latencies = client.latencies_during(|| {
            thread::sleep(duration);
            Ok(())
        })?;
        Ok(latencies.percentile_seconds(99))
    };
    let without = p99_seconds()?;
    print_figure("p99 without a standby, ms", without * 1e3);

    let backup = client.latencies_during(|| lab.drover("backup run").map(drop))?;
    print_verdict("longest transaction during a backup, s", backup.percentile_seconds(100), 0.2);

    let copy = client.latencies_during(|| {
        print_figure("first copy, s", lab.add_standby(placement.standby)?.as_secs_f64());
        Ok(())
    })?;
    print_figure("longest transaction during the first copy, s", copy.percentile_seconds(100));

    let with = p99_seconds()?;
    lab.require_standby(placement.standby)?;
    print_figure("p99 with a standby, ms", with * 1e3);
    print_verdict("p99 with a standby, times that without", with / without, 2.0);
    Ok(())
}

/// Drains the server of the database, activates it again, and returns the new placement.
fn measure_drain(lab: &Lab, client: &Client<'_>, before: Placement) -> Result<Placement> {
    let host = before.primary;
    lab.drover(&format!("node drain --timeout {}s {host}", COPY_TIMEOUT.as_secs()))?;
    client.wait_for_row_after(now()?)?;
    let after = lab.placement()?;
    ensure!(after.primary != host, "the database is still on {host}");

    let rows = client.acknowledged_rows()?;
    let gaps = rows.iter().zip(rows.iter().skip(1)).map(|(earlier, later)| later.saturating_sub(*earlier));
    print_verdict("drain, lost transactions", client.lost_rows()?.len() as f64, 0.0);
    print_verdict("drain, longest gap, s", gaps.max().unwrap_or_default().as_secs_f64(), 30.0);
    lab.drover(&format!("node update --availability active {host}"))?;
    Ok(after)
}

fn measure_power_cut(lab: &Lab, client: &Client<'_>, placement: Placement) -> Result<()> {
    let (host, lost_in_drain) = (placement.primary, client.lost_rows()?);
    // Without current writes, nothing could be lost.
    client.wait_for_row_after(now()?)?;
    program::output(lab.hosts.cluster.lab_command("kill").arg(host))?;
    let ((), detection) = wait_for(&format!("the state down of {host}"), TIMEOUT, || {
        thread::sleep(POLL_INTERVAL);
        let state = lab.hosts.run_on("m1", &["node", "inspect", "--format", "{{.Status.State}}", host])?;
        Ok((state.trim() == "down").then_some(()))
    })?;
    print_figure("power cut, until the node is down, s", detection.as_secs_f64());

    let started = now()?;
    let output = lab.drover("volume restore data")?;
    let recovery = client.wait_for_row_after(started)?.saturating_sub(started);
    let lost = &client.lost_rows()? - &lost_in_drain;
    let span = lost.first().zip(lost.last()).map(|(first, last)| last.saturating_sub(*first));
    print_verdict("power cut, acknowledged work lost, s", span.unwrap_or_default().as_secs_f64(), 10.0);
    print_verdict("power cut, from the command to the first answer, s", recovery.as_secs_f64(), 30.0);
    println!("{}", output.lines().last().unwrap_or_default());
    Ok(())
}
