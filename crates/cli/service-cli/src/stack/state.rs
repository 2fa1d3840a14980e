//! The current state of a stack in the cluster.

use std::collections::BTreeMap;

use anyhow::Result;
use client::{Context, Route};
use engine_json::{NetworkInspect, Secret, SecretKind, Service};

use super::stack_filter;

/// The current state of a stack in the cluster.
#[derive(Default)]
pub(super) struct StackState {
    pub networks: Vec<NetworkInspect>,
    pub secrets: Vec<Secret>,
    pub configs: Vec<Secret>,
    /// Networks are referred to by name, as in compose files.
    pub services: Vec<Service>,
}

impl StackState {
    /// Fetches all objects that have the label of a stack.
    pub(super) async fn fetch(context: &Context, stack: &str) -> Result<Self> {
        let filters = stack_filter(stack);
        let route = |path: &str| Route::new(path).with_filters(&filters);
        let (services, networks, secrets, configs) = tokio::try_join!(
            context.engine.get(route("/services")),
            context.engine.get(route("/networks")),
            context.engine.get(route("/secrets")),
            context.engine.get(route("/configs")),
        )?;
        let mut state = Self { networks, secrets, configs, services };
        let mut names: BTreeMap<String, String> =
            state.networks.iter().map(|network| (network.id.clone(), network.name.clone())).collect();
        for service in &mut state.services {
            for network in &mut service.spec.task_template.networks {
                let id = std::mem::take(&mut network.target);
                if !names.contains_key(&id) {
                    let route = Route::new(format!("/networks/{id}")).with("scope", "swarm");
                    // A removed network keeps its id, which differs from every name, so that the service is updated.
                    let name = context.engine.get::<NetworkInspect>(route).await.map(|network| network.name);
                    names.insert(id.clone(), name.unwrap_or_else(|_| id.clone()));
                }
                network.target = names[&id].clone();
            }
        }
        Ok(state)
    }

    /// Returns the secrets or the configs.
    pub(super) fn secrets_of_kind(&self, kind: SecretKind) -> &[Secret] {
        match kind {
            SecretKind::Secret => &self.secrets,
            SecretKind::Config => &self.configs,
        }
    }

    /// Returns a service by its name.
    pub(super) fn service(&self, name: &str) -> Option<&Service> {
        self.services.iter().find(|service| service.spec.name == name)
    }

    /// Returns `true` if the stack has no objects.
    pub(super) fn is_empty(&self) -> bool {
        self.networks.is_empty()
            && self.secrets.is_empty()
            && self.configs.is_empty()
            && self.services.is_empty()
    }
}
