//! Conversion of the load balancing policies in assignments.

use std::num::NonZeroU32;

use model::TrafficPolicy;

use crate::assignment::AssignedPolicy;
use crate::field::{convert_number, convert_required};
use crate::{Error, pb};

impl From<&AssignedPolicy> for pb::AssignedPolicy {
    fn from(policy: &AssignedPolicy) -> Self {
        let AssignedPolicy {
            service,
            traffic,
            is_autoscaled,
            scales_from_zero,
            has_several_replicas,
            has_planned_gap,
        } = policy;
        let TrafficPolicy {
            max_concurrency,
            queue_length,
            queue_timeout,
            retries_delivered,
            outlier_errors,
            balanced_ports,
        } = traffic;
        Self {
            service: Some((*service).into()),
            max_concurrency: max_concurrency.map_or(0, NonZeroU32::get),
            queue_length: (*queue_length).into(),
            queue_timeout: Some(queue_timeout.into()),
            retries_delivered: *retries_delivered,
            outlier_errors: outlier_errors.map_or(0, NonZeroU32::get),
            balanced_ports: balanced_ports.iter().copied().map(u32::from).collect(),
            is_autoscaled: *is_autoscaled,
            scales_from_zero: *scales_from_zero,
            has_several_replicas: *has_several_replicas,
            has_planned_gap: *has_planned_gap,
        }
    }
}

impl TryFrom<pb::AssignedPolicy> for AssignedPolicy {
    type Error = Error;

    fn try_from(policy: pb::AssignedPolicy) -> Result<Self, Error> {
        let pb::AssignedPolicy {
            service,
            max_concurrency,
            queue_length,
            queue_timeout,
            retries_delivered,
            outlier_errors,
            balanced_ports,
            is_autoscaled,
            scales_from_zero,
            has_several_replicas,
            has_planned_gap,
        } = policy;
        let ports = balanced_ports.into_iter().map(|port| convert_number(port, "balanced_ports"));
        let traffic = TrafficPolicy {
            max_concurrency: NonZeroU32::new(max_concurrency),
            queue_length: convert_number(queue_length, "queue_length")?,
            queue_timeout: convert_required(queue_timeout, "queue_timeout")?,
            retries_delivered,
            outlier_errors: NonZeroU32::new(outlier_errors),
            balanced_ports: ports.collect::<Result<_, _>>()?,
        };
        Ok(Self {
            service: convert_required(service, "service")?,
            traffic,
            is_autoscaled,
            scales_from_zero,
            has_several_replicas,
            has_planned_gap,
        })
    }
}
