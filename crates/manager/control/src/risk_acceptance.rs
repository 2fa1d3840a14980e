//! The facts and acceptances of a request, and the risks that clients report.

use std::collections::BTreeSet;
use std::sync::Arc;

use authorization::Operation;
use model::{Risk, RiskFinding};
use safety::RiskFacts;
use store::View;

use crate::{Control, Error, find};

impl Control {
    /// Returns the operations for a service with these facts.
    pub fn with_risk_facts(self, risk_facts: RiskFacts) -> Self {
        Self { risk_facts, ..self }
    }

    /// Returns the operations that accept these risks for each service that has them.
    pub fn with_accepted_risks(self, accepted_risks: BTreeSet<Risk>) -> Self {
        Self { accepted_risks, ..self }
    }

    /// Records that the user has seen the risks of these locations of the stack of a service.
    pub async fn report_abandoned(&self, name: &str, locations: &[String]) -> Result<(), Error> {
        // Users cannot write records themselves.
        let updated = self.proposer.inner.update(|view: &View| {
            let service = find::service(view, name)?;
            self.proposer.authorize(view, Operation::Edit(&Arc::clone(service).into()))?;
            let change = service.spec.stack().and_then(|stack| safety::abandon_paths(view, stack, locations));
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
        let decide = |view: &View| {
            let service = find::service(view, name)?;
            Ok::<_, Error>(vec![safety::record_report(service, found, ended)?])
        };
        self.proposer.update(decide).await.map(drop)
    }
}
