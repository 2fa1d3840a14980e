//! The stages of a plan.

use std::collections::BTreeMap;
use std::sync::Arc;

use control::DryRun;
use engine_json::{ObjectKind, PlanAction, PlanStep, RegistryAuth, ReportedRisks, StackPlan, StackRequest};
use model::{CopyState, DeploymentRecord, NetworkSpec, ReleaseState, ReleaseStep, Secret, VolumeBinding};
use safety::{RiskFacts, TriedWrite};
use store::{Change, View};

use crate::mounts::ProjectFiles;
use crate::planner::{Planner, stack_objects};
use crate::services::{self, ServiceChange};
use crate::trial::try_services;
use crate::unused_objects::{StoredObject, Users};
use crate::{Observations, Queries};

/// The result of [`plan_stack`].
pub enum Outcome {
    Incomplete(Box<Queries>),
    /// The plan has only warnings and refusals.
    Refused(Box<StackPlan>),
    Planned(Box<Plan>),
}

/// The changes that a deployment makes.
pub struct Plan {
    /// What the user sees.
    pub output: StackPlan,
    /// The state after the changes, before any scheduling.
    pub view: View,
    /// The services that change, each with the state before it.
    pub writes: Vec<TriedWrite>,
    /// The ids of the nodes with the data of host paths that are not bound yet. The caller binds them first.
    pub bindings: BTreeMap<String, String>,
    /// All services of the files and the removed ones, as the release gets them.
    pub steps: Vec<ReleaseStep>,
    pub networks: Vec<NetworkSpec>,
    pub(crate) secrets: Vec<Secret>,
    pub(crate) abandoned_paths: Vec<String>,
    pub(crate) orphans: Vec<StoredObject>,
    pub(crate) versioned_secrets: Vec<StoredObject>,
    pub(crate) record: DeploymentRecord,
}

/// Plans the deployment of a stack on the state of a dry run, which also checks the permissions of its user.
pub fn plan_stack(dry_run: DryRun, stack: &str, request: &StackRequest, observed: &Observations) -> Outcome {
    let view = dry_run.view().clone();
    let current = stack_objects(&view, stack);
    let output = StackPlan { index: current.fingerprint(), ..StackPlan::default() };
    let mut planner = Planner {
        stack,
        request,
        observed,
        view: &view,
        current: &current,
        queries: Queries::default(),
        output,
    };
    if request.check_index.as_ref().is_some_and(|index| *index != planner.output.index) {
        let text = format!("stack {stack} has changed since it was planned: look at `stack plan` again");
        planner.output.refusals.push(text);
    }
    planner.skip_builds();
    let plan = planner.plan(dry_run.without_refusal_of_risks());
    let Planner { queries, output, .. } = planner;
    match plan {
        Some(plan) => Outcome::Planned(Box::new(Plan { output, ..plan })),
        None if output.refusals.is_empty() => Outcome::Incomplete(Box::new(queries)),
        None => {
            let StackPlan { refusals, warnings, unresolved_images, .. } = output;
            Outcome::Refused(Box::new(StackPlan {
                refusals,
                warnings,
                unresolved_images,
                ..StackPlan::default()
            }))
        }
    }
}

