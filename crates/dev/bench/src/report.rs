//! The printed results.

use std::fs;
use std::time::Duration;

use crate::idle_memory::IdleMemory;
use crate::scaling::{ScalingOptions, ScalingResult};

const MEBIBYTE: f64 = (1 << 20) as f64;

/// A line of the table, with the values of all sides in the same unit.
struct Row {
    label: String,
    unit: &'static str,
    peers: Vec<f64>,
    drover: f64,
}

/// Prints the load of the machine, and warns if it will distort the times.
pub fn warn_about_load() {
    let load = fs::read_to_string("/proc/loadavg").unwrap_or_default();
    let load = load.split(' ').next().and_then(|load| load.parse::<f64>().ok()).unwrap_or(0.0);
    let cpus = std::thread::available_parallelism().map_or(1, |cpus| cpus.get());
    eprintln!("{cpus} CPUs, load {load} before the start");
    if load > 0.5 {
        eprintln!("warning: something else is running; compare ratios, not times");
    }
}

/// Prints a value beside its target.
pub fn print_verdict(label: &str, value: f64, limit: f64) {
    let verdict = if value <= limit { "met" } else { "missed" };
    println!("{label:<55} {value:>10.2}   at most {limit}: {verdict}");
}

/// Prints the table, and the memory of idle processes.
pub fn print(plan: &ScalingOptions, peers: &[ScalingResult], drover: &ScalingResult, idle: &IdleMemory) {
    print!("\n{:<46} {:>14}", "", drover.title);
    for peer in peers {
        print!(" {:>14} {:>7}", peer.title, "ratio");
    }
    println!();
    for Row { label, unit, peers, drover } in rows(plan, peers, drover) {
        print!("{label:<46} {:>14}", format!("{drover:.2} {unit}"));
        for peer in peers {
            print!(" {:>14} {:>6.1}×", format!("{peer:.2} {unit}"), peer / drover);
        }
        println!();
    }
    println!("\nratio: how many times faster or smaller Drover is; medians of {} rounds.", plan.rounds);
    println!(
        "CPU time is that of the whole side: daemons, shims, runtime and containers, including the polling requests."
    );
    let mebibytes = |bytes: u64| bytes as f64 / MEBIBYTE;
    println!("The release binary has {:.1} MiB.", mebibytes(idle.binary));
    println!();
    for (label, value) in [
        ("idle worker daemon, resident", mebibytes(idle.worker.rss)),
        ("idle manager daemon, resident", mebibytes(idle.manager.rss)),
        ("idle shim, PSS", mebibytes(drover.full.shims.pss) / drover.full.shim_count.max(1) as f64),
    ] {
        println!("{label:<46} {:>14}", format!("{value:.2} MiB"));
    }
}

fn rows(plan: &ScalingOptions, peers: &[ScalingResult], drover: &ScalingResult) -> Vec<Row> {
    let full = plan.replicas;
    let seconds = |time: Duration| time.as_secs_f64();
    let milliseconds = |time: Duration| time.as_secs_f64() * 1e3;
    let mebibytes = |bytes: u64| bytes as f64 / MEBIBYTE;
    let row = |label: String, unit, value: &dyn Fn(&ScalingResult) -> f64| Row {
        label,
        unit,
        peers: peers.iter().map(value).collect(),
        drover: value(drover),
    };
    vec![
        row(format!("1 → {full} replicas, call to {full}/{full} running"), "s", &|side| {
            seconds(side.up.wall)
        }),
        row(format!("1 → {full} replicas, CPU time"), "s", &|side| seconds(side.up.cpu)),
        row(format!("{full} → 1 replicas"), "s", &|side| seconds(side.down.wall)),
        row(format!("{full} → 1 replicas, CPU time"), "s", &|side| seconds(side.down.cpu)),
        row("service create without replicas, p50".into(), "ms", &|side| milliseconds(side.create_p50)),
        row("service create without replicas, p99".into(), "ms", &|side| milliseconds(side.create_p99)),
        row("idle cluster of one node, private".into(), "MiB", &|side| mebibytes(side.idle.uss)),
        row("idle cluster of one node, resident".into(), "MiB", &|side| mebibytes(side.idle.rss)),
        row(format!("{full} replicas, all but their programs, private"), "MiB", &|side| {
            mebibytes(side.full.overhead().uss)
        }),
        row(format!("{full} replicas, all but their programs, PSS"), "MiB", &|side| {
            mebibytes(side.full.overhead().pss)
        }),
        row("one shim, PSS".into(), "MiB", &|side| {
            mebibytes(side.full.shims.pss) / side.full.shim_count.max(1) as f64
        }),
        row(format!("the {full} programs themselves, PSS"), "MiB", &|side| mebibytes(side.full.programs.pss)),
        row("programs on disk".into(), "MiB", &|side| mebibytes(side.disk)),
    ]
}
