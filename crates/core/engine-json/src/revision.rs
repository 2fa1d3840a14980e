//! Revisions of services, and rollbacks to them.

use model::{RevisionAction, RevisionOutcome, RevisionState};
use serde::{Deserialize, Serialize};

use crate::{ServiceSpec, Time};

/// The request header whose value is the same in all writes of one deployment.
pub const DEPLOYMENT_HEADER: &str = "X-Drover-Deployment";

/// A spec that a service has had.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Revision {
    #[serde(rename = "ServiceID")]
    pub service_id: String,
    pub number: u32,
    /// The revision of the stack that introduced it, as long as that one is kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stack_revision: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restored_stack_revision: Option<u32>,
    pub created_at: Time,
    pub user: String,
    pub action: String,
    pub outcome: String,
    /// Why it has failed.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
    pub spec: ServiceSpec,
    /// Set in the last good revision of a service, to which it returns by default.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_rollback_target: bool,
    /// The request check of its latest update.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict: Option<crate::RequestVerdict>,
}

impl Revision {
    /// Converts a revision, given the oldest revision that its stack keeps.
    pub fn new(revision: &model::Revision, oldest_stack_number: u32) -> Self {
        let action = match revision.action {
            RevisionAction::Create => "create",
            RevisionAction::Update => "update",
            RevisionAction::Rollback => "rollback",
            RevisionAction::AutomaticRollback => "automatic rollback",
            RevisionAction::Remove | RevisionAction::Prune => "remove",
        };
        let outcome = match revision.outcome() {
            RevisionOutcome::Pending => "pending",
            RevisionOutcome::Succeeded => "succeeded",
            RevisionOutcome::Failed => "failed",
            RevisionOutcome::Superseded => "superseded",
        };
        Self {
            service_id: revision.id.service.to_string(),
            number: revision.id.number,
            stack_revision: Some(revision.stack_number).filter(|number| *number >= oldest_stack_number),
            restored_stack_revision: revision.restored_stack_number,
            created_at: revision.at.into(),
            user: revision.user.clone(),
            action: action.to_owned(),
            outcome: outcome.to_owned(),
            reason: if let RevisionState::Failed(failure) = &revision.state {
                failure.message.clone()
            } else {
                String::new()
            },
            spec: (&revision.spec).into(),
            is_rollback_target: false,
            verdict: None,
        }
    }
}

/// The changes that restore a revision of a service or stack.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct RollbackPlan {
    pub to: u32,
    /// The revision on which the plan is based.
    pub latest: u32,
    pub steps: Vec<RollbackStep>,
    /// Confirms the parameter, as clients of format 6 demand.
    #[serde(default)]
    pub is_images_only: bool,
}

/// What a rollback does with one service.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct RollbackStep {
    pub name: String,
    /// `create`, `update`, `remove`, `cancel`, `keep` or `skip`.
    pub action: String,
    /// Set if the service runs to completion whenever it is changed.
    pub runs_once: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub current_spec: Option<ServiceSpec>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spec: Option<ServiceSpec>,
    pub warnings: Vec<String>,
}

/// The response to a rollback.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct RollbackStarted {
    /// The release that carries it out; absent if there is none to wait for.
    #[serde(rename = "ReleaseID", default, skip_serializing_if = "Option::is_none")]
    pub release_id: Option<String>,
}
