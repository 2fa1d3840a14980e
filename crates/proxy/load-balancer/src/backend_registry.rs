//! The registry of backends that are in the table or still have something in flight, by task. It tells when a task is
//! drained and can be stopped.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::Notify;

use crate::member_index::MemberIndex;
use crate::{Backend, PoolMember, Service, Services, lock};

/// The backends of all ports, by the id of their task, and their services.
#[derive(Debug, Default)]
pub struct BackendRegistry {
    pub services: Services,
    members: Mutex<MemberIndex>,
    ended: Arc<Notify>,
}

impl BackendRegistry {
    /// Creates and registers the runtime state of a backend that was added to the table.
    pub fn register(&self, backend: Backend, service: &Arc<Service>) -> Arc<PoolMember> {
        let mut of_service = lock(&service.members);
        let replica = of_service.of_task(&backend.task).next().map(|member| member.replica.clone());
        let member = Arc::new(PoolMember::new(
            backend,
            service.clone(),
            replica.unwrap_or_default(),
            self.ended.clone(),
        ));
        of_service.insert(&member);
        lock(&self.members).insert(&member);
        member
    }

    /// Removes the backends that nobody references.
    pub fn prune(&self) {
        lock(&self.members).prune();
    }

    /// Returns the number of connections, requests and flows in flight to a task.
    pub fn in_flight(&self, task: &str) -> usize {
        lock(&self.members).of_task(task).map(|member| member.active()).sum()
    }

    /// Records that the nodes of draining tasks are down.
    pub fn mark_lost(&self, lost_tasks: &[String]) {
        let members = lock(&self.members);
        lost_tasks.iter().flat_map(|task| members.of_task(task)).for_each(|member| member.mark_lost());
    }

    /// Waits until nothing is in flight to a draining task. Returns what is left after `deadline`.
    pub async fn drained(&self, task: &str, deadline: Duration) -> usize {
        let drained = async {
            loop {
                let ended = self.ended.notified();
                tokio::pin!(ended);
                // Registered before the check, or a notification between the two would be lost.
                ended.as_mut().enable();
                if self.in_flight(task) == 0 {
                    return;
                }
                ended.await;
            }
        };
        match tokio::time::timeout(deadline, drained).await {
            Ok(()) => 0,
            Err(_) => self.in_flight(task),
        }
    }
}
