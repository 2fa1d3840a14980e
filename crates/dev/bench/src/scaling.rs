//! Scaling a service up and down, creating services, and memory, measured for one side.

use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use serde_json::Value;

use crate::engine_client::{EngineClient, filter};
use crate::memory::{MemoryUsage, SideMemory};
use crate::side::{Side, SideConfig};

const POLL_INTERVAL_MIN: Duration = Duration::from_millis(10);
const TIMEOUT: Duration = Duration::from_secs(120);
/// How long a daemon gets no requests before it counts as idle.
const IDLE_TIME: Duration = Duration::from_secs(3);

/// The scale of the measurement.
#[derive(Debug, Clone, Copy)]
pub struct ScalingOptions {
    pub replicas: usize,
    pub rounds: usize,
    pub creates: usize,
}

/// The results of one side.
pub struct ScalingResult {
    pub title: &'static str,
    pub up: ScaleTimes,
    pub down: ScaleTimes,
    pub create_p50: Duration,
    pub create_p99: Duration,
    pub idle: MemoryUsage,
    pub full: SideMemory,
    pub disk: u64,
}

/// The duration of one change of scale, and the CPU time that the whole side used for it.
#[derive(Debug, Clone, Copy)]
pub struct ScaleTimes {
    pub wall: Duration,
    pub cpu: Duration,
}

/// The requests of the measurement.
pub trait ServiceApi {
    /// Creates a service, and returns its id.
    fn create_service(&mut self, name: &str, image: &str, replicas: usize) -> Result<String>;
    fn remove_service(&mut self, id: &str) -> Result<()>;
    /// Sets the number of replicas, and returns the time at which that request was sent.
    fn scale_service(&mut self, id: &str, replicas: usize) -> Result<Instant>;
    /// Returns the number of running replicas from a summary, which is cheap to poll.
    fn running_replicas(&mut self, id: &str) -> Result<usize>;
    /// The same with the replicas that are still stopping, if the summary may omit them.
    fn remaining_replicas(&mut self, id: &str) -> Result<usize> {
        self.running_replicas(id)
    }
}

impl ServiceApi for EngineClient {
    fn create_service(&mut self, name: &str, image: &str, replicas: usize) -> Result<String> {
        self.create(name, image, replicas)
    }

    fn remove_service(&mut self, id: &str) -> Result<()> {
        self.remove(id)
    }

    fn scale_service(&mut self, id: &str, replicas: usize) -> Result<Instant> {
        let service = self.service(id)?;
        let sent_at = Instant::now();
        self.scale(service, replicas).map(|()| sent_at)
    }

    fn running_replicas(&mut self, id: &str) -> Result<usize> {
        let services: Vec<Value> =
            self.get(&format!("/services?status=true&filters={}", filter("id", id)))?;
        let running = services.first().and_then(|it| it["ServiceStatus"]["RunningTasks"].as_u64());
        Ok(running.context("the service has no status")?.try_into()?)
    }

    fn remaining_replicas(&mut self, id: &str) -> Result<usize> {
        self.count_running_tasks(id)
    }
}

/// Measures a side through its Engine API, and stops it.
pub fn measure_engine(mut side: Side, archive: &[u8], plan: &ScalingOptions) -> Result<ScalingResult> {
    side.init_cluster()?;
    side.api.load(archive).context("load the image")?;
    let image = side.api.image_id()?;
    measure(&side.config, &mut side.api, &image, plan)
}

/// Measures a side that has the image.
pub fn measure(
    side: &SideConfig,
    api: &mut dyn ServiceApi,
    image: &str,
    plan: &ScalingOptions,
) -> Result<ScalingResult> {
    eprintln!("measuring {} …", side.title);
    thread::sleep(IDLE_TIME);
    let idle = measure_memory(side).overhead();
    let (create_p50, create_p99) = percentiles(&measure_creates(api, image, plan.creates)?);
    let id = api.create_service("bench", image, 1)?;
    wait_for_replicas(side, api, &id, 1)?;
    let (mut scale_ups, mut scale_downs, mut full) = (Vec::new(), Vec::new(), SideMemory::default());
    for _ in 0..plan.rounds {
        scale_ups.push(scale(side, api, &id, plan.replicas)?);
        full = measure_memory(side);
        thread::sleep(IDLE_TIME);
        scale_downs.push(scale(side, api, &id, 1)?);
        thread::sleep(IDLE_TIME);
    }
    let disk = |path: &PathBuf| std::fs::metadata(path).map_or(0, |metadata| metadata.len());
    Ok(ScalingResult {
        title: side.title,
        up: median(scale_ups),
        down: median(scale_downs),
        create_p50,
        create_p99,
        idle,
        full,
        disk: side.programs.iter().map(disk).sum(),
    })
}

fn measure_memory(side: &SideConfig) -> SideMemory {
    SideMemory::measure(&side.cgroup.processes(), side.shim)
}

/// Creates services without replicas sequentially, and returns the duration of each, sorted.
pub fn measure_creates(api: &mut dyn ServiceApi, image: &str, count: usize) -> Result<Vec<Duration>> {
    let mut times = Vec::with_capacity(count);
    let mut ids = Vec::with_capacity(count);
    for number in 0..count {
        let started = Instant::now();
        ids.push(api.create_service(&format!("empty{number}"), image, 0)?);
        times.push(started.elapsed());
    }
    for id in ids {
        api.remove_service(&id)?;
    }
    times.sort_unstable();
    Ok(times)
}

/// Returns the median and the 99th percentile of sorted times.
pub fn percentiles(times: &[Duration]) -> (Duration, Duration) {
    (times[times.len() / 2], times[times.len() * 99 / 100])
}

fn scale(side: &SideConfig, api: &mut dyn ServiceApi, id: &str, replicas: usize) -> Result<ScaleTimes> {
    let cpu = side.cgroup.cpu_time()?;
    let started = api.scale_service(id, replicas)?;
    wait_for_replicas(side, api, id, replicas)?;
    let wall = started.elapsed();
    Ok(ScaleTimes { wall, cpu: side.cgroup.cpu_time()?.saturating_sub(cpu) })
}

fn wait_for_replicas(side: &SideConfig, api: &mut dyn ServiceApi, id: &str, replicas: usize) -> Result<()> {
    let started = Instant::now();
    loop {
        let running = api.running_replicas(id)?;
        if running == replicas && (replicas > 1 || api.remaining_replicas(id)? == replicas) {
            return Ok(());
        }
        if started.elapsed() > TIMEOUT {
            // It also returns the error of a failed task.
            let running = api.remaining_replicas(id)?;
            bail!("{} runs {running} of {replicas} replicas after {} s", side.title, TIMEOUT.as_secs());
        }
        thread::sleep(poll_interval(started.elapsed()));
    }
}

/// Returns 3 % of the elapsed time, so that a slow side does not answer many more requests than a fast one.
pub fn poll_interval(elapsed: Duration) -> Duration {
    (elapsed * 3 / 100).max(POLL_INTERVAL_MIN)
}

/// Returns the median by wall time.
fn median(mut times: Vec<ScaleTimes>) -> ScaleTimes {
    times.sort_unstable_by_key(|time| time.wall);
    times[times.len() / 2]
}
