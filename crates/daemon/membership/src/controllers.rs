//! The controllers of a manager: all loops that run as long as it does.
//!
//! Each runs on every manager, and is aborted when that stops. Those that change the cluster state act only on the leader.

use std::sync::Arc;

use acme::CertificateController;
use backup_schedule::{Backups, RestoreSource};
use cluster_monitoring::StateHistory;
use consensus::Proposer;
use control::{BackupSource, Control, NodeVolumes};
use dispatcher::{Dispatcher, ManagerAddresses};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use node_client::{HostPathCache, NodeClient, VolumeClient};
use problem_monitor::notification::Notifier;
use problem_monitor::{ProblemMonitor, ProblemState, SnapshotFile};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::autolock::{self, LogState};
use super::clock;
use super::state_dir::{NodeRecord, StateDir};

/// The controllers that each manager starts.
const CONTROLLERS: &[fn(&mut Context) -> Loop] = &[
    |context| take(&mut context.dispatcher_loop),
    |context| take(&mut context.content_tracker_loop),
    planning,
    |context| leader::reconcile_roles(context.proposer()).boxed(),
    |context| leader::finish_ca_rotations(context.proposer()).boxed(),
    |context| context.control.clone().remove_former_nodes().boxed(),
    |context| leader::reconcile_data_path(context.proposer()).boxed(),
    |context| leader::raise_format(context.proposer()).boxed(),
    |context| context.control.clone().run_releases().boxed(),
    manager_addresses,
    autolock,
    certificates,
    dns_records,
    backups,
    volume_operations,
    standbys,
    automatic_takeovers,
    state_history,
    autoscaler,
    check_requests,
    problems,
    notifications,
];

type Loop = BoxFuture<'static, ()>;

/// What controllers get from the daemon. It outlives a manager.
#[derive(Clone)]
pub struct ControllerResources {
    pub acme: Arc<dyn acme::Connector>,
    pub dns: Arc<dyn dns_records::Connector>,
    pub backups: Backups,
    /// Replaces the calls of moves and restores to the nodes and to the target, in the simulation.
    pub volume_access: Option<(Arc<dyn NodeVolumes>, Arc<dyn BackupSource>)>,
    pub state_history: Arc<StateHistory>,
    pub autoscaling: Arc<autoscaler::Statuses>,
    pub problems: Arc<ProblemState>,
    pub notifier: Notifier,
}

/// Everything from which controllers are created.
pub struct Context {
    pub control: Control,
    pub dispatcher: Dispatcher,
    pub resources: ControllerResources,
    pub state_dir: StateDir,
    pub record: NodeRecord,
    pub log_state: LogState,
    pub managers: watch::Sender<ManagerAddresses>,
    /// The loops that are created together with their gRPC services.
    pub dispatcher_loop: Option<Loop>,
    pub content_tracker_loop: Option<Loop>,
}

impl Context {
    fn proposer(&self) -> Proposer {
        self.control.proposer().clone()
    }
}

/// Starts each controller in a task of its own.
pub fn start(mut context: Context) -> JoinSet<()> {
    CONTROLLERS.iter().map(|create| create(&mut context)).collect()
}

fn take(created: &mut Option<Loop>) -> Loop {
    created.take().expect("each controller is listed once")
}

fn planning(context: &mut Context) -> Loop {
    let paths = HostPathCache::new(NodeClient::new(context.dispatcher.clone()));
    leader::run(context.proposer(), context.dispatcher.silence_lookup(), move |path| paths.find(path)).boxed()
}

fn manager_addresses(context: &mut Context) -> Loop {
    update_managers(context.proposer(), context.managers.clone()).boxed()
}

fn autolock(context: &mut Context) -> Loop {
    let (state_dir, record) = (context.state_dir.clone(), context.record.clone());
    autolock::keep_secrets_encrypted(context.proposer(), state_dir, record, context.log_state).boxed()
}

fn certificates(context: &mut Context) -> Loop {
    let applied = context.dispatcher.applied_by_all_nodes();
    CertificateController::new(context.proposer(), applied, context.resources.acme.clone()).run().boxed()
}

fn dns_records(context: &mut Context) -> Loop {
    dns_records::run(context.proposer(), context.resources.dns.clone()).boxed()
}

fn backups(context: &mut Context) -> Loop {
    let client = NodeClient::new(context.dispatcher.clone());
    context.resources.backups.clone().run_controller(context.control.clone(), client).boxed()
}

fn volume_operations(context: &mut Context) -> Loop {
    let (control, client) = (context.control.clone(), NodeClient::new(context.dispatcher.clone()));
    let source = RestoreSource::new(context.resources.backups.clone(), control.clone(), client.clone());
    let replaced = context.resources.volume_access.clone();
    let (nodes, backups) = replaced.unwrap_or((Arc::new(VolumeClient(client)), Arc::new(source)));
    control.run_operation_controller(nodes, backups).boxed()
}

fn standbys(context: &mut Context) -> Loop {
    standby::run(context.proposer(), NodeClient::new(context.dispatcher.clone())).boxed()
}

fn automatic_takeovers(context: &mut Context) -> Loop {
    standby::run_automatic_takeovers(context.control.clone(), NodeClient::new(context.dispatcher.clone()))
        .boxed()
}

fn autoscaler(context: &mut Context) -> Loop {
    let client = NodeClient::new(context.dispatcher.clone());
    autoscaler::run(context.proposer(), client, context.resources.autoscaling.clone()).boxed()
}

fn check_requests(context: &mut Context) -> Loop {
    request_check::run(context.proposer(), NodeClient::new(context.dispatcher.clone())).boxed()
}

fn problems(context: &mut Context) -> Loop {
    let monitor = ProblemMonitor {
        proposer: context.proposer(),
        dispatcher: context.dispatcher.clone(),
        state: context.resources.problems.clone(),
        autoscaling: context.resources.autoscaling.clone(),
        file: SnapshotFile::new(context.state_dir.file_system().clone(), context.state_dir.path()),
        clock: clock::now,
    };
    monitor.run().boxed()
}

fn notifications(context: &mut Context) -> Loop {
    context.resources.notifier.clone().run(context.proposer(), context.resources.problems.clone()).boxed()
}

fn state_history(context: &mut Context) -> Loop {
    // An object that is created and removed between two views has no events.
    let views = context.proposer().raft().unthrottled_views();
    let history = context.resources.state_history.clone();
    let problems = context.resources.problems.subscribe();
    async move {
        tokio::select! {
            // The first view replaces all events.
            biased;
            () = history.record(views, clock::now) => {}
            () = history.events().record_problems(problems, clock::now) => {}
        }
    }
    .boxed()
}

/// Keeps the list of managers equal to the members of the Raft group.
async fn update_managers(proposer: Proposer, managers: watch::Sender<ManagerAddresses>) {
    let mut statuses = proposer.statuses();
    loop {
        let members: ManagerAddresses = statuses
            .borrow_and_update()
            .members
            .iter()
            .filter_map(|member| Some((member.node_id.parse().ok()?, member.address.clone())))
            .collect();
        managers.send_if_modified(|current| {
            let differs = *current != members;
            *current = members;
            differs
        });
        if statuses.changed().await.is_err() {
            return;
        }
    }
}
