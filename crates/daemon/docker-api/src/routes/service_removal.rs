//! Delays the response to the removal of a service until its tasks have drained, for Terraform.
//!
//! If a service has a stop grace period, Terraform fails unless the containers are gone that long after the response.
//! In Swarm they get the stop signal at once. A shorter drain would lose requests.

use std::time::Duration;

use control::Control;
use http::{HeaderMap, header};
use model::{ServiceId, ServiceSpec};

/// Terraform has the default `User-Agent` of Docker's library for Go.
const AGENTS: [&str; 2] = ["Go-http-client/", "moby-client/"];
/// The time for the removal to reach all nodes, after which the drain starts.
const PROPAGATION_TIME: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Returns the longest delay of the response; `None` if the client gets it at once.
pub(super) fn delay_max(headers: &HeaderMap, spec: &ServiceSpec) -> Option<Duration> {
    let agent = headers.get(header::USER_AGENT)?.to_str().ok()?;
    let has_grace_period = !spec.task.container.stop_grace_period?.is_zero();
    (has_grace_period && AGENTS.iter().any(|prefix| agent.starts_with(prefix)))
        .then(|| spec.labels.extensions().task.drain_timeout.saturating_add(PROPAGATION_TIME))
}

/// Waits until no task of a service runs on a node that is up, or for `limit`.
pub(super) async fn wait_for_tasks(control: &Control, service: ServiceId, limit: Duration) {
    let start = tokio::time::Instant::now();
    while start.elapsed() < limit && has_running_task(&control.view(), service) {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn has_running_task(view: &store::View, service: ServiceId) -> bool {
    view.tasks_of_service(service)
        .any(|task| task.may_be_running() && task.node.is_some_and(|node| view.is_node_up(node)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_go_clients_wait_and_only_with_a_grace_period() {
        for (agent, grace_period, expected) in [
            ("Go-http-client/1.1", Some(5), Some(13)),
            ("Go-http-client/1.1", Some(0), None),
            ("Go-http-client/1.1", None, None),
            ("Docker-Client/28.0.0", Some(5), None),
        ] {
            let headers = HeaderMap::from_iter([(header::USER_AGENT, http::HeaderValue::from_static(agent))]);
            let body = r#"{"Name": "web", "TaskTemplate": {"ContainerSpec": {"Image": "web"}}}"#;
            let body: engine_json::ServiceSpec = serde_json::from_str(body).unwrap();
            let mut spec = ServiceSpec::try_from(body).unwrap();
            spec.task.container.stop_grace_period = grace_period.map(Duration::from_secs);

            assert_eq!(delay_max(&headers, &spec), expected.map(Duration::from_secs), "{agent}");
        }
    }
}
