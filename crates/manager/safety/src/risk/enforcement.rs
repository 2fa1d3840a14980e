//! What a write of a service does with its risks: it accepts, refuses or records them.

use std::collections::BTreeSet;

use model::{RecordedRisk, Risk, Service, ServiceSpec};
use store::View;

use super::{OpenRisk, RiskFacts, applies, risks, settings};
use crate::Error;

/// Completes the acceptances of a spec, and returns the risks to record. Fails if one is new and not accepted.
pub fn check_risks(
    view: &View,
    spec: &mut ServiceSpec,
    facts: &RiskFacts,
    accepted: &BTreeSet<Risk>,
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
    for OpenRisk { finding, is_new } in risks(view, spec, facts) {
        let is_accepted = accepted.contains(&finding.risk);
        if once.contains(&finding.risk) || (is_accepted && finding.risk.is_of_change()) {
            recorded.retain(|it| it.finding != finding);
        } else if is_accepted {
            spec.labels.edit(|labels| finding.risk.accept_in(labels));
        } else if is_new && !facts.is_automatic {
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
    let mut text = format!("{}. Nothing was changed: make that edit", refused.join("; "));
    let names = Risk::join(names.iter().filter(|risk| risk.is_acceptance_suggested()));
    if !names.is_empty() {
        let label = label::ACCEPT_RISKS.name;
        text = format!("{text}, or accept the risk with --accept-risk {names} or the label {label}={names}");
    }
    Err(Error::Refused(text))
}

/// Checks the risks of an earlier spec, which keeps later acceptances. Returns the service with its records.
pub fn check_rollback_risks(
    view: &View,
    service: &Service,
    spec: &mut ServiceSpec,
    facts: &RiskFacts,
    accepted: &BTreeSet<Risk>,
) -> Result<Service, Error> {
    if *spec == service.spec {
        return Ok(service.clone());
    }
    keep_accepted(spec, &service.spec);
    let facts = RiskFacts { is_rollback: true, ..facts.clone() };
    Ok(Service { recorded_risks: check_risks(view, spec, &facts, accepted)?, ..service.clone() })
}

fn keep_accepted(spec: &mut ServiceSpec, current: &ServiceSpec) {
    for risk in current.labels.extensions().accepted_risks.iter().flatten() {
        spec.labels.edit(|labels| risk.accept_in(labels));
    }
}
