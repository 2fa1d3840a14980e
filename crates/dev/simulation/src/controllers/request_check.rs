//! An update to a version that answers with errors.

use std::cell::Cell;
use std::time::Duration;

use axum::Json;
use axum::http::StatusCode;
use engine_json::extension::{ResponseQuery, ResponseReport, ResponseSample, VersionResponses};
use model::{UpdateState, VerdictState};

use super::{LIMIT, RECOVERY_LIMIT};
use crate::cluster::Cluster;
use crate::convergence::{self, require};
use crate::history;
use crate::host::Crash;

const SERVICE: &str = "checked delay=0s monitor=1s on-failure=rollback publish=91:80 \
                       drover.port.80.app_protocol=http drover.update.check_requests=true";
const BROKEN_VERSION: u32 = 2;

thread_local! {
    static ARE_PROXIES_SILENT: Cell<bool> = const { Cell::new(false) };
}

/// Checks that an update waits for its verdict, which a new leader stores, and that the next version passes.
pub fn reject_broken_version(cluster: &mut Cluster) {
    cluster.on_manager(|control| async move {
        let spec = testkit::notation::service(SERVICE).spec;
        control.create_service(spec).await.expect("a service can be created");
    });
    convergence::wait(cluster, LIMIT, |_| {
        require!(
            history::with(|history| history.latest_view()).service_by_name("checked").is_some(),
            "checked is not created"
        );
        Ok(())
    });
    ARE_PROXIES_SILENT.set(true);
    update(cluster);
    cluster.run_until(LIMIT, |_| has_states(UpdateState::Updating, VerdictState::Due));

    let (leader, _) = cluster.leader().expect("the cluster has converged");
    cluster.crash(leader, Crash::PowerLoss, Duration::from_secs(1));
    ARE_PROXIES_SILENT.set(false);
    convergence::wait(cluster, RECOVERY_LIMIT, |_| {
        has_states(UpdateState::RollbackCompleted, VerdictState::Worse)
    });

    update(cluster);
    convergence::wait(cluster, LIMIT, |_| has_states(UpdateState::Completed, VerdictState::Passed));
}

fn update(cluster: &mut Cluster) {
    cluster.on_manager(|control| async move {
        let view = control.linearizable_view().await.expect("the cluster has a leader");
        let service = view.service_by_name("checked").expect("it was created");
        let mut spec = service.spec.clone();
        spec.task.force_update = service.spec_version_max.0.into();
        control.update_service(service.id, service.meta.version, spec).await.expect("it can be updated");
    });
}

fn has_states(update: UpdateState, verdict: VerdictState) -> Result<(), String> {
    let view = history::with(|history| history.latest_view());
    let states = view.service_by_name("checked").and_then(|service| {
        Some((service.update_status.as_ref()?.state, service.request_check.verdicts.first()?.state))
    });
    require!(
        states == Some((update, verdict)),
        "checked has {states:?} instead of {update:?} and {verdict:?}"
    );
    Ok(())
}

/// Serves the route of a host for its samples of responses.
pub async fn report_responses(Json(query): Json<ResponseQuery>) -> Result<Json<ResponseReport>, StatusCode> {
    if ARE_PROXIES_SILENT.get() {
        return Err(StatusCode::SERVICE_UNAVAILABLE);
    }
    let responses = |version: u32| {
        let is_error = version == BROKEN_VERSION;
        let samples = vec![ResponseSample { age_ms: 0, source: 0, is_error }; 10];
        VersionResponses {
            open_requests: 0,
            version,
            requests: 10,
            errors: 10 * u64::from(is_error),
            samples,
            probes: Vec::new(),
        }
    };
    let view = history::with(|history| history.latest_view());
    let services = view.service_by_name("checked").into_iter().filter_map(|service| {
        let id = service.id.to_string();
        let versions = query.services.get(&id)?.versions.iter().copied().map(responses).collect();
        Some((id, versions))
    });
    Ok(Json(ResponseReport { services: services.collect() }))
}
