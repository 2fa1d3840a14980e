//! The risk for the data in anonymous volumes, according to the reports of nodes.

use std::collections::BTreeSet;

use model::{AnonymousVolumes, MountReport, Risk, RiskFinding, ServiceSpec};
use store::View;

use super::{OpenRisk, RiskFacts, replaces_tasks};
use crate::volume_name::short_list;

pub(super) fn risks(view: &View, spec: &ServiceSpec, facts: &RiskFacts) -> Vec<OpenRisk> {
    let Some(current) = super::current_spec(view, spec).filter(|it| it.may_lose_anonymous_data()) else {
        return Vec::new();
    };
    let is_anonymous = |spec: &ServiceSpec, target: &String| {
        spec.anonymous_targets(std::slice::from_ref(target)).contains(target)
    };
    let targets: BTreeSet<&String> = match facts.is_diagnosis {
        true => facts.anonymous_data.iter().collect(),
        false => reports(view, spec).into_iter().flat_map(|report| report.exclusive_anonymous()).collect(),
    };
    let mut found = Vec::new();
    for target in targets.into_iter().filter(|target| is_anonymous(current, target)) {
        if !is_anonymous(spec, target) {
            let text = format!("the new mount hides the database in the anonymous volume at {target}");
            let remedy = "remove that mount, or make a dump to restore there";
            found.push(RiskFinding::new(Risk::AnonymousVolume, text, remedy));
        } else if spec.labels.extensions().task.anonymous_volumes == AnonymousVolumes::Disposable {
            let text = format!("`disposable` gives up the database in the anonymous volume at {target}");
            found.push(RiskFinding::new(Risk::AnonymousVolume, text, "remove that setting"));
        } else if spec.replicas() == Some(0) && current.replicas() > Some(0) && view.node_count() > 1 {
            // Only its tasks know the node of the volume.
            let text = format!("after scaling to 0, it may start on a node without its database at {target}");
            let remedy = format!("first run `drover service update --anonymous-volumes slot {}`", spec.name);
            found.push(RiskFinding::new(Risk::AnonymousVolume, text, remedy));
        } else if starts_empty(view, spec) && (facts.is_diagnosis || replaces_tasks(view, spec)) {
            found.push(lost_data(target));
        }
    }
    found.into_iter().map(|finding| OpenRisk { finding, is_new: !facts.is_diagnosis }).collect()
}

/// Names the other anonymous volumes that an update replaces.
pub(super) fn note(view: &View, spec: &ServiceSpec) -> Option<RiskFinding> {
    if !starts_empty(view, spec) {
        return None;
    }
    let mut targets = Vec::new();
    for report in reports(view, spec) {
        targets.extend(report.anonymous.iter().filter(|target| !report.is_exclusive(target)).cloned());
    }
    let targets = short_list(targets)?;
    replaces_tasks(view, spec).then(|| lost_data(&targets))
}

fn starts_empty(view: &View, spec: &ServiceSpec) -> bool {
    spec.may_lose_anonymous_data() && !view.protects_volumes()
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
    let remedy = format!("to keep it, give the service the label {}=slot", label::ANONYMOUS_VOLUMES.name);
    RiskFinding::new(Risk::AnonymousVolume, text, remedy)
}
