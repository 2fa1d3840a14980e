//! The running containers with their resource usage, for metrics.

use std::collections::BTreeMap;

use container::Stats;
use engine_json::container::Resources;
use engine_json::{Labels, Time};

use crate::lifecycle::LifecycleState;
use crate::{Engine, Error};

/// A running container with its resource usage.
#[derive(Clone, Debug, PartialEq)]
pub struct ContainerMetrics {
    pub id: String,
    /// The path of the cgroup.
    pub cgroup: String,
    pub name: String,
    /// The reference of the image.
    pub image: String,
    pub labels: Labels,
    pub started_at: Time,
    /// The limits and reservations.
    pub resources: Resources,
    pub stats: Stats,
}

impl Engine {
    /// Returns all running containers with their resource usage.
    pub async fn metrics(&self) -> Result<Vec<ContainerMetrics>, Error> {
        Ok(self.with_records(self.containers().all_stats().await?))
    }

    /// Returns the running containers whose labels are selected, without reading the usage of the others.
    pub async fn metrics_of(&self, is_selected: impl Fn(&Labels) -> bool) -> Vec<ContainerMetrics> {
        let (mut entries, mut stats) = (self.table().all(), BTreeMap::new());
        entries.retain(|entry| is_selected(&entry.record().config.labels));
        for entry in entries {
            if let Ok(usage) = self.containers().stats(&entry.id).await {
                stats.insert(entry.id.to_string(), usage);
            }
        }
        self.with_records(stats)
    }

    /// Returns the size of the writable layer of a container. It visits each of its files.
    pub async fn writable_bytes(&self, id: &str) -> Result<u64, Error> {
        Ok(self.containers().writable_bytes(id).await?)
    }

    fn with_records(&self, mut stats: BTreeMap<String, Stats>) -> Vec<ContainerMetrics> {
        let running = self.table().all().into_iter().filter_map(|entry| {
            let stats = stats
                .remove(entry.id.as_str())
                .filter(|_| entry.lifecycle().state == LifecycleState::Running)?;
            let cgroup = self.containers().cgroup_path(&entry.id).ok()?.display().to_string();
            let record = entry.record();
            Some(ContainerMetrics {
                id: entry.id.to_string(),
                cgroup,
                name: record.name.clone(),
                image: record.image.clone(),
                labels: record.config.labels.clone(),
                started_at: record.started_at,
                resources: record.host_config.resources.clone(),
                stats,
            })
        });
        running.collect()
    }
}
