//! Volumes in the simulation: those of the hosts, their invariants, and the workload and faults that concern them.
//!
//! The content of a copy is a list of writes. A container writes when it starts and when it exits.

mod copies;
pub mod faults;
pub mod host_directory;
mod invariants;
pub mod node_calls;
pub mod restores;
pub mod workload;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use agent::{RuntimeError, TaskAssignment};
use model::{CopyAction, NodeId, TaskId};
use node_client::Archive;
use tokio_stream::StreamExt;

use crate::host::HostId;
use copies::{Copies, User, Write};
use host_directory::HostDirectories;
use invariants::{AssignmentInterval, WriteHistory};

thread_local! {
    static VOLUMES: RefCell<Volumes> = RefCell::default();
}

/// Runs a function on the volumes of all hosts.
pub fn with<T>(function: impl FnOnce(&mut Volumes) -> T) -> T {
    VOLUMES.with_borrow_mut(function)
}

/// The volumes of all hosts, and what the invariants know about them.
#[derive(Default)]
pub struct Volumes {
    hosts: BTreeMap<HostId, Copies>,
    node_hosts: BTreeMap<NodeId, HostId>,
    write_count: Write,
    /// The latest write of each history, unless a command has discarded it.
    latest_writes: BTreeMap<WriteHistory, Write>,
    /// The content of the archives that users have begun to import.
    archives: BTreeSet<Vec<Write>>,
    /// The volumes of which a fault has destroyed a copy.
    damaged: BTreeSet<String>,
    /// The nodes for which `node rm --force` was issued, and those of them that are removed.
    forced_removals: BTreeSet<NodeId>,
    removed_nodes: BTreeSet<NodeId>,
    /// What the assignments have told the agents about each task.
    assignment_intervals: BTreeMap<TaskId, AssignmentInterval>,
    assignment_count: u64,
    /// For each host, the end of the latest time in which its daemon did not run.
    stalled_until: BTreeMap<HostId, Duration>,
    pub has_clock_stepped: bool,
    /// The hosts whose volumes another host has changed, so that their daemons have work.
    pub changed_hosts: BTreeSet<HostId>,
    pub host_directories: HostDirectories,
}

impl Volumes {
    pub fn host(&mut self, id: HostId) -> &mut Copies {
        self.hosts.entry(id).or_default()
    }

    pub fn add_node(&mut self, node: NodeId, host: HostId) {
        self.node_hosts.insert(node, host);
    }

    /// Mounts the volumes of a task. Fails if the host lacks a copy that the task names.
    pub fn prepare(&mut self, host: HostId, assignment: &TaskAssignment) -> Result<(), RuntimeError> {
        if host_directory::is_mounted_by(assignment) {
            return self.host_directories.prepare(host, assignment);
        }
        let copies = self.host(host);
        for volume in &assignment.task.volumes {
            if volume.id.is_some_and(|id| !copies.change_copy(&volume.name, id, CopyAction::Activate)) {
                return Err(RuntimeError::new(format!(
                    "the bound copy of volume {} is missing",
                    volume.name
                )));
            }
        }
        // Only the first volume gets writes.
        for mount in assignment.spec.task.container.mounts.iter().skip(1) {
            copies.create(&mount.source);
        }
        User::of(assignment).into_iter().for_each(|user| copies.mount(assignment.task.id, user));
        Ok(())
    }

    /// Checks the invariants for a container that starts, and lets it write.
    pub fn start(&mut self, host: HostId, task: TaskId) {
        self.start_on_directory(host, task);
        let Some(user) = self.host(host).users.get(&task).cloned() else { return };
        tracing::info!(container = user.container, "simulation: a container starts");
        self.check_start(host, task, &user);
        self.write(host, task, &user);
        self.host(host).users.insert(task, User { is_running: true, ..user });
    }

    /// Lets a running container write for the last time.
    pub fn exit(&mut self, host: HostId, task: TaskId) {
        self.host_directories.exit(host, task);
        let running = self.host(host).users.get(&task).filter(|user| user.is_running);
        let Some(user) = running.cloned() else { return };
        tracing::info!(container = user.container, "simulation: a container exits");
        self.write(host, task, &user);
        self.host(host).users.insert(task, User { is_running: false, ..user });
    }

    fn write(&mut self, host: HostId, task: TaskId, user: &User) {
        let write = self.next_write();
        self.host(host).append(&user.volume, &[write]);
        if let Some(history) = self.history_of(user) {
            tracing::debug!(%task, ?history, write, "simulation: write");
            self.latest_writes.insert(history, write);
        }
    }

    fn next_write(&mut self) -> Write {
        self.write_count += 1;
        self.write_count
    }
}

/// Imports an archive, in which each chunk is a write. Like a tar archive that ends after an entry, it does not show
/// whether it is complete.
pub async fn import(host: HostId, name: &str, mut archive: Archive) -> std::io::Result<()> {
    let mut writes = Vec::new();
    while let Some(chunk) = archive.next().await {
        let chunk = chunk?;
        writes.push(Write::from_be_bytes(chunk[..].try_into().expect("small chunks are not split")));
    }
    with(|volumes| {
        if !volumes.host(host).is_empty(name) {
            return Err(std::io::ErrorKind::DirectoryNotEmpty.into());
        }
        volumes.check_import(host, name, &writes);
        volumes.host(host).create(name);
        volumes.host(host).append(name, &writes);
        Ok(())
    })
}
