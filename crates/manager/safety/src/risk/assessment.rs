//! The risks of several writes together, as in the deployment of a stack.

use std::collections::BTreeMap;
use std::sync::Arc;

use engine_json::{ReportedRisks, RiskAssessment, ServiceRisk};
use model::{Risk, ServiceSpec};
use store::View;

use super::deployment::deployment_report;
use super::{OpenRisk, RiskFacts, notes, removal_risks, renamed_database, risks, writers};

/// The write of one service in a dry run.
pub struct TriedWrite {
    /// The state after the writes before it.
    pub before: View,
    pub spec: ServiceSpec,
    pub facts: RiskFacts,
}

/// Returns the risks of removals and of the writes after them, which lead from the state `initial` to `view`.
pub fn assess(initial: &View, removed: &[String], writes: &[TriedWrite], view: &View) -> RiskAssessment {
    let specs: Vec<&ServiceSpec> = writes.iter().map(|write| &write.spec).collect();
    let created = created_services(initial, specs.iter().copied());
    let (mut found, mut reports) = (Vec::new(), BTreeMap::<String, ReportedRisks>::new());
    let (mut lines, mut second_writers) = (Vec::new(), Vec::new());
    for TriedWrite { before, spec, facts } in writes {
        let name = spec.name.as_str();
        let abandoned = reports.values().flat_map(|report| report.abandoned.clone()).collect();
        let facts = RiskFacts { abandoned, created: created.clone(), ..facts.clone() };
        reports.insert(name.to_owned(), deployment_report(before, spec, &facts));
        let new_notes = notes(before, spec, &facts).into_iter().filter(|note| note.is_new);
        lines.extend(new_notes.map(|note| note.finding.note(name)));
        let deployed = facts.deployment.as_ref().map(|deployment| &deployment.services);
        let former = deployed.and_then(|deployed| writers::former_server(view, spec, deployed));
        for OpenRisk { finding, is_new } in risks(before, spec, &facts) {
            // It belongs to the former server, so that no acceptance is stored in the new one.
            let owner = former.as_deref().filter(|_| finding.risk == Risk::TwoWriters).unwrap_or(name);
            found.push(ServiceRisk { service: owner.to_owned(), is_new, ..ServiceRisk::new(name, &finding) });
        }
        // Below format 7, the state after a removal has no record of the service.
        let renamed = renamed_database(initial, spec, &facts);
        let is_reported =
            found.iter().any(|it| it.service == name && it.name == Risk::AbandonedData.as_str());
        if !is_reported {
            found.extend(renamed.map(|finding| ServiceRisk::new(name, &finding)));
        }
        if former.is_none() && writers::is_second_writer(view, spec) {
            second_writers.push(name.to_owned());
        }
    }
    for (name, finding) in removal_risks(initial, removed, &specs) {
        found.push(ServiceRisk::new(&name, &finding));
    }
    reports.retain(|_, report| *report != ReportedRisks::default());
    RiskAssessment {
        risks: found,
        notes: lines,
        second_writers: Some(second_writers),
        is_enforced: true,
        stores_acceptance: true,
        reports,
    }
}

/// Returns the names of the specs that have no service yet.
pub fn created_services<'s>(view: &View, specs: impl Iterator<Item = &'s ServiceSpec>) -> Arc<[String]> {
    specs.filter(|it| view.service_by_name(&it.name).is_none()).map(|it| it.name.clone()).collect()
}
