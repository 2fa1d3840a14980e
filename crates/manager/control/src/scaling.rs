//! The warnings about the settings for autoscaling and load balancing, and the number of replicas after a write of a user.

use model::{
    AutoscaleSettings, HTTP_PROXY_OPTIONS, LoadSignal, Mode, STACK_LABEL, Service, ServiceSpec, Version,
};
use store::View;

use crate::{Error, ErrorKind};

const PROXY_OPTIONS: &str = "a route, a tcp port published with ingress mode, or --balance-requests";

/// Returns the warnings about settings without effect, or with one that may surprise.
pub(crate) fn warnings(view: &View, spec: &ServiceSpec) -> Vec<String> {
    let mut spec = spec.clone();
    spec.endpoint.route_format =
        route_resolution::label_format(view, &spec, view.service_by_name(&spec.name).map(|it| &**it));
    let (extensions, bounds) = (spec.labels.extensions(), spec.autoscale_bounds());
    let (is_http, scales_from_zero) = (spec.has_proxied_requests(), extensions.autoscale.scales_from_zero());
    // Clients wait in the queue during each planned gap.
    let has_queue = spec.is_proxied() || spec.has_virtual_ip();
    let mut warnings = Vec::new();
    for (label, has_effect, need) in [
        (&label::AUTOSCALE_TARGET, bounds.is_some(), "--autoscale"),
        (&label::AUTOSCALE_DOWN_DELAY, bounds.is_some(), "--autoscale"),
        (&label::AUTOSCALE_WARM_UP, bounds.is_some(), "--autoscale"),
        (&label::MAX_CONCURRENCY, is_http, HTTP_PROXY_OPTIONS),
        (&label::RETRIES, spec.is_proxied() || scales_from_zero, PROXY_OPTIONS),
        (&label::OUTLIER_ERRORS, is_http, HTTP_PROXY_OPTIONS),
        (&label::QUEUE_LENGTH, has_queue, PROXY_OPTIONS),
        (&label::QUEUE_TIMEOUT, has_queue, PROXY_OPTIONS),
    ] {
        if !has_effect && spec.labels.contains_key(label.name) {
            warnings.push(format!("the label {} has no effect without {need}", label.name));
        }
    }
    if view.binds_replicas(&spec) && !spec.keeps_one_copy() && bounds.is_some_and(|bounds| bounds.max > 1) {
        let text = "its replicas are bound to local volumes: autoscaling neither copies data to new replicas nor moves \
                    that of removed ones";
        warnings.push(text.to_owned());
    }
    if bounds.is_some() {
        let targets = spec.load_targets().unwrap_or_default().into_iter();
        warnings
            .extend(targets.filter_map(|(signal, target)| unreachable_target(view, &spec, signal, target)));
    }
    warnings.iter().map(|warning| format!("service {}: {warning}", spec.name)).collect()
}

/// Returns a warning if no replica can use enough CPU or memory to exceed its target.
fn unreachable_target(view: &View, spec: &ServiceSpec, signal: LoadSignal, target: f64) -> Option<String> {
    let amount = |nano_cpus: u64, memory_bytes: u64| signal.resource_amount(nano_cpus, memory_bytes);
    let is_too_low = |most: f64| most > 0.0 && most <= target * AutoscaleSettings::TOLERANCE;
    let limits = spec.task.resources.as_ref().and_then(|resources| resources.limits.as_ref());
    let nodes = view.nodes().filter_map(|node| node.description.as_ref());
    let name = signal.as_str();
    let ceiling = if limits.is_some_and(|limits| is_too_low(amount(limits.nano_cpus, limits.memory_bytes))) {
        format!("--limit-{name}")
    } else if is_too_low(nodes.map(|node| amount(node.nano_cpus, node.memory_bytes)).fold(0.0, f64::max)) {
        "the size of the largest node".to_owned()
    } else {
        return None;
    };
    Some(format!(
        "the target for {name} adds no replicas, since it is near or above {ceiling}: lower --autoscale-target; a \
         percentage is written as {name}=70%"
    ))
}

/// Brings the replicas of an autoscaled service into its bounds. A new version of its tasks gets at least one, which shows
/// whether that version works.
pub(crate) fn clamp(spec: &mut ServiceSpec, current: Option<&ServiceSpec>) {
    if let (Some(bounds), Some(replicas)) = (spec.autoscale_bounds(), spec.replicas()) {
        let is_new = current.is_none_or(|current| !current.has_same_tasks(spec));
        spec.mode = Mode::Replicated { replicas: replicas.max(is_new.into()).clamp(bounds.min, bounds.max) };
    }
}

/// Keeps the replicas of an autoscaled service, unless the client has changed the number that it has read. The spec is as
/// the client has sent it.
pub(crate) fn keep_replicas(
    service: &Service,
    read_version: Version,
    spec: &mut ServiceSpec,
) -> Result<(), Error> {
    let stored = service.requested_spec();
    let current = stored.autoscale_bounds().and(stored.replicas());
    let (Some(current), Some(requested)) = (current, spec.replicas()) else { return Ok(()) };
    let Some(bounds) = spec.autoscale_bounds() else {
        if service.replicas_at(read_version) == Some(requested) && !is_from_docker_stack_deploy(spec, stored)
        {
            // Autoscaling ends, so nothing would start the service from zero.
            spec.mode = Mode::Replicated { replicas: current.max(1) };
        }
        return Ok(());
    };
    if service.replicas_at(read_version).is_none_or(|read| read == requested)
        || is_from_docker_stack_deploy(spec, stored)
    {
        spec.mode = stored.mode.clone();
    } else if !(bounds.min..=bounds.max).contains(&requested) {
        let name = &spec.name;
        let text = format!(
            "service {name} is autoscaled within {bounds}, which excludes {requested}: change the bounds, or end \
             autoscaling with `drover service update --autoscale none {name}`"
        );
        return Err(Error::new(ErrorKind::Invalid, text));
    }
    Ok(())
}

/// Returns `true` for a spec of `docker stack deploy`. It has the names of all networks, whereas `scale` and `update` send
/// the stored ids back.
fn is_from_docker_stack_deploy(spec: &ServiceSpec, current: &ServiceSpec) -> bool {
    let (sent, stored) = (&spec.task.networks, &current.task.networks);
    spec.labels.contains_key(STACK_LABEL)
        && !sent.is_empty()
        && sent.iter().all(|network| stored.iter().all(|other| other.target != network.target))
}
