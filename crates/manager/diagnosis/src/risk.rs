//! The risks that are not accepted, as problems.

use std::time::Duration;

use model::{Service, Timestamp, Version};
use problem::{Detected, Kind, Object, Remedy, Severity};
use safety::{OpenRisk, RiskFacts};
use store::View;

/// The time for which a result is reused while no spec changes, since some rules compare all pairs of services.
const REUSE_PERIOD: Duration = Duration::from_secs(5);

/// The last result.
#[derive(Default)]
pub(crate) struct Risks {
    versions: Vec<Version>,
    checked_at: Timestamp,
    found: Vec<Detected>,
}

impl Risks {
    /// Returns a problem for each service and name of a risk.
    pub fn problems(&mut self, view: &View, now: Timestamp) -> Vec<Detected> {
        let versions: Vec<Version> = view.services().map(|service| service.spec_based_on).collect();
        if versions != self.versions || !(self.checked_at..self.checked_at.plus(REUSE_PERIOD)).contains(&now)
        {
            let found = view.services().flat_map(|service| of_service(view, service)).collect();
            *self = Self { versions, checked_at: now, found };
        }
        self.found.clone()
    }
}

fn of_service(view: &View, service: &Service) -> Vec<Detected> {
    let facts = RiskFacts { is_diagnosis: true, ..RiskFacts::default() };
    let risks = safety::risks(view, service.requested_spec(), &facts);
    risks
        .chunk_by(|a, b| a.finding.risk == b.finding.risk)
        .filter_map(|group| detected(service, group))
        .collect()
}

fn detected(service: &Service, group: &[OpenRisk]) -> Option<Detected> {
    let (OpenRisk { finding, is_new: _ }, others) = group.split_first()?;
    let (risk, name) = (finding.risk, &service.spec.name);
    // It has no command, since acceptance is not safe for everyone.
    let remedy = Remedy::advice(if risk.is_acceptance_suggested() {
        format!("{}. If it is intended, update the service with --accept-risk {risk}", finding.remedy)
    } else {
        finding.remedy.clone()
    });
    let cause = format!("risk {risk}: {}", finding.text);
    let detected = Detected::new(Kind::Risk, Severity::Warning, Object::service(service), cause, remedy);
    Some(detected.key(risk).evidence(others.iter().map(|other| other.finding.warning(name))))
}
