//! The objects of a plan as a manager can validate them before anything exists, and the findings from its answers.

use engine_json::DryRunResult;
use serde_json::Value;

use crate::edit;
use crate::view::{View, text};
use crate::{Action, Kind, Level, Object, Plan, Service, advice};

impl Plan {
    /// Returns the body of a network for a dry run, unless it needs none.
    pub fn network_to_validate(&self, object: &Object) -> Option<Value> {
        if object.kind != Kind::Network
            || object.is_refused()
            || !matches!(object.action, Action::Create | Action::Replace)
        {
            return None;
        }
        // A dry run cannot remove networks, whose names and subnets would therefore conflict.
        let mut body = object.body.clone();
        if object.action == Action::Replace {
            edit::Spec(&mut body).set_name(&object.swarm_id);
            edit::Network(&mut body).remove_ingress();
        }
        if self.objects.iter().any(Object::releases_subnet) {
            edit::Network(&mut body).remove_subnets();
        }
        Some(body)
    }

    /// Returns the spec of a service for a dry run, unless it needs none.
    pub fn service_to_validate(&self, service: &Service) -> Option<Value> {
        if service.id.is_some() || service.is_skipped || service.findings.is_refused() {
            return None;
        }
        let mut spec = service.spec.clone();
        edit::Spec(&mut spec).secrets().retain(|_| false);
        edit::Spec(&mut spec).configs().retain(|_| false);
        if service.objects.iter().any(|index| self.objects[*index].is_refused()) {
            edit::Spec(&mut spec).remove_networks();
        }
        if self.has_node_updates() {
            edit::Spec(&mut spec)
                .constraints()
                .retain(|constraint| !text(constraint).contains("node.labels."));
        }
        // The volumes are not in Drover yet. A constraint stands for their binding.
        if let [first, others @ ..] = &service.storage.copies[..] {
            edit::Spec(&mut spec).mounts().retain(|mount| {
                mount.mount_view().kind() != "volume" || mount.mount_view().source().contains("{{")
            });
            let node = self.node(&first.node).and_then(|node| node.id.as_ref());
            if let Some(id) = node.filter(|_| others.iter().all(|copy| copy.node == first.node)) {
                let constraints = [
                    spec.spec_view().task_template().placement().constraints(),
                    &[format!("node.id=={id}").into()],
                ]
                .concat();
                edit::Spec(&mut spec).set_constraints(constraints);
            }
        }
        Some(spec)
    }

    /// Returns `true` if labels or the availability of nodes are yet to be imported.
    pub fn has_node_updates(&self) -> bool {
        self.nodes.iter().any(|node| node.update.is_some())
    }

    /// Refuses one of the objects, and the groups that need it.
    pub fn refuse_object(&mut self, index: usize, reason: &str) {
        let findings = &mut self.objects[index].findings;
        findings.add(Level::Refused, reason);
        for group in self.groups.iter_mut().filter(|group| group.objects.contains(&index)) {
            group.findings.extend(findings.list.last().cloned());
        }
    }
}

impl Service {
    pub fn refuse(&mut self, reason: &str) {
        self.findings.add(Level::Refused, reason);
    }

    /// Adds the findings of a dry run.
    pub fn add_forecast(&mut self, result: &DryRunResult) {
        for warning in &result.warnings {
            self.findings.add(Level::Warning, warning);
        }
        if result.placement_unknown {
            return;
        }
        let stops = self.running > 0 && result.nodes.is_empty() && !advice::is_cronjob(&self.spec);
        if stops {
            self.refuse("it runs in Swarm, but no node of Drover would run it");
        }
        for (reason, count) in &result.waiting {
            let level = if stops { Level::Refused } else { Level::Warning };
            self.findings.add(level, &format!("{count} of its tasks would be pending: {reason}"));
        }
    }
}
