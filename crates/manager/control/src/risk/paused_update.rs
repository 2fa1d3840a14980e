//! The risk of a paused update whose version keeps its traffic.

use model::{EndpointPhase, Risk, RiskFinding, ServiceSpec, UpdateState};
use store::View;

/// Reports a failed version that the dispatcher does not withdraw, since that could overload the other replicas.
pub(super) fn risk(view: &View, spec: &ServiceSpec) -> Option<RiskFinding> {
    let service = view.service_by_name(&spec.name)?;
    let is_paused = service.update_status.as_ref()?.state == UpdateState::Paused;
    if !is_paused || service.spec != *spec || service.is_version_rejected(service.spec_version) {
        return None;
    }
    let serving = view.tasks_of_service(service.id).filter(|task| {
        task.endpoint_phase() == EndpointPhase::Serving
            && !task.is_job
            && !task.addresses.is_empty()
            && task.node.is_some_and(|node| view.is_node_up(node))
    });
    let (failed, others): (Vec<_>, Vec<_>) =
        serving.partition(|task| task.spec_version == service.spec_version);
    (1..failed.len()).contains(&others.len()).then(|| {
        RiskFinding::new(
            Risk::UnfinishedUpdate,
            "the version of its paused update still gets traffic, since it has most of the ready replicas",
            "roll back, or deploy a correction",
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paused_version_with_most_replicas_is_a_risk() {
        for (status, second, expected) in
            [("paused", "v2", true), ("paused", "v1", false), ("updating", "v2", false)]
        {
            let view = testkit::notation::parse(&format!(
                "node a | net back subnet=10.0.0.0/24 vni=4096 | web v2 status={status} : 1→a running v1 ip=back:10.0.0.11, \
                 2→a running {second} ip=back:10.0.0.12, 3→a running ip=back:10.0.0.13"
            ));

            let found = risk(&view, &view.service_by_name("web").unwrap().spec);

            assert_eq!(found.is_some(), expected, "{status} {second}");
        }
    }
}
