//! A simulated host: its disk, its clock and its containers, and the daemon that runs on it.
//!
//! Each daemon has a tokio runtime of its own, so that a crash ends exactly its tasks.

use std::cell::{Cell, RefCell};
use std::fmt;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::task::{Poll, Waker};
use std::time::Duration;

use control::Control;
use file_system::SimulatedFileSystem;
use membership::{LocalState, Member, Membership};
use model::NodeId;
use tokio::runtime::Runtime;

use crate::clock::{self, Clock};
use crate::fake_runtime::FakeRuntime;
use crate::interpose::{self, Wait};
use crate::{Workload, controllers, network, volume};

const DATA_ROOT: &str = "/data";
/// The number of times that a daemon may yield while no time passes.
const YIELDS_MAX: u32 = 100_000;

/// The time for which a disk may block a daemon without an effect on its timeouts.
const BLOCKING_TIME_MAX: Duration = Duration::from_millis(200);

/// The number of a host, from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostId(pub u8);

impl fmt::Display for HostId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "h{}", self.0)
    }
}

/// The way in which a daemon ends without a shutdown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Crash {
    /// Containers and the page cache remain, and the kernel closes the sockets.
    Process,
    PowerLoss,
}

/// The host whose code is running.
struct HostContext {
    id: HostId,
    disk: SimulatedFileSystem,
    disk_full_until: Option<Duration>,
}

thread_local! {
    static CURRENT: RefCell<Option<HostContext>> = const { RefCell::new(None) };
    /// Ends the step of the running daemon.
    static STEP_WAKER: RefCell<Option<Waker>> = const { RefCell::new(None) };
    static YIELDS: Cell<u32> = const { Cell::new(0) };
}

/// Returns the host whose code is running, if any.
pub fn try_current() -> Option<HostId> {
    CURRENT.with_borrow(|current| current.as_ref().map(|current| current.id))
}

pub fn current() -> HostId {
    try_current().expect("only the code of a host calls this")
}

/// Returns `true` if the running host has crashed during an operation of its disk.
pub fn has_current_crashed() -> bool {
    CURRENT.with_borrow(|current| current.as_ref().is_some_and(|current| current.disk.has_crashed()))
}

/// Lets time pass for the running host, as when its only thread sleeps. The others catch up after its step.
pub fn block_current(duration: Duration) {
    clock::set_now(clock::now() + duration);
    CURRENT.with_borrow(|current| {
        let current = current.as_ref().expect("only the code of a host sleeps");
        current.disk.set_full(current.disk_full_until.is_some_and(|until| clock::now() < until));
    });
}

pub struct Host {
    pub id: HostId,
    pub clock: Clock,
    pub disk: SimulatedFileSystem,
    pub runtime: Arc<FakeRuntime>,
    /// The time that each sync takes, during which the daemon does nothing else.
    pub sync_latency: Duration,
    pub disk_full_until: Option<Duration>,
    pub paused_until: Duration,
    /// What happens when the disk reaches its crash point.
    pub pending_crash: Crash,
    /// The time at which the daemon is started, while there is none.
    pub restart_at: Duration,
    workload: Workload,
    daemon: Option<Daemon>,
}

struct Daemon {
    runtime: Runtime,
    member: Arc<OnceLock<Arc<Member>>>,
    /// The time of its next timer, or at which it got other work.
    wake_at: Option<Duration>,
}

impl Host {
    pub fn new(id: HostId, clock: Clock, disk_seed: u64, workload: Workload) -> Self {
        let disk = SimulatedFileSystem::new(disk_seed);
        disk.install_dir(Path::new(DATA_ROOT));
        Self {
            id,
            clock,
            disk,
            runtime: Arc::new(FakeRuntime::new(id)),
            sync_latency: Duration::ZERO,
            disk_full_until: None,
            paused_until: Duration::ZERO,
            pending_crash: Crash::Process,
            restart_at: Duration::ZERO,
            workload,
            daemon: None,
        }
    }

    /// Returns the time at which this host has something to do.
    pub fn next_step_at(&self) -> Option<Duration> {
        let time = self.daemon.as_ref().map_or(Some(self.restart_at), |daemon| daemon.wake_at)?;
        Some(time.max(self.paused_until))
    }

    /// Makes the daemon run as soon as it can.
    pub fn wake(&mut self) {
        if let Some(daemon) = &mut self.daemon {
            daemon.wake_at = Some(clock::now());
        }
    }

