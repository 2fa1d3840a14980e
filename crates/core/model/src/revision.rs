//! Revisions: the specs that a service has had.
//!
//! They are objects of their own, so that a write of a service copies none of them. A revision of a stack is no object:
//! it is a number that the revisions of one deployment share, so that concurrent writes of its services do not conflict.

use image_reference::Digest;

use crate::{Meta, PortSet, RegistryAuth, RevisionState, STACK_LABEL, ServiceId, ServiceSpec, Timestamp};

/// The key of a [`Revision`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RevisionId {
    pub service: ServiceId,
    /// Counted from 1.
    pub number: u32,
}

/// A spec of a service, and the change that led to it. Written by: `revision`.
#[derive(Debug, Clone, PartialEq)]
pub struct Revision {
    pub id: RevisionId,
    pub meta: Meta,
    /// The revision of the stack that introduced it; 0 outside of stacks.
    pub stack_number: u32,
    pub at: Timestamp,
    /// Empty if it is unknown.
    pub user: String,
    /// The same for all writes of one command.
    pub deployment: String,
    pub action: RevisionAction,
    /// The revision of the stack that a `stack rollback` restored.
    pub restored_stack_number: Option<u32>,
    pub state: RevisionState,
    /// It never changes.
    pub spec: ServiceSpec,
    pub registry_auth: Option<RegistryAuth>,
    /// The target ports on which its replicas have accepted connections.
    pub served_ports: PortSet,
}

impl Revision {
    /// Returns the outcome that follows from its state.
    pub fn outcome(&self) -> RevisionOutcome {
        self.state.outcome()
    }
}

/// The change that led to a revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RevisionAction {
    Create,
    Update,
    Rollback,
    AutomaticRollback,
    Remove,
    /// A removal as part of a deployment or rollback, after which the stack continues.
    Prune,
}

impl RevisionAction {
    /// Returns `true` if the service has ceased to exist.
    pub fn is_removal(self) -> bool {
        matches!(self, Self::Remove | Self::Prune)
    }
}

/// Whether a revision has worked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RevisionOutcome {
    Pending,
    Succeeded,
    Failed,
    /// It was replaced while it was pending.
    Superseded,
}

/// An image that a service or one of its revisions needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UsedImage {
    /// Present if the registry of the cluster knows it.
    pub id: Option<Digest>,
    /// Set if only revisions have it, and it has no keepers.
    pub is_only_in_revisions: bool,
}

impl ServiceSpec {
    /// Returns the name of the service's stack.
    pub fn stack(&self) -> Option<&str> {
        self.labels.get(STACK_LABEL).map(String::as_str)
    }
}
