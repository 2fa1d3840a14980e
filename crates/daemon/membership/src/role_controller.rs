//! Control of this node's role: renews its certificate, and starts and stops the manager while the worker keeps
//! running.

use std::time::{Duration, SystemTime};

use agent::DesiredCertificate;
use consensus::{Start, StartError, StopReason};
use identity::{NodeIdentity, Role, Tls};
use model::NodeId;
use timing::Backoff;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use super::controllers::ControllerResources;
use super::error::{NodeError, StateError, StepError};
use super::listen;
use super::manager::{self, Manager, ManagerHandle};
use super::role::{ManagerState, RoleStatus, Step, next_step};
use super::state_dir::{NodeRecord, StateDir};

/// Timeout for a joining manager to become a voter.
const JOIN_TIMEOUT: Duration = Duration::from_secs(60);
/// The backoff after the first failed step; it doubles with each further one.
/// Certificates are renewed long before they expire, so that the limit can be long.
const BACKOFF: Backoff = Backoff { min: Duration::from_secs(1), max: Duration::from_secs(60) };
/// The backoff before a log that was unusable is tried again: only a repair of its directory helps.
const UNUSABLE_BACKOFF: Duration = Duration::from_secs(10 * 60);
/// The time for which a log that was unusable is watched after a restart, before it counts as usable.
const TRIAL_PERIOD: Duration = Duration::from_secs(10);

/// A failure that is longer ago does not count towards the backoff after the next one.
const FAILURE_WINDOW: Duration = Duration::from_secs(10 * 60);
/// Interval between checks of the wall clock.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// The control loop of this node's role.
pub struct RoleController {
    stop: watch::Sender<bool>,
    running: JoinHandle<(ControlLoop, Option<Manager>)>,
    status: watch::Receiver<ManagerStatus>,
}

/// The status of a node's role and of its manager.
#[derive(Clone)]
pub struct ManagerStatus {
    /// The role in the certificate.
    pub role: Role,
    /// The manager, if it is running.
    pub handle: Option<ManagerHandle>,
    /// The reason why the node does not have its assigned role yet.
    pub error: String,
    /// Set if the log of the manager has stopped, until the manager is restarted.
    pub has_failed: bool,
}

/// The parameters of the control loop.
pub struct RoleOptions {
    pub node: NodeId,
    pub tls: Tls,
    pub state_dir: StateDir,
    pub record: NodeRecord,
    pub resources: ControllerResources,
    /// The managers that the agent knows, as `host:port`.
    pub managers: watch::Receiver<Vec<String>>,
    /// The certificate that managers expect this node to have.
    pub desired_certificate: watch::Receiver<Option<DesiredCertificate>>,
}

impl RoleController {
    /// Starts the control loop, with the manager if the node has one, or with the reason why it could not be started.
    pub fn start(options: RoleOptions, manager: Result<Option<Manager>, NodeError>) -> Self {
        let has_failed = manager.is_err();
        let (manager, error) = match manager {
            Ok(manager) => (manager, String::new()),
            Err(error) => (None, format::error_chain(&error)),
        };
        let handle = manager.as_ref().map(|manager| manager.handle.clone());
        let role = options.tls.identity().role();
        let (status_sender, status) = watch::channel(ManagerStatus { role, handle, error, has_failed });
        let (stop, stopped) = watch::channel(false);
        let renew_at = renewal_time(&options.tls);
        let control_loop = ControlLoop {
            options,
            desired_certificate: None,
            status: status_sender,
            renew_at,
            failures: 0,
            failed_at: None,
            has_failed,
            is_unusable: false,
            keeps_log: false,
        };
        Self { stop, running: tokio::spawn(control_loop.run(manager, stopped)), status }
    }

    /// Returns the current status of the manager.
    pub fn status(&self) -> ManagerStatus {
        self.status.borrow().clone()
    }

    /// Returns a receiver of the status, for its changes.
    pub fn watch_status(&self) -> watch::Receiver<ManagerStatus> {
        self.status.clone()
    }

    /// Aborts the loop without a shutdown, as if the process was killed.
    #[cfg(test)]
    pub async fn kill(self) {
        self.running.abort();
        let _aborted = self.running.await;
    }

    /// Stops the loop, and returns the manager, which keeps running.
    pub async fn stop(self) -> Option<Manager> {
        self.finish().await?.1
    }

