//! What a client asks of a release.

use std::collections::{BTreeMap, BTreeSet};

use model::{
    DeploymentRecord, FormatVersion, Meta, NetworkSpec, Release, ReleaseFailureAction, ReleaseId,
    ReleaseKind, ReleaseOperation, ReleaseState, ReleaseStep, Secret,
};
use orchestrator::revision::{Action, Rollback, Step};
use release_planner::RunningJobs;
use safety::RiskFacts;
use store::View;

use crate::{Control, Error, ErrorKind, network_references, registry_auth, size_limit};

const TEXT_BYTES_MAX: usize = 4096;

/// A deployment of a stack.
#[derive(Debug, Clone)]
pub struct ReleaseRequest {
    pub id: ReleaseId,
    pub stack: String,
    /// Also those of unchanged services, since an earlier release may yet change them.
    pub steps: Vec<ReleaseStep>,
    pub message: String,
    pub commit: String,
    /// Absent for the setting of the cluster, or else the default rollback.
    pub failure_action: Option<ReleaseFailureAction>,
    pub skips_request_check: bool,
    /// Set if removals do not wait for migrations, which may need their reservations.
    pub removes_first: bool,
    pub running_jobs: RunningJobs,
    /// By the names of services.
    pub risk_facts: BTreeMap<String, RiskFacts>,
    /// What it adds to the record of the stack.
    pub record: DeploymentRecord,
    /// The locations in that record whose risk the user has seen.
    pub abandoned_paths: Vec<String>,
    /// The networks to create.
    pub networks: Vec<NetworkSpec>,
    /// The secrets and configs that are new, or whose labels have changed since their version.
    pub secrets: Vec<Secret>,
}

impl ReleaseRequest {
    pub fn new(id: ReleaseId, stack: &str, steps: Vec<ReleaseStep>) -> Self {
        Self {
            id,
            stack: stack.to_owned(),
            steps,
            message: String::new(),
            commit: String::new(),
            failure_action: None,
            skips_request_check: false,
            removes_first: false,
            running_jobs: RunningJobs::Await,
            risk_facts: BTreeMap::new(),
            record: DeploymentRecord::default(),
            abandoned_paths: Vec::new(),
            networks: Vec::new(),
            secrets: Vec::new(),
        }
    }

    pub(super) fn for_rollback(view: &View, id: ReleaseId, stack: &str, rollback: &Rollback) -> Self {
        let steps = rollback.steps.iter().filter_map(|step| rollback_step(view, step)).collect();
        Self { failure_action: Some(ReleaseFailureAction::Pause), ..Self::new(id, stack, steps) }
    }

    pub(super) fn validate(&self) -> Result<(), Error> {
        let refuse = |text: String| Err(Error::new(ErrorKind::Invalid, text));
        if self.message.len().max(self.commit.len()) > TEXT_BYTES_MAX {
            return refuse(format!(
                "the message and the commit of a release may have {TEXT_BYTES_MAX} bytes each"
            ));
        }
        let mut names = BTreeSet::new();
        for step in &self.steps {
            let (name, stack) = (&step.name, self.stack.as_str());
            if !names.insert(name) {
                return refuse(format!("service {name} is named twice"));
            }
            if step.spec().is_some_and(|spec| spec.stack() != Some(stack)) {
                return refuse(format!("service {name} needs the label {}={stack}", model::STACK_LABEL));
            }
        }
        self.secrets.iter().try_for_each(|secret| secret.spec.validate(secret.kind))?;
        size_limit::check_deployment(&self.steps)
    }
}

/// Returns the write that a step of a rollback needs, if any.
pub(crate) fn rollback_step(view: &View, Step { name, action, .. }: &Step) -> Option<ReleaseStep> {
    match action {
        Action::Create { target } | Action::Update { target, .. } => Some(ReleaseStep {
            registry_auth: registry_auth::for_revision(view, target),
            ..ReleaseStep::put(target.spec.clone())
        }),
        Action::Remove { .. } => Some(ReleaseStep::remove(name.clone())),
        Action::Cancel { .. } => Some(ReleaseStep::new(name.clone(), ReleaseOperation::Cancel)),
        Action::Keep | Action::Skip => None,
    }
}

impl Control {
    /// Returns a release of this client. It gets its position when it is stored.
    pub(super) fn new_release(&self, view: &View, request: &ReleaseRequest) -> Release {
        let mut steps = request.steps.clone();
        for step in &mut steps {
            step.awaits_migrations = step.operation == ReleaseOperation::Remove && !request.removes_first;
            if let ReleaseOperation::Put(spec) = &mut step.operation {
                // Stored specs, with which it is compared, have ids. The check of the step reports errors.
                let _ = network_references::resolve(view, spec);
                crate::format::fill_update_configs(view, spec);
            }
        }
        let setting =
            view.cluster().and_then(|cluster| cluster.spec.labels.extensions().release_failure_action);
        let named_action = request.failure_action.or(setting);
        // A manager of format 6 would take the default rollback for one that may downgrade data.
        let is_held = view.format() < FormatVersion::V7;
        let omitted_action =
            if is_held { ReleaseFailureAction::Pause } else { ReleaseFailureAction::Rollback };
        // Format 6 cannot store that a pause was named.
        let is_default_action = named_action.is_none() || is_held && named_action == Some(omitted_action);
        let now = self.proposer.now();
        Release {
            id: request.id,
            meta: Meta { created_at: now, updated_at: now, ..Meta::default() },
            stack: request.stack.clone(),
            sequence: u64::MAX,
            user: self.proposer.author.user.clone(),
            principal: self.proposer.principal.clone().map(|it| (it.name, it.certificate_digest)),
            message: request.message.clone(),
            commit: request.commit.clone(),
            kind: ReleaseKind::Deploy,
            failure_action: named_action.unwrap_or(omitted_action),
            is_default_action,
            skips_request_check: request.skips_request_check,
            accepted_risks: self.accepted_risks.clone(),
            state: ReleaseState::Queued,
            failure: None,
            number: None,
            rollback: None,
            steps,
            services: Vec::new(),
            takeovers: BTreeMap::new(),
            edits: BTreeSet::new(),
        }
    }
}
