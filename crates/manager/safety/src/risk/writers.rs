//! The writers of a volume or host directory: one server if it is exclusive, and otherwise any number.

use model::{
    Mode, Mount, MountKind, Node, Risk, RiskFinding, Service, ServiceSpec, Task, TaskState, UpdateOrder,
    VolumeAccess, VolumeBinding, describe_binding,
};
use store::View;

use super::volume::matches_constraints;
use super::{OpenRisk, RiskFacts, current_spec};
use crate::volume_name::short_list;

/// A directory that a spec mounts.
struct Directory<'a> {
    view: &'a View,
    spec: &'a ServiceSpec,
    mount: &'a Mount,
    /// The stored services that mount it, which may include that of the spec.
    users: Vec<&'a Service>,
}

pub(super) fn risks(view: &View, spec: &ServiceSpec, facts: &RiskFacts) -> Vec<OpenRisk> {
    // A diagnosis covers all services, so it must not compare each of them with all others.
    if facts.is_diagnosis
        && !spec.mounts().any(|it| Directory::with_bound_users(view, spec, it).is_exclusive())
    {
        return Vec::new();
    }
    let mut found = Vec::new();
    let mut add = |text: String, remedy: &str, is_new: bool| {
        found.push(OpenRisk { finding: RiskFinding::new(Risk::TwoWriters, text, remedy), is_new });
    };
    for directory in Directory::written_by(view, spec).into_iter().filter(Directory::is_exclusive) {
        let (name, former) = (directory.name(), directory.former_spec());
        if directory.has_several_replicas(spec) {
            let is_new = former.is_none_or(|it| {
                replicas_max(it) < replicas_max(spec) || !directory.has_several_replicas(it)
            });
            let remedy = if directory.mount.is_network_volume() {
                "keep one replica"
            } else {
                "keep one replica; the members of a replicated database need a limit of one per node"
            };
            add(format!("several replicas write to the database in {name}"), remedy, is_new);
        }
        for other in directory.second_servers() {
            // A sidecar and its database may be stopped and started again.
            let are_databases = directory.is_database_of(spec) && directory.is_database_of(other);
            let is_new = former.is_none_or(|it| replicas_max(it) == 0 && are_databases);
            let sidecar = if directory.is_sidecar_of(other) { &spec.name } else { &other.name };
            let have_work = !directory.has_completed(spec) && !directory.has_completed(other);
            if is_new || facts.is_diagnosis && *sidecar == spec.name && have_work {
                // It names no service, since the rank of a sidecar is a guess.
                let remedy = format!(
                    "after a rename, remove the former service, as with `stack deploy --prune`; make a service that \
                     runs once a replicated-job; give a sidecar that starts no database a read-only mount, or the \
                     label {}=two-writers",
                    label::ACCEPT_RISKS.name
                );
                add(format!("service {} also writes to the database in {name}", other.name), &remedy, is_new);
            }
        }
    }
    found
}

/// Returns `true` if an acceptance of `two-writers` for a whole stack is meant for this service. The view has all
/// services of the stack. A database keeps its protection unless its own tasks are the writers.
pub fn is_second_writer(view: &View, spec: &ServiceSpec) -> bool {
    Directory::written_by(view, spec).into_iter().filter(Directory::is_exclusive).any(|it| {
        it.has_several_replicas(spec) || it.second_servers().into_iter().any(|other| it.is_sidecar_of(other))
    })
}

/// Returns a server of the same database that is not among the `deployed` services, as after the rename of a service or
/// stack. An acceptance for the whole stack does not cover that pair.
pub fn former_server(view: &View, spec: &ServiceSpec, deployed: &[String]) -> Option<String> {
    Directory::written_by(view, spec).into_iter().filter(Directory::is_exclusive).find_map(|it| {
        let mut others = it.second_servers().into_iter().filter(|other| !deployed.contains(&other.name));
        let former = others.find(|other| other.stack() == spec.stack() || it.is_database_of(spec))?;
        Some(former.name.clone())
    })
}

/// Returns `true` if a mount of a spec is known to be an exclusive directory.
pub(super) fn is_exclusive(view: &View, spec: &ServiceSpec, mount: &Mount) -> bool {
    Directory::new(view, spec, mount).is_exclusive()
}