    /// Stops the loop, removes the node from the Raft group, and returns the manager, which keeps running.
    pub async fn leave(self) -> Option<Manager> {
        let (control_loop, manager) = self.finish().await?;
        match &manager {
            Some(manager) if manager.failure().is_none() => manager.leave_group().await,
            // The group may still contain this node: its log has stopped, or it was joining.
            Some(_) | None if control_loop.has_log() => control_loop.leave_group().await,
            Some(_) | None => {}
        }
        manager
    }

    async fn finish(self) -> Option<(ControlLoop, Option<Manager>)> {
        self.stop.send_replace(true);
        let ended = self.running.await;
        ended
            .inspect_err(|error| tracing::error!(%error, "the control loop of this node's role panicked"))
            .ok()
    }
}

struct ControlLoop {
    options: RoleOptions,
    /// The certificate that managers expect, if they said so since the current one was issued.
    desired_certificate: Option<DesiredCertificate>,
    status: watch::Sender<ManagerStatus>,
    /// The time of the next renewal by the wall clock, which also advances while the host is suspended.
    renew_at: SystemTime,
    /// The number of steps that failed in a row, or in short succession.
    failures: u32,
    /// The time of the last failure.
    failed_at: Option<Instant>,
    /// Set if the manager is to be restarted.
    has_failed: bool,
    /// Set if the log is permanently unusable, as far as is known.
    is_unusable: bool,
    /// Set if the log could not be archived, and must not be removed.
    keeps_log: bool,
}

impl ControlLoop {
    async fn run(
        mut self,
        mut manager: Option<Manager>,
        mut stop: watch::Receiver<bool>,
    ) -> (Self, Option<Manager>) {
        loop {
            tokio::select! {
                _ended = stop.wait_for(|stop| *stop) => return (self, manager),
                () = self.run_step(&mut manager) => {}
            }
        }
    }

    /// Runs the next step, or waits until there is one.
    async fn run_step(&mut self, manager: &mut Option<Manager>) {
        let status = self.observe(manager.as_ref());
        let step = next_step(status);
        let result = match step {
            // The step that has failed is no longer needed.
            Step::Idle if !self.status.borrow().error.is_empty() => Ok(()),
            Step::Idle => return self.wait_for_change(manager.as_ref()).await,
            Step::Renew if self.has_expired() => {
                self.renew(manager.as_ref()).await.map_err(StepError::RenewExpired)
            }
            Step::Renew => self.renew(manager.as_ref()).await.map_err(StepError::Renew),
            Step::Promote => self.promote(manager).await.map_err(StepError::Promote),
            Step::Restart => self.restart(manager).await.map_err(StepError::Restart),
            Step::Demote => self.demote(manager).await.map_err(StepError::Demote),
        };
        if step == Step::Restart && result.is_err() && status.is_renewal_due {
            self.renew_without_log().await;
        }
        let error = result.err().map(|error| format::error_chain(&error)).unwrap_or_default();
        self.publish(manager.as_ref(), &error);
        if error.is_empty() {
            // A restarted log may stop again soon, so the backoff is kept.
            if step != Step::Restart {
                self.failures = 0;
            }
            return;
        }
        if self.failed_at.replace(Instant::now()).is_some_and(|at| at.elapsed() > FAILURE_WINDOW) {
            self.failures = 0;
        }
        tracing::warn!(%error, "this node does not have its assigned role yet; retrying");
        let pause = backoff(self.failures, step == Step::Restart && self.is_unusable);
        self.failures += 1;
        // A message from the managers ends the backoff.
        let _either_way = timeout(pause, wait_for_value(&mut self.options.desired_certificate)).await;
    }

    /// Publishes the status.
    fn publish(&self, manager: Option<&Manager>, error: &str) {
        self.status.send_replace(ManagerStatus {
            role: self.options.tls.identity().role(),
            handle: manager.map(|manager| manager.handle.clone()),
            error: error.to_owned(),
            has_failed: self.has_failed,
        });
    }

    /// Returns `true` if the state directory contains the log of a manager.
    fn has_log(&self) -> bool {
        let state_dir = &self.options.state_dir;
        state_dir.file_system().exists(&state_dir.log_dir(&self.options.record)).unwrap_or(true)
    }

