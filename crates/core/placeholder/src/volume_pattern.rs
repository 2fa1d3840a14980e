//! The names that a mount stands for in all slots of a service.

use std::cell::LazyCell;

use model::{Mount, Node, NodeId, Platform, ServiceId, ServiceSpec, TaskId};

use crate::{Placeholders, TaskContext};

/// A slot that no service has. Its digits mark the position of the slot in an expanded name.
const ANY_SLOT: u32 = u32::MAX;

/// The source of a mount with all placeholders expanded, except for the slot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumePattern(String);

impl VolumePattern {
    /// Returns the pattern for a task on a node, or `None` if the placeholders cannot be expanded.
    pub fn new(
        service: ServiceId,
        spec: &ServiceSpec,
        mount: &Mount,
        node: Option<&Node>,
        task: TaskId,
    ) -> Option<Self> {
        Self::all(service, spec, [mount], node, task).pop()
    }

    /// Returns the patterns of the mounts that can be expanded. They share the budget of one task.
    pub fn all<'m>(
        service: ServiceId,
        spec: &ServiceSpec,
        mounts: impl IntoIterator<Item = &'m Mount>,
        node: Option<&Node>,
        task: TaskId,
    ) -> Vec<Self> {
        let description = node.and_then(|node| node.description.as_deref());
        let no_platform = Platform { architecture: String::new(), os: String::new() };
        let placeholders = LazyCell::new(|| {
            Placeholders::new(TaskContext {
                service,
                service_name: &spec.name,
                service_labels: &spec.labels,
                task,
                task_name: &task.to_string(),
                slot: if spec.mode.has_slots() { ANY_SLOT } else { 0 },
                node: node.map_or(NodeId::from_bits(0), |node| node.id),
                hostname: description.map_or("", |description| &description.hostname),
                platform: description.map_or(&no_platform, |description| &description.platform),
            })
        });
        let source = |mount: &Mount| match mount.source.contains("{{") {
            true => placeholders.expand_source(mount).ok(),
            false => Some(mount.source.clone()),
        };
        mounts.into_iter().filter_map(source).map(Self).collect()
    }

    /// Returns the name, unless it depends on the slot.
    pub fn as_name(&self) -> Option<&str> {
        (!self.0.contains(&ANY_SLOT.to_string())).then_some(&self.0)
    }

    /// Returns `true` if some slot has a volume with this name.
    pub fn matches(&self, name: &str) -> bool {
        let marker = ANY_SLOT.to_string();
        let Some((prefix, _)) = self.0.split_once(&marker) else { return self.0 == name };
        let rest = name.strip_prefix(prefix).unwrap_or_default();
        let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
        (1..=digits).any(|length| self.0.replace(&marker, &rest[..length]) == name)
    }
}
