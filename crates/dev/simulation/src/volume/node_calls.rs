//! The calls of a manager to the volumes of nodes. They take time, and fail before or after their effect.

use std::time::Duration;

use control::{
    CopyRemoval, CopyStatus, CopyTransfer, CutoverProgress, Error, ErrorKind, NodeVolumes, Transfer,
    TransferRound, VolumeContainer,
};
use model::{CopyAction, NodeId, VolumeId};
use rand::Rng;

use super::copies::VolumeCopy;
use super::workload::SHARED_FILE_SYSTEM;
use super::{Volumes, with};
use crate::fake_runtime::delay;
use crate::host::{self, HostId};
use crate::{clock, history, network};

/// One of this many calls loses its response.
const CALLS_PER_LOST_RESPONSE: u32 = 40;
/// The time after which the calls to a host that is paused or cut off fail.
const CALL_TIMEOUT: Duration = Duration::from_millis(500);

pub struct NodeCalls;

#[tonic::async_trait]
impl NodeVolumes for NodeCalls {
    async fn status(&self, node: NodeId, name: &str) -> Result<Option<CopyStatus>, Error> {
        call(node, |volumes, host| Ok(volumes.host(host).get(name).map(|copy| status(name, copy)))).await
    }

    async fn containers(&self, node: NodeId, name: &str) -> Result<Vec<VolumeContainer>, Error> {
        call(node, |volumes, host| {
            let containers = volumes.host(host).users_of(name).map(|(task, user)| VolumeContainer {
                id: task.to_string(),
                name: user.container.clone(),
                task: Some(task),
                is_running: user.is_running,
            });
            Ok(containers.collect())
        })
        .await
    }

    async fn remove_container(&self, node: NodeId, id: &str) -> Result<(), Error> {
        let task = id.parse().expect("a container has the id of its task");
        call(node, |volumes, host| {
            if volumes.host(host).users.get(&task).is_some_and(|user| user.is_running) {
                return Err(Error::new(ErrorKind::FailedPrecondition, "the container runs"));
            }
            volumes.host(host).unmount(task);
            Ok(())
        })
        .await
    }

    async fn remove(&self, node: NodeId, name: &str, expected: &CopyStatus) -> Result<CopyRemoval, Error> {
        call(node, |volumes, host| {
            let copies = volumes.host(host);
            let Some(copy) = copies.get(name).filter(|copy| copy.id == expected.id) else {
                return Ok(CopyRemoval::Removed);
            };
            if status(name, copy) != *expected || copies.is_in_use(name) {
                return Ok(CopyRemoval::Refused);
            }
            tracing::info!(name, %host, "simulation: a move removes a copy");
            volumes.check_removal(&history::with(|history| history.latest_view()), host, name);
            volumes.host(host).remove(name);
            Ok(CopyRemoval::Removed)
        })
        .await
    }

    async fn transfer(
        &self,
        transfer: &CopyTransfer,
        round: TransferRound,
        _progress: CutoverProgress<'_>,
    ) -> Result<(), Error> {
        match round {
            TransferRound::Seed(_) | TransferRound::Precopy => {
                call(transfer.route.target, |_, _| Ok(())).await
            }
            TransferRound::Last => copy(&transfer.name, transfer.route, transfer.new_id).await,
        }
    }

    async fn cancel_transfer(&self, _transfer: &CopyTransfer) {}

    async fn adopt(&self, _: NodeId, _: &str, _: VolumeId, adoption: &model::Adoption) -> Result<(), Error> {
        Err(Error::not_found("path", &adoption.path))
    }

    async fn change_copy(
        &self,
        node: NodeId,
        name: &str,
        id: VolumeId,
        action: CopyAction,
    ) -> Result<(), Error> {
        let is_done =
            call(node, |volumes, host| Ok(volumes.host(host).change_copy(name, id, action))).await?;
        is_done
            .then_some(())
            .ok_or_else(|| Error::new(ErrorKind::FailedPrecondition, "the copy is missing or in use"))
    }
}

async fn copy(name: &str, route: Transfer, id: VolumeId) -> Result<(), Error> {
    let original = call(route.source, |volumes, host| Ok(volumes.host(host).get(name).cloned())).await?;
    let writes = original.ok_or_else(|| Error::new(ErrorKind::NotFound, "no such volume"))?.writes;
    let name = name.to_owned();
    // The target finishes an import that it has received, also if its manager has stopped.
    let import = tokio::spawn(async move {
        delay(400).await;
        call(route.target, |volumes, host| {
            if volumes.host(host).get(&name).is_some() {
                return Err(Error::new(ErrorKind::FailedPrecondition, "the volume exists"));
            }
            volumes.host(host).insert(&name, VolumeCopy { id, writes });
            Ok(())
        })
        .await
    });
    import.await.expect("a panic ends the run")
}

fn status(name: &str, copy: &VolumeCopy) -> CopyStatus {
    let generation = copy.writes.len().to_string();
    CopyStatus { id: copy.id, generation, has_mount_options: name == SHARED_FILE_SYSTEM }
}

pub(super) async fn call<T>(
    node: NodeId,
    effect: impl FnOnce(&mut Volumes, HostId) -> Result<T, Error>,
) -> Result<T, Error> {
    let unreachable = || Error::new(ErrorKind::Unavailable, format!("node {node} does not respond"));
    delay(10).await;
    let Some(host) = reachable_host(node) else {
        tokio::time::sleep(CALL_TIMEOUT).await;
        return Err(unreachable());
    };
    let result = with(|volumes| {
        volumes.changed_hosts.insert(host);
        effect(volumes, host)
    });
    delay(10).await;
    if rand::rng().random_ratio(1, CALLS_PER_LOST_RESPONSE) { Err(unreachable()) } else { result }
}

fn reachable_host(node: NodeId) -> Option<HostId> {
    with(|volumes| {
        let host = *volumes.node_hosts.get(&node).filter(|_| !volumes.removed_nodes.contains(&node))?;
        let is_running = volumes.stalled_until.get(&host).is_none_or(|until| *until <= clock::now());
        (is_running && network::with(|network| network.are_connected(host::current(), host))).then_some(host)
    })
}
