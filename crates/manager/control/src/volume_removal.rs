//! `volume rm` on any node, and `stack rm --volumes`.

use std::time::Duration;

use authorization::Operation;
use engine_json::container::{Volume, VolumesRemoved};
use model::NodeId;
use safety::{node_name, volume_removal};
use store::View;
use tokio::time::Instant;

use crate::volume_bind::{find_owner, refusal};
use crate::{Control, CopyRemoval, Error, ErrorKind, NodeVolumes};

/// The time for which a removal waits for tasks that are being stopped, and for backups that read the volume.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// What a removal does with a volume that a service uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InUsePolicy {
    Refuse,
    Discard,
}

impl Control {
    /// Returns the node with this name or id, or else the only one that has a volume. `known` has one that it may not
    /// report. It needs no quorum, so that a full disk can be repaired.
    pub async fn locate_volume(
        &self,
        nodes: &dyn NodeVolumes,
        name: &str,
        node: &str,
        known: Option<NodeId>,
    ) -> Result<Option<NodeId>, Error> {
        let view = self.view();
        if !node.is_empty() {
            return find_owner(&view, name, node).map(Some);
        }
        let mut owners = Vec::from_iter(known);
        for node in volume_removal::nodes_of(&view, name) {
            if Some(node) == known {
                continue;
            }
            // The report of a removal may be under way.
            let is_gone = view.is_node_up(node)
                && !model::is_host_directory(name)
                && matches!(nodes.status(node, name).await, Ok(None))
                && !is_bound(&self.view(), name, node);
            if !is_gone {
                owners.push(node);
            }
        }
        if owners.len() < 2 {
            return Ok(owners.pop());
        }
        let mut names = Vec::from_iter(owners.iter().map(|node| node_name(&view, *node)));
        names.sort();
        let names = names.join(", ");
        Err(refusal(format!("several nodes have a volume {name}: choose one of {names} with --node")))
    }

    /// Removes the copy of a node. If that node is down or removed, only the binding is discarded, and a warning returned.
    pub async fn remove_volume(
        &self,
        nodes: &dyn NodeVolumes,
        name: &str,
        node: NodeId,
        used: InUsePolicy,
    ) -> Result<Option<String>, Error> {
        self.proposer.authorize(&self.view(), Operation::Administer("removes a volume"))?;
        self.remove_copy(nodes, name, node, used).await
    }

    /// Removes the volumes that a removed stack has created, on all nodes, except those that a service uses.
    pub async fn remove_stack_volumes(
        &self,
        nodes: &dyn NodeVolumes,
        stack: &str,
    ) -> Result<VolumesRemoved, Error> {
        let view = self.linearizable_view().await?;
        self.proposer.authorize(&view, Operation::AccessStack(stack))?;
        let mut result = VolumesRemoved::default();
        for (name, node) in volume_removal::stack_volumes(&view, stack) {
            let copy = format!("{name} on node {}", node_name(&view, node));
            if let Some(services) = volume_removal::users_of_copy(&self.view(), &name, node) {
                result.warnings.push(format!("volume {copy} is kept, because it is used by {services}"));
                continue;
            }
            if let Some((volume, _)) = model::parse_inactive_name(&name)
                && let Err(error) = safety::check_idle(&self.view(), volume)
            {
                result.errors.push(format!("{copy}: {error}"));
                continue;
            }
            match self.remove_copy(nodes, &name, node, InUsePolicy::Refuse).await {
                Ok(None) => result.removed.push(copy),
                Ok(Some(warning)) => result.warnings.push(warning),
                Err(error) if error.kind == ErrorKind::NotFound => {}
                Err(error) => result.errors.push(format!("{copy}: {error}")),
            }
        }
        Ok(result)
    }

    async fn remove_copy(
        &self,
        nodes: &dyn NodeVolumes,
        name: &str,
        node: NodeId,
        used: InUsePolicy,
    ) -> Result<Option<String>, Error> {
        let view = self.linearizable_view().await?;
        let (subject, host) = (model::describe_binding(name), node_name(&view, node));
        let check_unused = |view: &View| match volume_removal::users_of(view, name, node) {
            Some(services) if used == InUsePolicy::Refuse => Err(refusal(Volume::refusal(name, &services))),
            Some(_) | None => Ok(()),
        };
        if !view.is_node_up(node) {
            // A node that is only down may return with the data.
            if view.node(node).is_some() {
                check_unused(&view)?;
            }
            self.forget_copy(name, node).await?;
            return Ok(Some(format!(
                "node {host} is down or removed, so the files of {subject} stay on its host"
            )));
        }
        if model::is_host_directory(name) {
            return Err(refusal(format!("{name} is a host directory of node {host}, and no volume")));
        }
        let start = Instant::now();
        loop {
            let view = self.linearizable_view().await?;
            safety::check_idle(&view, name)?;
            check_unused(&view)?;
            let Some(status) = nodes.status(node, name).await? else {
                return self.forget_copy(name, node).await.map(|()| None);
            };
            remove_ended_containers(nodes, &view, name, node).await?;
            if nodes.remove(node, name, &status).await? == CopyRemoval::Removed {
                self.wait_for_report(name, node, None).await;
                return Ok(None);
            }
            if start.elapsed() > RELEASE_TIMEOUT {
                return Err(refusal(format!(
                    "volume {name} is still in use on node {host}: try again later"
                )));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn forget_copy(&self, name: &str, node: NodeId) -> Result<(), Error> {
        let decide = |view: &View| {
            let changes = volume_removal::forget(view, name, node)?;
            if changes.is_empty() {
                return Err(Error::from(safety::Error::NoSuchVolume(name.to_owned())));
            }
            Ok(changes)
        };
        // The role `deploy` may write neither bindings nor nodes. The callers have authorized the removal.
        self.proposer.inner.update(decide).await.map(drop)
    }
}

/// Removes the containers of ended tasks, which hold a volume as long as they exist. Refuses if another one will stay.
async fn remove_ended_containers(
    nodes: &dyn NodeVolumes,
    view: &View,
    name: &str,
    node: NodeId,
) -> Result<(), Error> {
    let containers = nodes.containers(node, name).await?;
    let is_live = |task| view.task(task).is_some_and(|task| task.is_live());
    if let Some(user) = containers.iter().find(|container| container.task.is_none_or(is_live)) {
        let node = node_name(view, node);
        return Err(refusal(format!(
            "volume {name} is in use on node {node} by the container {}",
            user.name
        )));
    }
    for container in containers {
        if !container.is_running {
            // The node may be removing it itself.
            let _repeated = nodes.remove_container(node, &container.id).await;
        }
    }
    Ok(())
}

fn is_bound(view: &View, name: &str, node: NodeId) -> bool {
    view.volume_binding(name).is_some_and(|binding| binding.copies.contains_key(&node))
}
