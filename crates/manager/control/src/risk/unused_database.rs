//! The risk that a new service starts empty beside the database of a removed one.
//!
//! `docker stack deploy --prune` and `stack rm` remove a service before its successor is created. The evidence is
//! therefore in the binding, which outlives the service.

use model::{
    BoundDatabase, Risk, RiskFinding, ServiceSpec, VolumeBinding, describe_binding, slot_volume_name,
};
use store::View;

use super::RiskFacts;
use super::anonymous_volume::is_anonymous;

pub(super) fn risk(view: &View, spec: &ServiceSpec, facts: &RiskFacts) -> Option<RiskFinding> {
    let stack = spec.stack()?;
    if view.service_by_name(&spec.name).is_some() || spec.mode.is_job() {
        return None;
    }
    let creation = Creation { view, spec, stack, facts };
    let binding = view.volume_bindings().find(|binding| creation.leaves_behind(binding))?;
    let text = format!("it starts without the database in {}", describe_binding(&binding.name));
    let remedy = "if you renamed that service or volume, restore its name";
    Some(RiskFinding::new(Risk::AbandonedData, text, remedy))
}

struct Creation<'a> {
    view: &'a View,
    spec: &'a ServiceSpec,
    stack: &'a str,
    facts: &'a RiskFacts,
}

impl Creation<'_> {
    fn leaves_behind(&self, binding: &VolumeBinding) -> bool {
        if binding.databases.is_empty() || !self.is_of_stack(binding) || self.is_used(binding) {
            return false;
        }
        let removed = self.view.removals_of_stack(self.stack).map(|removal| &removal.spec);
        let former = removed.rev().find(|it| owners(binding).any(|owner| *owner == it.name));
        binding.databases.iter().any(|database| match former {
            Some(former) if binding.name == slot_volume_name(&former.name, 1) => {
                self.replaces_anonymous(former, database)
            }
            Some(_) => self.has_new_volume_at(&database.target),
            // A database that was given up long ago has a successor already.
            None => self.has_new_volume_at(&database.target) && !self.is_mounted_in_stack(&database.target),
        })
    }

    fn is_of_stack(&self, binding: &VolumeBinding) -> bool {
        let mut volumes = binding.copies.keys().filter_map(|id| self.view.node(*id)?.volume(&binding.name));
        volumes.any(|volume| volume.stack() == Some(self.stack))
    }

    /// Another service of the same deployment may be about to use it again.
    fn is_used(&self, binding: &VolumeBinding) -> bool {
        let is_deployed =
            |name: &String| self.facts.deployment.as_ref().is_some_and(|it| it.services.contains(name));
        let returns = |name: &String| {
            *name != self.spec.name && (is_deployed(name) || self.view.service_by_name(name).is_some())
        };
        let others = self.view.services_of_stack(self.stack).map(|service| service.requested_spec());
        let mut mounts = others.chain([self.spec]).flat_map(|spec| spec.mounts());
        owners(binding).any(returns) || mounts.any(|mount| mount.source == binding.name)
    }

    fn replaces_anonymous(&self, former: &ServiceSpec, database: &BoundDatabase) -> bool {
        let image = |spec: &ServiceSpec| spec.task.container.image.split('@').next().map(str::to_owned);
        image(self.spec) == image(former)
            && is_anonymous(former, &database.target)
            && !self.view.has_implicit_slot_volume(self.spec)
    }

    fn has_new_volume_at(&self, target: &str) -> bool {
        let exists = |name: &str| self.view.nodes().any(|node| node.has_volume(name));
        let mut volumes = self.spec.mounts().filter(|mount| mount.is_local_volume() && !mount.read_only);
        volumes.any(|mount| mount.target == target && !mount.source.contains("{{") && !exists(&mount.source))
    }

    fn is_mounted_in_stack(&self, target: &str) -> bool {
        let mut mounts = self.view.services_of_stack(self.stack).flat_map(|service| service.spec.mounts());
        mounts.any(|mount| mount.target == target)
    }
}

fn owners(binding: &VolumeBinding) -> impl Iterator<Item = &String> {
    binding.copies.values().flat_map(|copy| copy.replicas.keys())
}
