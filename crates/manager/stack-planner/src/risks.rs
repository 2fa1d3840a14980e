//! What a deployment does with its risks: it accepts, refuses or reports them.

use std::collections::BTreeMap;

use engine_json::{ReportedRisks, Risk, RiskAssessment, RiskFinding, ServiceRisk, ServiceSpec};
use format::escape;

use crate::mounts::has_several_replicas;
use crate::planner::Planner;
use crate::services::ServiceChange;

/// What has to be stored because of the risks of a deployment.
#[derive(Default)]
pub(crate) struct RiskRecords {
    /// The acceptances of the flag, with the names of the services that have these risks.
    pub acceptances: Vec<(String, Risk)>,
    /// What only the facts of the client show, by the names of services.
    pub reports: BTreeMap<String, ReportedRisks>,
}

impl Planner<'_> {
    fn accepted_risks(&self) -> Vec<Risk> {
        self.request.accept_risks.iter().filter_map(|name| name.parse().ok()).collect()
    }

    /// Returns the risks of what the checkout lacks. Only a plan can see them, so that their acceptance is not stored.
    pub(crate) fn checkout_risks(
        &mut self,
        changes: &[ServiceChange<'_>],
        removed: &[String],
        mut conflicts: BTreeMap<String, Vec<model::RiskFinding>>,
    ) -> Vec<ServiceRisk> {
        let mut found = Vec::new();
        for name in removed {
            found.extend(self.omitted_file_risk(name).map(|finding| (name, finding)));
        }
        for change in changes {
            let mut findings = self.unset_variable_risks(change);
            findings.extend(conflicts.remove(&change.spec.name).unwrap_or_default());
            if !change.differences.is_empty() {
                findings.extend(self.omitted_file_risk(&change.spec.name));
            }
            findings.retain(|finding| !Risk::accepted_in(&change.spec.labels).contains(&finding.risk));
            found.extend(findings.into_iter().map(|finding| (&change.spec.name, finding)));
        }
        let flagged = self.accepted_risks();
        found.retain(|(_, finding)| !flagged.contains(&finding.risk));
        found.iter().map(|(name, finding)| ServiceRisk::new(name, finding)).collect()
    }

    /// Stores the flags with which several replicas get files on each node. The acceptance changes what is
    /// planned, so it does not depend on a reported risk.
    pub(crate) fn accept_copies(&self, spec: &mut ServiceSpec) {
        let has_mounts = spec.task_template.container_spec.iter().any(|it| !it.mounts.is_empty());
        if !has_mounts || !has_several_replicas(spec) {
            return;
        }
        for risk in self.accepted_risks() {
            if matches!(risk, Risk::SeparateCopies | Risk::SplitDirectory) {
                risk.accept_in(&mut spec.labels);
            }
        }
    }

    /// Adds the risks that are not accepted to the output, or refuses them.
    pub(crate) fn decide_on_risks(
        &mut self,
        assessment: RiskAssessment,
        changes: &[ServiceChange<'_>],
    ) -> RiskRecords {
        let RiskAssessment {
            risks,
            mut notes,
            second_writers,
            is_enforced: _,
            stores_acceptance: _,
            mut reports,
        } = assessment;
        // No flag accepts a second server that is not in the files, as after the rename of a database.
        let can_accept = |risk: &ServiceRisk| {
            risk.name != Risk::TwoWriters.as_str() || changes.iter().any(|it| it.spec.name == risk.service)
        };
        let (flagged, mut acceptances, mut open) = (self.accepted_risks(), Vec::new(), Vec::new());
        for risk in risks {
            match flagged.iter().find(|it| it.as_str() == risk.name && can_accept(&risk)) {
                // That risk is found at the later write of a pair, which may be that of the database.
                Some(Risk::TwoWriters) => {}
                Some(name) => acceptances.push((risk.service, *name)),
                None => open.push(risk),
            }
        }
        if flagged.contains(&Risk::TwoWriters) {
            acceptances.extend(second_writers.into_iter().flatten().map(|name| (name, Risk::TwoWriters)));
        }
        let mut refused = open.clone();
        refused.retain(|risk| risk.is_new);
        if !refused.is_empty() {
            self.output.refusals.push(ServiceRisk::refusal(&refused));
        }
        for (service, report) in &mut reports {
            report
                .found
                .retain(|found| open.iter().any(|it| it.service == *service && it.name == found.name));
        }
        notes.extend(changes.iter().flat_map(|change| self.changed_variables(change)));
        self.output.notes = notes.iter().map(|note| escape::line(note).into_owned()).collect();
        self.output.notes.extend(open.iter().map(ServiceRisk::line));
        self.output.risks = open;
        RiskRecords { acceptances, reports }
    }

    /// Returns a note for each variable that runs with the literal text of an env file, and gets its interpreted value.
    fn changed_variables(&self, change: &ServiceChange<'_>) -> Vec<String> {
        let Some(current) = change.current_spec() else { return Vec::new() };
        if Risk::accepted_in(&change.spec.labels).contains(&Risk::ChangedEnvironment) {
            return Vec::new();
        }
        let has = |spec: &ServiceSpec, variable: &String| {
            spec.task_template.container_spec.iter().any(|container| container.env.contains(variable))
        };
        let variables = self.request.interpreted_variables.iter();
        let changed = variables.filter(|(literal, value)| has(current, literal) && has(&change.spec, value));
        // The values may be passwords.
        let names = changed.filter_map(|(literal, _)| Some(literal.split_once('=')?.0));
        let note = |name: &str| {
            let text = format!(
                "the running value of {name} changes, since quotes, `$` and `#` in env files are interpreted"
            );
            let remedy = "write `env_file: [{path: FILE, format: raw}]`";
            RiskFinding::new(Risk::ChangedEnvironment, text, remedy).note(&change.spec.name)
        };
        names.map(note).collect()
    }
}
