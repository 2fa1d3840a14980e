//! The programs of the stack, and what must hold for their containers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::TaskId;

use super::{MIGRATION, WEB, WORKER, latest_view, version_of};
use crate::clock;
use crate::cluster::Cluster;
use crate::host::HostId;

pub const MIGRATION_DURATION: Duration = Duration::from_secs(2);

#[derive(Default)]
pub struct Programs {
    /// The service that fails, by release.
    pub failing: BTreeMap<u128, &'static str>,
    /// The running migration, with the time of its exit.
    migration: Option<(TaskId, Duration)>,
    /// The releases whose migration has completed.
    migrated: BTreeSet<u128>,
}

pub struct Container {
    host: HostId,
    pub task: TaskId,
    pub image: String,
    pub release: u128,
}

impl Programs {
    /// Lets the programs exit whose time has come.
    pub fn step(&mut self, cluster: &mut Cluster) {
        self.step_migration(cluster);
        for service in [WEB, WORKER] {
            for container in running(cluster, service) {
                let release = container.release;
                assert!(
                    self.migrated.contains(&release),
                    "{service} of {release} runs without its migration"
                );
                if self.failing.get(&release) == Some(&service) {
                    container.exit(cluster, 1);
                }
            }
        }
    }

    fn step_migration(&mut self, cluster: &mut Cluster) {
        let containers = running(cluster, MIGRATION);
        assert!(containers.len() <= 1, "two migrations run at once");
        let is_running = |(task, _)| containers.iter().any(|container| container.task == task);
        assert!(self.migration.is_none_or(is_running), "a running migration was stopped");
        let Some(container) = containers.first() else { return };
        let (_, exit_at) = *self.migration.get_or_insert((container.task, clock::now() + MIGRATION_DURATION));
        if clock::now() < exit_at {
            return;
        }
        let fails = self.failing.get(&container.release) == Some(&MIGRATION);
        assert!(fails || self.migrated.insert(container.release), "a completed migration was repeated");
        container.exit(cluster, fails.into());
        self.migration = None;
    }
}

impl Container {
    pub fn exit(&self, cluster: &mut Cluster, code: i32) {
        cluster.host(self.host).runtime.exit(self.task, code);
        cluster.host(self.host).wake();
    }
}

/// Returns the running containers of a service.
pub fn running(cluster: &Cluster, service: &str) -> Vec<Container> {
    let view = latest_view();
    let tasks = cluster
        .hosts
        .iter()
        .flat_map(|host| host.runtime.running_tasks().into_iter().map(|task| (host.id, task)));
    let containers = tasks.filter_map(|(host, task)| {
        let template = view.template(view.task(task)?.template_id())?;
        (template.service_name == service).then(|| Container {
            host,
            task,
            image: template.task.container.image.clone(),
            release: version_of(&template.task),
        })
    });
    containers.collect()
}
