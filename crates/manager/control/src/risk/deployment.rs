//! The risks that depend on the facts of a client. Writes lack these, so the client has the result recorded.

use engine_json::ReportedRisks;
use model::{Risk, RiskFinding, ServiceSpec};
use store::View;

use super::{OpenRisk, RiskFacts, applies, project_mount, written_path};

/// What the facts of a deployment change in the recorded risks of a service.
#[derive(Default)]
struct Difference {
    found: Vec<OpenRisk>,
    ended: Vec<RiskFinding>,
    abandoned: Vec<String>,
}

/// Applies the facts of a deployment to the risks of a write.
pub(super) fn complete(view: &View, spec: &ServiceSpec, facts: &RiskFacts, open: &mut Vec<OpenRisk>) {
    let Difference { found, ended, abandoned: _ } = difference(view, spec, facts);
    open.retain(|it| !ended.contains(&it.finding));
    for risk in found {
        if open.iter().all(|it| it.finding != risk.finding) {
            open.push(risk);
        }
    }
}

/// Returns what is to be recorded once a spec is written, including accepted risks.
pub fn deployment_report(view: &View, spec: &ServiceSpec, facts: &RiskFacts) -> ReportedRisks {
    let Difference { found, ended, abandoned } = difference(view, spec, facts);
    ReportedRisks {
        found: found.into_iter().map(|it| it.finding.into()).collect(),
        ended: ended.into_iter().map(Into::into).collect(),
        abandoned,
    }
}

fn difference(view: &View, spec: &ServiceSpec, facts: &RiskFacts) -> Difference {
    let Some(deployment) = &facts.deployment else { return Difference::default() };
    let mut left = written_path::abandoned_by_deployment(view, spec, deployment);
    left.retain(|location, _| !facts.abandoned.contains(location));
    let mut found = project_mount::risks(view, spec, deployment);
    found.extend(left.values().map(|finding| OpenRisk { finding: finding.clone(), is_new: true }));
    let is_checked = deployment.mounts.iter().any(|mount| mount.service == spec.name);
    let recorded = view.service_by_name(&spec.name).into_iter().flat_map(|service| &service.recorded_risks);
    let mut ended = Vec::new();
    for finding in recorded.filter(|it| applies(it, spec)).map(|it| &it.finding) {
        if found.iter().any(|it| it.finding == *finding) {
            found.retain(|it| it.finding != *finding);
        } else if is_checked && finding.risk == Risk::MissingDirectory {
            ended.push(finding.clone());
        }
    }
    Difference { found, ended, abandoned: left.into_keys().collect() }
}