/// Returns the names of the exclusive directories of a server, among the selected mounts.
pub(super) fn databases(view: &View, spec: &ServiceSpec, is_selected: fn(&Mount) -> bool) -> Option<String> {
    let all = Directory::written_by(view, spec);
    short_list(
        all.iter().filter(|it| is_selected(it.mount) && it.is_exclusive()).map(Directory::name).collect(),
    )
}

/// Names the shared directories that get their second writer.
pub(super) fn sharing_note(view: &View, spec: &ServiceSpec) -> Option<RiskFinding> {
    let mut shared = Directory::written_by(view, spec);
    shared.retain(|it| it.has_data() && !it.is_exclusive() && it.declared().is_none());
    // The replicas of a compose service are meant to share a directory of the project.
    shared.retain(|it| it.mount.project_source().is_none());
    shared.retain(|it| it.writer_count(it.former_spec()) <= 1 && it.writer_count(Some(spec)) > 1);
    let text = format!("several tasks share {}", short_list(shared.iter().map(Directory::name).collect())?);
    let remedy = format!(
        "if only one may write there, declare that with the volume label {}=exclusive or a file .drover-exclusive",
        label::VOLUME_ACCESS.name
    );
    Some(RiskFinding::new(Risk::TwoWriters, text, remedy))
}

/// Returns `true` if a spec drops a mount without a replacement, and has only read it or shares it with another writer.
pub(super) fn leaves_to_others(view: &View, spec: &ServiceSpec, mount: &Mount) -> bool {
    if spec.mounts().any(|it| it.target == mount.target) {
        return false;
    }
    let directory = Directory::new(view, spec, mount);
    let others = directory.other_writers();
    // The server of a database would continue on empty files.
    let keeps_server = || others.iter().any(|other| !other.mode.is_job() && directory.is_sidecar_of(other));
    mount.read_only
        || !others.is_empty() && (spec.mode.is_job() || !directory.is_exclusive() || keeps_server())
}

impl<'a> Directory<'a> {
    fn new(view: &'a View, spec: &'a ServiceSpec, mount: &'a Mount) -> Self {
        let is_private = mount.source.contains(".Service.Name") || mount.source.contains(".Service.ID");
        let users = view.services().map(|service| &**service).filter(|service| {
            (!is_private || service.spec.name == spec.name)
                && service.requested_spec().mounts().any(|it| it.is_same_directory(mount))
        });
        Self { view, spec, mount, users: users.collect() }
    }

    /// Has only the users that are known without a search: the service itself, and those that the directory binds.
    fn with_bound_users(view: &'a View, spec: &'a ServiceSpec, mount: &'a Mount) -> Self {
        let copies = view.volume_binding(&mount.source).into_iter().flat_map(|it| it.copies.values());
        let names = copies.flat_map(|copy| copy.replicas.keys()).chain([&spec.name]);
        let users = names.filter_map(|name| view.service_by_name(name)).map(|service| &**service);
        Self { view, spec, mount, users: users.collect() }
    }

    /// Returns the directories of which a spec is a server.
    fn written_by(view: &'a View, spec: &'a ServiceSpec) -> Vec<Self> {
        let mounts = spec.mounts().filter(|mount| !spec.mode.is_job() && is_written(mount));
        mounts.map(|mount| Self::new(view, spec, mount)).collect()
    }

    fn name(&self) -> String {
        describe_binding(&self.mount.location().unwrap_or_default())
    }

    /// Other host paths are mostly sockets and devices.
    fn has_data(&self) -> bool {
        self.mount.named_volume().is_some()
            || !self
                .spec
                .labels
                .extensions()
                .host_directories
                .mounted_by(std::slice::from_ref(self.mount))
                .is_empty()
            || self.is_exclusive()
    }

    fn declared(&self) -> Option<VolumeAccess> {
        VolumeAccess::declared_in(&self.mount.named_volume()?.labels)
    }

    fn is_exclusive(&self) -> bool {
        self.is_exclusive_for_all() || self.has_nested_database()
    }

    /// Returns `true` if the service, or another with its program, has had a database open below the top.
    fn has_nested_database(&self) -> bool {
        let servers = self.users.iter().filter(|user| self.has_same_program(user.requested_spec()));
        let mut tasks = servers.flat_map(|user| self.view.tasks_of_service(user.id));
        self.declared() != Some(VolumeAccess::Shared)
            && tasks.any(|task| {
                task.status.mounts.iter().flat_map(|it| &it.nested_databases).any(|it| self.is_at(task, it))
            })
    }

