//! The flags `--accept-risk` and `--refuse-risks`, and the risks that a command reports.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};
use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use client::{Context, Error, Route};
use engine_json::{
    DryRunRequest, ReportedRisks, Risk, RiskAssessment, RiskFinding, ServiceRisk, ServiceSpec,
};
use format::escape;

/// The number of services in one request, which keeps it below the size limit of a daemon.
const BATCH_SERVICES: usize = 200;

/// Flags of the commands that change services.
#[derive(Debug, Args)]
pub(crate) struct RiskOptions {
    /// Accept these comma-separated risks; those of a setting stay accepted
    #[arg(long, value_name = "RISK", value_delimiter = ',', value_parser = parser(), hide_possible_values = true)]
    pub accept_risk: Vec<Risk>,
    /// Change nothing if there is a risk that is not accepted
    #[arg(long)]
    pub refuse_risks: bool,
}

pub(crate) fn parser() -> impl TypedValueParser<Value = Risk> {
    PossibleValuesParser::new(Risk::ALL.map(Risk::as_str)).try_map(|name| name.parse::<Risk>())
}

/// The risks of the changes of one command.
#[derive(Default)]
pub(crate) struct RiskReport {
    pub open: Vec<ServiceRisk>,
    /// Those that the flag accepts.
    accepted: Vec<ServiceRisk>,
    /// Lines about effects that are never refused.
    notes: Vec<String>,
    /// The acceptances to store, with the names of the services.
    acceptances: Vec<(String, Risk)>,
    /// What is to be recorded once the services are written, by their names.
    reports: BTreeMap<String, ReportedRisks>,
    /// The services of the files, if the command deploys a stack.
    deployed: Option<Vec<String>>,
    /// Set if the command or the cluster refuses risks.
    pub are_refused: bool,
}

/// The origin of the specs whose risks are assessed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    Update,
    Rollback,
}

impl RiskOptions {
    /// Adds all acceptances of the flag to a spec.
    pub(crate) fn accept(&self, spec: &mut ServiceSpec) {
        self.accept_risk.iter().for_each(|risk| risk.accept_by_flag(&mut spec.labels));
    }

    /// Applies `--refuse-risks` to services whose writes return their risks as warnings.
    pub(crate) async fn check(
        &self,
        context: &Context,
        specs: &[ServiceSpec],
        direction: Direction,
    ) -> Result<()> {
        if self.refuse_risks {
            let request = DryRunRequest { services: specs.to_vec(), ..DryRunRequest::default() };
            self.assess(context, request, direction).await?;
        }
        Ok(())
    }

    /// Prints the risks of removing these services together, or fails if one is refused.
    pub(crate) async fn check_removal(
        &self,
        context: &mut Context,
        removed: Vec<String>,
    ) -> Result<RiskReport> {
        let request = DryRunRequest { removed, ..DryRunRequest::default() };
        let report = self.assess(context, request, Direction::Update).await?;
        report.warn(context);
        Ok(report)
    }

    /// Returns the risks that the manager finds, or fails if one is refused.
    pub(crate) async fn assess(
        &self,
        context: &Context,
        mut request: DryRunRequest,
        direction: Direction,
    ) -> Result<RiskReport> {
        let deployed = request.deployment.as_ref().map(|it| it.services.clone());
        let mut report = RiskReport { deployed, are_refused: self.refuse_risks, ..RiskReport::default() };
        let services = std::mem::take(&mut request.services);
        let mut batches: Vec<&[ServiceSpec]> = services.chunks(BATCH_SERVICES).collect();
        if batches.is_empty() {
            batches.push(&[]);
        }
        for batch in batches {
            request.services = batch.to_vec();
            let response: Result<RiskAssessment, Error> = context
                .engine
                .post(
                    Route::new("/drover/risks").with_flag("rollback", direction == Direction::Rollback),
                    &request,
                )
                .await;
            match response {
                Ok(assessment) => report.add(assessment, &self.accept_risk),
                // An earlier daemon lacks the route. Any other cause also fails the write, with a better message.
                // Mounts of the project, which only a later daemon gets, are never deployed unchecked.
                Err(Error::ErrorResponse { message, .. }) => {
                    ensure!(
                        !self.refuse_risks
                            && request.deployment.as_ref().is_none_or(|it| it.mounts.is_empty()),
                        "the daemon cannot check risks, so nothing was changed: {message}"
                    );
                }
                Err(error) => return Err(error.into()),
            }
        }
        let is_refused = |risk: &&ServiceRisk| self.refuse_risks || (report.are_refused && risk.is_new);
        let refused: Vec<ServiceRisk> = report.open.iter().filter(is_refused).cloned().collect();
        ensure!(
            refused.is_empty(),
            "risks are refused, so nothing was changed:\n{}",
            report.describe(&refused).join("\n")
        );
        Ok(report)
    }
}

