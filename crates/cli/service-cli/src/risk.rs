//! The flags `--accept-risk` and `--refuse-risks`, and the risks that a command reports.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use client::{Context, Error, Route};
use engine_json::{DryRunRequest, Risk, RiskAssessment, RiskFinding, ServiceRisk, ServiceSpec};
use format::escape;

/// The number of services in one request, which keeps it below the size limit of a daemon.
const BATCH_SERVICES: usize = 200;

/// Flags of the commands that change services.
#[derive(Debug, Args)]
pub(crate) struct RiskOptions {
    /// Accept these comma-separated risks, also for later changes
    #[arg(long, value_name = "RISK", value_delimiter = ',', value_parser = parser(), hide_possible_values = true)]
    pub accept_risk: Vec<Risk>,
    /// Change nothing if there is a risk that is not accepted
    #[arg(long)]
    pub refuse_risks: bool,
}

fn parser() -> impl TypedValueParser<Value = Risk> {
    PossibleValuesParser::new(Risk::ALL.map(Risk::as_str)).try_map(|name| name.parse::<Risk>())
}

/// The risks of the changes of one command.
#[derive(Default)]
pub(crate) struct RiskReport {
    pub open: Vec<ServiceRisk>,
    /// Those that the flag accepts.
    accepted: Vec<ServiceRisk>,
    stores_acceptance: bool,
}

impl RiskOptions {
    /// Adds all acceptances of the flag to a spec.
    pub(crate) fn accept(&self, spec: &mut ServiceSpec) {
        self.accept_risk.iter().for_each(|risk| risk.accept_in(&mut spec.labels));
    }

    /// Checks services whose writes return the manager's risks as warnings. Returns the risks that only the client sees.
    pub(crate) async fn check(
        &self,
        context: &Context,
        specs: &[ServiceSpec],
        own: RiskReport,
    ) -> Result<RiskReport> {
        if self.refuse_risks || !own.open.is_empty() {
            let request = DryRunRequest { services: specs.to_vec(), ..DryRunRequest::default() };
            self.assess(context, request, &own).await?;
        }
        Ok(own)
    }

    /// Returns the manager's risks together with those of the client, or fails if one is refused.
    pub(crate) async fn assess(
        &self,
        context: &Context,
        mut request: DryRunRequest,
        own: &RiskReport,
    ) -> Result<RiskReport> {
        let (mut risks, mut last) = (own.open.clone(), RiskAssessment::default());
        for batch in std::mem::take(&mut request.services).chunks(BATCH_SERVICES) {
            request.services = batch.to_vec();
            let response: Result<RiskAssessment, Error> =
                context.engine.post(Route::new("/drover/risks"), &request).await;
            match response {
                Ok(assessment) => last = assessment,
                // An earlier daemon lacks the route. Any other cause also fails the write, with a better message.
                Err(Error::ErrorResponse { message, .. }) => {
                    ensure!(
                        !self.refuse_risks,
                        "the daemon cannot check risks, so nothing was changed: {message}"
                    );
                }
                Err(error) => return Err(error.into()),
            }
            risks.append(&mut last.risks);
        }
        let (accepted, open): (Vec<_>, Vec<_>) =
            risks.into_iter().partition(|risk| self.accept_risk.iter().any(|it| it.as_str() == risk.name));
        let is_refused = |risk: &&ServiceRisk| self.refuse_risks || (last.refuses_risks && risk.is_new);
        let refused: Vec<ServiceRisk> = open.iter().filter(is_refused).cloned().collect();
        ensure!(
            refused.is_empty(),
            "risks are refused, so nothing was changed:\n{}",
            lines(&refused).join("\n")
        );
        Ok(RiskReport { open, accepted, stores_acceptance: last.stores_acceptance })
    }
}

impl RiskReport {
    /// Adds a risk that only the client can see, unless the spec accepts it.
    pub(crate) fn add(&mut self, spec: &ServiceSpec, finding: &RiskFinding) {
        if !Risk::accepted_in(&spec.labels).contains(&finding.risk) {
            self.open.push(ServiceRisk::new(&spec.name, finding));
        }
    }

    /// Returns the acceptances to store in a service.
    pub(crate) fn acceptances(&self, service: &str) -> Vec<Risk> {
        let own = self.accepted.iter().filter(|risk| self.stores_acceptance && risk.service == service);
        own.filter_map(|risk| risk.name.parse().ok()).collect()
    }

    /// Returns `true` if a warning of the daemon repeats one of these risks.
    pub(crate) fn covers(&self, warning: &str) -> bool {
        self.open.iter().chain(&self.accepted).any(|risk| risk.warning == warning)
    }

    pub(crate) fn lines(&self) -> Vec<String> {
        lines(&self.open)
    }

    pub(crate) fn warn(&self, context: &mut Context) {
        self.lines().iter().for_each(|line| context.console.write_error_line(line));
    }
}

fn lines(risks: &[ServiceRisk]) -> Vec<String> {
    let names: BTreeSet<&str> = risks.iter().map(|risk| risk.name.as_str()).collect();
    let advice =
        format!("Make these edits, or accept with --accept-risk {}", Vec::from_iter(names).join(","));
    let all = risks.iter().map(|risk| &risk.warning).chain(risks.first().map(|_| &advice));
    all.map(|line| escape::line(line).into_owned()).collect()
}
