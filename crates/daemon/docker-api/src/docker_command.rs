//! The outcome of `docker service scale`, `docker service update` and `docker stack deploy`.
//!
//! After its write, the docker client inspects the service until `UpdateStatus` is `completed` or `paused`, or until all
//! replicas are up to date. It would thus report the outcome of an earlier update for a scaling, wait forever for a job
//! that has failed, and take an automatic rollback for a success. The command that has written therefore gets the status
//! of its own write; all other readers get the stored one.
//!
//! The client also succeeds once all new tasks have run for the monitor period, while the managers may still wait for their
//! ports or for a request check. From then on, its inspection is therefore answered only when the update has ended.
//!
//! A command uses one connection, and begins with a ping.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use engine_json as json;
use http::{Request, header};
use model::{Service, ServiceId, TaskState, Timestamp, UpdateState, Version};
use orchestrator::revision::{self, Operation, Phase};
use store::View;

/// What the docker client has done on one connection.
#[derive(Clone, Default)]
pub(crate) struct DockerCommand(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    last_inspected: Option<Arc<Service>>,
    writes: BTreeMap<ServiceId, Write>,
    /// The services whose tasks it has last seen converged.
    converged: BTreeSet<ServiceId>,
}

/// The kind of the last write of a service, with the baseline before it.
#[derive(Clone)]
pub(crate) enum Write {
    Scaling(Timestamp),
    Deployment(Timestamp),
    Update(Timestamp),
    Rollback,
}

impl DockerCommand {
    /// Returns the command to which a request of this connection belongs. A proxy may use it for several clients.
    pub fn of_request<B>(&self, request: &Request<B>) -> Self {
        let agent = request.headers().get(header::USER_AGENT);
        if !agent.is_some_and(|agent| agent.as_bytes().starts_with(b"Docker-Client/")) {
            return Self::default();
        }
        if request.uri().path().ends_with("/_ping") {
            *self.lock() = State::default();
        }
        self.clone()
    }

    pub fn record_inspection(&self, service: &Arc<Service>) {
        self.lock().last_inspected = Some(Arc::clone(service));
    }

    pub fn record_write(&self, id: ServiceId, write: Write) {
        self.lock().writes.insert(id, write);
    }

    /// Notes that the command has listed the up-to-date tasks of a service. It does not know how many a global one needs.
    pub fn record_listing(&self, view: &View, service: &Service) {
        let mut state = self.lock();
        if !state.writes.contains_key(&service.id) {
            return;
        }
        let running = view.tasks_of_service(service.id).filter(|task| {
            task.spec_version == service.spec_version
                && task.is_live()
                && task.status.state == TaskState::Running
        });
        if running.count() as u64 >= service.spec.replicas().unwrap_or(1) {
            state.converged.insert(service.id);
        } else {
            state.converged.remove(&service.id);
        }
    }

    /// Returns `true` if an inspection could let the command succeed before its update has an outcome.
    pub fn awaits_outcome(&self, service: &Service) -> bool {
        let state = self.lock();
        let Some(Write::Update(since) | Write::Deployment(since)) = state.writes.get(&service.id) else {
            return false;
        };
        state.converged.contains(&service.id)
            && service.is_updating()
            && service.update_status.as_ref().is_some_and(|status| status.started_at >= Some(*since))
    }

    /// Returns the service on which a write is based, if the command has just inspected it.
    pub fn take_inspected(&self, id: ServiceId, based_on: Version) -> Option<Arc<Service>> {
        self.lock().last_inspected.take().filter(|read| (read.id, read.meta.version) == (id, based_on))
    }

    /// Returns `true` if the command waits for replicas of any version.
    pub fn has_scaled(&self, id: ServiceId) -> bool {
        matches!(self.lock().writes.get(&id), Some(Write::Scaling(_)))
    }

