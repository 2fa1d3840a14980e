//! The risks that only clients can see.

use std::sync::Arc;

use authorization::Operation;
use model::{RecordedRisk, RiskFinding, Service, ServiceSpec};
use store::{Change, View};

use super::settings;
use crate::{Control, Error, ErrorKind, find};

/// It bounds what clients can add to a service.
const FINDING_BYTES_MAX: usize = 2048;

impl Control {
    /// Records that the user has seen the risks of these locations of the stack of a service.
    pub async fn report_abandoned(&self, name: &str, locations: &[String]) -> Result<(), Error> {
        // Users cannot write records themselves.
        let updated = self.proposer.inner.update(|view: &View| {
            let service = find::service(view, name)?;
            self.proposer.authorize(view, Operation::Edit(&Arc::clone(service).into()))?;
            let change = service.spec.stack().and_then(|stack| crate::abandon_paths(view, stack, locations));
            Ok::<_, Error>(Vec::from_iter(change))
        });
        updated.await.map(drop)
    }

    /// Records risks of the requested spec of a service, and removes those that have ended. Its tasks do not change.
    pub async fn report_risks(
        &self,
        name: &str,
        found: &[RiskFinding],
        ended: &[RiskFinding],
    ) -> Result<(), Error> {
        self.proposer.update(|view: &View| changes(view, name, found, ended)).await.map(|_| ())
    }
}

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

fn changes(
    view: &View,
    name: &str,
    found: &[RiskFinding],
    ended: &[RiskFinding],
) -> Result<Vec<Change>, Error> {
    let mut service = Service::clone(find::service(view, name)?);
    service.recorded_risks.retain(|it| !ended.contains(&it.finding));
    for finding in found {
        if is_too_large(finding) {
            let text = format!("risk {} has more than {FINDING_BYTES_MAX} bytes", finding.risk);
            return Err(Error::new(ErrorKind::Invalid, text));
        }
        if let Some(risk) = record(service.requested_spec(), finding.clone()) {
            service.add_risk(risk);
        }
    }
    Ok(vec![Change::Put(service.into())])
}
