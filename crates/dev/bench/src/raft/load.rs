//! The load generator: a closed loop with a thread and a connection for each client.

use std::sync::Barrier;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use super::system::{Client, System, cpu_time, process_cpu_time};
use crate::scaling::percentiles;

/// The scale of a measurement. The number of writes is fixed, so that both systems grow alike.
#[derive(Debug, Clone, Copy)]
pub struct Load {
    pub clients: usize,
    pub writes: usize,
}

/// The result of a measurement.
pub struct Sample {
    pub writes_per_second: f64,
    pub p50: Duration,
    pub p99: Duration,
    /// The CPU time per write of all members, with what they do in the background afterwards.
    pub members_cpu: Duration,
    /// The CPU time per write of the load generator.
    pub clients_cpu: Duration,
}

/// Writes the keys to a member. Every write must succeed.
pub fn measure(system: &dyn System, member: usize, clients: usize, keys: &[String]) -> Result<Sample> {
    let connections = (0..clients).map(|_| system.connect(member)).collect::<Result<Vec<_>>>();
    let mut connections = connections.context("connect the clients; see ulimit -n")?;
    let (next_key, start) = (AtomicUsize::new(0), Barrier::new(clients));
    let (members_before, clients_before) = (wait_until_idle(system)?, process_cpu_time(std::process::id())?);
    let write_all = |client: &mut dyn Client| {
        let mut requests = Vec::new();
        start.wait();
        while let Some(key) = keys.get(next_key.fetch_add(1, Ordering::Relaxed)) {
            let sent_at = Instant::now();
            client.write(key)?;
            requests.push((sent_at, Instant::now()));
        }
        anyhow::Ok(requests)
    };
    let requests = thread::scope(|scope| {
        let threads: Vec<_> =
            connections.iter_mut().map(|client| scope.spawn(|| write_all(client.as_mut()))).collect();
        let results =
            threads.into_iter().map(|thread| thread.join().ok().context("a client has panicked")?);
        results.collect::<Result<Vec<_>>>()
    })?;
    let clients_cpu = process_cpu_time(std::process::id())? - clients_before;
    let members_cpu = wait_until_idle(system)? - members_before;

    let requests = requests.concat();
    let first = requests.iter().map(|(sent_at, _)| *sent_at).min().context("nothing was written")?;
    let last = requests.iter().map(|(_, acknowledged_at)| *acknowledged_at).fold(first, Instant::max);
    let mut latencies: Vec<Duration> = requests.iter().map(|(sent, done)| *done - *sent).collect();
    latencies.sort_unstable();
    let (p50, p99) = percentiles(&latencies);
    let writes = keys.len() as f64;
    Ok(Sample {
        writes_per_second: writes / (last - first).as_secs_f64(),
        p50,
        p99,
        members_cpu: members_cpu.div_f64(writes),
        clients_cpu: clients_cpu.div_f64(writes),
    })
}

/// Waits until the members use at most a tenth of a core, so that their background work, such as a snapshot, does not
/// slow the next measurement down. Returns their CPU time.
pub fn wait_until_idle(system: &dyn System) -> Result<Duration> {
    const INTERVAL: Duration = Duration::from_millis(200);
    const INTERVALS_MAX: usize = 100;
    let mut used = cpu_time(system)?;
    for _ in 0..INTERVALS_MAX {
        thread::sleep(INTERVAL);
        let before = std::mem::replace(&mut used, cpu_time(system)?);
        if used - before <= INTERVAL / 10 {
            break;
        }
    }
    Ok(used)
}
