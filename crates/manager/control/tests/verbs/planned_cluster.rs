//! A manager with the orchestrator, a simulated clock, and tasks whose image determines what they do.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use control::Control;
use model::{
    FormatVersion, Listeners, Node, NodeState, Service, Task, TaskState, TaskStatus, Timestamp, Verdict,
    VerdictState,
};
use store::{Change, Draft, Env, Touched, View};
use testkit::notation;

use crate::support::{Cluster, spec_in_stack};

thread_local!(static NOW: Cell<Timestamp> = const { Cell::new(notation::NOW) });

pub struct PlannedCluster {
    pub manager: Cluster,
    pub advances_releases: bool,
    /// The time since which the leader has no contact with the node.
    silent_since: Option<Timestamp>,
    is_reporting: bool,
    planned: View,
    wakeups: store::Wakeups,
    last_id: u128,
}

impl PlannedCluster {
    /// Returns a cluster in which these services have converged.
    pub async fn with(services: &[&str]) -> Self {
        Self::with_format(FormatVersion::CURRENT, services).await
    }

    /// Like [`Self::with`], at this active format.
    pub async fn with_format(format: FormatVersion, services: &[&str]) -> Self {
        let manager = Cluster::with_format(format, || NOW.get()).await;
        let mut node = notation::node("m manager");
        (node.id, node.meta) = (manager.node, manager.view().node(manager.node).unwrap().meta);
        manager.put(vec![Change::Put(node.into())]).await;
        let mut cluster = Self {
            planned: manager.view(),
            manager,
            wakeups: Default::default(),
            last_id: 0,
            advances_releases: true,
            silent_since: None,
            is_reporting: true,
        };
        cluster.deploy(services).await;
        cluster.run(20).await;
        cluster
    }

    /// Returns the operations of a new `stack deploy`.
    pub fn deployment(&self) -> Control {
        let deployment = self.manager.view().index().to_string();
        self.manager.control.clone().with_author(orchestrator::revision::Author {
            deployment,
            is_deployment: true,
            ..Default::default()
        })
    }

    pub async fn deploy(&self, services: &[&str]) {
        let control = self.deployment();
        for words in services {
            write(&control, words).await;
        }
    }

    pub async fn update(&self, words: &str) {
        write(&self.manager.control, words).await;
    }

    pub async fn roll_back(&self, name: &str) {
        let service = self.manager.service(name);
        self.manager.control.rollback_service(service.id, service.meta.version).await.unwrap();
    }

    /// Lets a running task of a service fail.
    pub async fn crash(&self, name: &str) {
        let (view, id) = (self.manager.view(), self.manager.service(name).id);
        let mut task = Task::clone(view.tasks_of_service(id).find(|task| task.is_ready()).unwrap());
        task.apply_status(TaskStatus::new(TaskState::Failed, self.now(), ""));
        self.manager.put(vec![Change::Put(task.into())]).await;
    }

    /// Lets time pass. Passes are incremental, as on a leader.
    pub async fn run(&mut self, seconds: u64) {
        self.run_observed(seconds, |_| {}).await;
    }

    /// Like [`Self::run`], and passes on the view after each pass.
    pub async fn run_observed(&mut self, seconds: u64, mut observe: impl FnMut(&View)) {
        for _ in 0..seconds {
            while self.plan().await
                | (self.is_reporting && self.report().await)
                | self.record_verdicts().await
            {
                observe(&self.manager.view());
            }
            if self.advances_releases {
                self.manager.control.advance_releases().await.unwrap();
            }
            observe(&self.manager.view());
            NOW.set(self.now().plus(Duration::from_secs(1)));
        }
    }

    /// Runs the allocator, which the other passes omit.
    pub async fn allocate(&self) {
        let (mut draft, mut next_id) = (Draft::new(self.manager.view()), rand::random::<u128>);
        allocator::plan(&mut draft, &Touched::Everything, &mut Env::new(self.now(), &mut next_id));
        self.commit(draft.into_plan().changes).await;
    }

