//! A scripted runtime for tests.

#![allow(clippy::unwrap_used)]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard};

use async_trait::async_trait;
use model::{CheckFailure, EngineDescription, Mount, NodeDescription, Platform, TaskId, TlsInfo};
use timing::SessionTiming;
use tokio::sync::watch;

use crate::runtime::{
    ContainerPhase, Error, Exit, LogOptions, LogStream, Runtime, StartedContainer, TaskAssignment,
    TaskContainer, VolumeUser,
};
use crate::{NetworkChange, NetworkState, RestartOptions, RestartRequest, Restarter};

/// The behavior of the next calls.
#[derive(Debug, Clone, Default)]
pub(crate) struct Script {
    pub prepare_fails: Option<String>,
    pub prepare_hangs: bool,
    pub prepare_panics: bool,
    pub start_fails: Option<String>,
    pub wait_fails: Option<String>,
    /// Set while the health of containers is not known yet.
    pub is_starting: bool,
    /// The reason why started containers are unhealthy.
    pub health_error: Option<String>,
    pub check_failure: Option<CheckFailure>,
    /// Set while containers have open connections or requests.
    pub is_busy: bool,
    pub is_restart_requested: bool,
    pub restart_timeout_seconds: Option<i64>,
    pub stop_hangs: bool,
    pub stop_fails: Option<String>,
    pub remove_hangs: bool,
    pub removes_fail: u32,
    pub networks_fail: u32,
}

#[derive(Default)]
pub(crate) struct FakeRuntime {
    state: Mutex<State>,
    changes: watch::Sender<()>,
}

#[derive(Default)]
struct State {
    script: Script,
    containers: BTreeMap<TaskId, ContainerPhase>,
    attached: BTreeSet<TaskId>,
    mounts: Vec<(TaskId, Mount)>,
    applied: Vec<NetworkState>,
    changed: Vec<NetworkChange>,
    calls: Vec<&'static str>,
}

impl FakeRuntime {
    pub fn script(&self, change: impl FnOnce(&mut Script)) {
        change(&mut self.state().script);
        self.changes.send_replace(());
    }

    pub fn put(&self, task: TaskId, phase: ContainerPhase) {
        self.state().containers.insert(task, phase);
        self.state().attached.insert(task);
        self.changes.send_replace(());
    }

    /// Adds a mount to an existing container.
    pub fn mount(&self, task: TaskId, mount: Mount) {
        self.state().mounts.push((task, mount));
    }

    /// Ends a container if it is running.
    pub fn exit(&self, task: TaskId, code: i32, out_of_memory: bool) {
        if let Some(phase @ ContainerPhase::Running(_)) = self.state().containers.get_mut(&task) {
            *phase = ContainerPhase::Exited(Exit {
                code,
                cause: Some(if out_of_memory { model::EndCause::OutOfMemory } else { model::EndCause::Exit }),
            });
        }
        self.changes.send_replace(());
    }

    pub fn phase(&self, task: TaskId) -> Option<ContainerPhase> {
        self.state().containers.get(&task).copied()
    }

