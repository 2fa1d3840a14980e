//! The risks that only clients can see.

use std::sync::Arc;

use authorization::Operation;
use model::{RecordedRisk, RiskFinding, Service, ServiceSpec};
use store::{Change, View};

use super::settings;
use crate::{Control, Error, ErrorKind, find};

/// These bound what clients can add to a service.
const RECORDS_MAX: usize = 32;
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
        self.proposer.update(|view: &View| changes(view, name, None, found, ended)).await.map(|_| ())
    }

    /// Like [`Self::report_risks`], for a spec that a release may not have written yet.
    pub async fn report_planned_risks(&self, spec: &ServiceSpec, found: &[RiskFinding]) -> Result<(), Error> {
        self.proposer.update(|view: &View| changes(view, &spec.name, Some(spec), found, &[])).await.map(drop)
    }
}

fn changes(
    view: &View,
    name: &str,
    planned: Option<&ServiceSpec>,
    found: &[RiskFinding],
    ended: &[RiskFinding],
) -> Result<Vec<Change>, Error> {
    let mut service = Service::clone(find::service(view, name)?);
    service.recorded_risks.retain(|it| !ended.contains(&it.finding));
    for finding in found {
        if finding.text.len() + finding.remedy.len() > FINDING_BYTES_MAX {
            let text = format!("risk {} has more than {FINDING_BYTES_MAX} bytes", finding.risk);
            return Err(Error::new(ErrorKind::Invalid, text));
        }
        let Some(settings) = settings(finding.risk, planned.unwrap_or(service.requested_spec())) else {
            continue;
        };
        let record = RecordedRisk { finding: finding.clone(), settings };
        if service.recorded_risks.len() < RECORDS_MAX && !service.recorded_risks.contains(&record) {
            service.recorded_risks.push(record);
        }
    }
    Ok(vec![Change::Put(service.into())])
}
