//! The risk for the data in anonymous volumes, according to the reports of nodes.

use std::collections::BTreeSet;

use model::{MountReport, Risk, RiskFinding, ServiceSpec, slot_volume_name};
use store::View;

use super::OpenRisk;
use super::volume::matches_constraints;
use super::writers::replicas_max;
use crate::volume_name::short_list;

pub(super) fn risks(view: &View, spec: &ServiceSpec) -> Vec<OpenRisk> {
    let current = super::current_spec(view, spec);
    let mut targets = databases(view, spec);
    targets
        .retain(|target| current.is_none_or(|it| it.may_lose_anonymous_data() && is_anonymous(it, target)));
    let mut found = Vec::new();
    for target in targets {
        if !is_anonymous(spec, target) {
            let text = format!("the new mount hides the database in the anonymous volume at {target}");
            let remedy =
                "remove that mount, or copy the files as docs/deploy/storage.md shows, and accept the risk";
            found.push(RiskFinding::new(Risk::AbandonedData, text, remedy));
        } else if gets_second_replica(view, spec) && spec.may_lose_anonymous_data() {
            let text = format!(
                "each new replica starts an empty database at {target}, and answers under the same name"
            );
            found.push(RiskFinding::new(Risk::AnonymousVolume, text, "keep one replica"));
        }
    }
    found.into_iter().map(|finding| OpenRisk { finding, is_new: true }).collect()
}

/// Returns the targets of the databases of a service. Its slot volume knows one even after the service was removed.
pub(super) fn databases<'v>(view: &'v View, spec: &ServiceSpec) -> BTreeSet<&'v String> {
    let reported = reports(view, spec).into_iter().flat_map(|report| &report.exclusive);
    let binding =
        view.volume_binding(&slot_volume_name(&spec.name, 1)).filter(|_| view.has_implicit_slot_volume(spec));
    // A volume that is bound already has taken the place of that database earlier.
    let is_replaced = |target: &String| {
        spec.mounts().any(|it| it.has_target(target) && view.volume_binding(&it.source).is_some())
    };
    let bound = binding.into_iter().flat_map(|binding| &binding.databases).map(|database| &database.target);
    reported.chain(bound.filter(|target| !is_replaced(target))).collect()
}

pub(super) fn is_anonymous(spec: &ServiceSpec, target: &String) -> bool {
    spec.anonymous_targets(std::slice::from_ref(target)).contains(target)
}

/// Says which other files in anonymous volumes the new tasks of a change get, or do not get.
pub(super) fn note(view: &View, spec: &ServiceSpec) -> Option<RiskFinding> {
    let Some(current) = super::current_spec(view, spec) else { return former_volume(view, spec) };
    let (mut written, mut populated) = (Vec::new(), Vec::new());
    for report in reports(view, spec) {
        let is_shared = |target: &&String| !report.is_exclusive(target) && is_anonymous(current, target);
        written.extend(report.written.iter().filter(is_shared).cloned());
        populated.extend(report.populated.iter().filter(is_shared).cloned());
    }
    if let Some(hidden) = written.iter().find(|target| !is_anonymous(spec, target)) {
        let text = format!("the new mount hides the files in the anonymous volume at {hidden}");
        let remedy = "to copy them, find that volume with `drover volume ls --retained` on its node";
        return Some(RiskFinding::new(Risk::AnonymousVolume, text, remedy));
    }
    let targets = short_list(written).filter(|_| spec.may_lose_anonymous_data())?;
    let is_stopped = spec.replicas() == Some(0) && current.replicas() > Some(0) && view.node_count() > 1;
    if is_stopped || excludes_node(view, spec) {
        return Some(lost_data(&targets));
    }
    if spec.task.container.image != current.task.container.image
        && let Some(populated) = short_list(populated)
    {
        let text = format!(
            "if the new image has other files at {populated}, they replace those that were written there"
        );
        let remedy =
            "`drover volume ls --retained` then lists the former volume; a named volume keeps its files";
        return Some(RiskFinding::new(Risk::AnonymousVolume, text, remedy));
    }
    gets_second_replica(view, spec).then(|| {
        let text = format!("each replica has its own anonymous volume at {targets}");
        RiskFinding::new(
            Risk::AnonymousVolume,
            text,
            "if they need the same files, mount a named volume there",
        )
    })
}

/// Names the slot volume with which a new service continues.
fn former_volume(view: &View, spec: &ServiceSpec) -> Option<RiskFinding> {
    view.has_implicit_slot_volume(spec).then(|| {
        let text = format!(
            "its anonymous volumes continue with the data of volume {}",
            slot_volume_name(&spec.name, 1)
        );
        RiskFinding::new(Risk::AnonymousVolume, text, "to start empty, remove that volume first")
    })
}

fn gets_second_replica(view: &View, spec: &ServiceSpec) -> bool {
    super::current_spec(view, spec).map_or(0, replicas_max) <= 1
        && replicas_max(spec) > 1
        && view.volume_binding(&slot_volume_name(&spec.name, 2)).is_none()
}

/// Returns `true` if the constraints exclude a node on which a task has written to an anonymous volume.
fn excludes_node(view: &View, spec: &ServiceSpec) -> bool {
    let tasks = view.service_by_name(&spec.name).into_iter().flat_map(|it| view.tasks_of_service(it.id));
    let writers = tasks.filter(|task| task.is_live() && !task.written_anonymous_targets().is_empty());
    writers.filter_map(|task| view.node(task.node?)).any(|node| !matches_constraints(spec, node))
}

fn reports<'v>(view: &'v View, spec: &ServiceSpec) -> Vec<&'v MountReport> {
    let Some(service) = view.service_by_name(&spec.name) else { return Vec::new() };
    let tasks = view
        .tasks_of_service(service.id)
        .filter(|it| it.is_live() || it.spec_version == service.spec_version);
    tasks.filter_map(|task| task.status.mounts.as_deref()).collect()
}

fn lost_data(target: &str) -> RiskFinding {
    let text = format!("the next task does not get the data in the anonymous volume at {target}");
    let remedy = format!(
        "give the service the label {}=slot to keep it, or =disposable to discard it",
        label::ANONYMOUS_VOLUMES.name
    );
    RiskFinding::new(Risk::AnonymousVolume, text, remedy)
}
