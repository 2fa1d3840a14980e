//! Restoring the volumes of a backup. They are created as standby copies, so that the commit alone decides which data
//! the replicas get.

use std::time::Duration;

use model::{FormerCopy, NodeId, StandbyAction, TaskId, VolumeId, standby_name};
use store::View;
use tokio::time::Instant;

use super::record::{Records, is_gone};
use super::{
    AwaitedReplicas, CutoverNodes, CutoverProgress, CutoverStep, VolumeRestore, check_containers, poll_view,
};
use crate::volume_binding::{node_name, refusal};
use crate::volume_move_plan::random_id;
use crate::{Control, Error, ErrorKind, find};

/// The time in which a service must become ready on an empty volume, to load a dump.
const START_TIMEOUT: Duration = Duration::from_secs(600);
/// The time in which a node must have released a volume whose tasks have ended.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The data of a backup.
#[async_trait::async_trait]
pub trait BackupContent: Send + Sync {
    /// Creates the volume `new_name`, atomically. It is empty if the backup has a dump of volume `name`, or nothing.
    async fn create(&self, name: &str, node: NodeId, id: VolumeId, new_name: &str) -> Result<(), Error>;

    /// Loads the dump of a volume in a task that uses the copy with this id.
    async fn load(&self, name: &str, node: NodeId, id: VolumeId, task: TaskId) -> Result<(), Error>;
}

/// The result of a restore.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Restored {
    /// The name of the destination.
    pub node: String,
    /// Where the former data is, and what the user still has to do.
    pub notes: Vec<String>,
    /// The users of the new copies, which may not run yet.
    pub replicas: AwaitedReplicas,
}

impl Control {
    /// Binds replicas to new copies with the content of a backup. Their former copies are kept.
    pub async fn restore_volumes(
        &self,
        nodes: &dyn CutoverNodes,
        content: &dyn BackupContent,
        request: &VolumeRestore,
        progress: CutoverProgress<'_>,
    ) -> Result<Restored, Error> {
        let view = self.linearizable_view().await?;
        let destination = request.destination(&view, self.proposer.now())?;
        let (request, mut notes) = request.with_unsaved(&view, destination);
        let names: Vec<String> = request.volumes.iter().map(|volume| volume.name.clone()).collect();
        let ids = names.iter().map(|_| random_id()).collect();
        let records = Records { id: random_id(), names, destination };
        let operation = RestoreOperation { control: self, nodes, content, request, records, ids, progress };
        match operation.run(&view).await {
            Ok(before) => notes.extend(operation.rename_copies(&before).await),
            Err(mut error) => {
                for note in operation.abort(&view).await.unwrap_or_default() {
                    error.message = format!("{}; {note}", error.message);
                }
                return Err(error);
            }
        }
        let replicas = AwaitedReplicas::of_copies(&self.view(), &operation.records.names, destination);
        Ok(Restored { node: node_name(&view, destination), notes, replicas })
    }

    /// Creates a volume of another name with the content of volume `name` in a backup. No replica is concerned.
    pub async fn restore_volume_as(
        &self,
        name: &str,
        content: &dyn BackupContent,
        request: &VolumeRestore,
        new_name: &str,
    ) -> Result<Restored, Error> {
        let view = self.linearizable_view().await?;
        if view.volume_binding(new_name).is_some() || view.nodes().any(|node| node.volume(new_name).is_some())
        {
            return Err(refusal(format!("a volume {new_name} exists: choose another name")));
        }
        let node = VolumeRestore { volumes: Vec::new(), ..request.clone() }
            .destination(&view, self.proposer.now())?;
        let id = random_id();
        content.create(name, node, id, new_name).await?;
        self.wait_for_report(new_name, node, Some(id)).await;
        Ok(Restored { node: node_name(&view, node), notes: Vec::new(), replicas: AwaitedReplicas::default() })
    }
}

/// The steps of a restore.
struct RestoreOperation<'a> {
    control: &'a Control,
    nodes: &'a dyn CutoverNodes,
    content: &'a dyn BackupContent,
    request: VolumeRestore,
    records: Records,
    /// The ids of the new copies, in the order of the request.
    ids: Vec<VolumeId>,
    progress: CutoverProgress<'a>,
}