impl RiskReport {
    /// Adds a response of the manager, given the risks that the flag accepts.
    fn add(&mut self, assessment: RiskAssessment, flagged: &[Risk]) {
        let RiskAssessment { risks, notes, second_writers, refuses_risks, stores_acceptance, reports } =
            assessment;
        self.are_refused |= refuses_risks;
        self.notes.extend(notes);
        let mut acceptances = Vec::new();
        for risk in risks {
            match flagged.iter().find(|it| it.as_str() == risk.name && self.can_accept(&risk)) {
                Some(name) => {
                    acceptances.push((risk.service.clone(), *name));
                    self.accepted.push(risk);
                }
                None => self.open.push(risk),
            }
        }
        // The risk is found at the later write of a pair, which may be that of the database.
        if let Some(services) = second_writers.filter(|_| flagged.contains(&Risk::TwoWriters)) {
            acceptances.retain(|(_, risk)| *risk != Risk::TwoWriters);
            acceptances.extend(services.into_iter().map(|service| (service, Risk::TwoWriters)));
        }
        if !stores_acceptance {
            return;
        }
        self.acceptances.extend(acceptances);
        for (service, mut report) in reports {
            report
                .found
                .retain(|found| self.open.iter().any(|it| it.service == service && it.name == found.name));
            self.reports.insert(service, report);
        }
    }

    /// Returns `false` for a second server that is not in the files, as after the rename of a database.
    fn can_accept(&self, risk: &ServiceRisk) -> bool {
        risk.name != Risk::TwoWriters.as_str()
            || self.deployed.as_ref().is_none_or(|it| it.contains(&risk.service))
    }

    /// Adds a note that only the client can know, unless the spec accepts its name.
    pub(crate) fn add_note(&mut self, spec: &ServiceSpec, finding: &RiskFinding) {
        if !Risk::accepted_in(&spec.labels).contains(&finding.risk) {
            self.notes.push(finding.note(&spec.name));
        }
    }

    /// Records the risks that follow from the client's facts, for services that have their new specs.
    pub(crate) async fn record(&self, context: &mut Context, services: &[&str]) {
        for service in services {
            let Some(report) = self.reports.get(*service) else { continue };
            let route = Route::new(format!("/drover/services/{service}/risks"));
            if let Err(error) = context.engine.post_raw(route, report).await {
                context.console.write_error_line(&format!(
                    "warning: cannot record the risks of service {service}: {error}"
                ));
            }
        }
    }

    /// Completes the request for one of the assessed removals. Checked alone, it could be refused because of a service
    /// that the same command removes or changes later.
    pub(crate) fn removal_route(&self, route: Route) -> Route {
        if self.are_refused { route.with("acceptRisks", Risk::RemovedRestriction.as_str()) } else { route }
    }

    /// Returns the acceptances to store in a service.
    pub(crate) fn acceptances(&self, service: &str) -> Vec<Risk> {
        self.acceptances.iter().filter(|(name, _)| name == service).map(|(_, risk)| *risk).collect()
    }

    /// Returns `true` if a warning of the daemon repeats one of these risks or notes.
    pub(crate) fn covers(&self, warning: &str) -> bool {
        self.open.iter().chain(&self.accepted).any(|risk| risk.warning == warning)
            || self.notes.iter().any(|note| note == warning)
    }

    pub(crate) fn lines(&self) -> Vec<String> {
        self.notes
            .iter()
            .map(|note| escape::line(note).into_owned())
            .chain(self.describe(&self.open))
            .collect()
    }

    pub(crate) fn warn(&self, context: &mut Context) {
        self.lines().iter().for_each(|line| context.console.write_error_line(line));
    }

    fn describe(&self, risks: &[ServiceRisk]) -> Vec<String> {
        let names: BTreeSet<&str> =
            risks.iter().filter(|risk| self.can_accept(risk)).map(|risk| risk.name.as_str()).collect();
        let advice = (!names.is_empty()).then(|| {
            format!("Make these edits, or accept with --accept-risk {}", Vec::from_iter(names).join(","))
        });
        let all = risks.iter().map(|risk| &risk.warning).chain(&advice);
        all.map(|line| escape::line(line).into_owned()).collect()
    }
}
