//! One-off tasks. Whoever may execute a process in the tasks of a service may create and control them.

use std::cmp::Reverse;

use authorization::Operation;
use model::{
    ContainerSpec, EndpointSpec, Meta, Mount, MountKind, NodeId, OneOff, Restarts, Service, ServiceId, Task,
    TaskId, TaskState, TaskStatus, TaskTemplate, TaskTemplateId, Timestamp,
};
use store::{Change, View};

use crate::{Control, Error, ErrorKind, find};

/// The settings in which a one-off task differs from the replicas of its service.
#[derive(Debug, Clone, Default)]
pub struct OneOffCommand {
    pub args: Vec<String>,
    /// Absent keeps the entrypoint; empty removes it.
    pub entrypoint: Option<String>,
    pub env: Vec<String>,
    /// Empty keeps the user.
    pub user: String,
    /// Empty keeps the working directory.
    pub dir: String,
    pub tty: bool,
    pub open_stdin: bool,
    /// Absent selects the lowest slot.
    pub slot: Option<u32>,
}

/// A request of the client of a one-off task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OneOffAction {
    Start,
    Renew,
    Remove,
}

impl Control {
    /// Creates a one-off task, whose container waits for [`OneOffAction::Start`].
    pub async fn create_one_off(&self, name: &str, command: &OneOffCommand) -> Result<TaskId, Error> {
        let (id, own_service) = (TaskId::from_bits(rand::random()), ServiceId::from_bits(rand::random()));
        let result = self.proposer.inner.update(|view| {
            let (service, now) = (find::service(view, name)?, self.proposer.now());
            self.proposer.authorize(view, Operation::Access(&new_task(service, id, now)))?;
            command.changes(view, service, (id, own_service), now)
        });
        result.await.map(|_| id)
    }

    /// Starts, renews or removes a one-off task.
    pub async fn update_one_off(&self, id: &str, action: OneOffAction) -> Result<(), Error> {
        let result = self.proposer.inner.update(|view| {
            let task = find::task(view, id)?;
            self.proposer.authorize(view, Operation::Access(task))?;
            let missing = || Error::not_found("one-off task", id);
            let template = view.template(task.template_id()).ok_or_else(missing)?;
            let removed = Timestamp::default();
            let is_kept = |one_off: &OneOff| one_off.expires_at != removed && !task.desired_state.is_stop();
            let current = template.one_off.filter(is_kept).ok_or_else(missing)?;
            let expires_at = self.proposer.now().plus(OneOff::TIME_TO_LIVE);
            let one_off = Some(match action {
                OneOffAction::Start => OneOff { may_start: true, expires_at, ..current },
                OneOffAction::Renew => OneOff { expires_at, ..current },
                OneOffAction::Remove => OneOff { expires_at: removed, ..current },
            });
            Ok::<_, Error>(vec![Change::Put(
                TaskTemplate { one_off, ..TaskTemplate::clone(template) }.into(),
            )])
        });
        result.await.map(|_| ())
    }
}

impl OneOffCommand {
    /// Returns the changes that create the task and its template, with these new ids.
    pub fn changes(
        &self,
        view: &View,
        service: &Service,
        (id, own_service): (TaskId, ServiceId),
        now: Timestamp,
    ) -> Result<Vec<Change>, Error> {
        if self.args.is_empty() {
            return Err(Error::new(ErrorKind::Invalid, "a one-off task needs a command"));
        }
        let task = new_task(service, id, now);
        let source = view
            .template(task.template_id())
            .ok_or_else(|| Error::not_found("service", &service.spec.name))?;
        let expires_at = now.plus(OneOff::TIME_TO_LIVE);
        let mut template = TaskTemplate {
            id: TaskTemplateId { service: own_service, version: task.spec_version },
            meta: Meta::default(),
            endpoint: EndpointSpec::default(),
            one_off: Some(OneOff { service: service.id, may_start: false, expires_at }),
            ..TaskTemplate::clone(source)
        };
        self.apply(&mut template.task.container);
        template.task.networks.iter_mut().for_each(|network| network.aliases.clear());
        // It must neither take the place of a replica, nor need a second one on the node with the data.
        if let Some(reserved) = template.task.resources.as_mut().and_then(|it| it.reservations.as_mut()) {
            (reserved.nano_cpus, reserved.memory_bytes) = (0, 0);
        }
        let slot = choose_slot(view, service, self.slot)?;
        let node = node_with_unbound_data(view, service, source, slot);
        let task = Task { service: own_service, slot, node, ..task };
        Ok(vec![Change::Put(template.into()), Change::Put(task.into())])
    }

