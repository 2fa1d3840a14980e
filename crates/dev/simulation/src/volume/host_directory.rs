//! A single replica that writes to a host directory: the directories of the hosts, their invariant, and the workload.
//!
//! Each host has the directory on a disk of its own, which is empty at first. The checks of a node follow
//! `task_runtime::host_directories`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use agent::{DirectoryContents, RuntimeError, TaskAssignment};
use control::InUsePolicy;
use model::{
    Availability, EndCause, ErrorDetail, MountReport, NodeId, Role, TaskId, TaskState, TaskVolume, VolumeId,
};
use rand::Rng;
use store::View;

use super::node_calls::NodeCalls;
use super::workload::{create, service_spec};
use super::{Volumes, with};
use crate::cluster::Cluster;
use crate::host::{Crash, HostId};
use crate::workload::{log, update};
use crate::{clock, faults, history, operator};

const SERVICE: &str = "files";
const PATH: &str = "/srv/files";
/// The longest time from the start of a container to its write. One that exits earlier writes as it stops.
const WRITE_MILLIS_MAX: u64 = 1500;
/// The pauses between two searches, before and after a written file has been reported.
const SCAN_PAUSE: Duration = Duration::from_millis(500);
const FILLED_SCAN_PAUSE: Duration = Duration::from_secs(10);

/// The directories of all hosts, and what the invariant knows about them.
#[derive(Default)]
pub struct HostDirectories {
    hosts: BTreeMap<HostId, Directory>,
    /// The node to which the replica was bound. Only a user can end that, whatever becomes of the binding.
    bound_node: Option<NodeId>,
    /// That node at the time when the managers told each task to run.
    required_nodes: BTreeMap<TaskId, Option<NodeId>>,
    /// The nodes for which `volume rm` was issued.
    discarded: BTreeSet<NodeId>,
    view_index: u64,
}

#[derive(Default)]
struct Directory {
    has_files: bool,
    /// Set while the path is an empty directory of the root file system.
    is_unmounted: bool,
    /// Set if the node has recorded that the path is on a separate file system.
    is_recorded: bool,
    prepared: BTreeSet<TaskId>,
    /// The times at which running containers will write.
    pending_writes: BTreeMap<TaskId, Duration>,
    writers: BTreeSet<TaskId>,
}

impl Directory {
    fn is_filled(&self) -> bool {
        self.has_files && !self.is_unmounted
    }

    fn write(&mut self, task: TaskId) {
        self.has_files = true;
        self.writers.insert(task);
    }
}

impl HostDirectories {
    /// Returns the directory of a host, with the writes that are due.
    fn host(&mut self, host: HostId) -> &mut Directory {
        let directory = self.hosts.entry(host).or_default();
        let due = Vec::from_iter(directory.pending_writes.extract_if(.., |_, at| *at <= clock::now()));
        for (task, _) in due {
            directory.write(task);
        }
        directory
    }

    /// Rejects a task whose replica had files on another node, if this one has none.
    pub(super) fn prepare(&mut self, host: HostId, assignment: &TaskAssignment) -> Result<(), RuntimeError> {
        let directory = self.host(host);
        if assignment.task.required_directories().any(|path| path == PATH) && !directory.is_filled() {
            let message = format!("bind source path is empty: {PATH}");
            let error = RuntimeError::with_cause(EndCause::MissingBindSource, message);
            return Err(error.with_detail(Some(ErrorDetail::MissingDirectoryData { path: PATH.into() })));
        }
        directory.prepared.insert(assignment.task.id);
        Ok(())
    }

    pub(super) fn exit(&mut self, host: HostId, task: TaskId) {
        let directory = self.host(host);
        if directory.pending_writes.remove(&task).is_some() {
            directory.write(task);
        }
    }

    pub fn power_off(&mut self, host: HostId) {
        self.host(host).pending_writes.clear();
    }

