//! The networks, secrets and configs of a stack that can be removed.

use std::collections::BTreeMap;

use engine_json::{ObjectKind, PlanAction, PlanStep};
use model::{ServiceSpec, Timestamp};
use store::View;

use crate::planner::{Planner, belongs_to};
use crate::secrets::first_name;

/// An object of a stack.
#[derive(Debug, Clone)]
pub(crate) struct StoredObject {
    pub kind: ObjectKind,
    pub name: String,
    pub id: String,
}

/// The description of one spec that uses each object, by the id of the object.
pub(crate) struct Users(BTreeMap<String, String>);

impl Users {
    /// Includes the revisions to which a rollback may return, and the specs of queued releases.
    pub fn of_stack(view: &View, stack: &str, now: Timestamp) -> Self {
        let mut users = Self(BTreeMap::new());
        for spec in view.services_of_stack(stack).flat_map(|it| it.stored_specs()).chain(view.queued_specs())
        {
            users.add(view, spec, &format!("service {}", spec.name));
        }
        for revision in orchestrator::revision::of_stack(view, stack, now) {
            let spec = &revision.spec;
            users.add(view, spec, &format!("revision {} of service {}", revision.id.number, spec.name));
        }
        users
    }

    fn add(&mut self, view: &View, spec: &ServiceSpec, user: &str) {
        let mounted = spec.task.container.secrets.iter().map(|reference| reference.id);
        let secrets = mounted.chain(view.route_secrets(spec).map(|(_, secret)| secret.id));
        let networks = spec.task.networks.iter().map(|attachment| attachment.target.clone());
        self.0.extend(secrets.map(|id| id.to_string()).chain(networks).map(|id| (id, user.to_owned())));
    }

    /// Returns the step that removes an object, or keeps it for the reason in its warning.
    pub fn step(&self, object: &StoredObject) -> PlanStep {
        let reason = self.0.get(&object.id).map(|user| format!("{user} uses it"));
        let action = if reason.is_some() { PlanAction::Keep } else { PlanAction::Remove };
        PlanStep { warnings: Vec::from_iter(reason), ..PlanStep::new(action, object.kind, &object.name) }
    }
}

impl Planner<'_> {
    /// Returns the objects that `--prune` removes unless they are used: those that the files do not define.
    pub(crate) fn orphans(&self) -> Vec<StoredObject> {
        if self.request.prune != Some(true) {
            return Vec::new();
        }
        let is_defined =
            |kind: ObjectKind, name: &str| self.request.definitions.contains_key(&kind.key(name));
        let mut orphans = Vec::new();
        for secret in self.view.secrets().filter(|secret| belongs_to(self.stack, &secret.spec.labels)) {
            let (kind, name) = (secret.kind.into(), secret.spec.name.clone());
            if !is_defined(kind, &name) && !is_defined(kind, first_name(secret)) {
                orphans.push(StoredObject { kind, name, id: secret.id.to_string() });
            }
        }
        for network in self.current.networks.iter().filter(|it| !is_defined(ObjectKind::Network, &it.name)) {
            orphans.push(StoredObject {
                kind: ObjectKind::Network,
                name: network.name.clone(),
                id: network.id.clone(),
            });
        }
        orphans
    }

    /// Returns the secrets and configs that have several versions, which every deployment removes unless they are used.
    pub(crate) fn versioned_secrets(&self) -> Vec<StoredObject> {
        let mut versions: BTreeMap<_, Vec<StoredObject>> = BTreeMap::new();
        for secret in self.view.secrets().filter(|secret| belongs_to(self.stack, &secret.spec.labels)) {
            let (name, id) = (secret.spec.name.clone(), secret.id.to_string());
            let version = StoredObject { kind: secret.kind.into(), name, id };
            versions.entry((secret.kind, first_name(secret))).or_default().push(version);
        }
        versions.into_values().filter(|versions| versions.len() > 1).flatten().collect()
    }
}