    /// Runs the daemon until it has no more work, and starts it first if there is none.
    pub fn step(&mut self) {
        let (now, syncs) = (clock::now(), self.disk.sync_count());
        self.disk.set_full(self.disk_full_until.is_some_and(|until| now < until));
        self.as_current(|host| {
            let mut daemon = host.daemon.take().unwrap_or_else(|| host.start_daemon());
            daemon.wake_at = match daemon.run_until_idle() {
                Wait::For(duration) => Some(clock::now() + host.clock.time_for(duration)),
                Wait::Forever => None,
            };
            host.daemon = Some(daemon);
        });
        self.paused_until = clock::now() + self.sync_latency * (self.disk.sync_count() - syncs) as u32;
        if self.paused_until > now + BLOCKING_TIME_MAX {
            volume::with(|volumes| volumes.observe_stall(self.id, self.paused_until));
        }
        clock::set_now(now);
    }

    fn start_daemon(&self) -> Daemon {
        tracing::info!("simulation: the daemon starts");
        network::with(|network| network.power_on(self.id));
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime =
            builder.enable_all().on_thread_unpark(end_step_if_idle).build().expect("a runtime can be built");
        let member = Arc::new(OnceLock::new());
        let (opened, host, disk) = (member.clone(), self.runtime.clone(), self.disk.handle());
        let resources = controllers::resources(self.workload, disk.clone());
        host.set_problems(resources.problems.clone());
        runtime.spawn(async move {
            let member = Member::open(
                Arc::new(crate::fake_runtime::FakeHost(host)),
                resources,
                disk,
                Path::new(DATA_ROOT),
            )
            .await;
            opened.get_or_init(|| member).supervise().await;
        });
        Daemon { runtime, member, wake_at: None }
    }

    /// Ends the daemon at once. It is started again after `downtime`.
    pub fn crash(&mut self, crash: Crash, downtime: Duration) {
        self.as_current(|host| {
            tracing::info!(?crash, ?downtime, "simulation: the host crashes");
            // Destructors must not write what a killed process could not.
            host.disk.crash_process();
            if crash == Crash::PowerLoss {
                network::with(|network| network.power_off(host.id));
                host.runtime.power_off();
                host.disk.power_loss();
            }
            if let Some(Daemon { runtime, member, wake_at: _ }) = host.daemon.take() {
                let entered = runtime.enter();
                drop((member, entered));
            }
        });
        if self.workload == Workload::Controllers {
            controllers::check_backups(self);
        }
        self.restart_at = clock::now() + downtime;
        volume::with(|volumes| volumes.observe_stall(self.id, self.restart_at));
    }

    /// Runs a future in the daemon, if that is running.
    pub fn spawn<F>(&mut self, work: impl FnOnce(Arc<Member>) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        if let (Some(daemon), Some(member)) = (&self.daemon, self.member()) {
            daemon.runtime.spawn(work(member));
            self.wake();
        }
    }

    pub fn member(&self) -> Option<Arc<Member>> {
        self.daemon.as_ref()?.member.get().cloned()
    }

    /// Returns what `drover info` would show, if the daemon is running.
    pub fn membership(&self) -> Option<Membership> {
        Some(self.member()?.membership())
    }

    /// Returns `true` if the daemon is running, and not part of a cluster.
    pub fn is_inactive(&self) -> bool {
        self.membership().is_some_and(|membership| membership.state == LocalState::Inactive)
    }

    pub fn node(&self) -> Option<NodeId> {
        self.membership()?.node
    }

    /// Returns the operations of users, if a manager is running.
    pub fn control(&self) -> Option<Control> {
        self.membership()?.control
    }

    fn as_current(&mut self, work: impl FnOnce(&mut Self)) {
        clock::select(self.clock);
        CURRENT.set(Some(HostContext {
            id: self.id,
            disk: self.disk.clone(),
            disk_full_until: self.disk_full_until,
        }));
        work(self);
        CURRENT.set(None);
    }
}

impl Daemon {
    fn run_until_idle(&self) -> Wait {
        YIELDS.set(0);
        self.runtime.block_on(std::future::poll_fn(|context| {
            STEP_WAKER.set(Some(context.waker().clone()));
            interpose::take_wait().map_or(Poll::Pending, Poll::Ready)
        }))
    }
}

fn end_step_if_idle() {
    YIELDS.set(YIELDS.get() + 1);
    assert!(YIELDS.get() < YIELDS_MAX, "{} is in a busy loop", current());
    if interpose::is_waiting() {
        STEP_WAKER.take().into_iter().for_each(Waker::wake);
    }
}
