//! The set of a service's slots that is planned.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{ServiceId, Task};
use store::View;

/// The set of a service's slots that is planned.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Scope<'a> {
    All,
    /// Only changed slots. The value is `true` if a task in the slot was not ready yet.
    Changed(&'a BTreeMap<u32, bool>),
}

impl<'a> Scope<'a> {
    /// Returns the tasks in these slots, ordered by slot.
    pub(crate) fn tasks<'v>(
        self,
        view: &'v View,
        id: ServiceId,
    ) -> Box<dyn Iterator<Item = &'v Arc<Task>> + 'v>
    where
        'a: 'v,
    {
        match self {
            Self::All => Box::new(view.tasks_of_service(id)),
            Self::Changed(slots) => {
                Box::new(slots.keys().flat_map(move |slot| view.tasks_of_slot(id, *slot)))
            }
        }
    }
}
