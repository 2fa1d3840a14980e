//! Restoring the volumes of a backup. They are created as standby copies, so that the commit alone decides which data
//! the replicas get. A host directory has no id for that, and is replaced while they are stopped.

use std::path::Path;
use std::time::Duration;

use model::{
    FormerCopy, NodeId, StandbyAction, TaskId, VolumeId, is_host_directory, replaced_path, standby_name,
};
use store::View;
use tokio::time::Instant;

use super::kept_copy::{self, KeptCopy};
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
    /// Creates the volume or host directory `new_name`, atomically. It is empty if the backup has a dump of volume
    /// `name`, or nothing.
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
        let (request, notes) = request.with_unsaved(&view, destination);
        let ids = request.volumes.iter().map(|_| random_id()).collect();
        let records = request.records(destination);
        let source = Source::Backup(content);
        RestoreOperation { control: self, nodes, source, request, records, ids, progress }
            .execute(&view, notes)
            .await
    }

    /// Binds replicas to the former copies that a restore has left on a node. Their present copies are kept.
    pub async fn revert_volumes(
        &self,
        nodes: &dyn CutoverNodes,
        node: &str,
        copies: &[String],
        progress: CutoverProgress<'_>,
    ) -> Result<Restored, Error> {
        let view = self.linearizable_view().await?;
        let (request, ids) = VolumeRestore::of_former_copies(&view, node, copies)?;
        let records = request.records(request.destination(&view, self.proposer.now())?);
        RestoreOperation {
            control: self,
            nodes,
            source: Source::FormerCopies(copies),
            request,
            records,
            ids,
            progress,
        }
        .execute(&view, Vec::new())
        .await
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

/// The origin of the new copies.
#[derive(Clone, Copy)]
enum Source<'a> {
    Backup(&'a dyn BackupContent),
    /// The present names of copies that the destination has. They are never removed.
    FormerCopies(&'a [String]),
}

/// The steps of a restore.
struct RestoreOperation<'a> {
    control: &'a Control,
    nodes: &'a dyn CutoverNodes,
    source: Source<'a>,
    request: VolumeRestore,
    records: Records,
    /// The ids of the new copies, in the order of the request.
    ids: Vec<VolumeId>,
    progress: CutoverProgress<'a>,
}

impl RestoreOperation<'_> {
    /// Returns the names with the ids of their new copies. A host directory comes with the one that contains it.
    fn copies(&self) -> impl Iterator<Item = (&String, VolumeId)> {
        let names = &self.records.names;
        let is_nested = move |name: &str| {
            is_host_directory(name)
                && names.iter().any(|other| other != name && Path::new(name).starts_with(other))
        };
        names.iter().zip(self.ids.iter().copied()).filter(move |(name, _)| !is_nested(name))
    }

    async fn execute(&self, view: &View, mut notes: Vec<String>) -> Result<Restored, Error> {
        match self.run(view).await {
            Ok(before) => notes.extend(self.rename_copies(&before).await),
            Err(mut error) => {
                for note in self.abort(view).await.unwrap_or_default() {
                    error.message = format!("{}; {note}", error.message);
                }
                return Err(error);
            }
        }
        let Records { names, destination, .. } = &self.records;
        let replicas = AwaitedReplicas::of_copies(&self.control.view(), names, *destination);
        Ok(Restored { node: node_name(view, *destination), notes, replicas })
    }

    /// Returns a view with the former copies.
    async fn run(&self, view: &View) -> Result<View, Error> {
        let Self { control, request, records, ids, .. } = self;
        let (node, proposer) = (records.destination, &control.proposer);
        for name in records.names.iter().filter(|name| !is_host_directory(name)) {
            check_containers(self.nodes, view, name, node).await?;
        }
        for (name, id) in self.copies() {
            let Source::Backup(content) = self.source else { break };
            let standby = standby_name(name, id);
            content.create(name, node, id, &standby).await?;
            if !is_host_directory(name) {
                control.wait_for_report(&standby, node, Some(id)).await;
            }
        }
        let before = proposer.update(|view: &View| request.begin(view, records, proposer.now())).await?;
        control.during_cutover(records, self.wait_until_released()).await?;
        control.during_cutover(records, self.replace_directories()).await?;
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
        let has_final_name =
            |name: &String| matches!(self.source, Source::FormerCopies(names) if names.contains(name));
        for (name, id) in self.copies().filter(|(name, _)| !has_final_name(name)) {
            while let Err(error) = self.nodes.change_standby(node, name, id, StandbyAction::Check).await {
                if error.kind != ErrorKind::FailedPrecondition || start.elapsed() > RELEASE_TIMEOUT {
                    return Err(Error::new(
                        error.kind,
                        format!("{} cannot be replaced: {}", model::describe_binding(name), error.message),
                    ));
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }

    async fn replace_directories(&self) -> Result<(), Error> {
        for (path, id) in self.copies().filter(|(name, _)| is_host_directory(name)) {
            self.nodes.change_standby(self.records.destination, path, id, StandbyAction::Activate).await?;
        }
        Ok(())
    }

    async fn load_dumps(&self) -> Result<(), Error> {
        let node = self.records.destination;
        for (volume, id) in self.request.volumes.iter().zip(&self.ids) {
            let (Some(service), Source::Backup(content)) = (&volume.dump_service, self.source) else {
                continue;
            };
            (self.progress)(CutoverStep::new(&volume.name, &format!("waiting for service {service}")));
            let views = self.control.proposer.views();
            let task = poll_view(views, START_TIMEOUT, |view| ready_task(view, service, *id)).await?;
            content.load(&volume.name, node, *id, task).await?;
        }
        Ok(())
    }

    /// Gives all copies their final names, and returns notes on the former ones.
    async fn rename_copies(&self, before: &View) -> Vec<String> {
        let (destination, mut notes, mut kept) = (self.records.destination, Vec::new(), Vec::new());
        for (name, id) in self.copies() {
            let volume = self.request.volumes.iter().find(|it| it.name == *name).expect("it is requested");
            let former_node = volume.former_node(before);
            let mut keep = |node: NodeId, kept_as: String| {
                kept.push(KeptCopy {
                    name: name.clone(),
                    node,
                    kept_as,
                    was_bound: former_node == Some(node),
                });
            };
            if is_host_directory(name) {
                match former_node.filter(|node| is_member(before, *node)) {
                    Some(node) if node == destination => keep(node, replaced_path(name, id)),
                    Some(node) => keep(node, name.clone()),
                    None => {}
                }
                continue;
            }
            match self.nodes.change_standby(destination, name, id, StandbyAction::Activate).await {
                Ok(()) => self.control.wait_for_report(name, destination, Some(id)).await,
                Err(error) => notes.push(format!(
                    "volume {name} is named {} until a task uses it: {}",
                    standby_name(name, id),
                    error.message
                )),
            }
            let replaced = before.node(destination).and_then(|node| node.volume(name)?.id);
            if let Some(replaced) = replaced.filter(|replaced| *replaced != id) {
                keep(destination, standby_name(name, replaced));
            }
            let former =
                volume.former_copy(before).filter(|it| it.node != destination && is_member(before, it.node));
            if let Some(FormerCopy { node, id }) = former {
                let is_renamed = !is_gone(before, node)
                    && self.nodes.change_standby(node, name, id, StandbyAction::Deactivate).await.is_ok();
                keep(node, if is_renamed { standby_name(name, id) } else { name.clone() });
            }
        }
        notes.extend(kept_copy::describe(before, &kept));
        notes
    }

    /// Undoes the cutover, and removes the standby copies that it has not bound. Returns notes on the others.
    async fn abort(&self, before: &View) -> Result<Vec<String>, Error> {
        let (view, node) = (self.control.abort_cutover(&self.records).await?, self.records.destination);
        let mut notes = Vec::new();
        if matches!(self.source, Source::FormerCopies(_)) {
            return Ok(notes);
        }
        for (volume, id) in self.request.volumes.iter().zip(&self.ids) {
            let name = &volume.name;
            if is_host_directory(name) {
                self.nodes.change_standby(node, name, *id, StandbyAction::Deactivate).await?;
                continue;
            }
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

fn is_member(view: &View, node: NodeId) -> bool {
    view.node(node).is_some()
        && view.cluster().is_none_or(|cluster| !cluster.removed_nodes.contains_key(&node))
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