    fn observe(&mut self, manager: Option<&Manager>) -> RoleStatus {
        let identity = self.options.tls.identity();
        let certificate = identity.role();
        let manager_state = match manager {
            Some(manager) if manager.is_removed() => ManagerState::Removed,
            Some(manager) if manager.failure().is_some() => ManagerState::Failed,
            Some(_) => ManagerState::Running,
            None if self.has_failed => ManagerState::Failed,
            None if certificate == Role::Worker && self.has_log() => ManagerState::Removed,
            None => ManagerState::Absent,
        };
        if self.options.desired_certificate.has_changed().unwrap_or(false) {
            self.desired_certificate = self.options.desired_certificate.borrow_and_update().clone();
        }
        let desired = self.desired_certificate.as_ref();
        // They differ while the root certificate is rotated, and again when the rotation is complete.
        let has_other_roots = desired
            .is_some_and(|desired| !desired.roots_pem.is_empty() && desired.roots_pem != identity.root_pem());
        let is_renewal_due = has_other_roots || self.renew_at <= SystemTime::now();
        RoleStatus {
            assigned: desired.map(|desired| desired.role),
            certificate,
            is_renewal_due,
            manager: manager_state,
        }
    }

    async fn wait_for_change(&mut self, manager: Option<&Manager>) {
        let ended = async {
            match manager {
                Some(manager) => manager.wait_until_stopped().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = wait_for_value(&mut self.options.desired_certificate) => {}
            () = ended => {}
            () = sleep_until(self.renew_at) => {}
        }
    }

    /// Returns `true` if this node's certificate has expired.
    fn has_expired(&self) -> bool {
        self.options.tls.identity().not_after() < SystemTime::now()
    }

    /// Requests a certificate from each manager in turn; from this node last, since it may no longer be a manager.
    async fn renew(&mut self, manager: Option<&Manager>) -> Result<(), NodeError> {
        if let Some(manager) = manager
            && self.has_expired()
        {
            // Other managers reject an expired certificate, and theirs may have expired at the same time.
            let identity = manager.certify_self(self.options.node).await?;
            tracing::warn!("the certificate of this manager had expired: it issued itself a new one");
            return self.replace(identity);
        }
        let mut managers = self.other_managers();
        managers.extend(manager.map(|_| self.options.record.addresses.advertise.to_string()));
        let identity = request_renewal(&self.options.tls, &managers).await?;
        self.replace(identity)
    }

    /// Renews the certificate while the manager cannot be restarted, which may never work again. The worker uses the
    /// certificate too, and a rotation of the root CA waits for it.
    async fn renew_without_log(&mut self) {
        if let Err(error) = self.renew(None).await {
            let error = format::error_chain(&error);
            tracing::warn!(error, "cannot renew this node's certificate while its manager does not run");
        }
    }

    fn replace(&mut self, identity: NodeIdentity) -> Result<(), NodeError> {
        identity.save(self.options.state_dir.key_store())?;
        self.options.tls.replace(identity);
        self.renew_at = renewal_time(&self.options.tls);
        self.desired_certificate = None;
        Ok(())
    }

    /// Joins the Raft group, or resumes the join after a restart. It fails if the node was removed from the group
    /// since.
    async fn promote(&mut self, manager: &mut Option<Manager>) -> Result<(), NodeError> {
        let mut started = self.start_manager(Start::Join { via: self.other_managers() }).await;
        let RoleOptions { state_dir, record, .. } = &self.options;
        if matches!(started, Err(NodeError::StartLog(StartError::Join { .. })))
            && consensus::has_joined(state_dir.file_system(), &state_dir.log_dir(record))?
        {
            // An earlier attempt may have made it a voter, without which the others cannot elect a leader.
            started = self.start_manager(Start::Resume).await;
        }
        let started = match started {
            Ok(started) => started,
            Err(error) => {
                // The node was added and removed again before it was notified: the next attempt uses another Raft id.
                if let NodeError::StartLog(StartError::Refused(_)) = error {
                    self.remove_manager_state()?;
                } else {
                    // The node may have been added although the response was lost.
                    self.leave_group().await;
                }
                return Err(error);
            }
        };
        let result = tokio::select! {
            done = timeout(JOIN_TIMEOUT, started.wait_until_voter()) => done,
            // A learner is not notified of its removal. After another assignment, the next step is decided again.
            () = self.wait_for_other_role() => {
                started.stop().await;
                return Ok(());
            }
        };
        let failure = match result {
            Ok(Ok(())) => None,
            Ok(Err(error)) => Some(error),
            // The group already counts on this vote: without it there might be no quorum.
            Err(_) if started.is_voter() => None,
            Err(_) => Some(NodeError::NoVote(JOIN_TIMEOUT)),
        };
        if let Some(error) = failure {
            // Before its log stops: the node may become a voter at this moment, and then its removal needs its vote.
            self.leave_group().await;
            started.stop().await;
            return Err(error);
        }
        tracing::info!("this node is a manager");
        *manager = Some(started);
        Ok(())
    }

    async fn start_manager(&self, start: Start) -> Result<Manager, NodeError> {
        let RoleOptions { node, tls, state_dir, record, .. } = &self.options;
        let listener = listen(&record.addresses).await?;
        Manager::start(manager::ManagerOptions {
            node: *node,
            tls: tls.clone(),
            state_dir,
            record,
            listener,
            start,
            resources: self.options.resources.clone(),
        })
        .await
    }

    /// Waits for an assignment, except for the first one if it only confirms the role in the certificate.
    async fn wait_for_other_role(&mut self) {
        wait_for_value(&mut self.options.desired_certificate).await;
        let is_manager = |desired: &DesiredCertificate| desired.role == Role::Manager;
        if self.desired_certificate.is_none()
            && self.options.desired_certificate.borrow().as_ref().is_some_and(is_manager)
        {
            self.desired_certificate = self.options.desired_certificate.borrow_and_update().clone();
            wait_for_value(&mut self.options.desired_certificate).await;
        }
    }

    /// Removes this node from the Raft group, so that it does not count for the quorum.
    async fn leave_group(&self) {
        let others = self.other_managers();
        if others.is_empty() {
            return;
        }
        let raft_id = manager::raft_id(self.options.node, &self.options.record);
        if let Err(error) = consensus::leave(raft_id, &others, &self.options.tls).await {
            tracing::warn!(%error, "the other managers may still count this one: `drover node demote` removes it");
        }
    }

    /// Stops a manager whose log has stopped, and restarts it from its directory after a backoff.
    async fn restart(&mut self, manager: &mut Option<Manager>) -> Result<(), NodeError> {
        if let Some(failed) = manager.take() {
            return Err(self.stop_failed(failed).await);
        }
        let restarted = manager.insert(self.start_manager(Start::Resume).await?);
        if self.is_unusable {
            // The other managers may reject the log again as soon as they answer. The status does not change before.
            let _either_way = timeout(TRIAL_PERIOD, restarted.wait_until_stopped()).await;
            if let Some(failed) = manager.take_if(|manager| manager.failure().is_some()) {
                return Err(self.stop_failed(failed).await);
            }
        }
        self.has_failed = false;
        self.is_unusable = false;
        tracing::info!("this manager was restarted");
        Ok(())
    }

    /// Stops a manager whose log has stopped, and returns the reason.
    async fn stop_failed(&mut self, failed: Manager) -> NodeError {
        let reason = failed.failure();
        self.has_failed = true;
        self.is_unusable = matches!(reason, Some(StopReason::Unusable(_)));
        let error = NodeError::LogFailed(reason);
        self.publish(None, &error.to_string());
        failed.stop().await;
        error
    }

    async fn demote(&mut self, manager: &mut Option<Manager>) -> Result<(), NodeError> {
        self.has_failed = false;
        self.is_unusable = false;
        self.publish(None, "");
        if let Some(manager) = manager.take() {
            self.keeps_log |= matches!(manager.stop().await, Some(StopReason::NotArchived(_)));
            tracing::info!("this node is no longer a manager");
        }
        // The role may have changed together with the removal from the group.
        self.renew_at = SystemTime::UNIX_EPOCH;
        self.remove_manager_state()
    }

    /// Removes the log, unless it must be kept, and records the demotion.
    fn remove_manager_state(&mut self) -> Result<(), NodeError> {
        let RoleOptions { state_dir, record, .. } = &self.options;
        let log = state_dir.log_dir(record);
        let mut new_record = NodeRecord {
            managers: self.other_managers(),
            stepped_down: record.stepped_down + 1,
            ..record.clone()
        };
        if self.keeps_log {
            new_record.kept_logs.push(record.stepped_down);
        }
        // The key of a kept log stays encrypted if the file that unlocks it was put beside it.
        let lock = state_dir.key_store().encrypted_key_path();
        let lock_copy = log.join(lock.file_name().unwrap_or_default());
        let is_encrypted =
            self.keeps_log && state_dir.file_system().exists(&lock_copy).map_err(StateError::InspectLog)?;
        let to_decrypt = if is_encrypted { &new_record } else { record };
        state_dir.encrypt_secrets(to_decrypt, None).map_err(StateError::Decrypt)?;
        state_dir.write(&new_record).map_err(StateError::WriteRecord)?;
        self.options.record = new_record;
        if std::mem::take(&mut self.keeps_log) {
            return Ok(());
        }
        Ok(self.options.state_dir.remove_all(&log).map_err(StateError::file("remove", &log))?)
    }

    /// Returns the other managers: those that the agent knows or, until it has started, those in the record.
    fn other_managers(&self) -> Vec<String> {
        let own_address = self.options.record.addresses.advertise.to_string();
        let without_own = |managers: &[String]| -> Vec<String> {
            managers.iter().filter(|manager| **manager != own_address).cloned().collect()
        };
        let managers = without_own(&self.options.managers.borrow());
        if managers.is_empty() { without_own(&self.options.record.managers) } else { managers }
    }
}

/// Requests a certificate from each manager in turn. The error has the reason of each: one that refuses the node must
/// not be hidden by another that is down.
pub async fn request_renewal(tls: &Tls, managers: &[String]) -> Result<NodeIdentity, NodeError> {
    let mut errors = Vec::new();
    for manager in managers {
        match identity::renew(identity::channel(manager, tls), &tls.identity()).await {
            Ok(identity) => return Ok(identity),
            Err(error) => errors.push((manager.clone(), error)),
        }
    }
    Err(if errors.is_empty() { NodeError::NoManager } else { NodeError::Renewal(errors) })
}

/// Returns the pause after a failed step.
fn backoff(failures: u32, is_unusable: bool) -> Duration {
    if is_unusable {
        return UNUSABLE_BACKOFF;
    }
    BACKOFF.after(failures.saturating_add(1))
}

/// Returns the time at which the certificate in use is to be renewed.
fn renewal_time(tls: &Tls) -> SystemTime {
    let now = SystemTime::now();
    match tls.identity().renew_after(now, rand::random()) {
        // It stays due if the clock is set back.
        Duration::ZERO => SystemTime::UNIX_EPOCH,
        delay => now + delay,
    }
}

/// Sleeps until a time of the wall clock.
async fn sleep_until(time: SystemTime) {
    while let Some(pause) = sleep_duration(time, SystemTime::now()) {
        sleep(pause).await;
    }
}

/// Returns the time to sleep before the wall clock is checked again; `None` if `time` has come. Sleeps are short,
/// since they are measured by a clock that stops while the host is suspended.
fn sleep_duration(time: SystemTime, now: SystemTime) -> Option<Duration> {
    let remaining = time.duration_since(now).ok().filter(|remaining| !remaining.is_zero())?;
    Some(remaining.min(CLOCK_CHECK_INTERVAL))
}

/// Waits for another value, without marking it as seen. Never returns if the sender was dropped.
async fn wait_for_value<T>(receiver: &mut watch::Receiver<T>) {
    match receiver.changed().await {
        Ok(()) => receiver.mark_changed(),
        Err(_) => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unusable_log_is_tried_less_often_than_one_that_failed() {
        let seconds = [0, 1, 5, 6, 99].map(|failures| backoff(failures, false).as_secs());
        assert_eq!(seconds, [1, 2, 32, 60, 60]);
        assert_eq!(backoff(0, true), UNUSABLE_BACKOFF);
    }

    #[test]
    fn time_that_passed_during_a_suspension_is_noticed_within_a_minute() {
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(1_000_000);
        let seconds =
            |delay: u64| sleep_duration(now + Duration::from_secs(delay), now).map(|pause| pause.as_secs());

        assert_eq!([seconds(30 * 24 * 3600), seconds(61), seconds(5)], [Some(60), Some(60), Some(5)]);
        assert_eq!(seconds(0), None);
        assert_eq!(sleep_duration(now - Duration::from_secs(9), now), None);
    }
}
