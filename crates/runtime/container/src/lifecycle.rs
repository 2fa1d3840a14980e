//! The life cycle of a container until its program runs: define, create, start.

use std::sync::Arc;

use blocking_task::spawn_blocking;
use shim::paths::LaunchConfig;
use shim::protocol::{Message, Request};

use crate::check::validate;
use crate::containers::{delete, join_result};
use crate::entry::ContainerEntry;
use crate::launch::{
    clear_former_run, create_container_dir, mark_complete, restore_exit, spawn, wait_created,
};
use crate::prestarted_shim::PrestartedShim;
use crate::{Containers, Error, Phase, Signal, Spec, Started};

impl Containers {
    /// Defines a container: writes its files, without starting any process.
    pub async fn define(&self, spec: &Spec) -> Result<(), Error> {
        let (this, launch) = (self.clone(), self.launch(validate(spec, self.options()).await?));
        // The operation runs in its own task, so that it is completed even if the caller is cancelled.
        join_result(tokio::spawn(async move { this.define_inner(launch).await }).await)
    }

    /// Creates a container: its init process waits before it executes the program, as after `runc create`.
    pub async fn create(&self, spec: &Spec) -> Result<(), Error> {
        let (this, launch) = (self.clone(), self.launch(validate(spec, self.options()).await?));
        join_result(tokio::spawn(async move { this.create_inner(launch).await }).await)
    }

    /// Replaces the spec of a container that is not running. An init process that waits for the start is killed,
    /// since it has the old spec.
    pub async fn redefine(&self, spec: &Spec) -> Result<(), Error> {
        let spec = validate(spec, self.options()).await?;
        let entry = self.entry(&spec.id)?;
        let _guard = entry.prepare_lock.lock().await;
        if matches!(*entry.state.phase.borrow(), Phase::Running(_) | Phase::Paused(_)) {
            return Err(Error::Running { id: spec.id });
        }
        if has_shim(&entry) {
            self.kill_created(&entry).await?;
        }
        let owned_entry = entry.clone();
        join_result(spawn_blocking(move || owned_entry.redefine(spec)).await)
    }

    /// Creates the waiting init process of a defined container, which finds its user and its program.
    pub async fn create_process(&self, id: &str) -> Result<(), Error> {
        let (this, entry) = (self.clone(), self.entry(id)?);
        join_result(tokio::spawn(async move { this.ensure_created(&entry).await }).await)
    }

    /// Executes the program. An exited container is started again with its writable layer.
    pub async fn start(&self, id: &str) -> Result<Started, Error> {
        let entry = self.entry(id)?;
        let phase = entry.state.phase.borrow().clone();
        match phase {
            Phase::Running(started) => return Ok(started),
            Phase::Paused(_) => return Err(Error::Paused { id: id.to_owned() }),
            Phase::Created | Phase::Exited(_) => {}
        }
        let (this, owned_entry) = (self.clone(), entry.clone());
        join_result(tokio::spawn(async move { this.ensure_created(&owned_entry).await }).await)?;
        match entry.call(Request::Start).await? {
            Message::Started(started) => Ok(started),
            other => Err(entry.unexpected(other)),
        }
    }

    /// Kills a waiting init process, which leaves the container defined and not created.
    async fn kill_created(&self, entry: &ContainerEntry) -> Result<(), Error> {
        self.signal_unless_ended(entry, Signal::KILL).await?;
        entry.wait_shim_exit().await?;
        let paths = entry.paths.clone();
        join_result(spawn_blocking(move || clear_former_run(&paths)).await)?;
        entry.state.phase.send_replace(Phase::Created);
        Ok(())
    }

    fn launch(&self, spec: Spec) -> LaunchConfig {
        LaunchConfig { paths: self.paths(&spec.id), cgroup: self.cgroup(&spec.id, &spec.cgroup_parent), spec }
    }

    async fn define_inner(&self, launch: LaunchConfig) -> Result<(), Error> {
        let task = spawn_blocking(move || {
            create_container_dir(&launch)?;
            match mark_complete(&launch.paths) {
                Ok(()) => Ok(launch),
                Err(error) => {
                    delete(launch.paths.dir);
                    Err(error)
                }
            }
        });
        let LaunchConfig { spec, paths, cgroup } = join_result(task.await)?;
        self.insert_entry(ContainerEntry::new(spec, paths, cgroup, Phase::Created));
        Ok(())
    }

    async fn create_inner(&self, launch: LaunchConfig) -> Result<(), Error> {
        let LaunchConfig { spec, paths, cgroup } = &launch;
        let (spec, paths, cgroup) = (spec.clone(), paths.clone(), cgroup.clone());
        let shared = self.shared.clone();
        let task = spawn_blocking(move || {
            create_container_dir(&launch)?;
            spawn(&shared.shim_binary, &launch.paths, &[]).inspect_err(|_| delete(launch.paths.dir.clone()))
        });
        let spawned = join_result(task.await)?;
        match wait_created(spawned, &spec, &paths).await {
            Ok(connection) => {
                let entry = ContainerEntry::new(spec, paths, cgroup, Phase::Created);
                entry.monitor_shim(connection);
                self.insert_entry(entry);
                Ok(())
            }
            Err(error) => {
                self.discard(paths, cgroup).await;
                Err(error)
            }
        }
    }

    /// Creates the container if no init process waits for the start, and sends the pending requests to its shim.
    async fn ensure_created(&self, entry: &ContainerEntry) -> Result<(), Error> {
        let mut prestarted_shim = entry.prepare_lock.lock().await;
        let result = if has_shim(entry) { Ok(()) } else { self.prepare(entry, prestarted_shim.take()).await };
        if result.is_err() {
            // Disconnects the attached clients, which see the end of the streams.
            entry.pending_attach().clients.clear();
            return result;
        }
        entry.send_pending_attach().await
    }

    async fn prepare(
        &self,
        entry: &ContainerEntry,
        prestarted_shim: Option<PrestartedShim>,
    ) -> Result<(), Error> {
        let _guard = entry.root_lock.write().await;
        // The shim of the previous run may still be cleaning up.
        entry.wait_shim_exit().await?;
        let previous_exit = entry.paths.read_exit();
        let (shared, paths) = (self.shared.clone(), entry.paths.clone());
        let task = spawn_blocking(move || {
            if let Err(error) = clear_former_run(&paths) {
                prestarted_shim.into_iter().for_each(PrestartedShim::kill);
                return Err(error);
            }
            prestarted_shim
                .and_then(PrestartedShim::resume)
                .map_or_else(|| spawn(&shared.shim_binary, &paths, &[]), Ok)
        });
        let result = match join_result(task.await) {
            Ok(spawned) => wait_created(spawned, &entry.spec(), &entry.paths).await,
            Err(error) => Err(error),
        };
        let connection = result.inspect_err(|_| restore_exit(&entry.paths, previous_exit))?;
        entry.state.phase.send_replace(Phase::Created);
        entry.monitor_shim(connection);
        Ok(())
    }

    fn insert_entry(&self, entry: ContainerEntry) {
        self.table().insert(entry.id.clone(), Arc::new(entry));
    }
}

/// Returns `true` if the container has a shim that is not about to exit.
pub(crate) fn has_shim(entry: &ContainerEntry) -> bool {
    !matches!(*entry.state.phase.borrow(), Phase::Exited(_)) && entry.calls().is_some()
}
