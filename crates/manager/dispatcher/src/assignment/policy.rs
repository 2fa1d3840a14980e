//! The load balancing policies of services, which all nodes receive.

use model::{Service, TrafficPolicy};
use store::View;
use wire::assignment::{AssignedPolicy, AssignmentItem, ItemKey};

pub(super) fn keys(view: &View) -> impl Iterator<Item = ItemKey> {
    view.services().filter(|service| has_policy(service)).map(|service| ItemKey::Policy(service.id))
}

/// Returns the policy of a service, unless it is the default one.
pub(super) fn item(service: &Service) -> Option<AssignmentItem> {
    let extensions = service.spec.labels.extensions();
    has_policy(service).then(|| {
        AssignmentItem::Policy(AssignedPolicy {
            service: service.id,
            traffic: extensions.traffic.clone(),
            is_autoscaled: extensions.autoscale.bounds.is_some(),
            scales_from_zero: extensions.autoscale.scales_from_zero(),
        })
    })
}

fn has_policy(service: &Service) -> bool {
    let extensions = service.spec.labels.extensions();
    extensions.autoscale.bounds.is_some() || extensions.traffic != TrafficPolicy::default()
}