impl Planner<'_> {
    /// Returns a plan without its output, or `None` if there are queries or refusals.
    fn plan(&mut self, mut dry_run: DryRun) -> Option<Plan> {
        let removed = self.services_to_remove();
        let networks = self.networks();
        let versions = self.secret_versions();
        let mut changes = self.services();
        for change in &mut changes {
            versions.apply(&mut change.spec);
            self.accept_copies(&mut change.spec);
        }
        let files = self.project_files(&mut changes, &removed);
        self.add_running_archives();
        self.finish_specs(&mut changes);
        let untracked = self.compare_untracked_files(&changes);
        let checkout_risks = self.checkout_risks(&changes, &removed, untracked.conflicts);
        self.check_progress()?;
        for spec in control::specs_after_adoption(self.view, self.stack, &self.output.adoptions) {
            // The write of the deployment has the same error.
            let _is_refused = dry_run.put_service(spec);
        }
        let initial = dry_run.view().clone();
        self.try_objects(&mut dry_run, &removed, &networks, &versions.written);
        // Without its network, a service would be refused for the wrong reason.
        self.check_progress()?;

        let order = services::write_order(&changes);
        let mut deployment = files.deployment(changes.iter().map(|change| &change.spec));
        deployment.risks.extend(changes.iter().filter_map(|change| self.lfs_risk(change)));
        let facts = RiskFacts { deployment: Some(Arc::new(deployment)), ..RiskFacts::default() };
        let mut trial = try_services(dry_run.clone(), &changes, &order, &facts);
        let mut assessment = self.assess(&initial, &removed, &mut trial, &mut changes);
        self.check_progress()?;
        assessment.risks.splice(0..0, checkout_risks);
        let records = self.decide_on_risks(assessment, &changes);
        self.check_progress()?;
        store_acceptances(&mut changes, &records.acceptances);
        if !records.acceptances.is_empty() {
            trial = try_services(dry_run, &changes, &order, &facts);
        }
        self.refuse_services(&trial);
        self.check_progress()?;

        let orphans = self.orphans();
        self.output.steps =
            removed.iter().map(|it| PlanStep::new(PlanAction::Remove, ObjectKind::Service, it)).collect();
        self.describe_objects(&networks, &versions.written);
        self.describe_services(&changes, &trial.view, &files);
        self.describe_orphans(&orphans);
        let mut steps: Vec<_> = removed.into_iter().map(ReleaseStep::remove).collect();
        steps.extend(order.iter().filter_map(|index| self.release_step(&changes[*index], &records.reports)));
        let unchanged = trial.writes.split_off(changes.iter().filter(|change| change.is_written()).count());
        let notes = self.mark_repeated(&trial.writes, &unchanged);
        // These are outcomes of each deployment, so they never count as repeated.
        self.output.warnings.extend(files.kept_files.iter().map(|line| format!("warning: {line}")));
        Some(Plan {
            output: StackPlan::default(),
            view: self.with_planned_bindings(trial.view, &files),
            writes: trial.writes,
            bindings: files.bindings,
            steps,
            networks,
            secrets: versions.written,
            abandoned_paths: records.reports.into_values().flat_map(|report| report.abandoned).collect(),
            orphans,
            versioned_secrets: self.versioned_secrets(),
            record: self.deployment_record(untracked.record, notes, &files.host_files),
        })
    }

    /// Adds the bindings that precede the release, so that a forecast places the replicas with their data.
    fn with_planned_bindings(&self, mut view: View, files: &ProjectFiles) -> View {
        let adopted = self.output.adoptions.iter().map(|adoption| (&adoption.volume, &adoption.node_id));
        for (name, node) in adopted.chain(&files.bindings) {
            let Ok(node) = node.parse() else { continue };
            let mut binding =
                VolumeBinding { is_written: model::is_host_directory(name), ..VolumeBinding::new(name) };
            binding.copies.entry(node).or_default().state = CopyState::Created(None);
            view.apply_unchecked(&Change::Put(binding.into()));
        }
        view
    }

    /// Gives the services their images, and finds their differences.
    fn finish_specs(&mut self, changes: &mut [ServiceChange<'_>]) {
        for change in changes.iter_mut() {
            let written = change.spec.clone();
            self.pin_images(change);
            self.label_image_volumes(change);
            services::finish(change, &written);
        }
        self.confirm_reuse(changes);
    }

    fn check_progress(&self) -> Option<()> {
        (self.output.refusals.is_empty() && self.queries == Queries::default()).then_some(())
    }

    fn describe_objects(&mut self, networks: &[NetworkSpec], secrets: &[Secret]) {
        for network in networks {
            self.output.steps.push(PlanStep::new(PlanAction::Create, ObjectKind::Network, &network.name));
        }
        for secret in secrets {
            let action =
                if self.view.secret(secret.id).is_some() { PlanAction::Update } else { PlanAction::Create };
            self.output.steps.push(PlanStep::new(action, secret.kind.into(), &secret.spec.name));
        }
    }

    fn describe_services(&mut self, changes: &[ServiceChange<'_>], after: &View, files: &ProjectFiles) {
        for change in changes {
            let project_mounts = files.mounts.get(&change.spec.name).cloned().unwrap_or_default();
            self.output.steps.push(PlanStep { project_mounts, ..self.service_step(change, after) });
            self.summarize(change);
        }
        let mut releases = self.view.releases_of_stack(self.stack);
        let running = releases.rfind(|it| it.state == ReleaseState::Succeeded && !it.commit.is_empty());
        self.output.running = running.map(|release| engine_json::Release::from(&**release));
    }

    fn describe_orphans(&mut self, orphans: &[StoredObject]) {
        if !orphans.is_empty() {
            let users = Users::of_stack(self.view, self.stack, self.observed.now);
            self.output.steps.extend(orphans.iter().map(|orphan| users.step(orphan)));
        }
    }

    /// An unchanged service gets its stored spec, which the file may spell differently.
    fn release_step(
        &self,
        change: &ServiceChange<'_>,
        reports: &BTreeMap<String, ReportedRisks>,
    ) -> Option<ReleaseStep> {
        let spec = match change.current.filter(|_| change.differences.is_empty()) {
            Some(_) => self.view.service_by_name(&change.spec.name)?.requested_spec().clone(),
            None => change.spec.clone().try_into().ok()?,
        };
        let auth = &change.request.registry_auth;
        let has_auth = !auth.is_empty() && RegistryAuth::from_header(auth).is_ok();
        let found = reports.get(&change.spec.name).into_iter().flat_map(|report| report.found.clone());
        Some(ReleaseStep {
            risks: safety::planned_risks(&spec, found.filter_map(|it| model::RiskFinding::try_from(it).ok())),
            registry_auth: has_auth.then(|| model::RegistryAuth(auth.clone())),
            keeps_replicas: services::keeps_replicas(change.request),
            ..ReleaseStep::put(spec)
        })
    }
}

/// Writes the accepted risks to the labels of their services.
fn store_acceptances(changes: &mut [ServiceChange<'_>], acceptances: &[(String, model::Risk)]) {
    for change in changes {
        for (_, risk) in acceptances.iter().filter(|(name, _)| *name == change.request.spec.name) {
            risk.accept_by_flag(&mut change.spec.labels);
            change.compare();
        }
    }
}
