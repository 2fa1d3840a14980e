//! The state shared by all operations.

use std::collections::BTreeSet;
use std::sync::Arc;

use authorization::Principal;
use consensus::{Proposer, ReadError, UpdateError};
use model::{RegistryAuth, Risk, Timestamp};
use orchestrator::revision::Author;
use safety::RiskFacts;
use store::View;
use tokio::sync::Mutex;

use crate::Error;
use crate::authorized_proposer::AuthorizedProposer;

/// The operations of the Engine API on cluster objects, on one manager.
#[derive(Clone)]
pub struct Control {
    pub(crate) proposer: AuthorizedProposer,
    pub(crate) clock: fn() -> Timestamp,
    /// The registry credentials of the client, for the images of services.
    pub(crate) registry_auth: Option<RegistryAuth>,
    pub(crate) is_dry_run: bool,
    /// Present for a write of `docker stack deploy`.
    pub(crate) stack_writes: Option<Arc<crate::StackWrites>>,
    pub(crate) skips_request_check: bool,
    pub(crate) risk_facts: RiskFacts,
    pub(crate) accepted_risks: BTreeSet<Risk>,
    /// Held from the check of routes until their commit.
    pub(crate) route_lock: Arc<Mutex<()>>,
}

thread_safe::declare!(Control {
    proposer,
    clock,
    registry_auth,
    is_dry_run,
    stack_writes,
    skips_request_check,
    risk_facts,
    accepted_risks,
    route_lock
});

impl Control {
    /// Creates the operations with this manager's proposer.
    pub fn new(proposer: Proposer, clock: fn() -> Timestamp) -> Self {
        let proposer = AuthorizedProposer { inner: proposer, principal: None, author: Author::default() };
        Self {
            proposer,
            clock,
            registry_auth: None,
            is_dry_run: false,
            stack_writes: None,
            skips_request_check: false,
            risk_facts: RiskFacts::default(),
            accepted_risks: BTreeSet::new(),
            route_lock: Arc::default(),
        }
    }

    /// Returns the operations for a client that sends registry credentials. Without them, a service keeps its present
    /// ones.
    pub fn with_registry_auth(self, registry_auth: Option<RegistryAuth>) -> Self {
        Self { registry_auth, ..self }
    }

    /// Returns the operations for a user, whose role limits the changes.
    pub fn with_principal(mut self, principal: Option<Principal>) -> Self {
        self.proposer.principal = principal;
        self
    }

    /// Returns the operations whose revisions have this origin.
    pub fn with_author(mut self, author: Author) -> Self {
        self.proposer.author = author;
        self
    }

    /// Returns the local view of this manager, which can be stale, and is without a quorum.
    pub fn view(&self) -> View {
        self.proposer.view()
    }

    /// Returns a linearizable view, which contains all writes acknowledged by any manager before the call. It is used
    /// for responses to the user and as the base of changes. Without a quorum, it fails within seconds.
    pub async fn linearizable_view(&self) -> Result<View, Error> {
        Ok(self.proposer.read_linearizable().await.map_err(UpdateError::from)?)
    }

    /// Returns an error if no linearizable view is available at the moment, without waiting.
    pub fn check_availability(&self) -> Option<Error> {
        let status = self.proposer.status();
        let error = match status.stopped {
            Some(stopped) => ReadError::Stopped { reason: stopped.to_string() },
            None if status.leader.is_none() => ReadError::NoLeader,
            None => return None,
        };
        Some(UpdateError::from(error).into())
    }

    /// Returns the proposer, which also has the stream of views and the status of this Raft member.
    pub fn proposer(&self) -> &Proposer {
        &self.proposer.inner
    }
}
