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
    stores_acceptance: bool,
    /// What the client has found, with the names of the services.
    found: Vec<(String, RiskFinding)>,
    /// What the client has ruled out, although it may be recorded.
    ended: Vec<(String, RiskFinding)>,
    /// The locations that a deployment leaves behind, with the names of the services.
    abandoned: Vec<(String, String)>,
    /// The services whose images are yet to be built, so that the risks of these are unknown.
    pub unbuilt: BTreeSet<String>,
    /// Set if the command or the cluster refuses risks.
    pub are_refused: bool,
    is_rollback: bool,
}

impl RiskOptions {
    /// Adds all acceptances of the flag to a spec.
    pub(crate) fn accept(&self, spec: &mut ServiceSpec) {
        self.accept_risk.iter().for_each(|risk| risk.accept_by_flag(&mut spec.labels));
    }

    /// Checks services whose writes return the manager's risks as warnings. Returns the risks that only the client sees.
    pub(crate) async fn check(
        &self,
        context: &Context,
        specs: &[ServiceSpec],
        own: RiskReport,
    ) -> Result<RiskReport> {
        if !self.refuse_risks && own.open.is_empty() {
            return Ok(own);
        }
        let request = DryRunRequest { services: specs.to_vec(), ..DryRunRequest::default() };
        let all = self.assess(context, request, &own).await?;
        Ok(RiskReport { open: own.open, ..all })
    }

    /// Prints the risks of removing these services together, or fails if one is refused. Those of `own` can only
    /// refuse the removal, since a warning would come too late for their remedy.
    pub(crate) async fn check_removal(
        &self,
        context: &mut Context,
        removed: Vec<String>,
        own: &RiskReport,
    ) -> Result<RiskReport> {
        let request = DryRunRequest { removed, ..DryRunRequest::default() };
        let mut report = self.assess(context, request, own).await?;
        report.open.retain(|risk| !own.covers(&risk.warning));
        report.warn(context);
        Ok(report)
    }

    /// Returns the manager's risks together with those of the client, or fails if one is refused.
    pub(crate) async fn assess(
        &self,
        context: &Context,
        mut request: DryRunRequest,
        own: &RiskReport,
    ) -> Result<RiskReport> {
        let (mut risks, mut reports, mut last) = (Vec::new(), BTreeMap::new(), RiskAssessment::default());
        let services = std::mem::take(&mut request.services);
        let mut batches: Vec<&[ServiceSpec]> = services.chunks(BATCH_SERVICES).collect();
        if batches.is_empty() && !request.removed.is_empty() {
            batches.push(&[]);
        }
        for batch in batches {
            request.services = batch.to_vec();
            let response: Result<RiskAssessment, Error> = context
                .engine
                .post(Route::new("/drover/risks").with_flag("rollback", own.is_rollback), &request)
                .await;
            match response {
                Ok(assessment) => last = assessment,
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
            reports.append(&mut last.reports);
            risks.append(&mut last.risks);
        }
        let mut merged = own.merge(risks);
        for (service, report) in reports {
            merged.add_report(&service, report)?;
        }
        merged.found.retain(|(_, it)| !(it.risk.is_of_change() && self.accept_risk.contains(&it.risk)));
        let (accepted, open): (Vec<_>, Vec<_>) = merged
            .open
            .into_iter()
            .partition(|risk| self.accept_risk.iter().any(|it| it.as_str() == risk.name));
        let is_refused = |risk: &&ServiceRisk| self.refuse_risks || (last.refuses_risks && risk.is_new);
        let refused: Vec<ServiceRisk> = open.iter().filter(is_refused).cloned().collect();
        ensure!(
            refused.is_empty(),
            "risks are refused, so nothing was changed:\n{}",
            lines(&refused).join("\n")
        );
        let are_refused = self.refuse_risks || last.refuses_risks;
        Ok(RiskReport { open, accepted, are_refused, stores_acceptance: last.stores_acceptance, ..merged })
    }
}

impl RiskReport {
    /// Returns the empty report of a return to earlier specs.
    pub(crate) fn of_rollback() -> Self {
        Self { is_rollback: true, ..Self::default() }
    }

