//! A fake runtime whose containers run until they are stopped.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard};

use agent::{
    ContainerPhase, Exit, LogLine, LogOptions, LogStream, NetworkChange, NetworkState, Runtime, RuntimeError,
    StartedContainer, TaskAssignment, TaskContainer,
};
use async_trait::async_trait;
use futures_util::{StreamExt, stream};
use model::{
    EngineDescription, FormatVersion, NodeDescription, Platform, Plugin, TaskId, Timestamp, TlsInfo,
};
use tokio::sync::watch;

/// The log lines of each container, with their timestamps.
const LINES: [(i64, &str); 3] = [(3, "one\n"), (3, "two\n"), (4, "three\n")];

pub struct FakeRuntime {
    containers: Mutex<BTreeMap<TaskId, ContainerPhase>>,
    changed: tokio::sync::Notify,
    pub created_count: AtomicUsize,
    /// The number of lines that each container has logged.
    pub logged_lines: AtomicUsize,
}

impl Default for FakeRuntime {
    fn default() -> Self {
        let (containers, changed) = (Mutex::default(), tokio::sync::Notify::new());
        Self { containers, changed, created_count: AtomicUsize::new(0), logged_lines: AtomicUsize::new(2) }
    }
}

impl FakeRuntime {
    pub fn containers(&self) -> MutexGuard<'_, BTreeMap<TaskId, ContainerPhase>> {
        self.containers.lock().unwrap()
    }

    pub fn runs(&self, task: TaskId) -> bool {
        matches!(self.containers().get(&task), Some(ContainerPhase::Running(_)))
    }
}

#[async_trait]
impl Runtime for FakeRuntime {
    async fn prepare(&self, order: &TaskAssignment) -> Result<(), RuntimeError> {
        self.created_count.fetch_add(1, Ordering::Relaxed);
        self.containers().insert(order.task.id, ContainerPhase::Created);
        Ok(())
    }

    async fn start(&self, task: TaskId) -> Result<StartedContainer, RuntimeError> {
        self.containers().insert(task, ContainerPhase::Running(42));
        Ok(StartedContainer { pid: 42, ports: Vec::new() })
    }

    async fn wait_until_ready(&self, _task: TaskId) -> Result<(), RuntimeError> {
        Ok(())
    }

    async fn wait(&self, task: TaskId) -> Result<Exit, RuntimeError> {
        loop {
            let changed = self.changed.notified();
            if let Some(ContainerPhase::Exited(exit)) = self.containers().get(&task) {
                return Ok(*exit);
            }
            changed.await;
        }
    }

    async fn drain(&self, _assignment: &TaskAssignment, _scope: &agent::DrainScope) {}

    async fn stop(&self, order: &TaskAssignment) -> Result<Exit, RuntimeError> {
        let exit = Exit { code: 143, cause: None };
        self.containers().insert(order.task.id, ContainerPhase::Exited(exit));
        self.changed.notify_waiters();
        Ok(exit)
    }

    async fn release(&self, _task: TaskId) {}

    async fn remove(&self, task: TaskId) -> Result<(), RuntimeError> {
        self.containers().remove(&task);
        Ok(())
    }

    async fn list_containers(&self) -> Result<Vec<TaskContainer>, RuntimeError> {
        let container =
            |(task, phase): (&TaskId, &ContainerPhase)| TaskContainer { task: *task, phase: *phase };
        Ok(self.containers().iter().map(container).collect())
    }

    /// Returns the lines logged so far. With `follow`, the stream then stays open without further lines.
    async fn volume_users(
        &self,
        _assignment: &TaskAssignment,
    ) -> Result<Vec<agent::VolumeUser>, RuntimeError> {
        Ok(Vec::new())
    }

    async fn logs(&self, task: TaskId, options: LogOptions) -> Result<LogStream, RuntimeError> {
        if !self.containers().contains_key(&task) {
            return Err(RuntimeError::new("no such container"));
        }
        let lines = LINES.into_iter().take(self.logged_lines.load(Ordering::Relaxed));
        let lines = lines.filter(|(at, _)| options.since.is_none_or(|since| *at >= since.0));
        let lines: Vec<_> =
            lines.map(|(at, line)| Ok(LogLine { stream: 1, at: Timestamp(at), line: line.into() })).collect();
        let lines = stream::iter(lines);
        if options.follow { Ok(lines.chain(stream::pending()).boxed()) } else { Ok(lines.boxed()) }
    }

    async fn apply_networks(&self, _state: NetworkState) -> Result<(), RuntimeError> {
        Ok(())
    }

    async fn change_networks(&self, _change: NetworkChange) -> Result<(), RuntimeError> {
        Ok(())
    }

    fn description(&self) -> NodeDescription {
        NodeDescription {
            hostname: "host".into(),
            platform: Platform { architecture: "x86_64".into(), os: "linux".into() },
            nano_cpus: 1_000_000_000,
            memory_bytes: 1 << 30,
            generic: Vec::new(),
            engine: EngineDescription {
                plugins: vec![Plugin::format(FormatVersion::CURRENT)],
                ..EngineDescription::default()
            },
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
