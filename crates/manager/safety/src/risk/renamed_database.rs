//! The risk that a new service starts empty, while its stack has the database of a former service.
//!
//! A *former service* was removed, or is missing in the files of this deployment. `docker stack deploy --prune` and
//! `stack rm` remove it before its successor is created, so the record of the stack keeps its spec.

use model::{Mount, Risk, RiskFinding, ServiceSpec, describe_binding, slot_volume_name};
use store::View;

use super::anonymous_volume::is_anonymous;
use super::writers::{is_exclusive, is_written};
use super::{RiskFacts, accepts};

/// Returns the risk of creating a service. The view is the state before that.
pub(super) fn renamed_database(view: &View, spec: &ServiceSpec, facts: &RiskFacts) -> Option<RiskFinding> {
    if view.service_by_name(&spec.name).is_some()
        || spec.mode.is_job()
        || accepts(view, spec, Risk::AbandonedData)
    {
        return None;
    }
    let (former, name) = former_services(view, spec, facts).into_iter().find_map(|former| {
        let mut mounts = view.mounts_of(former).filter(|mount| is_written(mount));
        Some((former, mounts.find_map(|mount| replaced_database(view, former, mount, spec))?))
    })?;
    let text = format!(
        "it starts without the database of {}, which stays in {}",
        former.name,
        describe_binding(&name)
    );
    let remedy =
        "if you renamed that service or volume, restore its name; for a fresh start, remove that volume";
    Some(RiskFinding::new(Risk::AbandonedData, text, remedy))
}

/// Returns the services that a new one may continue: its removed namesake, or else all that do not return.
fn former_services<'v>(view: &'v View, spec: &ServiceSpec, facts: &RiskFacts) -> Vec<&'v ServiceSpec> {
    let Some(stack) = spec.stack() else { return Vec::new() };
    let removed = view.stack_record(stack).into_iter().flat_map(|record| &record.removed_services);
    let mut former = Vec::from_iter(removed.filter(|it| view.service_by_name(&it.name).is_none()));
    if let Some(namesake) = former.iter().find(|it| it.name == spec.name) {
        return vec![*namesake];
    }
    if let Some(deployment) = &facts.deployment {
        former.extend(view.services_of_stack(stack).map(|service| &service.spec));
        former.retain(|it| !deployment.services.contains(&it.name));
    }
    former.retain(|it| !facts.created.contains(&it.name));
    former
}

/// Returns the volume or host directory of a former mount, if it has a database that the successor does not get.
fn replaced_database(
    view: &View,
    former: &ServiceSpec,
    mount: &Mount,
    successor: &ServiceSpec,
) -> Option<String> {
    let is_same_program = successor.image_repository() == former.image_repository();
    let exists = |volume: &str| view.nodes().any(|node| node.has_volume(volume));
    if mount.target.is_empty() {
        let name = slot_volume_name(&former.name, 1);
        // A named volume may have taken the place of that database.
        let has_database =
            view.volume_binding(&name)?.databases.iter().any(|it| is_anonymous(former, &it.target));
        let is_replaced = is_same_program && !view.has_implicit_slot_volume(successor);
        return (has_database && is_replaced && exists(&name)).then_some(name);
    }
    let new = successor.mounts().find(|new| new.target == mount.target && !new.is_same_directory(mount))?;
    let is_database = is_same_program || successor.name == former.name || is_exclusive(view, successor, new);
    let has_data = mount.named_volume().is_none() || exists(&mount.source);
    let mut others = view.services().map(|service| &service.spec).filter(|it| it.name != former.name);
    let is_in_use =
        others.any(|other| other.mounts().any(|it| is_written(it) && it.is_same_directory(mount)));
    // The user has chosen a volume that exists, such as a restored one.
    let starts_empty = new.named_volume().is_none() || !exists(&new.source);
    if is_database && has_data && starts_empty && !is_in_use && is_exclusive(view, former, mount) {
        mount.location()
    } else {
        None
    }
}
