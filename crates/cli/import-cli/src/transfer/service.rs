//! The steps that change services.

use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use client::{Context, Route};
use serde_json::Value;
use swarm_import::view::View;

use super::monitor::{MONITOR_PERIOD, count_stable};
use super::observation::{Observation, ServiceState};
use super::step::{Step, TransferMode};
use super::{Transfer, awaited_start, report};
use crate::record::{self, Record, Start};
use crate::response::{ClusterNode, Versioned, fetch};

/// Swarm removes virtual IPs at once, also under requests that its frontends are still serving.
const DRAIN_PERIOD: Duration = Duration::from_secs(5);

impl Transfer<'_> {
    pub(super) async fn stop_in_swarm(
        &self,
        context: &mut Context,
        services: &[Observation<'_>],
    ) -> Result<()> {
        if self.transfer_mode == TransferMode::Overlap {
            self.hand_over(context, services).await?;
        }
        let current = self.current_volumes(context, services).await?;
        for Observation { planned, swarm, .. } in services {
            let mut volumes = current.clone();
            volumes.retain_mut(|volume| {
                // The plan does not say which service uses a volume without bindings.
                if volume.replicas.is_empty() {
                    return !planned.spec.spec_view().task_template().container_spec().mounts().is_empty();
                }
                volume.replicas.retain(|replica| replica.service == planned.name);
                !volume.replicas.is_empty()
            });
            let record =
                Record { running: swarm.running(), nodes: swarm.nodes(), volumes, ..Record::default() };
            report(context, &format!("Stopping {} in Swarm", planned.name));
            self.update(swarm, &record::stop(swarm.spec(), record)?).await?;
        }
        Ok(())
    }

    /// Moves the traffic to Drover, provided that its tasks keep running.
    async fn hand_over(&self, context: &mut Context, services: &[Observation<'_>]) -> Result<()> {
        self.await_stable(context).await?;
        self.redirect_ports(context, services).await?;
        report(context, "Waiting for open requests in Swarm");
        let Some(failure) = self.monitor(context, DRAIN_PERIOD).await? else { return Ok(()) };
        let group = self.observe_with_retries(context).await?;
        remove_from_drover(context, &copies_to_remove(group)).await?;
        bail!("{failure}")
    }

    /// Sends new connections to Drover. Each proxy ends its redirect when Swarm has released the port.
    async fn redirect_ports(&self, context: &mut Context, services: &[Observation<'_>]) -> Result<()> {
        for service in services {
            if service.swarm.running() == 0 {
                continue;
            }
            for port in service.planned.spec.spec_view().endpoint_spec().ports() {
                let port = std::num::NonZeroU64::new(port.port_view().published_port())
                    .context("Swarm has not assigned a published port")?;
                report(context, &format!("Redirecting port {port} to Drover"));
                for node in &self.plan.nodes {
                    let Ok(id) = self.drover_node(&node.swarm_id) else { continue };
                    let route = Route::new(format!("/drover/nodes/{id}/dockerd/ports/{port}/import"));
                    let response = context.engine.post_empty(route).await;
                    response.with_context(|| format!("redirect port {port} on {}", node.hostname))?;
                }
            }
        }
        Ok(())
    }

    /// Advances each service by one update. Returns what one of them waits for.
    pub(super) async fn start_in_swarm(
        &self,
        context: &mut Context,
        services: &[Observation<'_>],
    ) -> Result<Option<String>> {
        let nodes: Vec<ClusterNode> = fetch(self.docker, Route::new("/nodes")).await?;
        let active = nodes.iter().filter(|node| node.spec.availability == "active");
        let active: Vec<&str> = active.map(|node| node.id.as_str()).collect();
        let (mut awaited, mut started) = (None, Vec::new());
        for Observation { planned, swarm, record, .. } in services {
            let Some(record) = record else { continue };
            match record::start(swarm.spec(), record, swarm.counts(), &active)? {
                Start::Update(spec) => {
                    if record::is_stopped(swarm.spec()) {
                        report(context, &format!("Starting {} in Swarm", planned.name));
                    }
                    self.update(swarm, &spec).await?;
                }
                Start::RemoveConstraints(spec, expected) => started.push((swarm, spec, expected)),
                Start::Wait => awaited = awaited.or_else(|| Some(awaited_start(swarm, "Swarm"))),
                Start::Ambiguous(slot, node) => {
                    awaited = Some(format!(
                        "{} to be the only active node of {name}, since it has the volume of {name}.{slot}: \
                         run `docker node update --availability pause` for the others, and make them active after the revert",
                        self.plan.hostname(&node),
                        name = planned.name
                    ));
                }
            }
        }
        // Monitoring comes last, so that it delays the start of no other service.
        if started.len() == services.len() {
            return self.remove_constraints_if_stable(context, &started).await;
        }
        Ok(awaited)
    }

    /// Applies each [`Start::RemoveConstraints`] whose tasks outlast the monitoring period.
    /// Returns what another one waits for.
    async fn remove_constraints_if_stable(
        &self,
        context: &mut Context,
        started: &[(&ServiceState, Value, u64)],
    ) -> Result<Option<String>> {
        report(context, "Checking that the tasks keep running");
        tokio::time::sleep(MONITOR_PERIOD).await;
        let mut awaited = None;
        for Observation { swarm: after, .. } in self.observe_with_retries(context).await? {
            match started.iter().find(|(before, ..)| before.spec() == after.spec()) {
                Some((before, spec, expected)) if count_stable(before, &after) >= *expected => {
                    self.update(&after, spec).await?;
                }
                _ if record::read(after.spec())?.is_some() => awaited = Some(awaited_start(&after, "Swarm")),
                _ => {}
            }
        }
        Ok(awaited)
    }

    /// Updates a service in Swarm. If it has changed since it was observed, the next observation repeats the step.
    async fn update(&self, state: &ServiceState, spec: &Value) -> Result<()> {
        let observed = state.service.object_view();
        let (path, version) = (format!("/services/{}", observed.id()), observed.version().index());
        let route = Route::new(format!("{path}/update")).with("version", version.to_string());
        if let Err(error) = self.docker.post_raw(route, spec).await
            && fetch::<Versioned>(self.docker, Route::new(path)).await?.version.index == version
        {
            return Err(error).with_context(|| format!("update {} in Swarm", observed.spec().name()));
        }
        Ok(())
    }
}

/// Returns the services and jobs whose removal from Drover undoes an overlap, including its redirects.
fn copies_to_remove(mut group: Vec<Observation<'_>>) -> Vec<Observation<'_>> {
    // After an interrupted switch, Swarm may lack part of the group.
    let runs_in_swarm = group.iter().all(|service| service.record.is_none());
    group.retain(|service| runs_in_swarm && service.status().needs(Step::RemoveFromDrover));
    group
}

pub(super) async fn create_in_drover(context: &mut Context, services: &[Observation<'_>]) -> Result<()> {
    for Observation { planned, .. } in services {
        report(context, &format!("Creating {} in Drover", planned.name));
        let mut route = Route::new("/services/create");
        if let Some(credentials) = &planned.registry_auth {
            route = route.with_registry_auth(credentials.clone());
        }
        let response = context.engine.post_raw(route, &planned.spec).await;
        response.with_context(|| format!("create {}", planned.name))?;
    }
    Ok(())
}

pub(super) async fn remove_from_drover(context: &mut Context, services: &[Observation<'_>]) -> Result<()> {
    for Observation { planned, drover, .. } in services {
        report(context, &format!("Removing {} from Drover", planned.name));
        let id = drover.service.object_view().id();
        // A refusal would leave the group in neither cluster.
        let route = Route::new(format!("/services/{id}"))
            .with("acceptRisks", engine_json::Risk::RemovedRestriction.as_str());
        match context.engine.delete(route).await {
            Err(error) if !error.is_not_found() => {
                return Err(error).context(format!("remove {}", planned.name));
            }
            _ => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_overlap_removes_services_and_jobs_unless_swarm_has_stopped_one() {
        let planned = swarm_import::Service::default();
        let state = |mode: &str| ServiceState {
            service: serde_json::json!({"Spec": {"Mode": {mode: {}}}}),
            tasks: Vec::new(),
        };
        for (record, removed) in [(None, 2), (Some(Record::default()), 0)] {
            let mut group = ["Global", "ReplicatedJob", "GlobalJob"].map(|mode| Observation {
                planned: &planned,
                swarm: state(mode),
                drover: state(mode),
                record: None,
                has_container: false,
            });
            group[0].record = record;
            group[2].drover = ServiceState::default();

            assert_eq!(copies_to_remove(group.into()).len(), removed);
        }
    }
}