    fn has_same_program(&self, other: &ServiceSpec) -> bool {
        other.name == self.spec.name || other.task.container.program() == self.spec.task.container.program()
    }

    fn is_exclusive_for_all(&self) -> bool {
        let is_known_to = |user: &&Service| {
            self.is_database_of(user.requested_spec())
                || self.view.tasks_of_service(user.id).any(|task| self.is_reported_by(task))
        };
        self.declared() != Some(VolumeAccess::Shared)
            && (self.is_database_of(self.spec) || self.users.iter().any(is_known_to) || self.was_database())
    }

    /// Returns `true` if the binding records a database, and no task runs whose report would be newer.
    fn was_database(&self) -> bool {
        let mut databases = self.binding().into_iter().flat_map(|binding| &binding.databases);
        let mut tasks = self.users.iter().flat_map(|user| self.view.tasks_of_service(user.id));
        databases.any(|it| !it.is_nested && Some(&it.location) == self.mount.location().as_ref())
            && !tasks.any(|task| task.status.state == TaskState::Running)
    }

    fn is_database_of(&self, spec: &ServiceSpec) -> bool {
        let mut mounts = spec.mounts().filter(|mount| mount.is_same_directory(self.mount));
        mounts.any(|mount| spec.task.container.access_of(mount) == VolumeAccess::Exclusive)
    }

    fn is_reported_by(&self, task: &Task) -> bool {
        let Some(report) = &task.status.mounts else { return false };
        report
            .exclusive
            .iter()
            .any(|target| !report.nested_databases.contains(target) && self.is_at(task, target))
    }

    fn is_at(&self, task: &Task, target: &str) -> bool {
        let mount = self.view.template(task.template_id()).and_then(|template| template.mount_at(target));
        mount.is_some_and(|mount| mount.is_same_directory(self.mount))
    }

    fn has_task_in(&self, spec: &ServiceSpec, state: TaskState) -> bool {
        let service = self.view.service_by_name(&spec.name);
        service.is_some_and(|it| self.view.tasks_of_service(it.id).any(|task| task.status.state == state))
    }

    /// Returns `true` if a service has exited with 0, and has not started again.
    fn has_completed(&self, spec: &ServiceSpec) -> bool {
        let service = self.view.service_by_name(&spec.name);
        let mut tasks = service.into_iter().flat_map(|it| self.view.tasks_of_service(it.id));
        self.has_task_in(spec, TaskState::Complete)
            && tasks.all(|task| task.status.state > TaskState::Running)
    }

    fn is_written_by(&self, spec: &ServiceSpec) -> bool {
        spec.mounts().any(|mount| is_written(mount) && mount.is_same_directory(self.mount))
    }

