//! Releases: the changes of a stack that are committed together, and have one outcome.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Meta, RecordedRisk, RegistryAuth, ReleaseId, RevisionId, Risk, ServiceSpec};

/// A deployment or rollback of a stack. Written by: `release-planner`.
#[derive(Debug, Clone, PartialEq)]
pub struct Release {
    /// Chosen by the client, so that it can repeat its request.
    pub id: ReleaseId,
    pub meta: Meta,
    pub stack: String,
    /// The position among the releases of the stack. It is unique, so that simultaneous releases conflict.
    pub sequence: u64,
    pub user: String,
    /// The name and certificate digest of the user whose role limits each step; absent for full access.
    pub principal: Option<(String, Vec<u8>)>,
    pub message: String,
    pub commit: String,
    pub kind: ReleaseKind,
    pub failure_action: ReleaseFailureAction,
    /// Set if nobody has named its failure action. Its rollback then downgrades no data.
    pub is_default_action: bool,
    pub skips_request_check: bool,
    pub accepted_risks: BTreeSet<Risk>,
    pub state: ReleaseState,
    /// The reason for an outcome other than success.
    pub failure: Option<ReleaseFailure>,
    /// The revision of the stack, once it has made one.
    pub number: Option<u32>,
    /// The automatic rollback that followed its failure.
    pub rollback: Option<ReleaseId>,
    /// The remaining steps, in their order.
    pub steps: Vec<ReleaseStep>,
    /// The results of the other steps.
    pub services: Vec<StepResult>,
    /// The services that later writes have taken over, by name. The release neither writes, cancels nor restores them.
    pub takeovers: BTreeMap<String, Takeover>,
    /// What later writes have changed in its other services, by name. An automatic rollback keeps it.
    pub edits: BTreeSet<(String, SpecPart)>,
}

impl Release {
    /// Returns the removals at the end of a deployment. Their services serve until all others have succeeded.
    pub fn final_removals(&self) -> &[ReleaseStep] {
        let last_write = self.steps.iter().rposition(|step| step.operation != ReleaseOperation::Remove);
        let has_written = self.services.iter().any(|result| result.action != StepAction::Remove);
        if self.kind != ReleaseKind::Deploy || last_write.is_none() && !has_written {
            return &[];
        }
        &self.steps[last_write.map_or(0, |index| index + 1)..]
    }
}

/// The origin of a release. `to` is the restored revision of the stack.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReleaseKind {
    Deploy,
    Rollback { to: u32 },
    AutomaticRollback { to: u32 },
}

impl ReleaseKind {
    /// Returns the revision of the stack that a rollback restores.
    pub fn restored_number(self) -> Option<u32> {
        match self {
            Self::Deploy => None,
            Self::Rollback { to } | Self::AutomaticRollback { to } => Some(to),
        }
    }
}

/// What happens to a stack whose release fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum ReleaseFailureAction {
    Pause,
    Rollback,
}

impl ReleaseFailureAction {
    pub fn parse(text: &str) -> Option<Self> {
        [Self::Pause, Self::Rollback].into_iter().find(|it| it.as_str().eq_ignore_ascii_case(text.trim()))
    }

    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// The progress of a release.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReleaseState {
    Queued,
    Running,
    Succeeded,
    Failed,
    Cancelled,
    Superseded,
}

impl ReleaseState {
    /// Returns `true` for an outcome, which is final.
    pub fn has_ended(self) -> bool {
        !matches!(self, Self::Queued | Self::Running)
    }
}

/// The reason why a release has not succeeded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReleaseFailure {
    pub service: String,
    pub reason: String,
    /// The task whose log may explain it.
    pub task: Option<crate::TaskId>,
}

/// The part of a release that concerns one service.
#[derive(Debug, Clone, PartialEq)]
pub struct ReleaseStep {
    pub name: String,
    pub operation: ReleaseOperation,
    /// Absent if the service keeps its credentials.
    pub registry_auth: Option<RegistryAuth>,
    /// Set if an existing service keeps the number of replicas that it has by then.
    pub keeps_replicas: bool,
    /// Set if the migrations of the earlier steps have to succeed first.
    pub awaits_migrations: bool,
    /// The risks that only the plan could see. The service gets them with this step.
    pub risks: Vec<RecordedRisk>,
}

/// What a step does.
#[derive(Debug, Clone, PartialEq)]
pub enum ReleaseOperation {
    /// Creates, updates or keeps the service.
    Put(Box<ServiceSpec>),
    Remove,
    /// Discards the pending update of a job, and starts no further task of it.
    Cancel,
}

impl ReleaseStep {
    pub fn new(name: String, operation: ReleaseOperation) -> Self {
        Self {
            name,
            operation,
            registry_auth: None,
            keeps_replicas: false,
            awaits_migrations: false,
            risks: Vec::new(),
        }
    }

    pub fn put(spec: ServiceSpec) -> Self {
        Self::new(spec.name.clone(), ReleaseOperation::Put(Box::new(spec)))
    }

    pub fn remove(name: String) -> Self {
        Self::new(name, ReleaseOperation::Remove)
    }

    pub fn spec(&self) -> Option<&ServiceSpec> {
        match &self.operation {
            ReleaseOperation::Put(spec) => Some(spec),
            ReleaseOperation::Remove | ReleaseOperation::Cancel => None,
        }
    }
}

/// The result of a step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StepResult {
    pub name: String,
    pub action: StepAction,
    /// The revision that the service had after the step.
    pub revision: RevisionId,
}

/// What a step has done.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StepAction {
    Create,
    Update,
    Keep,
    Remove,
    Cancel,
}

impl StepAction {
    /// Returns `true` if the service has got a spec.
    pub fn writes_spec(self) -> bool {
        matches!(self, Self::Create | Self::Update)
    }
}

/// What a release has lost to the write that has taken a service over.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Takeover {
    /// Its step had succeeded, or would have changed nothing.
    Lossless,
    Changed,
    Removed,
    /// It has also lost its remaining steps.
    MigrationChanged,
    /// It has also lost its remaining steps, and fails.
    MigrationRemoved,
}

/// A part of a spec that can change without a new version of the tasks, other than their number.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum SpecPart {
    Label(String),
    Placement,
    UpdateConfig,
    RollbackConfig,
}

impl SpecPart {
    /// Returns the parts in which two specs differ.
    pub fn between(one: &ServiceSpec, other: &ServiceSpec) -> BTreeSet<Self> {
        let names = one.labels.keys().chain(other.labels.keys());
        let labels = names.filter(|name| one.labels.get(*name) != other.labels.get(*name));
        let settings = [
            (one.task.placement != other.task.placement).then_some(Self::Placement),
            (one.update != other.update).then_some(Self::UpdateConfig),
            (one.rollback != other.rollback).then_some(Self::RollbackConfig),
        ];
        labels.cloned().map(Self::Label).chain(settings.into_iter().flatten()).collect()
    }

    /// Makes this part of a spec equal to that of another one.
    pub fn copy(&self, from: &ServiceSpec, to: &mut ServiceSpec) {
        match self {
            Self::Label(name) => to.labels.edit(|labels| {
                labels.remove(name);
                labels.extend(from.labels.get(name).map(|text| (name.clone(), text.clone())));
            }),
            Self::Placement => to.task.placement.clone_from(&from.task.placement),
            Self::UpdateConfig => to.update.clone_from(&from.update),
            Self::RollbackConfig => to.rollback.clone_from(&from.rollback),
        }
    }
}
