//! The slots in which a run of a job may create tasks.

use std::collections::BTreeSet;

use model::{Mode, NodeId, Service};

use crate::slots::SlotKey;

/// The slots that each have to complete once.
pub(crate) enum DesiredSlots {
    /// Counted from 0.
    Numbers {
        total: u32,
        max_concurrent: u64,
    },
    Nodes(BTreeSet<NodeId>),
}

impl DesiredSlots {
    pub(super) const NONE: Self = Self::Nodes(BTreeSet::new());

    /// Returns the numbers of a replicated job, or these nodes for a global one.
    pub(crate) fn of(service: &Service, nodes: impl FnOnce() -> BTreeSet<NodeId>) -> Self {
        let Mode::ReplicatedJob { max_concurrent, total_completions } = service.spec.mode else {
            return Self::Nodes(nodes());
        };
        Self::Numbers { total: u32::try_from(total_completions).unwrap_or(u32::MAX), max_concurrent }
    }

    pub(super) fn contains(&self, key: SlotKey) -> bool {
        match self {
            Self::Numbers { total, .. } => matches!(key, SlotKey::Slot(number) if number < *total),
            Self::Nodes(nodes) => matches!(key, SlotKey::Node(node) if nodes.contains(&node)),
        }
    }

    /// Returns the untried slots that may start beside the active ones.
    pub(super) fn next(&self, active_count: usize, is_untried: impl Fn(&SlotKey) -> bool) -> Vec<SlotKey> {
        match self {
            Self::Numbers { total, max_concurrent } => {
                let free =
                    usize::try_from(*max_concurrent).unwrap_or(usize::MAX).saturating_sub(active_count);
                (0..*total).map(SlotKey::Slot).filter(is_untried).take(free).collect()
            }
            Self::Nodes(nodes) => nodes.iter().copied().map(SlotKey::Node).filter(is_untried).collect(),
        }
    }
}
