//! The power failure of the leader's host, together with the loss of a tenth of the nodes; then the loss of the quorum.

use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Result;
use serde_json::json;

use super::lab::{Lab, MANAGERS};
use super::table::{Figure, Target};
use super::{SIMULATOR_INTERVAL, log, wait_until, workload};
use crate::engine_client::EngineClient;
use xtask::program;

const WRITE_INTERVAL: Duration = Duration::from_millis(100);
/// Up to this gap, which includes the election, the API counts as available.
const GAP_MAX_SECONDS: f64 = 5.0;

pub fn run(lab: &mut Lab) -> Result<Vec<Figure>> {
    let leader = lab.leader()?;
    if leader == lab.observer {
        lab.observer = MANAGERS[0];
    }
    let (client, (stop, stopped)) = (lab.client(), mpsc::channel());
    let writer = thread::spawn(move || longest_gap(client, &stopped));
    let recovered = fail_and_recover(lab, leader);
    drop(stop);
    let gap = writer.join().expect("the writer does not panic").as_secs_f64();
    let mut figures = recovered?;
    figures.push(
        Figure::new("  longest gap between API writes", gap, "s").with(Target::AtMost(GAP_MAX_SECONDS)),
    );
    Ok(figures)
}

fn fail_and_recover(lab: &mut Lab, leader: String) -> Result<Vec<Figure>> {
    let start = Instant::now();
    let frozen: Vec<String> = lab.simulator.request("freeze")?;
    let healthy = lab.nodes - frozen.len();
    lab.down_events.expect_down(frozen.into_iter().chain([leader.clone()]))?;
    program::output(lab.hosts.cluster.lab_command("kill").arg(leader))?;
    wait_until("the lost nodes are down", SIMULATOR_INTERVAL, || lab.down_events.are_lost_nodes_down())?;
    let detected = start.elapsed().as_secs_f64();
    log(&format!("  the lost nodes are down; {}", lab.simulator.progress()?));
    workload::wait_until_running(lab)?;
    let replaced = start.elapsed().as_secs_f64();
    lab.simulator
        .wait_until("all healthy nodes have a session", SIMULATOR_INTERVAL, |it| it.connected == healthy)?;
    Ok(vec![
        Figure::new("leader and a tenth lost, tasks replaced", replaced, "s"),
        Figure::new("  lost nodes marked down", detected, "s"),
    ])
}

/// Pauses one of the two remaining managers, so that all nodes have to reconnect.
pub fn lose_quorum(lab: &mut Lab) -> Result<Vec<Figure>> {
    let (healthy, leader) = (lab.simulator.progress()?.connected, lab.leader()?);
    program::output(lab.hosts.cluster.lab_command("pause").arg(&leader))?;
    lab.simulator.wait_until("all sessions have ended", SIMULATOR_INTERVAL, |it| it.connected == 0)?;
    program::output(lab.hosts.cluster.lab_command("resume").arg(&leader))?;
    let start = Instant::now();
    lab.simulator
        .wait_until("all nodes have reconnected", SIMULATOR_INTERVAL, |it| it.connected == healthy)?;
    Ok(vec![Figure::new("quorum restored, all nodes reconnected", start.elapsed().as_secs_f64(), "s")])
}

/// Creates configs until the channel closes, and returns the longest time without a success.
fn longest_gap(mut client: EngineClient, stopped: &Receiver<()>) -> Duration {
    let (mut longest, mut last_success, mut number) = (Duration::ZERO, Instant::now(), 0);
    while stopped.recv_timeout(WRITE_INTERVAL) == Err(RecvTimeoutError::Timeout) {
        number += 1;
        let result =
            client.post("/configs/create", &json!({ "Name": format!("probe-{number}"), "Data": "eA==" }));
        longest = longest.max(last_success.elapsed());
        if result.is_ok() {
            last_success = Instant::now();
        }
    }
    longest
}
