//! The exposure of a service, as the API shows it. It has no credentials, so that all roles may read it.

use engine_json as json;
use model::{PortSpec, PredefinedNetwork, PublishMode, Service};
use route::Middleware;
use route_resolution::{Address, EntryPoint, Exposure, restriction_name};
use store::View;

/// Returns the entry points of the spec that is in effect.
pub fn entry_points(view: &View, service: &Service) -> Vec<json::EntryPoint> {
    let exposure = Exposure::of(view, &service.spec);
    let to_json = |entry: &EntryPoint| match &entry.address {
        Address::Port(port) => of_port(service, port),
        Address::Route { .. } => json::EntryPoint {
            address: entry.to_string(),
            kind: "route".to_owned(),
            target_port: entry.target_port,
            target_path: entry.target_path(entry.host(), entry.path()).unwrap_or_default(),
            restrictions: match entry.is_closed() {
                true => vec!["closed".to_owned()],
                false => entry.restrictions.iter().filter_map(describe).collect(),
            },
            bound_sets: entry.bound_sets.clone(),
            shared_with: exposure.shares(entry).into_iter().map(|(name, _)| name.to_owned()).collect(),
        },
    };
    let mut networks = service.spec.task.networks.iter();
    let is_on_host = networks.any(|it| PredefinedNetwork::find(&it.target) == Some(PredefinedNetwork::Host));
    let all_ports = is_on_host.then(|| json::EntryPoint {
        address: "all ports".to_owned(),
        kind: "host network".to_owned(),
        ..json::EntryPoint::default()
    });
    exposure.entry_points.iter().map(to_json).chain(all_ports).collect()
}

fn of_port(service: &Service, port: &PortSpec) -> json::EntryPoint {
    let key = |it: &PortSpec| (it.target, it.protocol, it.mode);
    let is_requested =
        |it: &PortSpec| service.spec.endpoint.ports.iter().any(|own| own.published == it.published);
    let allocated = service.endpoint.ports.iter().find(|it| key(it) == key(port) && !is_requested(it));
    let published = allocated.filter(|_| port.published == 0).unwrap_or(port).published;
    let number = if published == 0 { "*".to_owned() } else { published.to_string() };
    let kind = match port.mode {
        PublishMode::Ingress => "ingress",
        PublishMode::Host => "host",
    };
    json::EntryPoint {
        address: format!("{number}/{}", port.protocol.as_str()),
        kind: kind.to_owned(),
        target_port: port.target,
        restrictions: Vec::from_iter(port.is_restricted().then(|| with_values("host_ip", &port.host_ips))),
        ..json::EntryPoint::default()
    }
}

fn describe(restriction: &Middleware) -> Option<String> {
    let name = restriction_name(restriction)?;
    let (Middleware::Allow(ranges) | Middleware::Deny(ranges)) = restriction else {
        return Some(name.to_owned());
    };
    Some(with_values(name, ranges))
}

fn with_values(name: &str, values: &[impl ToString]) -> String {
    format!("{name}={}", values.iter().map(ToString::to_string).collect::<Vec<_>>().join(","))
}