    /// Returns the status of the command's write, unless the stored status describes it.
    pub fn status(&self, view: &View, service: &Service, now: Timestamp) -> Option<json::UpdateStatus> {
        let (state, message) = match self.lock().writes.get(&service.id)? {
            Write::Scaling(since) if unfinished_update(service).is_some() => {
                match revision::progress(view, service, Operation::Scale, *since, now).phase {
                    Phase::Succeeded | Phase::AwaitingPorts => ("completed", "scaling completed".to_owned()),
                    Phase::Failed(failure) => ("paused", failure.message),
                    Phase::Waiting | Phase::Starting | Phase::RollingBack | Phase::Verifying(_) => {
                        ("updating", "scaling in progress".to_owned())
                    }
                }
            }
            // Only a paused state makes the client fail.
            Write::Deployment(since) => {
                ("paused", later_rollback(service, *since).or_else(|| revision::job_failure(view, service))?)
            }
            Write::Update(since) => ("paused", later_rollback(service, *since)?),
            Write::Scaling(_) | Write::Rollback => return None,
        };
        Some(json::UpdateStatus { state: state.to_owned(), started_at: None, completed_at: None, message })
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the message of a rollback that has begun after a write, unless it is paused.
fn later_rollback(service: &Service, since: Timestamp) -> Option<String> {
    let status = service.update_status.as_ref()?;
    let is_rollback = matches!(status.state, UpdateState::RollbackStarted | UpdateState::RollbackCompleted);
    (is_rollback && status.started_at >= Some(since))
        .then(|| format!("the previous version is restored instead: {}", status.message))
}

/// Returns the status of an update or rollback that waits, runs or is paused.
pub(crate) fn unfinished_update(service: &Service) -> Option<model::UpdateStatus> {
    service.reported_update_status().filter(|status| !status.state.is_completed())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_that_has_seen_all_new_tasks_run_awaits_the_outcome_of_its_update() {
        use testkit::notation::{NOW, parse};
        let since = Timestamp(NOW.0 - 60_000_000_000);
        for (write, status, second, is_awaited) in [
            (Write::Update(since), "updating/30s", "running", true),
            (Write::Deployment(since), "updating/30s", "running", true),
            (Write::Update(since), "updating/30s", "starting", false),
            (Write::Update(since), "updating/30s", "running v1", false),
            (Write::Update(since), "updating/90s", "running", false),
            (Write::Update(since), "completed/30s", "running", false),
            (Write::Update(since), "rollback_started/30s", "running", false),
            (Write::Scaling(since), "updating/30s", "running", false),
        ] {
            let view = parse(&format!("node a | web x2 v2 status={status} : 1→a running, 2→a {second}"));
            let (service, command) = (view.services().next().unwrap(), DockerCommand::default());
            command.record_write(service.id, write);

            command.record_listing(&view, service);

            assert_eq!(command.awaits_outcome(service), is_awaited, "{status} {second}");
        }
    }

    #[test]
    fn rollback_after_an_update_fails_the_command_that_has_written_it() {
        use testkit::notation::{NOW, parse};
        let since = Timestamp(NOW.0 - 60_000_000_000);
        for (write, status, is_failure) in [
            (Write::Update(since), "rollback_started/30s", true),
            (Write::Deployment(since), "rollback_completed/30s", true),
            (Write::Update(since), "rollback_completed/90s", false),
            (Write::Update(since), "updating/30s", false),
            (Write::Rollback, "rollback_completed/30s", false),
        ] {
            let (view, command) = (parse(&format!("web status={status}")), DockerCommand::default());
            let service = view.services().next().unwrap();
            command.record_write(service.id, write);

            let state = command.status(&view, service, NOW).map(|status| status.state);

            assert_eq!(state.as_deref(), is_failure.then_some("paused"), "{status}");
        }
    }

    #[test]
    fn scaling_concerns_neither_other_clients_nor_the_next_command_of_a_connection() {
        let (connection, id) = (DockerCommand::default(), ServiceId::from_bits(1));
        connection.record_write(id, Write::Scaling(Timestamp(0)));

        let requests = [("curl/8", "/tasks"), ("Docker-Client/28", "/tasks"), ("Docker-Client/28", "/_ping")];
        let found = requests.map(|(agent, path)| {
            let request = Request::get(path).header(header::USER_AGENT, agent).body(()).unwrap();
            connection.of_request(&request).has_scaled(id)
        });

        assert_eq!(found, [false, true, false]);
    }
}
