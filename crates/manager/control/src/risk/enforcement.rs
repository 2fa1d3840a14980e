//! What a write of a service does with its risks: it accepts, refuses or records them.

use std::collections::BTreeSet;

use model::{RecordedRisk, Risk, Service, ServiceSpec};
use store::View;

use super::{OpenRisk, RiskFacts, applies, risks, settings};
use crate::{Control, Error, ErrorKind};

impl Control {
    /// Returns the operations for a service with these facts.
    pub fn with_risk_facts(self, risk_facts: RiskFacts) -> Self {
        Self { risk_facts, ..self }
    }

    /// Returns the operations that accept these risks for each service that has them.
    pub fn with_accepted_risks(self, accepted_risks: BTreeSet<Risk>) -> Self {
        Self { accepted_risks, ..self }
    }

    /// Completes the acceptances of a spec, and returns the risks to record. Fails if one is new and not accepted.
    pub(crate) fn check_risks(
        &self,
        view: &View,
        spec: &mut ServiceSpec,
    ) -> Result<Vec<RecordedRisk>, Error> {
        let once = Risk::accepted_once_in(&spec.labels);
        if !once.is_empty() {
            spec.labels.edit(Risk::remove_accepted_once);
        }
        let service = view.service_by_name(&spec.name);
        // An import has checked its own risks, and has already stopped the service in Swarm. It labels the nodes first,
        // which only administrators can do.
        let is_import = service.is_none()
            && spec.labels.contains_key(label::IMPORT_ID.name)
            && view.nodes().any(|node| node.spec.labels.contains_key(label::IMPORT_ID.name));
        if is_import {
            return Ok(Vec::new());
        }
        if spec.labels.extensions().accepted_risks.is_none()
            && let Some(service) = service
        {
            keep_accepted(spec, service.requested_spec());
        }
        let mut recorded = service.map(|service| service.recorded_risks.clone()).unwrap_or_default();
        // Those of the running spec apply again after a rollback.
        recorded.retain(|it| applies(it, spec) || service.is_some_and(|service| applies(it, &service.spec)));
        let (mut refused, mut names) = (Vec::new(), BTreeSet::new());
        for OpenRisk { finding, is_new } in risks(view, spec, &self.risk_facts) {
            let is_accepted = self.accepted_risks.contains(&finding.risk);
            if once.contains(&finding.risk) || (is_accepted && finding.risk.is_of_change()) {
                recorded.retain(|it| it.finding != finding);
            } else if is_accepted {
                spec.labels.edit(|labels| finding.risk.accept_in(labels));
            } else if is_new && !self.risk_facts.is_automatic {
                names.insert(finding.risk);
                refused.push(finding.warning(&spec.name));
            } else if let Some(settings) = settings(finding.risk, spec) {
                let record = RecordedRisk { finding, settings };
                recorded.retain(|it| *it != record);
                recorded.push(record);
            }
        }
        if refused.is_empty() {
            return Ok(recorded);
        }
        let names = Risk::join(&names);
        let text = format!(
            "{}. Nothing was changed: make that edit, or accept the risk with --accept-risk {names} or the label {}={names}",
            refused.join("; "),
            label::ACCEPT_RISKS.name
        );
        Err(Error::new(ErrorKind::FailedPrecondition, text))
    }

    /// Checks the risks of an earlier spec, which keeps later acceptances. Returns the service with its records.
    pub(crate) fn check_rollback_risks(
        &self,
        view: &View,
        service: &Service,
        spec: &mut ServiceSpec,
    ) -> Result<Service, Error> {
        if *spec == service.spec {
            return Ok(service.clone());
        }
        keep_accepted(spec, &service.spec);
        let control =
            self.clone().with_risk_facts(RiskFacts { is_rollback: true, ..self.risk_facts.clone() });
        Ok(Service { recorded_risks: control.check_risks(view, spec)?, ..service.clone() })
    }
}

fn keep_accepted(spec: &mut ServiceSpec, current: &ServiceSpec) {
    for risk in current.labels.extensions().accepted_risks.iter().flatten() {
        spec.labels.edit(|labels| risk.accept_in(labels));
    }
}
