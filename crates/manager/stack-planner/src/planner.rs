//! The input that all stages of a plan share, and the messages that they collect.

use engine_json::{ObjectKind, StackObjects, StackPlan, StackRequest};
use model::{NetworkId, PredefinedNetwork, STACK_LABEL, SecretKind};
use store::View;

use crate::{Observations, Queries};

/// The state of one call of [`crate::plan_stack`].
pub(crate) struct Planner<'a> {
    pub stack: &'a str,
    pub request: &'a StackRequest,
    pub observed: &'a Observations,
    pub view: &'a View,
    pub current: &'a StackObjects,
    /// A stage that lacks a fact adds its query, and continues as far as it can, so that one round has all queries.
    pub queries: Queries,
    pub output: StackPlan,
}

impl Planner<'_> {
    pub fn warn(&mut self, kind: ObjectKind, name: &str, text: &str) {
        self.output.warnings.push(format!("warning: {}", self.message(kind, name, text)));
    }

    pub fn refuse(&mut self, kind: ObjectKind, name: &str, text: &str) {
        self.output.refusals.push(self.message(kind, name, text));
    }

    /// Prefixes a text with the location of an object in the files.
    fn message(&self, kind: ObjectKind, name: &str, text: &str) -> String {
        match self.request.definitions.get(&kind.key(name)) {
            Some(location) => format!("{location}: {text}"),
            None => text.to_owned(),
        }
    }
}

pub(crate) fn belongs_to(stack: &str, labels: &model::Labels) -> bool {
    labels.get(STACK_LABEL).is_some_and(|owner| owner == stack)
}

/// Returns the objects of a stack as a client would read them.
pub(crate) fn stack_objects(view: &View, stack: &str) -> StackObjects {
    let secrets = |kind: SecretKind| {
        let own = view.secrets().filter(|it| it.kind == kind && belongs_to(stack, &it.spec.labels));
        own.map(|secret| engine_json::Secret::new(secret)).collect()
    };
    let mut services = Vec::new();
    for service in view.services().filter(|service| service.requested_spec().stack() == Some(stack)) {
        let mut service = engine_json::Service::new(service, &|_, _| None);
        for network in &mut service.spec.task_template.networks {
            // A removed network keeps its id, which differs from every name, so that the service is updated.
            if let Some(name) = network.target.parse().ok().and_then(|id| network_name(view, id)) {
                network.target = name;
            }
        }
        services.push(service);
    }
    let networks = view.networks().filter(|network| belongs_to(stack, &network.spec.labels));
    StackObjects {
        networks: networks.map(|network| engine_json::NetworkInspect::new(network)).collect(),
        secrets: secrets(SecretKind::Secret),
        configs: secrets(SecretKind::Config),
        services,
    }
}

fn network_name(view: &View, id: NetworkId) -> Option<String> {
    let predefined = PredefinedNetwork::ALL.into_iter().find(|network| network.id() == id);
    predefined.map(|network| network.name().to_owned()).or_else(|| Some(view.network(id)?.spec.name.clone()))
}
