//! The risks that depend on the facts of a client. Writes lack these, so the steps of a release carry the result.

use engine_json::ReportedRisks;
use model::{Risk, RiskFinding, ServiceSpec};
use store::View;

use super::{OpenRisk, RiskFacts, written_path};

/// Returns what is to be recorded once a spec is written, including accepted risks.
pub fn deployment_report(view: &View, spec: &ServiceSpec, facts: &RiskFacts) -> ReportedRisks {
    let (found, abandoned) = risks_and_locations(view, spec, facts);
    let recorded = found.into_iter().filter(|it| it.finding.risk == Risk::AbandonedData);
    ReportedRisks { found: recorded.map(|it| it.finding.into()).collect(), ended: Vec::new(), abandoned }
}

/// Returns the risks, and the locations that the deployment leaves behind.
pub(super) fn risks_and_locations(
    view: &View,
    spec: &ServiceSpec,
    facts: &RiskFacts,
) -> (Vec<OpenRisk>, Vec<String>) {
    let Some(deployment) = &facts.deployment else { return Default::default() };
    let mut left = written_path::abandoned_by_deployment(view, spec, deployment);
    left.retain(|location, _| !facts.abandoned.contains(location));
    let mut found = of_service(&deployment.risks, spec);
    found.extend(left.values().map(|finding| OpenRisk { finding: finding.clone(), is_new: true }));
    (found, left.into_keys().collect())
}

/// Returns those findings of the planner that concern a service.
fn of_service(findings: &[(String, RiskFinding)], spec: &ServiceSpec) -> Vec<OpenRisk> {
    let own = findings.iter().filter(|(service, _)| *service == spec.name);
    own.map(|(_, finding)| OpenRisk { finding: finding.clone(), is_new: true }).collect()
}
