//! The verdicts of request checks.

use std::fmt;

use model::{RequestCounts, UpdateState, Verdict, VerdictState};
use serde::{Deserialize, Serialize};

use crate::Time;

const PENDING: &str = "pending";

/// How the version of an update answers requests, compared with the previous one.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct RequestVerdict {
    /// The start of the update.
    pub started_at: Time,
    /// `pending`, `passed`, `worse` or `too little evidence`.
    pub result: String,
    /// Set while requests to the version fail.
    pub failing: bool,
    pub requests: u64,
    pub errors: u64,
    pub previous_requests: u64,
    pub previous_errors: u64,
}

impl RequestVerdict {
    /// Returns the verdict of the latest update of a service, or that which has caused its rollback.
    pub fn of_service(service: &model::Service) -> Option<Self> {
        let status = service.update_status.as_ref().filter(|_| !service.has_pending_update())?;
        let verdict = match status.state {
            UpdateState::Updating | UpdateState::Paused | UpdateState::Completed => service.current_verdict(),
            UpdateState::RollbackStarted | UpdateState::RollbackPaused | UpdateState::RollbackCompleted => {
                let newest = service.request_check.of_version(service.spec_version_max);
                newest.filter(|verdict| verdict.fails_update)
            }
        };
        Self::new(service, verdict?)
    }

    /// Returns the verdict of the latest update to a revision.
    pub fn of_revision(service: &model::Service, number: u32) -> Option<Self> {
        Self::new(service, service.request_check.verdicts.iter().find(|verdict| verdict.revision == number)?)
    }

    /// Returns `None` if the update has been replaced before a result.
    fn new(service: &model::Service, verdict: &Verdict) -> Option<Self> {
        let is_in_effect = service.request_check.of_version(service.spec_version) == Some(verdict);
        let result = match verdict.state {
            VerdictState::Collecting | VerdictState::Due => is_in_effect.then_some(PENDING)?,
            VerdictState::TooLittleEvidence => "too little evidence",
            VerdictState::Passed => "passed",
            VerdictState::Worse => "worse",
        };
        Some(Self {
            started_at: verdict.started_at.into(),
            result: result.to_owned(),
            failing: verdict.is_failing && is_in_effect,
            requests: verdict.new.requests,
            errors: verdict.new.errors,
            previous_requests: verdict.old.requests,
            previous_errors: verdict.old.errors,
        })
    }

    /// Returns `true` until there is a result.
    pub fn is_pending(&self) -> bool {
        self.result == PENDING
    }

    /// Returns a text for a table, such as `worse (7/7 failed)`.
    pub fn summary(&self) -> String {
        match self.requests {
            0 => self.result.clone(),
            requests => format!("{} ({}/{requests} failed)", self.result, self.errors),
        }
    }
}

impl fmt::Display for RequestVerdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let new = RequestCounts { requests: self.requests, errors: self.errors };
        let old = RequestCounts { requests: self.previous_requests, errors: self.previous_errors };
        write!(f, "{}: {}", self.result, new.compared_with(old))
    }
}
