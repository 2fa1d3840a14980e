//! Updates that wait for the dependencies of their service.
//!
//! The new spec is kept apart until its update starts. Everything that reads [`Service::spec`], such as restarts, ports
//! and routes, therefore continues with the running version.

use std::fmt;

use crate::{Service, ServiceSpec, SpecVersion, TaskTemplateId, Timestamp, UpdateState, UpdateStatus};

/// The number of dependencies that a status message names.
const NAMED_MAX: usize = 5;

/// An update that was accepted, and has not started.
#[derive(Debug, Clone, PartialEq)]
pub struct PendingUpdate {
    pub spec: ServiceSpec,
    /// The version of its task template, which is stored already.
    pub spec_version: SpecVersion,
    pub since: Timestamp,
    /// The direct and indirect dependencies that it waits for.
    pub blockers: Vec<Blocker>,
}

/// The delay of a spec whose client writes the services of a stack one by one, in any order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeploymentHold {
    /// The id of these writes, as in [`Revision::deployment`](crate::Revision::deployment).
    pub deployment: String,
    /// The deadline for the writes of the dependencies; absent once none is expected.
    pub until: Option<Timestamp>,
}

/// A dependency that delays the first start or an update of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Blocker {
    /// The name of the dependency.
    pub service: String,
    pub reason: BlockReason,
    /// The revision of the dependency that is awaited. Absent if the dependency has never existed, and in format 4.
    pub revision: Option<u32>,
}

/// The state of a [`Blocker`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BlockReason {
    NotStarted,
    NotHealthy,
    NotCompleted,
    /// Its own update is pending or running.
    NotUpdated,
    /// A task has failed, and is not restarted.
    Failed,
    Paused,
    RolledBack,
    Missing,
    /// The release of the waiting service has ended. The blocker names that service itself.
    Cancelled,
    /// The client of a [`DeploymentHold`] may still write it, or one of its dependencies.
    NotDeployed,
    /// The previous version of the waiting job runs. The blocker names that job itself.
    StillRunning,
}

impl BlockReason {
    /// Returns `true` if the state lasts until a user acts.
    pub fn is_failure(self) -> bool {
        match self {
            Self::NotStarted
            | Self::NotHealthy
            | Self::NotCompleted
            | Self::NotUpdated
            | Self::NotDeployed
            | Self::StillRunning => false,
            Self::Failed | Self::Paused | Self::RolledBack | Self::Missing | Self::Cancelled => true,
        }
    }
}

/// Formats the words that follow "waits for".
impl fmt::Display for Blocker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = match self.reason {
            BlockReason::NotStarted => " to start",
            BlockReason::NotHealthy => " to be healthy",
            BlockReason::NotCompleted => " to complete",
            BlockReason::NotUpdated => " to be updated",
            BlockReason::Failed => ", which has failed",
            BlockReason::Paused => ", whose update is paused",
            BlockReason::RolledBack => ", which was rolled back",
            BlockReason::Missing => " to be created",
            BlockReason::NotDeployed => " to be deployed",
            BlockReason::StillRunning => " to end its current run",
            BlockReason::Cancelled => " to be deployed again",
        };
        write!(f, "{}{state}", self.service)
    }
}

impl Blocker {
    /// Returns `true` if the update never starts. A dependency that has never existed may still be created.
    pub fn is_final(&self) -> bool {
        self.reason.is_failure() && (self.reason != BlockReason::Missing || self.revision.is_some())
    }

    /// Returns a text such as `waits for db to be healthy and cache to start`.
    pub fn describe<'a>(blockers: impl IntoIterator<Item = &'a Self>) -> String {
        let mut blockers = blockers.into_iter();
        let mut names: Vec<String> = blockers.by_ref().take(NAMED_MAX).map(Self::to_string).collect();
        if let further @ 1.. = blockers.count() {
            names.push(format!("{further} more"));
        }
        format!("waits for {}", names.join(" and "))
    }
}

