//! The flag `--accept-risk`, and the risks that a command reports.

use anyhow::{Result, ensure};
use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use client::{Context, Error, Route};
use engine_json::{DryRunRequest, Risk, RiskAssessment, ServiceRisk, ServiceSpec};
use format::escape;

/// The number of services in one request, which keeps it below the size limit of a daemon.
const BATCH_SERVICES: usize = 200;

/// Flags of the commands that change services.
#[derive(Debug, Args)]
pub(crate) struct RiskOptions {
    /// Accept these comma-separated risks; those of a setting stay accepted
    #[arg(long, value_name = "RISK", value_delimiter = ',', value_parser = parser(), hide_possible_values = true)]
    pub accept_risk: Vec<Risk>,
    // It names what every cluster does.
    #[arg(long = "refuse-risks", hide = true)]
    pub _refuse_risks: bool,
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
    /// Set unless the manager has rejected the request, as for a service that does not exist.
    is_assessed: bool,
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
        let mut report = RiskReport::default();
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
                // The cause also fails the write, with a better message.
                Err(Error::ErrorResponse { .. }) => {}
                Err(error) => return Err(error.into()),
            }
        }
        let refused: Vec<ServiceRisk> = report.open.iter().filter(|risk| risk.is_new).cloned().collect();
        ensure!(refused.is_empty(), ServiceRisk::refusal(&refused));
        Ok(report)
    }
}

impl RiskReport {
    /// Adds a response of the manager, given the risks that the flag accepts.
    fn add(&mut self, assessment: RiskAssessment, flagged: &[Risk]) {
        self.is_assessed = true;
        self.notes.extend(assessment.notes);
        for risk in assessment.risks {
            let is_accepted = flagged.iter().any(|it| it.as_str() == risk.name);
            if is_accepted { self.accepted.push(risk) } else { self.open.push(risk) }
        }
    }

    /// Completes the request for one of the assessed removals. Checked alone, it could be refused because of a service
    /// that the same command removes or changes later.
    pub(crate) fn removal_route(&self, route: Route) -> Route {
        if self.is_assessed { route.with("acceptRisks", Risk::RemovedRestriction.as_str()) } else { route }
    }

    /// Returns `true` if a warning of the daemon repeats one of these risks or notes.
    pub(crate) fn covers(&self, warning: &str) -> bool {
        self.open.iter().chain(&self.accepted).any(|risk| risk.warning == warning)
            || self.notes.iter().any(|note| note == warning)
    }

    pub(crate) fn warn(&self, context: &mut Context) {
        let notes = self.notes.iter().map(|note| escape::line(note).into_owned());
        notes
            .chain(self.open.iter().map(ServiceRisk::line))
            .for_each(|it| context.console.write_error_line(&it));
    }
}
