//! Conversion of the load balancing policies in assignments.

use model::TrafficPolicy;

use crate::assignment::AssignedPolicy;

messages! {
    AssignedPolicy {
        service, is_autoscaled, scales_from_zero, has_several_replicas, has_planned_gap;
        traffic: TrafficPolicy {
            max_concurrency, queue_length, queue_timeout, retries_delivered, outlier_errors, balanced_ports,
        }
    }
}
