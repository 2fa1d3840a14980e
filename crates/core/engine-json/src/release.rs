//! Releases of stacks.

use model::{ReleaseKind, StepAction};
use serde::{Deserialize, Serialize};

use crate::{ServiceSpec, Time};

/// The body of `POST /drover/stacks/{name}/releases`.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ReleaseRequest {
    /// Chosen by the client, so that it can repeat the request.
    #[serde(rename = "ID")]
    pub id: String,
    pub message: String,
    pub commit: String,
    /// `pause` or `rollback`; empty for the setting of the cluster.
    pub failure_action: String,
    pub skip_request_check: bool,
    /// All services of the files, also the unchanged ones.
    pub services: Vec<ReleaseServiceRequest>,
    /// The names of the services to remove.
    pub remove: Vec<String>,
    /// Set if they are removed without waiting for migrations.
    pub remove_first: bool,
    /// Set if it supersedes all earlier releases, and stops the jobs that would delay it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub stop_jobs: bool,
}

/// A service to create, update or keep.
#[derive(Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ReleaseServiceRequest {
    pub spec: ServiceSpec,
    /// Encoded as the header `X-Registry-Auth`; empty if the service keeps its credentials.
    pub registry_auth: String,
    pub keep_replicas: bool,
    /// A version of the service whose spec the client has found equivalent to this one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unchanged_at: Option<u64>,
}

/// Omits the credentials.
impl std::fmt::Debug for ReleaseServiceRequest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ReleaseServiceRequest").field("spec", &self.spec).finish_non_exhaustive()
    }
}

/// A deployment or rollback of a stack, without its specs and credentials.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Release {
    #[serde(rename = "ID")]
    pub id: String,
    pub stack: String,
    pub created_at: Time,
    pub user: String,
    pub message: String,
    pub commit: String,
    /// `deploy`, `rollback` or `automatic-rollback`.
    pub kind: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restored_revision: Option<u32>,
    pub failure_action: String,
    /// Set if nobody has named the failure action.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_default_action: bool,
    pub state: ReleaseState,
    /// The revision of the stack, once the release has made one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<u32>,
    pub failed_service: String,
    /// The id of the task whose log may explain the failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_task: Option<String>,
    pub reason: String,
    /// What delays the start or the next step, in words that follow "waits for".
    pub waits_for: String,
    /// The commands that end the wait for an unfinished release.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub remedy: String,
    /// What visitors get now. Only the inspection of a failed release has it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub visitors: String,
    /// The automatic rollback that followed its failure.
    #[serde(rename = "RollbackID")]
    pub rollback_id: String,
    pub services: Vec<ReleaseService>,
}

/// The progress of a release.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ReleaseState {
    #[default]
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

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Queued => "queued",
            Self::Running => "running",
            Self::Succeeded => "succeeded",
            Self::Failed => "failed",
            Self::Cancelled => "cancelled",
            Self::Superseded => "superseded",
        }
    }
}

/// A service of a release.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ReleaseService {
    pub name: String,
    /// Empty before its step.
    #[serde(rename = "ID")]
    pub id: String,
    pub action: ReleaseAction,
    /// Only in the response to the creation.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// What a release does with a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ReleaseAction {
    Create,
    Update,
    Keep,
    Remove,
    Cancel,
    #[default]
    Undecided,
}

impl From<&model::Release> for Release {
    fn from(release: &model::Release) -> Self {
        let kind = match release.kind {
            ReleaseKind::Deploy => "deploy",
            ReleaseKind::Rollback { .. } => "rollback",
            ReleaseKind::AutomaticRollback { .. } => "automatic-rollback",
        };
        let (failed_service, reason) =
            release.failure.clone().map(|it| (it.service, it.reason)).unwrap_or_default();
        let remaining = release
            .steps
            .iter()
            .map(|step| ReleaseService { name: step.name.clone(), ..ReleaseService::default() });
        Self {
            id: release.id.to_string(),
            stack: release.stack.clone(),
            created_at: release.meta.created_at.into(),
            user: release.user.clone(),
            message: release.message.clone(),
            commit: release.commit.clone(),
            kind: kind.to_owned(),
            restored_revision: release.kind.restored_number(),
            failure_action: release.failure_action.as_str().to_owned(),
            is_default_action: release.is_default_action,
            state: match release.state {
                model::ReleaseState::Queued => ReleaseState::Queued,
                model::ReleaseState::Running => ReleaseState::Running,
                model::ReleaseState::Succeeded => ReleaseState::Succeeded,
                model::ReleaseState::Failed => ReleaseState::Failed,
                model::ReleaseState::Cancelled => ReleaseState::Cancelled,
                model::ReleaseState::Superseded => ReleaseState::Superseded,
            },
            revision: release.number,
            failed_service,
            failed_task: release.failure.as_ref().and_then(|it| it.task).map(|id| id.to_string()),
            reason,
            waits_for: String::new(),
            remedy: String::new(),
            visitors: String::new(),
            rollback_id: release.rollback.map(|id| id.to_string()).unwrap_or_default(),
            services: release.services.iter().map(ReleaseService::from).chain(remaining).collect(),
        }
    }
}

impl From<&model::StepResult> for ReleaseService {
    fn from(model::StepResult { name, action, revision }: &model::StepResult) -> Self {
        let action = match action {
            StepAction::Create => ReleaseAction::Create,
            StepAction::Update => ReleaseAction::Update,
            StepAction::Keep => ReleaseAction::Keep,
            StepAction::Remove => ReleaseAction::Remove,
            StepAction::Cancel => ReleaseAction::Cancel,
        };
        Self { name: name.clone(), id: revision.service.to_string(), action, warnings: Vec::new() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn release_has_this_text() {
        let text = concat!(
            r#"{"ID":"a","Stack":"shop","CreatedAt":"0001-01-01T00:00:00Z","User":"ci","Message":"m","Commit":"c","#,
            r#""Kind":"deploy","FailureAction":"rollback","State":"failed","Revision":2,"FailedService":"web","#,
            r#""Reason":"r","WaitsFor":"","RollbackID":"b","Services":[{"Name":"web","ID":"s","Action":"update"}]}"#,
        );

        let release: Release = serde_json::from_str(text).unwrap();

        assert_eq!(serde_json::to_string(&release).unwrap(), text);
    }
}
