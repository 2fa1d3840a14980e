//! The CPU, memory and connections of tasks.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use blocking_task::spawn_blocking;
use engine::Engine;
use engine_json::extension::{LoadQuery, TaskLoad};
use network::DrainedWhen;

use crate::container_metrics::working_set;

/// The age up to which received data is reported, so that none falls between two readings.
const RECENT_MS: u32 = 2 * super::TASK_INTERVAL.as_millis() as u32;
/// The time without data after which a connection with a response is idle.
const IDLE_TIMEOUT: Duration = Duration::from_secs(1);

/// The last reading of the CPU time of each task, in nanoseconds.
#[derive(Default)]
pub(super) struct TaskSampler(BTreeMap<String, (Instant, u64)>);

impl TaskSampler {
    /// Returns the load of the tasks of the query. What cannot be read is left out, and counts as unknown.
    pub async fn measure(&mut self, engine: &Engine, query: &LoadQuery) -> BTreeMap<String, TaskLoad> {
        let sources_of = |labels: &engine_json::Labels| {
            query
                .services
                .get(labels.get(engine_json::container::SERVICE_LABEL)?)
                .filter(|sources| sources.has_task_source())
        };
        let containers = engine.metrics_of(|labels| sources_of(labels).is_some()).await;
        let (previous, now, mut loads) = (std::mem::take(&mut self.0), Instant::now(), BTreeMap::new());
        for container in containers {
            let task = container.labels.get(engine_json::container::TASK_LABEL);
            let (Some(task), Some(sources)) = (task, sources_of(&container.labels)) else { continue };
            let mut load = TaskLoad::default();
            if sources.cgroups {
                let cpu_ns = container.stats.cpu.total_ns;
                self.0.insert(task.clone(), (now, cpu_ns));
                load.cpu = previous.get(task).map(|(at, before)| {
                    cpu_ns.saturating_sub(*before) as f64 / (now - *at).as_nanos() as f64
                });
                // A process uses memory, so 0 stands for a missing controller.
                load.memory_bytes = Some(working_set(&container.stats) as f64).filter(|bytes| *bytes > 0.0);
            }
            if sources.sockets
                && let Ok(sockets) = engine.network().container_sockets(&container.id).await
                && let Ok(Ok(sockets)) = spawn_blocking(move || sockets.established()).await
            {
                let counted =
                    sockets.iter().filter(|socket| !sources.http_ports.contains(&socket.local_port));
                load.connections = Some(counted.count() as f64);
                load.is_receiving = sockets.iter().any(|socket| socket.last_received_ms < RECENT_MS);
            }
            if sources.active_connections
                && let Ok(sockets) = engine.network().container_sockets(&container.id).await
            {
                let processes = engine.containers().process_list(&container.id);
                let activity = sockets.activity(processes, |_, _| DrainedWhen::IdleFor(IDLE_TIMEOUT)).await;
                load.active_connections = activity.ok().map(|activity| activity.busy.len() as u64);
            }
            loads.insert(task.clone(), load);
        }
        loads
    }
}
