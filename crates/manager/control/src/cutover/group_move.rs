//! Moving the volumes of replicas, which may be running.

use std::time::Duration;

use model::{CopyState, FormatVersion, Timestamp};
use store::{Change, View};

use super::group::Group;
use super::record::{self, Records};
use super::{CopyTransfer, CutoverNodes, CutoverProgress, TransferRound, check_containers, in_use_error};
use crate::volume_binding::{node_name, refusal};
use crate::volume_move::MoveOperation;
use crate::volume_move_plan::{self, Attempt, Record};
use crate::{Control, CopyStatus, Error, MoveRequest, Transfer, find};

/// The second round sends what was written during the first, which may take hours.
const PRECOPY_ROUNDS: usize = 2;
/// The time after which the last round of a volume is given up, so that its replicas run again.
const LAST_ROUND_TIMEOUT: Duration = Duration::from_secs(600);

/// The way in which a volume is moved.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum MovePlan {
    /// As a single volume that nothing uses.
    Offline,
    /// These volumes are on the target already, but their originals may remain.
    CleanUp(Vec<String>),
    Cutover(Vec<String>),
}

pub(super) fn plan(view: &View, name: &str, route: Transfer, now: Timestamp) -> Result<MovePlan, Error> {
    if view.format() < FormatVersion::V5 {
        return Ok(MovePlan::Offline);
    }
    record::check_idle(view, name)?;
    let group = Group::of(view, name, route.source);
    let source = view.node(route.source);
    let has_left = group.names.is_empty() && source.is_some_and(|node| node.volume(name).is_none());
    let arrived = Group::of(view, name, route.target).names;
    if arrived.len() > 1 && (route.source == route.target || has_left) {
        return Ok(MovePlan::CleanUp(arrived.into_iter().collect()));
    }
    let (directories, names): (Vec<String>, Vec<String>) =
        group.names.iter().cloned().partition(|name| model::is_host_directory(name));
    let is_running = names
        .iter()
        .flat_map(|name| scheduler::users_of_copy(view, name, route.source))
        .any(|task| task.is_live());
    if route.source == route.target || !is_running && names.len() <= 1 {
        return Ok(MovePlan::Offline);
    }
    names.iter().try_for_each(|name| record::check_stoppable(view, name, route.source))?;
    if let Some(path) = directories.first().filter(|_| is_running) {
        return Err(refusal(format!(
            "the replicas of volume {name} also use the host directory {path}: stop them, move the volume, copy the \
             directory, and run `drover volume bind {path} {} --force`",
            node_name(view, route.target)
        )));
    }
    // The user of a stopped service may change its constraints next.
    match group.refusals(view, now).remove(&route.target).filter(|_| is_running) {
        Some(reason) => Err(refusal(reason)),
        None => Ok(MovePlan::Cutover(names)),
    }
}

/// Records the cutover, and the new copies as obsolete.
pub(super) fn begin(
    view: &View,
    records: &Records,
    transfers: &[CopyTransfer],
    now: Timestamp,
) -> Result<Vec<Change>, Error> {
    let mut changes = Vec::new();
    for CopyTransfer { name, route, original, new_id } in transfers {
        let is_same_group = match plan(view, name, *route, now)? {
            MovePlan::Offline => transfers.len() == 1,
            MovePlan::CleanUp(_) => false,
            MovePlan::Cutover(names) => names == records.names,
        };
        volume_move_plan::check_target(view, name, route.target)?;
        let mut binding = records.begin(view, name, route.source, now)?;
        let is_free = binding.obsolete.insert(route.target, *new_id).is_none();
        let copy = binding.copies.get_mut(&route.source).filter(|_| is_free && is_same_group);
        let copy = copy.ok_or_else(|| record::changed_error(name))?;
        if copy.state.id().is_some_and(|bound| bound != *original) {
            return Err(volume_move_plan::lost_error(view, name, route.source));
        }
        copy.state = CopyState::Created(Some(*original));
        changes.push(Change::Put(binding.into()));
    }
    Ok(changes)
}

/// Binds the replicas to the new copies, and records the originals as obsolete.
pub(super) fn commit(
    view: &View,
    records: &Records,
    transfers: &[CopyTransfer],
) -> Result<Vec<Change>, Error> {
    records.check_stopped(view)?;
    let mut changes = Vec::new();
    for transfer in transfers {
        // The cutover has prevented placements on this copy.
        let last_task = records.get(view, &transfer.name)?.0.last_task;
        let binding = attempt(transfer).commit(view, Record { new_id: transfer.new_id, last_task })?;
        changes.push(record::write(binding, None));
    }
    Ok(changes)
}

pub(super) async fn limit_last_round(
    name: &str,
    limit: Duration,
    round: impl Future<Output = Result<(), Error>>,
) -> Result<(), Error> {
    tokio::time::timeout(limit, round).await.map_err(|_elapsed| {
        refusal(format!(
            "the last changes of volume {name} were not copied in time: stop its services, and try again"
        ))
    })?
}

fn attempt(transfer: &CopyTransfer) -> Attempt<'_> {
    Attempt { name: &transfer.name, route: transfer.route, original: transfer.original }
}

