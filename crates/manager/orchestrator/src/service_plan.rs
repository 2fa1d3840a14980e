//! The planning state of one service.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use model::{
    ExpectedPorts, Meta, NodeFailures, Restarts, RunNumber, Service, SpecVersion, StopCause, Task, TaskId,
    TaskState, TaskStatus, Timestamp, Version,
};
use store::{Draft, Env, ServiceExtent, Touched, View};

use crate::eviction::Evictions;
use crate::inheritance;
use crate::scope::Scope;
use crate::slots::{Slot, SlotKey, Slots};
use crate::{node_loss, node_return, readiness};

/// The interval at which a service checks the tasks of other services, whose changes do not cause a pass for it.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The planning state of one service. Changes are written to the draft and applied to the slots.
#[derive(Debug)]
pub(crate) struct ServicePlan<'w, 'e> {
    pub(crate) draft: &'w mut Draft,
    pub(crate) service: Arc<Service>,
    pub(crate) slots: Slots,
    /// The run of a scheduled job to which the slots belong.
    pub(crate) run: Option<RunNumber>,
    /// The tasks that must not stay on their nodes.
    pub(crate) evictions: Evictions,
    pub(crate) env: &'w mut Env<'e>,
    /// Shared by the tasks that this plan creates: those of new slots, and replacements.
    expected_ports: [OnceCell<Option<Arc<ExpectedPorts>>>; 2],
}

impl<'w, 'e> ServicePlan<'w, 'e> {
    /// Starts with all tasks of the service.
    pub(crate) fn new(draft: &'w mut Draft, service: Arc<Service>, env: &'w mut Env<'e>) -> Self {
        Self::with_scope(draft, service, Scope::All, env)
    }

    /// Starts with the tasks in some of the service's slots.
    pub(crate) fn with_scope(
        draft: &'w mut Draft,
        service: Arc<Service>,
        scope: Scope<'_>,
        env: &'w mut Env<'e>,
    ) -> Self {
        let slots = Slots::of(draft.view(), &service, scope);
        Self {
            draft,
            service,
            slots,
            run: None,
            evictions: Evictions::new(),
            env,
            expected_ports: Default::default(),
        }
    }

    /// Starts with the tasks of one run of a scheduled job.
    pub(crate) fn of_run(
        draft: &'w mut Draft,
        service: Arc<Service>,
        run: RunNumber,
        env: &'w mut Env<'e>,
    ) -> Self {
        let (slots, run) = (Slots::of_run(draft.view(), &service, run), Some(run));
        Self {
            draft,
            service,
            slots,
            run,
            evictions: Evictions::new(),
            env,
            expected_ports: Default::default(),
        }
    }

    pub(crate) fn view(&self) -> &View {
        self.draft.view()
    }

    /// Lets a prepared task start.
    pub(crate) fn start(&mut self, task: &Task) {
        let desired = if self.service.spec.mode.is_job() { TaskState::Complete } else { TaskState::Running };
        self.slots.edit(self.draft, task, |task| task.desired_state.advance_to(desired));
    }

    /// Shuts a task down: for an update if it has another version and could stay, and otherwise for the cluster.
    pub(crate) fn stop(&mut self, task: &Task) {
        let is_updated = task.spec_version != self.service.spec_version
            && !self.evictions.contains_key(&task.id)
            && node_loss::loss_of(self.view(), task).is_none();
        self.stop_for(task, if is_updated { StopCause::User } else { StopCause::Cluster });
    }

    /// Shuts a task down, provisionally if it [may return](node_return) with its node.
    pub(crate) fn stop_for(&mut self, task: &Task, cause: StopCause) {
        let is_provisional = node_return::may_return(self.view(), task);
        let is_job = self.service.spec.mode.is_job();
        self.slots.edit(self.draft, task, |task| {
            // Tasks that were stored in format 4 lack the field.
            task.is_job = is_job;
            task.request_stop(TaskState::Shutdown, cause);
            task.stop_request.iter_mut().for_each(|request| request.is_provisional = is_provisional);
        });
    }

    /// Schedules another pass over the service at this time.
    pub(crate) fn wake_at(&mut self, time: Timestamp) {
        self.draft.wake_at(time, Touched::for_service(self.service.id, ServiceExtent::Whole));
    }

    /// Schedules another pass over one slot at this time.
    pub(crate) fn wake_slot_at(&mut self, key: SlotKey, time: Timestamp) {
        match key {
            SlotKey::Slot(slot) => {
                let extent = ServiceExtent::Slots(BTreeMap::from([(slot, false)]));
                self.draft.wake_at(time, Touched::for_service(self.service.id, extent));
            }
            SlotKey::Node(_) => self.wake_at(time),
        }
    }