impl PendingUpdate {
    /// Returns the dependencies that have failed.
    pub fn failures(&self) -> impl Iterator<Item = &Blocker> {
        self.blockers.iter().filter(|blocker| blocker.reason.is_failure())
    }

    /// Returns `true` if a dependency has failed or is missing.
    pub fn has_failed(&self) -> bool {
        self.failures().next().is_some()
    }

    /// Returns `true` if the update never starts, unless it is written again.
    pub fn has_ended(&self) -> bool {
        self.blockers.iter().any(Blocker::is_final)
    }

    /// Returns the status, in the states that Docker's clients know.
    pub fn status(&self) -> UpdateStatus {
        let (state, message) = match self.has_failed() {
            true if self.blockers.iter().any(|blocker| blocker.reason == BlockReason::NotDeployed) => {
                let reason = "its deployment stopped before it had written all dependencies";
                (UpdateState::Paused, format!("update paused: {reason}"))
            }
            true => {
                (UpdateState::Paused, format!("update paused: it {}", Blocker::describe(self.failures())))
            }
            false => (UpdateState::Updating, format!("update {}", Blocker::describe(&self.blockers))),
        };
        UpdateStatus { state, started_at: Some(self.since), completed_at: None, message, image_error: None }
    }
}

impl Service {
    /// Returns the spec that clients read and edit: the pending one, or else the running one.
    pub fn requested_spec(&self) -> &ServiceSpec {
        self.pending.as_ref().map_or(&self.spec, |pending| &pending.spec)
    }

    /// Returns the version of the [requested spec](Self::requested_spec).
    pub fn requested_version(&self) -> SpecVersion {
        self.pending.as_ref().map_or(self.spec_version, |pending| pending.spec_version)
    }

    /// Returns the key of the template of the [requested spec](Self::requested_spec).
    pub fn requested_template_id(&self) -> TaskTemplateId {
        TaskTemplateId { service: self.id, version: self.requested_version() }
    }

    /// Returns the running and the pending spec. The service holds the ports, routes, networks and secrets of both.
    pub fn active_specs(&self) -> impl Iterator<Item = &ServiceSpec> {
        std::iter::once(&self.spec).chain(self.pending.iter().map(|pending| &pending.spec))
    }

    /// Returns the active specs, and those to which a rollback may return.
    pub fn stored_specs(&self) -> impl Iterator<Item = &ServiceSpec> {
        self.active_specs().chain(self.previous.iter().chain(&self.fallback).map(|target| &target.0))
    }

    /// Returns the versions of the [stored specs](Self::stored_specs), in the same order.
    pub fn stored_versions(&self) -> impl Iterator<Item = SpecVersion> {
        let pending = self.pending.iter().map(|pending| pending.spec_version);
        let targets = self.previous.iter().chain(&self.fallback).map(|target| target.1);
        std::iter::once(self.spec_version).chain(pending).chain(targets)
    }

    /// Returns the spec before the requested one, with its version.
    pub fn previous_spec(&self) -> Option<(&ServiceSpec, SpecVersion)> {
        match self.pending {
            Some(_) => Some((&self.spec, self.spec_version)),
            None => {
                // A version that a request check has rejected is passed over.
                let previous = self.previous.as_deref()?;
                let fallback = self.fallback.as_deref().filter(|_| self.is_version_rejected(previous.1));
                let (spec, version) = fallback.unwrap_or(previous);
                Some((spec, *version))
            }
        }
    }

    /// Returns the status of the update to the requested spec.
    pub fn reported_update_status(&self) -> Option<UpdateStatus> {
        self.pending.as_ref().map(|pending| pending.status()).or_else(|| self.update_status.clone())
    }

    /// Returns `true` if the first start or an update waits for dependencies.
    pub fn is_blocked(&self) -> bool {
        self.is_awaiting_dependencies || self.pending.is_some()
    }
}