    /// Lets a millisecond pass without planning, so that two writes have different times.
    pub fn tick(&self) {
        NOW.set(self.now().plus(Duration::from_millis(1)));
    }

    /// Lets time pass without reports of the node, and a second in which it catches up.
    pub async fn run_silently(&mut self, seconds: u64) {
        (self.silent_since, self.is_reporting) = (Some(self.now()), false);
        self.run(seconds).await;
        self.is_reporting = true;
        self.run(1).await;
        self.silent_since = None;
    }

    /// Changes the state of the node, which does not report while it is down.
    pub async fn set_node_state(&mut self, state: NodeState) {
        let mut node = Node::clone(self.manager.view().node(self.manager.node).unwrap());
        node.status.state = state;
        self.is_reporting = state == NodeState::Ready;
        self.manager.put(vec![Change::Put(node.into())]).await;
    }

    /// Returns the images of the running tasks of a service, sorted.
    pub fn running(&self, name: &str) -> String {
        let view = self.manager.view();
        let tasks = view.tasks_of_service(self.manager.service(name).id);
        let mut images: Vec<_> =
            tasks.filter(|task| task.is_ready()).map(|task| image(&view, task)).collect();
        images.sort();
        images.join(" ")
    }

    pub fn status(&self, name: &str) -> String {
        self.manager.service(name).reported_update_status().map(|status| status.message).unwrap_or_default()
    }

    fn now(&self) -> Timestamp {
        self.manager.control.proposer().now()
    }

    async fn plan(&mut self) -> bool {
        let (view, now) = (self.manager.view(), self.now());
        let mut touched = Touched::between(&self.planned, &view);
        touched.merge(self.wakeups.due(now));
        self.planned = view.clone();
        let mut draft = Draft::new(view);
        let mut next_id = || {
            self.last_id += 1;
            self.last_id
        };
        let env = &mut Env { silent_since: &|_| self.silent_since, ..Env::new(now, &mut next_id) };
        orchestrator::plan(&mut draft, &touched, env);
        orchestrator::revision::plan(&mut draft, &touched, env);
        let plan = draft.into_plan();
        self.wakeups.advance(now, plan.wakeups);
        self.commit(plan.changes).await
    }

    async fn report(&self) -> bool {
        let view = self.manager.view();
        let changes = view.tasks().filter(|task| !task.status.state.is_terminal()).filter_map(|task| {
            if lacks_room(&view, task) {
                let status = TaskStatus {
                    err: "no room".into(),
                    ..TaskStatus::new(TaskState::Pending, self.now(), "")
                };
                return (!task.is_unschedulable())
                    .then(|| Change::Put(Task { status, ..Task::clone(task) }.into()));
            }
            let state = next_state(task, image(&view, task), self.now())
                .or(prepares_files(&view, task).then_some(TaskState::Ready))
                .filter(|state| *state > task.status.state)?;
            let mut task = Task { node: Some(self.manager.node), ..Task::clone(task) };
            let listeners = listeners(&task, image(&view, &task)).filter(|_| state >= TaskState::Running);
            task.apply_status(TaskStatus { listeners, ..TaskStatus::new(state, self.now(), "") });
            Some(Change::Put(task.into()))
        });
        self.commit(changes.collect()).await
    }

    /// Stores the verdicts that updates wait for. No service has visitors, so none has enough evidence.
    async fn record_verdicts(&self) -> bool {
        let view = self.manager.view();
        let mut changes = Vec::new();
        for service in view.services().filter(|service| orchestrator::enforces_verdict(&view, service)) {
            let verdict = match service.current_verdict().copied() {
                None => Verdict {
                    started_at: service.update_status.as_ref().and_then(|it| it.started_at).unwrap(),
                    revision: service.revisions.active.unwrap_or_default(),
                    version: service.spec_version,
                    ..Verdict::default()
                },
                Some(due) if due.state == VerdictState::Due => {
                    Verdict { state: VerdictState::TooLittleEvidence, ..due }
                }
                Some(_) => continue,
            };
            let mut next = Service::clone(service);
            next.request_check.record(verdict);
            changes.push(Change::Put(next.into()));
        }
        self.commit(changes).await
    }

