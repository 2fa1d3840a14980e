//! Warnings for clients that send whole specs without knowing Drover's settings.

use http::{HeaderMap, header};
use model::ServiceSpec;

/// The numbers of replicas in an update.
#[derive(Clone, Copy)]
pub(super) struct Replicas {
    /// That of the version which the client has read.
    pub read: Option<u64>,
    pub sent: Option<u64>,
}

/// Returns `true` for the client `drover`, which changes a setting or a count only if its user says so.
pub(super) fn is_own_client(headers: &HeaderMap) -> bool {
    headers.get(header::USER_AGENT).is_some_and(|agent| agent.as_bytes().starts_with(b"Drover-Client/"))
}

/// Returns the warnings about an update that has dropped settings, or whose count conflicts with autoscaling.
pub(super) fn warnings(before: &ServiceSpec, after: &ServiceSpec, replicas: Replicas) -> Vec<String> {
    let warnings = [dropped_settings(before, after), overridden_count(before, after, replicas)];
    warnings.into_iter().flatten().map(|text| format!("service {}: {text}", after.name)).collect()
}

fn dropped_settings(before: &ServiceSpec, after: &ServiceSpec) -> Option<String> {
    let names = before.labels.keys().map(String::as_str);
    let dropped: Vec<_> =
        names.filter(|name| label::is_setting(name) && !after.labels.contains_key(*name)).collect();
    (!dropped.is_empty()).then(|| {
        format!("the update removes these settings, since it lacks their labels: {}", dropped.join(", "))
    })
}

fn overridden_count(before: &ServiceSpec, after: &ServiceSpec, replicas: Replicas) -> Option<String> {
    let bounds = before.autoscale_bounds().and(after.autoscale_bounds())?;
    let sent = replicas.sent.filter(|sent| Some(*sent) != replicas.read)?;
    let (old, new) = (before.replicas()?, after.replicas()?);
    if sent != new {
        return Some(format!(
            "it is autoscaled within {bounds}, so its count is {new} instead of {sent}: change the bounds, or use \
             `service scale`"
        ));
    }
    (new < old).then(|| {
        format!("the update lowers its autoscaled count from {old} to {new}; a spec without replicas keeps the count")
    })
}