    pub fn calls(&self) -> Vec<&'static str> {
        self.state().calls.clone()
    }

    pub fn applied(&self) -> Vec<NetworkState> {
        self.state().applied.clone()
    }

    pub fn changed(&self) -> Vec<NetworkChange> {
        self.state().changed.clone()
    }

    /// Returns `true` if no container or attachment of any task is left.
    pub fn is_clean(&self) -> bool {
        self.state().containers.is_empty() && self.state().attached.is_empty()
    }

    /// Waits until the condition holds.
    pub async fn wait_until(&self, condition: impl Fn(&Self) -> bool) {
        let mut changes = self.changes.subscribe();
        while !condition(self) {
            let _changed =
                tokio::time::timeout(SessionTiming::BACKOFF.with_jitter(1, 0.0), changes.changed()).await;
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    fn call(&self, name: &'static str) {
        self.state().calls.push(name);
        self.changes.send_replace(());
    }
}

fn scripted_error(text: &Option<String>) -> Result<(), Error> {
    text.as_ref().map_or(Ok(()), |text| Err(Error::new(text)))
}

#[async_trait]
impl Restarter for FakeRuntime {
    async fn next_request(&self, _task: TaskId) -> RestartRequest {
        self.wait_until(|fake| fake.state().script.is_restart_requested).await;
        self.state().script.is_restart_requested = false;
        let timeout_seconds = self.state().script.restart_timeout_seconds;
        RestartRequest { options: RestartOptions { signal: None, timeout_seconds }, reply: Box::new(|_| {}) }
    }

    async fn stop_for_restart(&self, task: TaskId, _options: RestartOptions) -> Result<(), Error> {
        self.call("stop for restart");
        self.wait_until(|fake| !fake.state().script.stop_hangs).await;
        self.exit(task, 0, false);
        Ok(())
    }

    async fn start_again(&self, assignment: &TaskAssignment) -> Result<u32, Error> {
        self.call("start again");
        scripted_error(&self.state().script.start_fails)?;
        self.put(assignment.task.id, ContainerPhase::Running(43));
        Ok(43)
    }
}

#[async_trait]
impl Runtime for FakeRuntime {
    fn restarter(&self) -> Option<&dyn Restarter> {
        Some(self)
    }

    async fn prepare(&self, assignment: &TaskAssignment) -> Result<(), Error> {
        let task = assignment.task.id;
        self.call("prepare");
        assert!(!self.state().script.prepare_panics, "the script says so");
        self.wait_until(|fake| !fake.state().script.prepare_hangs).await;
        let mut state = self.state();
        scripted_error(&state.script.prepare_fails)?;
        assert!(
            state.containers.insert(task, ContainerPhase::Created).is_none(),
            "one container at a time per task"
        );
        state.mounts.extend(assignment.spec.task.container.mounts.iter().map(|mount| (task, mount.clone())));
        assert!(state.attached.insert(task), "attached once");
        Ok(())
    }

    async fn start(&self, task: TaskId) -> Result<StartedContainer, Error> {
        self.call("start");
        let mut state = self.state();
        scripted_error(&state.script.start_fails)?;
        let phase = state.containers.get_mut(&task).expect("only what was prepared is started");
        if *phase == ContainerPhase::Created {
            *phase = ContainerPhase::Running(42);
        }
        Ok(StartedContainer { pid: 42, ports: Vec::new() })
    }

    async fn wait_until_ready(&self, _task: TaskId) -> Result<(), Error> {
        self.wait_until(|fake| {
            !fake.state().script.is_starting || fake.state().script.health_error.is_some()
        })
        .await;
        scripted_error(&self.state().script.health_error)
    }

    async fn wait_for_check(&self, _task: TaskId, last: Option<CheckFailure>) -> Option<CheckFailure> {
        self.wait_until(|fake| fake.state().script.check_failure != last).await;
        self.state().script.check_failure
    }

    async fn wait(&self, task: TaskId) -> Result<Exit, Error> {
        self.wait_until(|fake| {
            fake.state().script.wait_fails.is_some()
                || matches!(fake.phase(task), Some(ContainerPhase::Exited(_)))
        })
        .await;
        scripted_error(&self.state().script.wait_fails)?;
        match self.phase(task) {
            Some(ContainerPhase::Exited(exit)) => Ok(exit),
            other => panic!("{other:?} has not ended"),
        }
    }

    async fn drain(&self, _assignment: &TaskAssignment, _scope: &crate::DrainScope) {
        self.call("drained");
        self.wait_until(|fake| !fake.state().script.is_busy).await;
    }

    async fn stop(&self, assignment: &TaskAssignment) -> Result<Exit, Error> {
        let task = assignment.task.id;
        self.call("stop");
        self.wait_until(|fake| !fake.state().script.stop_hangs).await;
        let mut state = self.state();
        scripted_error(&state.script.stop_fails)?;
        let exit = match state.containers.get(&task) {
            Some(ContainerPhase::Exited(exit)) => *exit,
            Some(ContainerPhase::Created | ContainerPhase::Running(_)) => Exit { code: 143, cause: None },
            None => return Ok(Exit { code: 0, cause: None }),
        };
        state.containers.insert(task, ContainerPhase::Exited(exit));
        Ok(exit)
    }

    async fn release(&self, task: TaskId) {
        self.call("release");
        self.state().attached.remove(&task);
    }

    async fn remove(&self, task: TaskId) -> Result<(), Error> {
        self.call("remove");
        self.wait_until(|fake| !fake.state().script.remove_hangs).await;
        let mut state = self.state();
        if state.script.removes_fail > 0 {
            state.script.removes_fail -= 1;
            return Err(Error::new("busy"));
        }
        state.containers.remove(&task);
        Ok(())
    }

    async fn list_containers(&self) -> Result<Vec<TaskContainer>, Error> {
        let to_container =
            |(task, phase): (&TaskId, &ContainerPhase)| TaskContainer { task: *task, phase: *phase };
        Ok(self.state().containers.iter().map(to_container).collect())
    }

    async fn volume_users(&self, assignment: &TaskAssignment) -> Result<Vec<VolumeUser>, Error> {
        let state = self.state();
        let own_mounts = &assignment.spec.task.container.mounts;
        let is_running =
            |task: &TaskId| matches!(state.containers.get(task), Some(ContainerPhase::Running(_)));
        let mounts = state.mounts.iter().filter(|(task, mount)| {
            is_running(task) && own_mounts.iter().any(|own| own.source == mount.source)
        });
        let user = |(task, mount): &(TaskId, Mount)| VolumeUser {
            task: *task,
            container: "old".into(),
            volume: mount.source.clone(),
            is_writer: !mount.read_only,
            database: crate::DatabasePresence::Whole,
            processes: crate::ObservedProcesses::default(),
            is_older: true,
            is_same_service: false,
            is_first_use: true,
            has_other_options: true,
        };
        Ok(mounts.map(user).collect())
    }

    async fn logs(&self, _task: TaskId, _options: LogOptions) -> Result<LogStream, Error> {
        Err(Error::new("no logs here"))
    }

    async fn apply_networks(&self, state: NetworkState) -> Result<(), Error> {
        let mut fake_state = self.state();
        if fake_state.script.networks_fail > 0 {
            fake_state.script.networks_fail -= 1;
            return Err(Error::new("the kernel says no"));
        }
        fake_state.applied.push(state);
        Ok(())
    }

    async fn change_networks(&self, change: NetworkChange) -> Result<(), Error> {
        let mut fake_state = self.state();
        if fake_state.script.networks_fail > 0 {
            fake_state.script.networks_fail -= 1;
            return Err(Error::new("the kernel says no"));
        }
        fake_state.changed.push(change);
        Ok(())
    }

    fn description(&self) -> NodeDescription {
        NodeDescription {
            hostname: "fake".into(),
            platform: Platform { architecture: "x86_64".into(), os: "linux".into() },
            nano_cpus: 1_000_000_000,
            memory_bytes: 1 << 30,
            generic: Vec::new(),
            engine: EngineDescription::default(),
            tls_info: TlsInfo::default(),
            volumes: model::VolumeInventory::default(),
            port_failures: Vec::new(),
            host_networks: Vec::new(),
            tunnel: None,
            path_mtu: None,
        }
    }

    fn volumes(&self) -> watch::Receiver<model::VolumeInventory> {
        watch::Sender::default().subscribe()
    }
}

/// Returns the assignment of a task described in the notation, such as `1→a assigned to-ready`.
pub(crate) fn assignment(text: &str) -> TaskAssignment {
    let view = testkit::notation::parse(&format!("web : {text}"));
    let task = view.tasks().next().expect("the words name a task").clone();
    let spec = view.template(task.template_id()).expect("a task has its spec").clone();
    TaskAssignment { task, spec, networks: Vec::new(), secrets: Vec::new(), log_index: 1 }
}
