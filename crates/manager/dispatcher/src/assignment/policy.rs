//! The policies of services, which all nodes receive.

use model::{Mode, Service};
use store::View;
use wire::assignment::{AssignedPolicy, AssignmentItem, ItemKey};

pub(super) fn keys(view: &View) -> impl Iterator<Item = ItemKey> {
    view.services().filter_map(|service| item(service)).map(|item| item.key())
}

/// Returns the policy of a service, unless it is the default one.
pub(super) fn item(service: &Service) -> Option<AssignmentItem> {
    let extensions = service.spec.labels.extensions();
    let policy = AssignedPolicy {
        service: service.id,
        traffic: extensions.traffic.clone(),
        is_autoscaled: extensions.autoscale.bounds.is_some(),
        scales_from_zero: extensions.autoscale.scales_from_zero(),
        has_several_replicas: match service.spec.mode {
            Mode::Replicated { replicas } => replicas > 1,
            Mode::Global => true,
            Mode::ReplicatedJob { .. } | Mode::GlobalJob => false,
        },
    };
    (policy.affects_proxies() || policy.has_several_replicas).then_some(AssignmentItem::Policy(policy))
}