impl RestoreOperation<'_> {
    /// Returns a view with the former copies.
    async fn run(&self, view: &View) -> Result<View, Error> {
        let Self { control, request, records, ids, .. } = self;
        let (node, proposer) = (records.destination, &control.proposer);
        for name in &records.names {
            check_containers(self.nodes, view, name, node).await?;
        }
        for (name, id) in records.names.iter().zip(ids) {
            let standby = standby_name(name, *id);
            self.content.create(name, node, *id, &standby).await?;
            control.wait_for_report(&standby, node, Some(*id)).await;
        }
        let before = proposer.update(|view: &View| request.begin(view, records, proposer.now())).await?;
        control.during_cutover(records, self.wait_until_released()).await?;
        proposer.update(|view: &View| request.commit(view, records, ids)).await?;
        if request.has_dump() {
            control.during_cutover(records, self.load_dumps()).await.map_err(|error| {
                Error::new(error.kind, format!("{}; the replicas return to their former data", error.message))
            })?;
            proposer.update(|view: &View| records.end(view)).await?;
        }
        Ok(before)
    }

    async fn wait_until_released(&self) -> Result<(), Error> {
        self.control.wait_until_stopped(&self.records, self.progress).await?;
        let (node, start) = (self.records.destination, Instant::now());
        for (name, id) in self.records.names.iter().zip(&self.ids) {
            while let Err(error) = self.nodes.change_standby(node, name, *id, StandbyAction::Check).await {
                if error.kind != ErrorKind::FailedPrecondition || start.elapsed() > RELEASE_TIMEOUT {
                    return Err(Error::new(
                        error.kind,
                        format!("volume {name} cannot be replaced: {}", error.message),
                    ));
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }

    async fn load_dumps(&self) -> Result<(), Error> {
        let node = self.records.destination;
        for (volume, id) in self.request.volumes.iter().zip(&self.ids) {
            let Some(service) = &volume.dump_service else { continue };
            (self.progress)(CutoverStep::new(&volume.name, &format!("waiting for service {service}")));
            let views = self.control.proposer.views();
            let task = poll_view(views, START_TIMEOUT, |view| ready_task(view, service, *id)).await?;
            self.content.load(&volume.name, node, *id, task).await?;
        }
        Ok(())
    }

    /// Gives all copies their final names, and returns notes on the former ones.
    async fn rename_copies(&self, before: &View) -> Vec<String> {
        let (destination, mut notes) = (self.records.destination, Vec::new());
        for (volume, id) in self.request.volumes.iter().zip(&self.ids) {
            let name = &volume.name;
            match self.nodes.change_standby(destination, name, *id, StandbyAction::Activate).await {
                Ok(()) => self.control.wait_for_report(name, destination, Some(*id)).await,
                Err(error) => notes.push(format!(
                    "volume {name} is named {} until a task uses it: {}",
                    standby_name(name, *id),
                    error.message
                )),
            }
            let mut kept = Vec::new();
            let replaced = before.node(destination).and_then(|node| node.volume(name)?.id);
            kept.extend(replaced.map(|id| (destination, standby_name(name, id))));
            let former = volume
                .former_copy(before)
                .filter(|it| it.node != destination && before.node(it.node).is_some())
                .filter(|it| {
                    before.cluster().is_none_or(|cluster| !cluster.removed_nodes.contains_key(&it.node))
                });
            if let Some(FormerCopy { node, id }) = former {
                let is_renamed = !is_gone(before, node)
                    && self.nodes.change_standby(node, name, id, StandbyAction::Deactivate).await.is_ok();
                kept.push((node, if is_renamed { standby_name(name, id) } else { name.clone() }));
            }
            for (node, kept) in kept {
                notes.push(format!(
                    "the former copy of volume {name} stays on node {} as {kept}",
                    node_name(before, node)
                ));
            }
        }
        notes
    }

    /// Undoes the cutover, and removes the standby copies that it has not bound. Returns notes on the others.
    async fn abort(&self, before: &View) -> Result<Vec<String>, Error> {
        let (view, node) = (self.control.abort_cutover(&self.records).await?, self.records.destination);
        let mut notes = Vec::new();
        for (volume, id) in self.request.volumes.iter().zip(&self.ids) {
            let name = &volume.name;
            let (binding, standby) = (view.volume_binding(name), standby_name(name, *id));
            let status = self.nodes.status(node, &standby).await?;
            if binding.and_then(|binding| binding.copies.get(&node)?.state.id()) != Some(*id) {
                if let Some(copy) = status {
                    self.nodes.remove(node, &standby, &copy).await?;
                }
            } else if binding.and_then(|binding| binding.cutover).is_some_and(|it| it.id == self.records.id) {
                // A former copy on this node gets its name back.
                let is_standby =
                    status.is_some() || volume.former_copy(before).is_some_and(|it| it.node == node);
                let (kept, host) = (if is_standby { &standby } else { name }, node_name(&view, node));
                notes.push(format!("the incomplete copy of volume {name} stays on node {host} as {kept}"));
            }
        }
        Ok(notes)
    }
}

/// Returns a ready task of a service that uses the copy with this id.
pub(super) fn ready_task(view: &View, service: &str, id: VolumeId) -> Result<TaskId, Error> {
    let mut tasks = view.tasks_of_service(find::service(view, service)?.id);
    let ready = tasks
        .find(|task| task.is_live() && task.is_ready() && task.volumes.iter().any(|it| it.id == Some(id)));
    ready
        .map(|task| task.id)
        .ok_or_else(|| refusal(format!("service {service} has not become ready on an empty volume")))
}