    /// Adds a risk that only the client can see, unless the spec accepts it.
    pub(crate) fn add(&mut self, spec: &ServiceSpec, finding: &RiskFinding) {
        if !Risk::accepted_in(&spec.labels).contains(&finding.risk) {
            self.open.push(ServiceRisk::new(&spec.name, finding));
            self.found.push((spec.name.clone(), finding.clone()));
        }
    }

    /// Adds a risk of the files, unless the spec accepts it. No change causes it, so the cluster neither refuses nor
    /// records it.
    pub(crate) fn add_of_files(&mut self, spec: &ServiceSpec, finding: &RiskFinding) {
        if !Risk::accepted_in(&spec.labels).contains(&finding.risk) {
            self.open.push(ServiceRisk { is_new: false, ..ServiceRisk::new(&spec.name, finding) });
        }
    }

    /// Adds what the manager has concluded from the facts of this client, and is to be recorded.
    fn add_report(&mut self, service: &str, report: ReportedRisks) -> Result<()> {
        for finding in report.found {
            let finding = RiskFinding::try_from(finding)?;
            if self.covers(&finding.warning(service)) {
                self.found.push((service.to_owned(), finding));
            }
        }
        for finding in report.ended {
            self.ended.push((service.to_owned(), finding.try_into()?));
        }
        self.abandoned.extend(report.abandoned.into_iter().map(|location| (service.to_owned(), location)));
        Ok(())
    }

    /// Notes that a service does not have a risk that an earlier command may have recorded.
    pub(crate) fn rule_out(&mut self, spec: &ServiceSpec, finding: RiskFinding) {
        self.ended.push((spec.name.clone(), finding));
    }

    /// Adds the manager's risks. Of the client's results, only those that differ from them remain to be recorded.
    fn merge(&self, mut open: Vec<ServiceRisk>) -> Self {
        let warning = |(service, finding): &(String, RiskFinding)| finding.warning(service);
        let known: BTreeSet<String> = open.iter().map(|risk| risk.warning.clone()).collect();
        let (mut found, mut ended) = (self.found.clone(), self.ended.clone());
        found.retain(|it| !known.contains(&warning(it)));
        ended.retain(|it| known.contains(&warning(it)));
        open.retain(|risk| {
            let is_of_image =
                matches!(risk.name.parse::<Risk>(), Ok(Risk::AnonymousVolume | Risk::OutdatedImage));
            let is_unknown = is_of_image && self.unbuilt.contains(&risk.service);
            !is_unknown && ended.iter().all(|it| warning(it) != risk.warning)
        });
        open.extend(self.open.iter().filter(|risk| !known.contains(&risk.warning)).cloned());
        Self { open, found, ended, ..Self::default() }
    }

    /// Records the client's risks of services that have their new specs, so that they become problems.
    pub(crate) async fn record(&self, context: &mut Context, services: &[&str]) {
        let is_selected =
            |it: &&(String, RiskFinding)| self.stores_acceptance && services.contains(&it.0.as_str());
        let mut reports = BTreeMap::<&String, ReportedRisks>::new();
        for (service, finding) in self.found.iter().filter(is_selected) {
            reports.entry(service).or_default().found.push(finding.clone().into());
        }
        for (service, finding) in self.ended.iter().filter(is_selected) {
            reports.entry(service).or_default().ended.push(finding.clone().into());
        }
        for (service, location) in self.abandoned.iter().filter(|it| services.contains(&it.0.as_str())) {
            reports.entry(service).or_default().abandoned.push(location.clone());
        }
        for (service, report) in reports {
            let route = Route::new(format!("/drover/services/{service}/risks"));
            if let Err(error) = context.engine.post_raw(route, &report).await {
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
