//! Services that wait for dependencies before their first start.

use std::collections::BTreeMap;

use model::{Blocker, Service, ServiceId, Timestamp};
use store::View;

/// Returns the reasons of all waiting services, such as `waits for shop_db to be healthy`.
pub fn waiting_services(view: &View, now: Timestamp) -> BTreeMap<ServiceId, String> {
    view.services_awaiting_dependencies()
        .filter_map(|service| Some((service.id, waiting_reason(view, service, now)?)))
        .collect()
}

/// Returns what a service waits for, or `None` if it may start.
pub(crate) fn waiting_reason(view: &View, service: &Service, now: Timestamp) -> Option<String> {
    let blockers = orchestrator::start_blockers(view, service, now);
    (!blockers.is_empty()).then(|| Blocker::describe(&blockers))
}
