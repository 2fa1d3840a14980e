//! Which volumes move, and the step that moves them.

use anyhow::{Context as _, Result, bail, ensure};
use client::{Context, Route};
use import_json::{Dockerd, Location};
use swarm_import::Volume;

use super::observation::Observation;
use super::step::Goal;
use super::{Transfer, report};
use crate::node;
use crate::source::{get, items, text};

impl Transfer<'_> {
    /// Returns the volumes to move. Fails if a move would fail, so that the group keeps running.
    pub(super) async fn movable_volumes(
        &self,
        context: &Context,
        services: &[Observation<'_>],
    ) -> Result<Vec<Volume>> {
        let mut volumes = self.group.volumes.clone();
        if self.goal == Goal::Revert {
            self.check_no_other_service(context).await?;
        } else {
            // Services are created after all moves. Their volumes may have been moved or bound within Drover since.
            let exists = |name: &str| services.iter().any(|service| service.drover.spec()["Name"] == name);
            volumes.retain(|volume| !volume.replicas.iter().any(|replica| exists(&replica.service)));
        }
        for volume in &volumes {
            self.drover_node(&volume.node)?;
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
                    copies.peek().is_none() || copies.any(|volume| volume.node == node.swarm_id),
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

    /// Fails if a service that only Drover has would lose its volume.
    async fn check_no_other_service(&self, context: &Context) -> Result<()> {
        for service in items(&get(&context.engine, Route::new("/services")).await?) {
            let name = text(&service["Spec"]["Name"]);
            let mounts = items(&service["Spec"]["TaskTemplate"]["ContainerSpec"]["Mounts"]);
            let is_mounted = |volume: &&Volume| mounts.iter().any(|mount| mount["Source"] == volume.name);
            if let Some(volume) = self.group.volumes.iter().find(is_mounted)
                && !self.group.services.iter().any(|service| service.name == name)
            {
                bail!(
                    "service {name} uses volume {}, and is not in the group: remove it from Drover first",
                    volume.name
                );
            }
        }
        Ok(())
    }

    pub(super) async fn move_volumes(&self, context: &mut Context, volumes: &[Volume]) -> Result<()> {
        let (verb, target) =
            if self.goal == Goal::Revert { ("revert", "Docker") } else { ("import", "Drover") };
        for Volume { name, node, .. } in volumes {
            let description = format!("volume {name} on {} to {target}", self.hostname(node));
            report(context, &format!("Moving {description}"));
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