    /// Returns what differs from the last report.
    pub fn examine(
        &mut self,
        host: HostId,
        assignment: &TaskAssignment,
        last: Option<&MountReport>,
    ) -> Vec<DirectoryContents> {
        let mut changes = Vec::new();
        if !is_mounted_by(assignment) {
            return changes;
        }
        let (directory, bound) = (self.host(host), bound_directory(assignment));
        let is_written = bound.is_some() || directory.writers.contains(&assignment.task.id);
        if is_written && directory.is_filled() && !has_written(last) {
            let id = Some(VolumeId::from_bits(host.0.into()));
            changes.push(DirectoryContents::Written(TaskVolume { name: PATH.into(), id }));
        }
        if !directory.is_unmounted || bound.is_some_and(|bound| bound.id.is_none()) {
            directory.is_recorded = !directory.is_unmounted;
        }
        match (last.is_some_and(|report| !report.filled_directories.is_empty()), directory.is_filled()) {
            (false, true) => changes.push(DirectoryContents::Filled(PATH.into())),
            (true, false) => changes.push(DirectoryContents::Empty(PATH.into())),
            (false, false) | (true, true) => {}
        }
        changes
    }

    /// Returns the path if a task has to wait for its data. Another directory with files counts as a copy of the bound one.
    pub fn missing(&mut self, host: HostId, assignment: &TaskAssignment) -> Option<String> {
        let directory = self.host(host);
        let is_missing = match bound_directory(assignment) {
            Some(bound) => bound.id.is_some_and(|id| {
                directory.is_unmounted || (id.bits() != u128::from(host.0) && !directory.has_files)
            }),
            None => is_mounted_by(assignment) && directory.is_recorded && directory.is_unmounted,
        };
        is_missing.then(|| PATH.into())
    }

    /// Records the binding in the latest view, and the tasks that it tells to run.
    pub(super) fn observe_view(&mut self, view: &View) {
        let Some(service) = view.service_by_name(SERVICE) else { return };
        let is_kept = |node: &NodeId| !self.discarded.contains(node);
        let copies = view.volume_binding(PATH).into_iter().flat_map(|binding| &binding.copies);
        let mut written = copies.filter(|(_, copy)| copy.state.id().is_some()).map(|(node, _)| *node);
        let earlier = self.bound_node.filter(is_kept);
        self.bound_node = earlier.or_else(|| written.find(is_kept));
        // After several entries, a task may have been told to run before the binding was made.
        let required = if view.index() == self.view_index + 1 { self.bound_node } else { earlier };
        self.view_index = view.index();
        for task in view.tasks_of_service(service.id).filter(|task| task.desired_state >= TaskState::Running)
        {
            self.required_nodes.entry(task.id).or_insert(required);
        }
    }
}

impl Volumes {
    /// Checks the invariant for a container that starts, if it mounts the directory, and schedules its write.
    pub(super) fn start_on_directory(&mut self, host: HostId, task: TaskId) {
        let directories = &mut self.host_directories;
        if !directories.host(host).prepared.contains(&task) {
            return;
        }
        let required = directories.required_nodes.get(&task).copied().flatten();
        let required = required.filter(|node| !directories.discarded.contains(node));
        tracing::info!(%task, ?required, "simulation: a container starts on the host directory");
        let directory = directories.host(host);
        if let Some(owner) = required.map(|node| self.node_hosts[&node]) {
            assert!(owner == host, "{task} starts on {host}, although its files are in {PATH} of {owner}");
            assert!(directory.is_filled(), "{task} starts on {host} before the disk of {PATH} is mounted");
        }
        let delay = Duration::from_millis(rand::rng().random_range(0..=WRITE_MILLIS_MAX));
        directory.pending_writes.insert(task, clock::now() + delay);
    }
}

pub(super) fn is_mounted_by(assignment: &TaskAssignment) -> bool {
    assignment.spec.mounts().any(|mount| mount.host_directory() == Some(PATH))
}

fn bound_directory(assignment: &TaskAssignment) -> Option<&TaskVolume> {
    assignment.task.volumes.iter().find(|volume| volume.name == PATH)
}

fn has_written(report: Option<&MountReport>) -> bool {
    report.is_some_and(|report| !report.written_directories.is_empty())
}

/// Waits until something differs from the last report; forever for a task without the directory.
pub async fn wait_for_change(
    host: HostId,
    assignment: &TaskAssignment,
    last: Option<&MountReport>,
) -> Vec<DirectoryContents> {
    if !is_mounted_by(assignment) {
        return std::future::pending().await;
    }
    loop {
        let changes = with(|volumes| volumes.host_directories.examine(host, assignment, last));
        if !changes.is_empty() {
            return changes;
        }
        tokio::time::sleep(if has_written(last) { FILLED_SCAN_PAUSE } else { SCAN_PAUSE }).await;
    }
}

