//! The measurements of a healthy cluster.

use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::Result;

use super::lab::{CpuTimes, Lab, MANAGERS};
use super::table::{Figure, Target};
use super::verification::Node;
use super::{API_INTERVAL, SIMULATOR_INTERVAL, log, wait_until, workload};
use crate::memory::process_memory;

const TASKS_PER_NODE: usize = 20;
const PUBLISHED_REPLICAS: usize = 10;
const ADDED_REPLICAS: usize = 5;
const ADDITION_INTERVAL: Duration = Duration::from_secs(3);
/// The resolution of the time for an added replica.
const ENDPOINT_POLL_INTERVAL: Duration = Duration::from_millis(10);
const IDLE_TIME: Duration = Duration::from_secs(10);
/// Longer than managers hold back assignments.
const QUIET_TIME: Duration = Duration::from_secs(2);

pub fn join(lab: &mut Lab) -> Result<Vec<Figure>> {
    let token = lab.hosts.run_on(lab.observer, &["swarm", "join-token", "--quiet", "worker"])?;
    let managers = MANAGERS.iter().map(|host| Ok(format!("{}:2377", lab.hosts.address(host)?)));
    let (nodes, managers) = (lab.nodes, managers.collect::<Result<Vec<_>>>()?.join(" "));
    let (cpu_start, start) = (lab.cpu_times()?, Instant::now());
    lab.simulator.request::<()>(&format!("join {nodes} {} {managers}", token.trim()))?;
    lab.simulator.wait_until("all nodes have a session", SIMULATOR_INTERVAL, |it| it.connected == nodes)?;
    wait_until("all nodes are ready", API_INTERVAL, || {
        let listed: Vec<Node> = lab.client().get("/nodes")?;
        Ok(listed.iter().filter(|node| node.is_ready()).count() == nodes + lab.hosts.cluster.hosts.len())
    })?;
    let mut figures =
        vec![Figure::new("all nodes join", start.elapsed().as_secs_f64(), "s").with(Target::AtMost(120.0))];
    figures.extend(costs(&cpu_times_at_last_assignment(lab)?.since(&cpu_start), nodes, "node"));
    Ok(figures)
}

pub fn start_tasks(lab: &mut Lab) -> Result<Vec<Figure>> {
    let tasks = lab.nodes * TASKS_PER_NODE;
    let (cpu_start, start) = (lab.cpu_times()?, Instant::now());
    workload::create_services(lab, tasks)?;
    log("  all services are created");
    lab.replicas += tasks;
    workload::wait_until_running(lab)?;
    let seconds = start.elapsed().as_secs_f64();
    let mut figures = vec![
        Figure::new(format!("{TASKS_PER_NODE} tasks per node, first call to all running"), seconds, "s"),
        Figure::new("  tasks per second", tasks as f64 / seconds, "").with(Target::AtLeast(5000.0)),
    ];
    figures.extend(costs(&cpu_times_at_last_assignment(lab)?.since(&cpu_start), tasks, "task"));
    Ok(figures)
}

/// Waits until nodes receive no more assignments, so that the cost of a phase includes their delivery.
fn cpu_times_at_last_assignment(lab: &mut Lab) -> Result<CpuTimes> {
    let (mut assignments, mut changed_at, mut times) = (0, Instant::now(), lab.cpu_times()?);
    wait_until("all assignments are delivered", SIMULATOR_INTERVAL, || {
        let received = lab.simulator.progress()?.assignments;
        if received != assignments {
            (assignments, changed_at, times) = (received, Instant::now(), lab.cpu_times()?);
        }
        Ok(changed_at.elapsed() >= QUIET_TIME)
    })?;
    Ok(times)
}

fn costs(times: &CpuTimes, count: usize, object: &str) -> [Figure; 4] {
    let cost = |process: &str, time: Duration| {
        Figure::new(
            format!("  CPU time per {object}, {process}"),
            time.as_secs_f64() * 1e6 / count as f64,
            "µs",
        )
    };
    [
        cost("all managers", times.managers.iter().sum()).with(Target::Growth(1.5)),
        cost("busiest manager", times.busiest_manager()),
        cost("real worker", times.worker),
        cost("simulator", times.simulator),
    ]
}

/// Measures the time from the call that adds a replica until all simulated nodes have its serving endpoint.
pub fn publish(lab: &mut Lab) -> Result<Vec<Figure>> {
    let mut client = lab.client();
    let id = workload::create_published(&mut client)?;
    lab.simulator.request::<()>(&format!("watch {id}"))?;
    let mut scale = |replicas: usize| -> Result<f64> {
        sleep(ADDITION_INTERVAL);
        let (service, start) = (client.service(&id)?, Instant::now());
        client.scale(service, replicas)?;
        let condition = "all nodes have the endpoints";
        lab.simulator.wait_until(condition, ENDPOINT_POLL_INTERVAL, |it| it.endpoints_min >= replicas)?;
        Ok(start.elapsed().as_secs_f64())
    };
    scale(PUBLISHED_REPLICAS)?;
    let times = (1..=ADDED_REPLICAS).map(|added| scale(PUBLISHED_REPLICAS + added));
    let mut times = times.collect::<Result<Vec<_>>>()?;
    times.sort_by(f64::total_cmp);
    lab.replicas += PUBLISHED_REPLICAS + ADDED_REPLICAS;
    // The acknowledgements of the nodes are not part of the next phase.
    sleep(QUIET_TIME);
    Ok(vec![
        Figure::new("added replica applied by all nodes, median", times[ADDED_REPLICAS / 2], "s")
            .with(Target::AtMost(1.0)),
        Figure::new("  slowest", times[ADDED_REPLICAS - 1], "s"),
    ])
}

pub fn idle(lab: &Lab) -> Result<Vec<Figure>> {
    let (cpu_start, start) = (lab.cpu_times()?, Instant::now());
    sleep(IDLE_TIME);
    let (times, elapsed) = (lab.cpu_times()?.since(&cpu_start), start.elapsed());
    let share = |label: &str, time: Duration| Figure::new(label, 100.0 * time.div_duration_f64(elapsed), "%");
    let resident = |pid: &u32| process_memory(*pid).rss as f64 / f64::from(1 << 20);
    let largest = lab.manager_pids.iter().map(resident).fold(0.0, f64::max);
    Ok(vec![
        share("idle, share of a core, busiest manager", times.busiest_manager()).with(Target::AtMost(15.0)),
        share("  all managers", times.managers.iter().sum()),
        share("  real worker", times.worker),
        share("  simulator", times.simulator),
        Figure::new("idle, resident, largest manager", largest, "MiB").with(Target::AtMost(500.0)),
        Figure::new("  real worker", resident(&lab.worker_pid), "MiB"),
    ])
}