    /// Marks all tasks of a slot for removal.
    pub(crate) fn remove(&mut self, key: SlotKey) {
        self.slots.remove(self.draft, key);
    }

    /// Marks all tasks of other versions for removal.
    pub(crate) fn remove_other_versions(&mut self) {
        self.slots.remove_others(self.draft, self.service.spec_version);
    }

    /// Creates a task of the [version for its slot](Self::version_for).
    pub(crate) fn create(&mut self, key: SlotKey, desired: TaskState) {
        self.create_version(key, desired, self.version_for(key));
    }

    /// Creates a task. While the service waits for dependencies, it is only prepared.
    pub(crate) fn create_version(&mut self, key: SlotKey, desired: TaskState, spec_version: SpecVersion) {
        let desired = if self.service.is_awaiting_dependencies() { TaskState::Ready } else { desired };
        let earlier = self.slots.get(key).map_or(&[][..], Slot::tasks);
        let is_replacement = !earlier.is_empty();
        let predecessor = earlier.iter().find(|task| task.spec_version == spec_version);
        let mut task = Task {
            spec_version,
            restarts: predecessor.map(|task| self.restarts_after(task)).unwrap_or_default(),
            node_failures: predecessor
                .or_else(|| self.task_of_last_run(key))
                .map(|task| NodeFailures::after(task))
                .unwrap_or_default(),
            run: self.run,
            desired_state: desired,
            expected_ports: self.expected_ports[usize::from(is_replacement)]
                .get_or_init(|| readiness::expected_ports(self.view(), &self.service, is_replacement))
                .as_ref()
                .map(|ports| readiness::for_version(ports, spec_version)),
            ..new_task(&self.service, key, self.env)
        };
        task.inheritance = inheritance::of_next_task(self.view(), &self.service, task.slot, earlier);
        self.slots.add(self.draft, task);
    }

    /// A later revision of the same version, such as a repeated deployment, may have corrected the cause of a crash loop.
    fn restarts_after(&self, predecessor: &Task) -> Restarts {
        let mut restarts = Restarts::after(predecessor);
        let revision = self.view().latest_revision(self.service.id);
        if revision.is_some_and(|revision| predecessor.meta.created_at < revision.at) {
            restarts.consecutive = restarts.consecutive.min(1);
        }
        restarts
    }

    /// Returns the newest task that an earlier run of the current version had in this slot.
    fn task_of_last_run(&self, key: SlotKey) -> Option<&Arc<Task>> {
        let (Some(_), SlotKey::Slot(number)) = (self.run, key) else { return None };
        let tasks = self.view().tasks_of_slot(self.service.id, number);
        tasks
            .filter(|task| task.spec_version == self.service.spec_version)
            .max_by_key(|task| task.meta.created_at)
    }

    /// Creates a task in each of these empty slots, which are ordered. Only the first one is added to `slots`.
    pub(crate) fn create_many(&mut self, numbers: &[u32], desired: TaskState) {
        let Some((first, remaining)) = numbers.split_first() else { return };
        let key = SlotKey::Slot(*first);
        self.create(key, desired);
        let Some(first_task) = self.slots.get(key).and_then(Slot::newest) else { return };
        let (view, next_id) = (&self.draft.view().clone(), &mut self.env.next_id);
        let copy_for_slot = |slot: &u32| {
            let mut task =
                Task { id: TaskId::generate(&mut *next_id), slot: *slot, ..(**first_task).clone() };
            if task.inheritance.is_some() {
                task.inheritance = inheritance::of_next_task(view, &self.service, *slot, &[]);
            }
            task
        };
        self.draft.add_tasks(remaining.iter().map(copy_for_slot));
    }
}

/// Returns a task of the current version, which is to be prepared.
fn new_task(service: &Service, key: SlotKey, env: &mut Env<'_>) -> Task {
    let now = env.now;
    let (slot, node) = match key {
        SlotKey::Slot(slot) => (slot, None),
        SlotKey::Node(node) => (0, Some(node)),
    };
    Task {
        id: TaskId::generate(&mut *env.next_id),
        meta: Meta { version: Version(0), created_at: now, updated_at: now },
        service: service.id,
        spec_version: service.spec_version,
        slot,
        desired_state: TaskState::Ready,
        node,
        addresses: Box::default(),
        generic: Box::default(),
        status: TaskStatus::new(TaskState::New, now, "created"),
        volumes: Box::default(),
        running_since: None,
        run: None,
        expected_ports: None,
        restarts: Restarts::default(),
        node_failures: Box::default(),
        is_job: service.spec.mode.is_job(),
        stop_request: None,
        inheritance: None,
    }
}
