//! What the first start or an update of a service waits for.
//!
//! The revision of a *pending update* takes effect when its wait ends. Everything that reads
//! [`Service::spec`](crate::Service::spec), such as restarts, ports and routes, continues with the running version.

use std::fmt;

use crate::{RevisionRef, Timestamp, UpdateState, UpdateStatus};

/// The number of dependencies that a status message names.
const NAMED_MAX: usize = 5;

/// The wait of the requested revision of a service.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Wait {
    /// That of a pending update. It is absent for a first start, whose tasks are prepared meanwhile.
    pub revision: Option<RevisionRef>,
    /// The time at which a pending update was written.
    pub since: Timestamp,
    /// A first start stores only those with a deadline. The others follow from the present state of its dependencies.
    pub blockers: Vec<Blocker>,
    /// The run of `docker stack deploy` that the blockers concern, as in [`Revision::deployment`](crate::Revision::deployment).
    pub deployment: Option<String>,
}

/// A dependency that delays the first start or an update of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Blocker {
    /// The name of the dependency.
    pub service: String,
    pub reason: BlockReason,
    /// The revision of the dependency that is awaited. Absent if the dependency has never existed, and in format 4.
    pub revision: Option<u32>,
    /// The time until which a connected client has to write the dependency.
    pub deadline: Option<Timestamp>,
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
    /// `docker stack deploy` may still write it, or one of its dependencies.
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
    pub fn new(service: &str, reason: BlockReason) -> Self {
        Self { service: service.to_owned(), reason, revision: None, deadline: None }
    }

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

impl Wait {
    /// Returns the time at which the revision is cancelled, unless its client has written the dependencies by then.
    pub fn deadline(&self) -> Option<Timestamp> {
        self.blockers.iter().find_map(|blocker| blocker.deadline)
    }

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
        UpdateStatus {
            state,
            started_at: Some(self.since),
            completed_at: None,
            message,
            image_error: None,
            defaults: None,
        }
    }
}
