//! Which volumes move, and the step that moves them.

use anyhow::{Context as _, Result, bail, ensure};
use client::{Context, Route};
use engine_json::import::{Dockerd, Location};
use futures_util::future::join_all;
use swarm_import::view::View;
use swarm_import::{Volume, find_stray_copy};

use super::observation::Observation;
use super::step::TransferMode;
use super::{CONCURRENT_REQUESTS, Transfer, binding, report, warn};
use crate::node;
use crate::response::{VolumeCopies, fetch};

impl Transfer<'_> {
    /// Returns the volumes to move. Fails if a move would fail, so that the group keeps running.
    pub async fn movable_volumes(
        &self,
        context: &mut Context,
        services: &[Observation<'_>],
    ) -> Result<Vec<Volume>> {
        let mut volumes = self.current_volumes(context, services).await?;
        let recorded: Vec<&Volume> =
            services.iter().flat_map(|service| &service.record).flat_map(|record| &record.volumes).collect();
        if let Some(stray) = find_stray_copy(&volumes, &recorded, &self.plan.nodes) {
            bail!("{stray}");
        }
        for Volume { name, node, .. } in &self.group.volumes {
            if !volumes.iter().any(|it| it.name == *name && it.node == *node) {
                let host = self.plan.hostname(node);
                warn(context, &format!("Drover keeps its volume {name}; the copy on {host} stays in Docker"));
            }
        }
        if self.transfer_mode != TransferMode::Revert {
            // Services are created after all moves. Their volumes may have been moved or bound within Drover since.
            let exists =
                |name: &str| services.iter().any(|service| service.drover.spec().spec_view().name() == name);
            volumes.retain(|volume| !volume.replicas.iter().any(|replica| exists(&replica.service)));
        }
        let is_recorded = |name: &str| recorded.iter().any(|volume| volume.name == name);
        let is_in_drover = services.iter().any(|service| !service.drover.service.is_null());
        let copies: VolumeCopies = fetch(&context.engine, Route::new("/drover/volumes")).await?;
        for volume in &volumes {
            let id = self.drover_node(&volume.node)?;
            // Before the move, bindings may be those of an earlier switch.
            if !self.was_in_docker(volume) || is_in_drover && is_recorded(&volume.name) {
                binding::check(volume, id, self.plan.hostname(&volume.node), &copies.volumes)?;
            }
        }
        for node in &self.plan.nodes {
            let Some(dockerd) = &node.dockerd else { continue };
            for volume in volumes.iter().filter(|volume| volume.node == node.swarm_id) {
                check_movable(&volume.name, dockerd)
                    .with_context(|| format!("cannot move volume {} on {}", volume.name, node.hostname))?;
            }
        }
        self.check_disk_space(context, services, &volumes).await?;
        Ok(volumes)
    }

    /// Returns the volumes of the group. A deployment to Swarm removes the record of a switched service, and starts its
    /// tasks on any node. The next switch therefore records the bindings of Drover.
    pub(super) async fn current_volumes(
        &self,
        context: &Context,
        services: &[Observation<'_>],
    ) -> Result<Vec<Volume>> {
        let redeployed = services.iter().filter(|it| it.record.is_none() && !it.drover.service.is_null());
        let redeployed: Vec<&str> = redeployed.map(|service| service.planned.name.as_str()).collect();
        if self.transfer_mode != TransferMode::Switch || redeployed.is_empty() {
            return Ok(self.group.volumes.clone());
        }
        let copies: VolumeCopies = fetch(&context.engine, Route::new("/drover/volumes")).await?;
        binding::apply(&self.group.volumes, &redeployed, &self.plan.nodes, &copies.volumes)
    }

    /// Returns a volume as its node described it when the command began.
    pub(super) fn on_node(&self, volume: &Volume) -> Option<&engine_json::import::Volume> {
        self.plan.node(&volume.node)?.dockerd.as_ref()?.volumes.iter().find(|found| found.name == volume.name)
    }

    fn was_in_docker(&self, volume: &Volume) -> bool {
        self.on_node(volume).is_some_and(|found| found.location == Location::Docker)
    }

    pub(super) fn has_bound_volume(&self, service: &Observation<'_>) -> bool {
        let mut replicas = self.group.volumes.iter().flat_map(|volume| &volume.replicas);
        replicas.any(|replica| replica.service == service.planned.name)
    }

    pub(super) async fn move_volumes(&self, context: &mut Context, volumes: &[Volume]) -> Result<()> {
        let (verb, target) = if self.transfer_mode == TransferMode::Revert {
            ("revert", "Docker")
        } else {
            ("import", "Drover")
        };
        let describe = |volume: &Volume| {
            format!("volume {} on {} to {target}", volume.name, self.plan.hostname(&volume.node))
        };
        for batch in volumes.chunks(CONCURRENT_REQUESTS) {
            let mut routes = Vec::new();
            for volume in batch {
                if self.transfer_mode != TransferMode::Revert || !self.was_in_docker(volume) {
                    report(context, &format!("Moving {}", describe(volume)));
                }
                routes.push(node::volume_route(self.drover_node(&volume.node)?, &volume.name, verb));
            }
            let responses = join_all(routes.into_iter().map(|route| context.engine.post_lines(route))).await;
            for (volume, response) in batch.iter().zip(responses) {
                let failed = || format!("move {}", describe(volume));
                node::print_progress(context, response.with_context(failed)?).await.with_context(failed)?;
            }
        }
        if self.transfer_mode == TransferMode::Revert {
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