/// Starts to create the service.
pub fn create_service(cluster: &mut Cluster) {
    cluster.on_manager(|control| create(control, service_spec(&format!("{SERVICE} x1 bind={PATH}"))));
    cluster.run_while(|cluster| cluster.hosts.iter().all(|host| host.runtime.running_tasks().is_empty()));
}

/// Starts a random operation or fault, mostly on the host of the replica.
pub fn start_step(cluster: &mut Cluster) {
    let running = cluster.choose(|host| !host.runtime.running_tasks().is_empty());
    let id = running.or_else(|| cluster.choose(|_| true)).expect("there are hosts");
    match cluster.rng.random_range(0..20) {
        0..4 => drain(cluster, id),
        4..7 => mount_late(cluster, id),
        7..9 => remove_by_force(cluster, id),
        9..12 => {
            cluster.on_manager(|control| update(control, SERVICE.into(), |it| it.task.force_update += 1))
        }
        12..14 => clean_up(cluster),
        14..16 => operator::start_operation(cluster),
        16..18 => faults::inject_into(cluster, id),
        _ => faults::inject(cluster),
    }
}

fn drain(cluster: &mut Cluster, id: HostId) {
    let Some(node) = cluster.host(id).node() else { return };
    let duration = cluster.millis(0..3000);
    cluster.on_manager(|control| async move {
        operator::update(control.clone(), node, |spec| spec.availability = Availability::Drain).await;
        tokio::time::sleep(duration).await;
        operator::update(control, node, |spec| spec.availability = Availability::Active).await;
    });
}

/// Reboots a host that has used its directory, and mounts the disk only after the daemon has started.
fn mount_late(cluster: &mut Cluster, id: HostId) {
    let view = history::with(|history| history.latest_view());
    let mut copies = view.volume_binding(PATH).into_iter().flat_map(|binding| binding.copies.values());
    // A node accepts any directory for a copy without an id, as after `volume rm`.
    let is_identified = copies.all(|copy| copy.state.id().is_some());
    if !is_identified || !with(|volumes| volumes.host_directories.host(id).is_recorded) {
        return;
    }
    let (downtime, delay) = (cluster.millis(10..1000), cluster.millis(0..3000));
    tracing::info!(host = %id, ?delay, "simulation: fault: the disk is mounted late");
    cluster.crash(id, Crash::PowerLoss, downtime);
    with(|volumes| volumes.host_directories.host(id).is_unmounted = true);
    cluster.run_for(downtime + delay);
    with(|volumes| volumes.host_directories.host(id).is_unmounted = false);
}

/// Runs `node rm --force`. A manager is demoted first.
fn remove_by_force(cluster: &mut Cluster, id: HostId) {
    let Some(node) = cluster.host(id).node() else { return };
    if cluster.host(id).control().is_some() {
        cluster.on_manager(|control| operator::update(control, node, |spec| spec.role = Role::Worker));
        cluster.run_for(Duration::from_millis(500));
    }
    super::faults::remove_by_force(cluster, id);
}

/// Does what an operator does after the removal of the node with the files: discards its directory if that is bound, and
/// otherwise copies files to all hosts, since each of them rejects the replica until then.
pub fn clean_up(cluster: &mut Cluster) {
    let view = history::with(|history| history.latest_view());
    let is_removed = |node: &NodeId| view.node(*node).is_none();
    let bound = view.volume_binding(PATH).into_iter().flat_map(|binding| binding.copies.keys().copied());
    for node in bound.filter(is_removed) {
        with(|volumes| volumes.host_directories.discarded.insert(node));
        cluster.on_manager(move |control| async move {
            let result = control.remove_volume(&NodeCalls, PATH, node, InUsePolicy::Discard).await;
            log(&format!("discard {PATH} on {node}"), result);
        });
    }
    let mut live = view.tasks().filter(|task| task.is_live());
    if live.any(|task| task.inherited().node_with_files.as_ref().is_some_and(is_removed)) {
        tracing::info!("simulation: files are copied to all hosts");
        for host in &cluster.hosts {
            with(|volumes| volumes.host_directories.host(host.id).has_files = true);
        }
    }
}
