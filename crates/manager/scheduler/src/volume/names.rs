//! The volumes of a replica that are bound, by their expanded names.

use model::{BoundCopy, Mode, Mount, NodeId, Platform, Service, Spec, TaskId, TaskState};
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

/// Returns the sorted names of the volumes whose data a slot keeps from one task to the next. A name that depends on
/// the node or on the task asks for other data there, and is left out.
pub fn bound_volume_names(spec: &Spec, slot: u32) -> Vec<String> {
    let mounts = spec.task.container.mounts.iter().filter(|mount| mount.is_local_volume());
    let stable_name = |mount: &Mount| {
        let name = expand(spec, mount, slot, 1)?;
        (expand(spec, mount, slot, 2)? == name && !name.is_empty()).then_some(name)
    };
    let mut names: Vec<String> = mounts.filter_map(stable_name).collect();
    names.sort_unstable();
    names.dedup();
    names
}

/// Returns the source of a mount for a task on a node, which both differ with `variant`.
fn expand(spec: &Spec, mount: &Mount, slot: u32, variant: u128) -> Option<String> {
    if !mount.source.contains("{{") {
        return Some(mount.source.clone());
    }
    let text = variant.to_string();
    let context = TaskContext {
        service: spec.id.service,
        service_name: &spec.service_name,
        service_labels: &spec.service_labels,
        task: TaskId::from_bits(variant),
        task_name: &text,
        slot,
        node: NodeId::from_bits(variant),
        hostname: &text,
        platform: &Platform { architecture: text.clone(), os: "linux".into() },
    };
    // The node rejects a task whose placeholders cannot be expanded.
    Placeholders::new(context).expand_source(mount).ok()
}
