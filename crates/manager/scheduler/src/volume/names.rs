//! The volumes of a replica that are bound, by their expanded names.

use std::cell::LazyCell;

use model::{
    BoundCopy, Mode, Mount, NodeId, Platform, Service, ServiceSpec, TaskId, TaskState, TaskTemplate,
};
use placeholder::{Placeholders, TaskContext};
use store::View;

/// The identity of a replica in bindings. It is the same after the service was removed and created again.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Replica<'a> {
    pub(crate) service: &'a Service,
    pub(crate) slot: u32,
}

impl<'a> Replica<'a> {
    /// The tasks of a job are one replica: their slots are not stable, and there may be a million of them.
    pub(crate) fn of(service: &'a Service, slot: u32) -> Self {
        Self { service, slot: if service.spec.mode.is_job() { 0 } else { slot } }
    }

    /// Returns the name of the service.
    pub(crate) fn name(self) -> &'a str {
        &self.service.spec.name
    }

    /// Returns the slots of the service that are bound to a copy and have not been scaled down.
    pub(crate) fn active_slots(self, view: &'a View, copy: &'a BoundCopy) -> impl Iterator<Item = u32> {
        let slots = copy.replicas.get(self.name()).into_iter().flatten().copied();
        slots.filter(move |slot| {
            view.tasks_of_slot(self.service.id, *slot).any(|task| task.desired_state < TaskState::Remove)
        })
    }
}

/// Returns `true` if all tasks of the service use the same copy of a volume.
pub(crate) fn is_single_replica(service: &Service) -> bool {
    match service.spec.mode {
        Mode::Replicated { replicas } => replicas <= 1,
        Mode::ReplicatedJob { .. } => true,
        Mode::Global | Mode::GlobalJob => false,
    }
}

/// Returns the names of all bindings of a slot: its host directories, and its volumes.
pub fn binding_names(view: &View, service: &ServiceSpec, spec: &TaskTemplate, slot: u32) -> Vec<String> {
    let mut names = view.bound_directories(service, &spec.task.container.mounts);
    names.extend(bound_volume_names(spec, slot));
    names
}

/// Returns the sorted names of the volumes whose data a slot keeps from one task to the next. A name that depends on
/// the node or on the task asks for other data there, and is left out.
pub fn bound_volume_names(spec: &TaskTemplate, slot: u32) -> Vec<String> {
    stable_names(spec, spec.mounts(), slot)
}

/// Returns the name of the binding of one mount of a template.
pub(super) fn binding_name(
    view: &View,
    service: &ServiceSpec,
    spec: &TaskTemplate,
    mount: &Mount,
    slot: u32,
) -> Option<String> {
    let mounts = std::slice::from_ref(mount);
    view.bound_directories(service, mounts).pop().or_else(|| stable_names(spec, mounts.iter(), slot).pop())
}

fn stable_names<'a>(spec: &TaskTemplate, mounts: impl Iterator<Item = &'a Mount>, slot: u32) -> Vec<String> {
    let mounts = mounts.filter(|mount| mount.is_local_volume());
    // All mounts share the budget of a task. The node rejects a task whose placeholders cannot be expanded.
    let variants = LazyCell::new(|| [1, 2].map(|variant| placeholders(spec, slot, variant)));
    let stable_name = |mount: &Mount| {
        if !mount.source.contains("{{") {
            return (!mount.source.is_empty()).then(|| mount.source.clone());
        }
        let [one, other] = &*variants;
        let name = one.expand_source(mount).ok()?;
        (other.expand_source(mount).ok()? == name && !name.is_empty()).then_some(name)
    };
    let mut names: Vec<String> = mounts.filter_map(stable_name).collect();
    names.sort_unstable();
    names.dedup();
    names
}

/// Returns the placeholders of a task on a node, which both differ with `variant`.
fn placeholders(spec: &TaskTemplate, slot: u32, variant: u128) -> Placeholders {
    let text = variant.to_string();
    let context = TaskContext {
        service: spec.source_service(),
        service_name: &spec.service_name,
        service_labels: &spec.service_labels,
        task: TaskId::from_bits(variant),
        task_name: &text,
        slot,
        node: NodeId::from_bits(variant),
        hostname: &text,
        platform: &Platform { architecture: text.clone(), os: "linux".into() },
    };
    Placeholders::new(context)
}
