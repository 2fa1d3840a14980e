//! Advice about nodes whose local users can replace the images of services.

use std::collections::BTreeSet;

use model::Risk;
use problem::{Detected, Kind, Object, Remedy, Severity, name_some};

use crate::Input;

pub(crate) fn advice(&Input { view, reports, .. }: &Input<'_>) -> Option<Detected> {
    let writable = reports
        .iter()
        .filter_map(|(id, report)| Some((report.host.writable_registry_port?, view.node(*id)?)));
    let (ports, nodes): (BTreeSet<u16>, Vec<_>) = writable.unzip();
    if ports.is_empty() {
        return None;
    }
    let service = view
        .services()
        .filter(|it| {
            let accepted = it.requested_spec().labels.extensions().accepted_risks.as_ref();
            accepted.is_none_or(|risks| !risks.contains(&Risk::RegistryWritable))
        })
        .find(|it| local_port(&it.spec.task.container.image).is_some_and(|port| ports.contains(&port)))?;
    let cause = "local users of nodes can replace and delete the images in its registry";
    let remedy = Remedy::new(
        "set registry-port-read-only in the daemon.json of these nodes, and restart their daemons (docs/deploy/registries.md)",
        "skopeo, podman and a dockerd can then only pull",
    );
    let detected = Detected::new(Kind::RegistryWritable, Severity::Warning, Object::cluster(), cause, remedy);
    Some(detected.evidence([
        format!("the port accepts writes on {}", name_some(nodes.iter().map(|node| node.name()))),
        format!(
            "service {} has an image from that port, and does not accept the risk {}",
            service.spec.name,
            Risk::RegistryWritable
        ),
    ]))
}

/// Returns the port of an image's registry, if that is on localhost.
fn local_port(image: &str) -> Option<u16> {
    let rest = image.strip_prefix("localhost:").or_else(|| image.strip_prefix("127.0.0.1:"))?;
    rest.split_once('/')?.0.parse().ok()
}
