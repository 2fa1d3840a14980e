//! Which volumes move, and the step that moves them.

use anyhow::{Context as _, Result, ensure};
use client::{Context, Route};
use import_json::{Dockerd, Location};
use swarm_import::Volume;

use super::observation::Observation;
use super::step::Goal;
use super::{Transfer, binding, report};
use crate::node;
use crate::source::{get, items};

impl Transfer<'_> {
    /// Returns the volumes to move. Fails if a move would fail, so that the group keeps running.
    pub async fn movable_volumes(
        &self,
        context: &Context,
        services: &[Observation<'_>],
    ) -> Result<Vec<Volume>> {
        let mut volumes = self.group.volumes.clone();
        if self.goal != Goal::Revert {
            // Services are created after all moves. Their volumes may have been moved or bound within Drover since.
            let exists = |name: &str| services.iter().any(|service| service.drover.spec()["Name"] == name);
            volumes.retain(|volume| !volume.replicas.iter().any(|replica| exists(&replica.service)));
        }
        let is_recorded = |name: &str| {
            let records = services.iter().flat_map(|service| &service.record);
            records.flat_map(|record| &record.volumes).any(|volume| volume.name == name)
        };
        let is_in_drover = services.iter().any(|service| !service.drover.service.is_null());
        let copies = get(&context.engine, Route::new("/drover/volumes")).await?;
        for volume in &volumes {
            let id = self.drover_node(&volume.node)?;
            // Before the move, bindings may be those of an earlier switch.
            if !self.was_in_docker(volume) || is_in_drover && is_recorded(&volume.name) {
                binding::check(volume, id, self.hostname(&volume.node), items(&copies["Volumes"]))?;
            }
        }
        for node in &self.plan.nodes {
            let Some(dockerd) = &node.dockerd else { continue };
            // After a deployment to Swarm has removed the record, its tasks may be on other nodes than the files.
            for moved in dockerd
                .volumes
                .iter()
                .filter(|found| matches!(found.location, Location::Drover | Location::Moving))
            {
                let mut copies = volumes.iter().filter(|volume| volume.name == moved.name).peekable();
                ensure!(
                    is_recorded(&moved.name)
                        || copies.peek().is_none()
                        || copies.any(|volume| volume.node == node.swarm_id),
                    "volume {} was moved to Drover on {host}, but Swarm has used a copy on another node since: \
                     add the constraint node.hostname=={host} to its services in Swarm",
                    moved.name,
                    host = node.hostname
                );
            }
            for volume in volumes.iter().filter(|volume| volume.node == node.swarm_id) {
                check_movable(&volume.name, dockerd)
                    .with_context(|| format!("cannot move volume {} on {}", volume.name, node.hostname))?;
            }
        }
        Ok(volumes)
    }

    /// Returns `true` if dockerd had the files when the command began.
    fn was_in_docker(&self, volume: &Volume) -> bool {
        let dockerd = self.plan.node(&volume.node).and_then(|node| node.dockerd.as_ref());
        (dockerd.iter().flat_map(|dockerd| &dockerd.volumes))
            .any(|found| found.name == volume.name && found.location == Location::Docker)
    }

    pub(super) async fn move_volumes(&self, context: &mut Context, volumes: &[Volume]) -> Result<()> {
        let (verb, target) =
            if self.goal == Goal::Revert { ("revert", "Docker") } else { ("import", "Drover") };
        for volume @ Volume { name, node, .. } in volumes {
            let description = format!("volume {name} on {} to {target}", self.hostname(node));
            if self.goal != Goal::Revert || !self.was_in_docker(volume) {
                report(context, &format!("Moving {description}"));
            }
            let route = node::volume_route(self.drover_node(node)?, name, verb);
            node::follow(context, route).await.with_context(|| format!("move {description}"))?;
        }
        if self.goal == Goal::Revert {
            return Ok(());
        }
        // A binding waits for the report of its node, which then covers all moves.
        for volume in volumes {
            let route = node::volume_route(self.drover_node(&volume.node)?, &volume.name, "bind");
            let replicas: Vec<String> = volume
                .replicas
                .iter()
                .map(|replica| format!("{}.{}", replica.service, replica.slot))
                .collect();
            let response = context.engine.post_empty(route.with("replicas", replicas.join(","))).await;
            response.with_context(|| format!("bind volume {}", volume.name))?;
        }
        Ok(())
    }
}

fn check_movable(name: &str, dockerd: &Dockerd) -> Result<()> {
    let volume = dockerd.volumes.iter().find(|volume| volume.name == name).context("it does not exist")?;
    ensure!(volume.location != Location::Blocked, "{}", volume.reason);
    Ok(())
}
