//! The risks that only clients can see.

use model::{RecordedRisk, RiskFinding, Service, ServiceSpec};
use store::Change;

use super::settings;
use crate::Error;

/// It bounds what clients can add to a service.
const FINDING_BYTES_MAX: usize = 2048;

/// Returns the records of the risks that a plan has found in a spec.
pub fn planned_risks(spec: &ServiceSpec, found: impl Iterator<Item = RiskFinding>) -> Vec<RecordedRisk> {
    found.filter(|finding| !is_too_large(finding)).filter_map(|finding| record(spec, finding)).collect()
}

fn is_too_large(finding: &RiskFinding) -> bool {
    finding.text.len() + finding.remedy.len() > FINDING_BYTES_MAX
}

fn record(spec: &ServiceSpec, finding: RiskFinding) -> Option<RecordedRisk> {
    Some(RecordedRisk { settings: settings(finding.risk, spec)?, finding })
}

/// Returns the change that adds the risks that a client has found, and removes those that have ended.
pub fn record_report(
    service: &Service,
    found: &[RiskFinding],
    ended: &[RiskFinding],
) -> Result<Change, Error> {
    let mut service = service.clone();
    service.recorded_risks.retain(|it| !ended.contains(&it.finding));
    for finding in found {
        if is_too_large(finding) {
            let text = format!("risk {} has more than {FINDING_BYTES_MAX} bytes", finding.risk);
            return Err(model::Invalid(text).into());
        }
        if let Some(risk) = record(service.requested_spec(), finding.clone()) {
            service.add_risk(risk);
        }
    }
    Ok(Change::Put(service.into()))
}