    /// Returns the stored spec of the service, if that writes here too.
    fn former_spec(&self) -> Option<&'a ServiceSpec> {
        current_spec(self.view, self.spec).filter(|it| self.is_written_by(it))
    }

    fn other_writers(&self) -> Vec<&'a ServiceSpec> {
        let specs = self.users.iter().copied().map(Service::requested_spec);
        specs.filter(|it| it.name != self.spec.name && self.is_written_by(it)).collect()
    }

    /// Returns the services that can run on the same files at the same time, and are no declared sidecars.
    fn other_servers(&self) -> Vec<&'a ServiceSpec> {
        let can_meet = |other: &ServiceSpec| {
            self.mount.is_network_volume()
                || self.view.nodes().any(|node| self.allows(self.spec, node) && self.allows(other, node))
        };
        let mut others = self.other_writers();
        others.retain(|other| {
            replicas_max(self.spec) > 0
                && replicas_max(other) > 0
                && !other.labels.extensions().accepts(Risk::TwoWriters)
                && can_meet(other)
        });
        others
    }

    /// Returns those that may start the database too. The node decides likewise.
    fn second_servers(&self) -> Vec<&'a ServiceSpec> {
        let excludes_all = self.is_exclusive_for_all() && !self.spec.task.is_init_container();
        let mut others = self.other_servers();
        others
            .retain(|other| self.has_same_program(other) || excludes_all && !other.task.is_init_container());
        others
    }

    /// The server of two writers is the one whose spec shows the database, that runs, whose
    /// command may start a database, that depends on fewer services, or else the older one.
    fn is_sidecar_of(&self, other: &ServiceSpec) -> bool {
        let rank = |spec: &ServiceSpec| {
            let stored = self.users.iter().find(|user| user.spec.name == spec.name);
            let is_database =
                self.is_database_of(spec) || stored.is_some_and(|it| self.is_database_of(&it.spec));
            let is_running = self.has_task_in(spec, TaskState::Running);
            let has_other_command = !spec.task.container.may_start_database();
            let age = (stored.is_none(), stored.map(|it| it.meta.created_at), spec.name.clone());
            (!is_database, !is_running, has_other_command, spec.labels.extensions().dependencies.len(), age)
        };
        rank(self.spec) > rank(other)
    }

    /// Counts the other servers and the tasks of a spec of the service, of which several count as two.
    fn writer_count(&self, own: Option<&ServiceSpec>) -> usize {
        let count =
            |spec: &ServiceSpec| if has_start_first(spec) || self.has_several_replicas(spec) { 2 } else { 1 };
        self.other_servers().into_iter().map(count).sum::<usize>() + own.map_or(0, count)
    }

    /// Returns `true` if several replicas of a spec use one copy, or are going to.
    fn has_several_replicas(&self, spec: &ServiceSpec) -> bool {
        let replicas = replicas_max(spec);
        if replicas < 2 || self.mount.source.contains(".Task") {
            return false;
        }
        let copies = Vec::from_iter(self.binding().into_iter().flat_map(|binding| binding.copies.values()));
        let mut bound = copies.iter().filter_map(|copy| copy.replicas.get(&spec.name));
        let is_bound_together =
            bound.any(|slots| slots.iter().filter(|slot| u64::from(**slot) <= replicas).count() > 1);
        // An update replaces the replicas one by one, so that they join the copy of the first.
        let is_update = current_spec(self.view, spec).is_some_and(|it| replicas_max(it) > 0);
        let gets_one_copy = match copies.len() {
            0 => self.binding_name().is_some() && (spec.keeps_one_copy() || is_update),
            count => count == 1,
        };
        let lacks_nodes =
            || replicas > self.view.nodes().filter(|node| matches_constraints(spec, node)).count() as u64;
        self.mount.is_network_volume()
            || is_bound_together
            || limit_per_node(spec) != 1 && (gets_one_copy || lacks_nodes())
    }

    /// Returns the name under which the directory binds the replicas of the spec.
    fn binding_name(&self) -> Option<String> {
        let name = match self.mount.is_local_volume() {
            true => Some(self.mount.source.clone()).filter(|name| !name.contains(".Node")),
            false => self.view.saved_directories(self.spec, std::slice::from_ref(self.mount)).pop(),
        };
        name.filter(|_| self.view.binds_replicas(self.spec))
    }

    fn binding(&self) -> Option<&'a VolumeBinding> {
        self.view.volume_binding(&self.binding_name()?).map(|binding| &**binding)
    }

    /// Returns `true` unless its constraints or its binding keep a service from a node.
    fn allows(&self, spec: &ServiceSpec, node: &Node) -> bool {
        let copies = self.binding().into_iter().flat_map(|binding| &binding.copies);
        let mut own = copies.filter(|(_, copy)| copy.replicas.contains_key(&spec.name)).peekable();
        (own.peek().is_none() || own.any(|(id, _)| *id == node.id)) && matches_constraints(spec, node)
    }
}

pub(super) fn is_written(mount: &Mount) -> bool {
    mount.is_persistent_writable_volume() || matches!(mount.kind, MountKind::Bind(_)) && !mount.read_only
}

/// Returns the number of long-running tasks that a node can get.
pub(super) fn replicas_max(spec: &ServiceSpec) -> u64 {
    match spec.mode {
        Mode::Replicated { replicas } => spec.autoscale_bounds().map_or(replicas, |bounds| bounds.max),
        Mode::Global => 1,
        Mode::ReplicatedJob { .. } | Mode::GlobalJob => 0,
    }
}

/// Returns 0 without a limit.
pub(super) fn limit_per_node(spec: &ServiceSpec) -> u64 {
    spec.task.placement.as_ref().map_or(0, |placement| placement.max_replicas)
}

pub(super) fn has_start_first(spec: &ServiceSpec) -> bool {
    [&spec.update, &spec.rollback]
        .into_iter()
        .flatten()
        .any(|config| config.order == Some(UpdateOrder::StartFirst))
}
