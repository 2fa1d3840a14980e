//! The registry of exec instances.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use engine_json::container::ExecBody;
use tokio::sync::watch;

use crate::{ContainerId, Error};
use container_config::detach_keys::DetachKeys;

/// How long an exec instance is kept after its process has exited.
const RETENTION: Duration = Duration::from_secs(5 * 60);

/// An exec instance: the request, and the state of its process.
pub(crate) struct ExecInstance {
    pub id: String,
    pub container: ContainerId,
    /// The client's request.
    pub body: ExecBody,
    pub keys: DetachKeys,
    pub state: watch::Sender<ExecState>,
}

/// The state of an exec process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ExecState {
    Created,
    Starting,
    Running { pid: i32 },
    Exited { code: i32, at: Instant },
}

impl ExecInstance {
    pub(crate) fn new(
        id: String,
        container: ContainerId,
        body: ExecBody,
        keys: DetachKeys,
    ) -> Arc<ExecInstance> {
        Arc::new(ExecInstance { id, container, body, keys, state: watch::Sender::new(ExecState::Created) })
    }

    /// Reserves the right to start the process, which succeeds only once.
    pub(crate) fn claim_start(&self) -> Result<(), Error> {
        let mut refusal = None;
        self.state.send_if_modified(|state| match *state {
            ExecState::Created => {
                *state = ExecState::Starting;
                true
            }
            ExecState::Starting | ExecState::Running { .. } => {
                refusal = Some("is already running");
                false
            }
            ExecState::Exited { .. } => {
                refusal = Some("has already run");
                false
            }
        });
        match refusal {
            None => Ok(()),
            Some(reason) => Err(Error::conflict(format!("Error: Exec command {} {reason}", self.id))),
        }
    }

    pub(crate) fn set_exited(&self, code: i32) {
        self.state.send_replace(ExecState::Exited { code, at: Instant::now() });
    }
}

/// All exec instances by ID.
#[derive(Default)]
pub(crate) struct ExecRegistry {
    by_id: Mutex<BTreeMap<String, Arc<ExecInstance>>>,
}

impl ExecRegistry {
    /// Inserts an exec instance. Returns the existing one if there is one with this ID already.
    pub(crate) fn insert(&self, exec: Arc<ExecInstance>) -> Arc<ExecInstance> {
        self.by_id().entry(exec.id.clone()).or_insert(exec).clone()
    }

    pub(crate) fn get(&self, id: &str) -> Option<Arc<ExecInstance>> {
        self.by_id().get(id).cloned()
    }

    /// Returns the IDs of the exec processes that are running in a container.
    pub(crate) fn running_in(&self, container: &ContainerId) -> Vec<String> {
        let is_running = |exec: &&Arc<ExecInstance>| {
            exec.container == *container && matches!(*exec.state.borrow(), ExecState::Running { .. })
        };
        self.by_id().values().filter(is_running).map(|exec| exec.id.clone()).collect()
    }

    /// Removes expired instances, and those whose container no longer exists.
    pub(crate) fn remove_expired(&self, now: Instant, has_container: impl Fn(&str) -> bool) {
        let containers: BTreeSet<ContainerId> =
            self.by_id().values().map(|exec| exec.container.clone()).collect();
        // Called without holding the lock, because `has_container` locks the container table.
        let removed_containers: BTreeSet<ContainerId> =
            containers.into_iter().filter(|container| !has_container(container)).collect();
        self.by_id().retain(|_, exec| {
            let is_expired =
                matches!(*exec.state.borrow(), ExecState::Exited { at, .. } if now.duration_since(at) >= RETENTION);
            !is_expired && !removed_containers.contains(&exec.container)
        });
    }

    fn by_id(&self) -> MutexGuard<'_, BTreeMap<String, Arc<ExecInstance>>> {
        self.by_id.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn exec(id: &str, container: &str) -> Arc<ExecInstance> {
        ExecInstance::new(id.into(), ContainerId::new(container), ExecBody::default(), DetachKeys::default())
    }

    #[test]
    fn exec_starts_only_once() {
        let exec = exec("e1", "c1");

        assert_eq!(exec.claim_start(), Ok(()));
        assert_eq!(exec.claim_start().unwrap_err().message(), "Error: Exec command e1 is already running");
        exec.set_exited(0);
        assert_eq!(exec.claim_start().unwrap_err().message(), "Error: Exec command e1 has already run");
    }

    #[test]
    fn finished_execs_expire_and_are_removed_with_their_container() {
        let registry = ExecRegistry::default();
        for (id, container) in [("ended", "c1"), ("running", "c1"), ("prepared", "c1"), ("lost", "c2")] {
            registry.insert(exec(id, container));
        }
        registry.get("ended").unwrap().set_exited(0);
        registry.get("running").unwrap().state.send_replace(ExecState::Running { pid: 1 });
        let ids = |registry: &ExecRegistry| registry.by_id().keys().cloned().collect::<Vec<_>>().join(" ");

        registry.remove_expired(Instant::now(), |container| container == "c1");
        let first = ids(&registry);
        registry.remove_expired(Instant::now() + RETENTION, |container| container == "c1");

        assert_eq!(first, "ended prepared running");
        assert_eq!(ids(&registry), "prepared running");
        assert_eq!(registry.running_in(&ContainerId::new("c1")), ["running"]);
        assert_eq!(registry.insert(exec("running", "c9")).container.as_str(), "c1");
    }
}
