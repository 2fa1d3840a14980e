//! The risk of an image that local users of nodes can replace.

use image_reference::{Reference, RegistryLocation};
use model::{DaemonPorts, Risk, RiskFinding, ServiceSpec};
use store::View;

/// Reports it in a cluster that refuses risks. Others have one problem instead of a warning for each deployment, since
/// the port accepts writes by default.
pub(super) fn risk(view: &View, spec: &ServiceSpec) -> Option<RiskFinding> {
    let refuses = view.cluster()?.spec.labels.extensions().refuses_risks;
    (refuses && is_replaceable(view, &spec.task.container.image)).then(|| {
        RiskFinding::new(
            Risk::RegistryWritable,
            "local users of nodes can replace its image in the registry of the cluster",
            "set registry-port-read-only in the daemon.json of each node, and restart the daemons",
        )
    })
}

fn is_replaceable(view: &View, image: &str) -> bool {
    let location = image.parse::<Reference>().map(|it| it.registry_location());
    let Ok(RegistryLocation::Cluster { port }) = location else { return false };
    view.nodes().any(|node| DaemonPorts::writable_registry_of(node) == Some(port))
}

#[cfg(test)]
mod tests {
    use store::Change;
    use testkit::notation;

    use super::*;

    #[test]
    fn image_is_replaceable_only_through_a_writable_port() {
        for (image, writable_registry, expected) in [
            ("localhost:5000/web:1", Some(5000), true),
            ("localhost:5000/web:1", None, false),
            ("localhost:5001/web:1", Some(5000), false),
            ("web:1", Some(5000), false),
        ] {
            let (mut view, mut node) = (notation::parse("node a"), notation::node("a"));
            let ports = DaemonPorts { writable_registry, ..DaemonPorts::default() };
            node.description.as_mut().unwrap().engine.plugins = ports.plugins();
            view.apply_unchecked(&Change::Put(node.into()));

            assert_eq!(is_replaceable(&view, image), expected, "{image} {writable_registry:?}");
        }
    }
}