impl Control {
    /// Moves a volume and the other volumes of its replicas, which are stopped for the last differences only. Below
    /// format 5, this is [`Control::move_volume`].
    pub async fn move_volume_group(
        &self,
        nodes: &dyn CutoverNodes,
        request: &MoveRequest,
        progress: CutoverProgress<'_>,
    ) -> Result<(), Error> {
        let view = self.linearizable_view().await?;
        let target = find::node(&view, &request.node)?.id;
        let source = volume_move_plan::find_source(&view, &request.name, &request.from, target)?;
        let group = GroupMove { control: self, nodes, route: Transfer { source, target }, progress };
        match plan(&view, &request.name, group.route, self.proposer.now())? {
            MovePlan::Offline => self.move_volume(nodes, request, progress).await,
            MovePlan::CleanUp(names) => {
                for name in &names {
                    group.volume(name).remove_leftovers(&view).await?;
                }
                Ok(())
            }
            MovePlan::Cutover(names) => {
                group
                    .run(&view, &Records { id: volume_move_plan::random_id(), names, destination: target })
                    .await
            }
        }
    }
}

/// The steps of a move with a cutover.
struct GroupMove<'a> {
    control: &'a Control,
    nodes: &'a dyn CutoverNodes,
    route: Transfer,
    progress: CutoverProgress<'a>,
}

impl GroupMove<'_> {
    fn volume<'a>(&'a self, name: &'a str) -> MoveOperation<'a> {
        MoveOperation {
            control: self.control,
            nodes: self.nodes,
            name,
            route: self.route,
            progress: self.progress,
        }
    }

    async fn run(&self, view: &View, records: &Records) -> Result<(), Error> {
        let mut transfers = Vec::new();
        for name in &records.names {
            transfers.push(self.prepare(view, name).await?);
        }
        let originals = match self.copy_and_commit(records, &transfers).await {
            Ok(originals) => originals,
            Err(error) => {
                // What remains after an error here expires, or the next attempt removes it.
                let _expires = self.control.abort_cutover(records).await;
                for transfer in &transfers {
                    self.nodes.cancel_transfer(transfer).await;
                    let _remains =
                        self.volume(&transfer.name).abort(attempt(transfer), transfer.new_id).await;
                }
                return Err(error);
            }
        };
        let mut result = Ok(());
        for (transfer, original) in transfers.iter().zip(originals) {
            result = result.and(self.volume(&transfer.name).finish(transfer.new_id, &original).await);
        }
        result
    }

    /// Checks the nodes, and removes what an earlier attempt has left on the target.
    async fn prepare(&self, view: &View, name: &str) -> Result<CopyTransfer, Error> {
        let (volume, Transfer { source, target }) = (self.volume(name), self.route);
        let leftover = volume.check_nodes(view).await?;
        let original = volume.source_status().await?.id;
        let binding = view.volume_binding(name).ok_or_else(|| record::changed_error(name))?;
        if binding.copies.get(&source).and_then(|copy| copy.state.id()).is_some_and(|id| id != original) {
            return Err(volume_move_plan::lost_error(view, name, source));
        }
        // Even a stopped container prevents the removal of the original.
        let containers = self.nodes.containers(source, name).await?;
        if let Some(container) = containers.iter().find(|container| container.task.is_none()) {
            return Err(in_use_error(view, name, source, &container.name, "remove that container first"));
        }
        check_containers(self.nodes, view, name, source).await?;
        if let Some(recorded) = binding.obsolete.get(&target) {
            volume.remove_leftover(target, *recorded, leftover).await?;
        }
        Ok(CopyTransfer {
            name: name.to_owned(),
            route: self.route,
            original,
            new_id: volume_move_plan::random_id(),
        })
    }

    /// Returns the statuses with which the originals were copied.
    async fn copy_and_commit(
        &self,
        records: &Records,
        transfers: &[CopyTransfer],
    ) -> Result<Vec<CopyStatus>, Error> {
        for transfer in transfers {
            self.nodes.prefetch_images(transfer, self.progress).await;
        }
        for _ in 0..PRECOPY_ROUNDS {
            for transfer in transfers {
                self.nodes.transfer(transfer, TransferRound::Precopy, self.progress).await?;
            }
        }
        let proposer = &self.control.proposer;
        proposer.update(|view: &View| begin(view, records, transfers, proposer.now())).await?;
        let originals = self.control.during_cutover(records, self.copy_stopped(records, transfers)).await?;
        proposer.update(|view: &View| commit(view, records, transfers)).await?;
        Ok(originals)
    }

    async fn copy_stopped(
        &self,
        records: &Records,
        transfers: &[CopyTransfer],
    ) -> Result<Vec<CopyStatus>, Error> {
        self.control.wait_until_stopped(records, self.progress).await?;
        let mut originals = Vec::new();
        for transfer in transfers {
            let (name, volume) = (&transfer.name, self.volume(&transfer.name));
            let original = volume.wait_until_unused().await?;
            let round = self.nodes.transfer(transfer, TransferRound::Last, self.progress);
            limit_last_round(name, LAST_ROUND_TIMEOUT, round).await?;
            self.control.wait_for_report(name, self.route.target, Some(transfer.new_id)).await;
            let copy = self.nodes.status(self.route.target, name).await?;
            if original.id != transfer.original || copy.is_none_or(|copy| copy.id != transfer.new_id) {
                return Err(record::changed_error(name));
            }
            if volume.source_status().await? != original {
                return Err(attempt(transfer).used_error(&self.control.view()));
            }
            originals.push(original);
        }
        Ok(originals)
    }
}
