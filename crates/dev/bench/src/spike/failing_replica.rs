//! One of four replicas answers 503: outlier detection compared with HAProxy's `observe layer7`.

use std::fmt::Write;

use anyhow::{Context, Result};

use super::lab::{self, CAPACITY, Lab, NETWORK, OUTSIDE, REPLICA_PORT};
use super::{print_figure, print_with_target};
use crate::net::hosts::command_in_namespace;
use crate::net::processes::{BackgroundProcess, wait_for_port};
use xtask::open_loop::{self, Load, Phase, Recording};

const SERVICE: &str = "failing";
const PHASE: Phase = Phase { requests_per_second: 2 * CAPACITY, seconds: 30 };
const CONNECTIONS: usize = 48;
const HAPROXY_PORT: u16 = 8000;
const TARGET_PERCENT: f64 = 1.0;

pub fn measure(lab: &Lab) -> Result<()> {
    let flags = format!("--replicas 4 --network {NETWORK} {}", lab::route_flags(SERVICE));
    lab.create(SERVICE, &flags, "--fail-slot 1")?;
    let load = |addresses| Load {
        addresses,
        path: format!("/{SERVICE}"),
        connections: CONNECTIONS,
        phases: vec![PHASE],
    };
    let Phase { requests_per_second, seconds } = PHASE;
    println!("\none of four replicas answers 503; {requests_per_second} requests per second for {seconds} s");

    let (percent, text) = failures(&lab::send(&load(lab.route_addresses()), OUTSIDE)?);
    print_with_target("failed, Drover", &text, &format!("< {TARGET_PERCENT} %"), percent < TARGET_PERCENT);

    let _proxies = start_haproxy(lab)?;
    let recording =
        lab::send(&load(lab.task_addresses("client", HAPROXY_PORT)?), lab.client_namespace("w1")?)?;
    print_figure("failed, HAProxy with observe layer7", &failures(&recording).1);
    lab.remove(SERVICE)
}

/// Returns the percentage of failed requests, and its description.
fn failures(recording: &Recording) -> (f64, String) {
    let (failed, sent) = (open_loop::errors(&recording.samples).count(), recording.samples.len());
    let percent = 100.0 * failed as f64 / sent as f64;
    (percent, format!("{failed} of {sent}, {percent:.2} %"))
}

/// Starts HAProxy on each node, since each of Drover's proxies has to detect the replica too.
///
/// The failing replica passes the checks, so the default of `rise` would bring it back after 4 s instead of 30 s.
fn start_haproxy(lab: &Lab) -> Result<Vec<BackgroundProcess>> {
    let mut config = format!(
        "global\n maxconn 256\ndefaults\n mode http\n timeout connect 5s\n timeout client 60s\n timeout server 60s\n\
         listen replicas\n bind :{HAPROXY_PORT}\n balance leastconn\n \
         default-server check observe layer7 error-limit 5 on-error mark-down rise 15\n"
    );
    for (number, address) in lab.task_addresses(SERVICE, REPLICA_PORT)?.iter().enumerate() {
        writeln!(config, " server s{number} {address}")?;
    }
    let path = lab.hosts.directory().join("haproxy.cfg");
    std::fs::write(&path, config).with_context(|| format!("write {}", path.display()))?;
    let start = |host: &String| {
        let namespace = lab.client_namespace(host)?;
        let process = BackgroundProcess::start(
            command_in_namespace(&namespace, "haproxy").args(["-q", "-f"]).arg(&path),
        )?;
        wait_for_port(&namespace, HAPROXY_PORT)?;
        Ok(process)
    };
    lab.hosts.cluster.hosts.keys().map(start).collect()
}