    fn apply(&self, container: &mut ContainerSpec) {
        let Self { args, entrypoint, env, user, dir, tty, open_stdin, slot: _ } = self;
        container.args.clone_from(args);
        (container.tty, container.open_stdin) = (*tty, *open_stdin);
        // A job ignores the check of its image too.
        container.healthcheck = None;
        if let Some(entrypoint) = entrypoint {
            container.command = vec![entrypoint.clone()];
        }
        for (field, value) in [(&mut container.user, user), (&mut container.dir, dir)] {
            if !value.is_empty() {
                field.clone_from(value);
            }
        }
        container.env.retain(|old| env.iter().all(|new| new.split('=').next() != old.split('=').next()));
        // As with `exec`, the values have no placeholders.
        container.env.extend(env.iter().map(|variable| variable.replace("{{", r#"{{"{{"}}"#)));
    }
}

/// Returns a task with the template that is in effect for a service.
fn new_task(service: &Service, id: TaskId, now: Timestamp) -> Task {
    Task {
        id,
        meta: Meta::default(),
        service: service.id,
        spec_version: service.spec_version,
        slot: 0,
        run: None,
        desired_state: TaskState::Ready,
        node: None,
        addresses: Box::default(),
        generic: Box::default(),
        volumes: Box::default(),
        status: TaskStatus::new(TaskState::New, now, "created"),
        running_since: None,
        expected_ports: None,
        restarts: Restarts::default(),
        node_failures: Box::default(),
        is_job: true,
        stop_request: None,
        inheritance: None,
    }
}

/// Returns a slot that has a replica or data, or else 1. Any other one would get a binding that no replica uses.
fn choose_slot(view: &View, service: &Service, requested: Option<u32>) -> Result<u32, Error> {
    let name = &service.spec.name;
    let is_replicated = service.spec.replicas().is_some();
    let active = || {
        let tasks = view.tasks_of_service(service.id);
        tasks.filter(|task| task.desired_state < TaskState::Remove).map(|task| task.slot)
    };
    let bound = || {
        let copies = view.volume_bindings().flat_map(|binding| binding.copies.values());
        copies.filter_map(|copy| copy.replicas.get(name)).flatten().copied()
    };
    let lowest = active().min().or_else(|| bound().min()).unwrap_or(1);
    match requested {
        None => Ok(if is_replicated { lowest } else { 0 }),
        Some(slot) if is_replicated && active().chain(bound()).chain([lowest]).any(|it| it == slot) => {
            Ok(slot)
        }
        Some(slot) => {
            Err(Error::new(ErrorKind::Invalid, format!("service {name} has no replica in slot {slot}")))
        }
    }
}

/// Returns the node of the slot's last task, if it has files there that no binding leads the scheduler to.
fn node_with_unbound_data(
    view: &View,
    service: &Service,
    source: &TaskTemplate,
    slot: u32,
) -> Option<NodeId> {
    let is_local = |mount: &Mount| mount.is_local_volume() || matches!(mount.kind, MountKind::Bind(_));
    if view.binds_replicas(&service.spec) || !source.mounts().any(is_local) {
        return None;
    }
    view.tasks_of_slot(service.id, slot)
        .filter(|task| task.node.is_some_and(|node| view.node(node).is_some()))
        .filter(|task| task.is_live() || task.status.container.is_some() && !source.is_stateless())
        .max_by_key(|task| (task.is_live().then_some(Reverse(task.node)), task.meta.created_at))?
        .node
}