    async fn commit(&self, changes: Vec<Change>) -> bool {
        if changes.is_empty() {
            return false;
        }
        self.manager.put(changes).await;
        true
    }
}

/// Creates or updates a service of a stack.
pub async fn write(control: &Control, words: &str) {
    let spec = spec_in_stack(words).with_host_ips();
    match control.view().service_by_name(&spec.name) {
        Some(service) => control.update_service(service.id, service.meta.version, spec).await.unwrap(),
        None => drop(control.create_service(spec).await.unwrap()),
    }
}

fn image<'a>(view: &'a View, task: &Task) -> &'a str {
    &view.template(task.template_id()).unwrap().task.container.image
}

/// Returns `true` for a task whose preparation an update awaits before it stops the old one.
fn prepares_files(view: &View, task: &Task) -> bool {
    let mounts = &view.template(task.template_id()).unwrap().task.container.mounts;
    task.desired_state == TaskState::Ready && mounts.iter().any(model::Mount::receives_files)
}

/// `fits-never` gets no node, and an image that ends with `fits-once` only one for its oldest task.
fn lacks_room(view: &View, task: &Task) -> bool {
    let is_earlier =
        |other: &Arc<Task>| other.is_live() && other.spec_version == task.spec_version && other.id < task.id;
    let has_earlier = || view.tasks_of_service(task.service).any(is_earlier);
    let image = image(view, task);
    task.is_live() && (image == "fits-never" || image.ends_with("fits-once") && has_earlier())
}

/// Images listen on their target ports, except for `loopback`, `deaf`, and `deaf-healthy`, which passes a health check.
fn listeners(task: &Task, image: &str) -> Option<Arc<Listeners>> {
    if image == "undeclared-port" {
        return Some(Arc::new(Listeners { open: [8000].into_iter().collect(), ..Listeners::default() }));
    }
    let targets = task.expected_ports.as_ref()?.targets.clone();
    Some(Arc::new(match image {
        "deaf" => Listeners { closed: targets, ..Listeners::default() },
        "deaf-healthy" => Listeners::default(),
        "loopback" => Listeners { closed: targets.clone(), loopback: targets, ..Listeners::default() },
        _ => Listeners { open: targets, ..Listeners::default() },
    }))
}

/// `late-crash` fails after 8 s. After 3 s, images named `bad…` fail, and jobs and `once…` complete. `unhealthy` never runs, and `slow-stop`
/// outlasts its removal until then. The job `hangs` never completes, and `ignores-stop` does so although it is stopped.
fn next_state(task: &Task, image: &str, now: Timestamp) -> Option<TaskState> {
    let lifetime = if image == "late-crash" { 8 } else { 3 };
    let is_due = task.running_since.is_some_and(|start| now.duration_since(start).as_secs() >= lifetime);
    Some(match task.desired_state {
        TaskState::Remove if image == "slow-stop" && !is_due => return None,
        TaskState::Shutdown if image == "ignores-stop" => return is_due.then_some(TaskState::Complete),
        desired if desired.is_stop() => TaskState::Shutdown,
        TaskState::Ready if task.is_job => TaskState::Ready,
        TaskState::Ready => return None,
        _ if image == "hangs" => TaskState::Running,
        _ if image == "unhealthy" => TaskState::Starting,
        _ if is_due && (image.starts_with("bad") || image == "late-crash") => TaskState::Failed,
        desired if is_due && (desired == TaskState::Complete || image.starts_with("once")) => {
            TaskState::Complete
        }
        _ => TaskState::Running,
    })
}
