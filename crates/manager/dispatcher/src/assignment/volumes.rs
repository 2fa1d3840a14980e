//! The volumes that a node must not take for unused, and the limits of their pauses.

use std::collections::BTreeMap;

use model::{Labels, Node};
use store::View;

/// Returns the volumes of a node that existing services use or would use, with the names of these.
pub(super) fn bound_on(view: &View, node: &Node) -> Labels {
    let volumes = node.description.iter().flat_map(|description| &description.volumes.volumes);
    safety::volume_removal::volume_users(view, node.id, volumes.map(|volume| volume.name.as_str()))
}

/// Returns the `max_pause` of each volume of a node that has one.
pub(super) fn max_pause_ms(view: &View, node: &Node) -> BTreeMap<String, u32> {
    let volumes = node.description.iter().flat_map(|description| &description.volumes.volumes);
    let limits = volumes.filter_map(|volume| {
        let limit = view.max_pause(&volume.name, node.id)?;
        Some((volume.name.clone(), u32::try_from(limit.as_millis()).ok()?))
    });
    limits.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_gets_the_pause_limits_of_its_volumes() {
        for (labels, expected) in [
            ("", None),
            ("drover.backup.max_pause=30s", Some(30_000)),
            ("drover.backup.max_pause=30s drover.backup.enabled=false", Some(30_000)),
            ("drover.backup.max_pause=30s drover.backups.p.max_pause=1ms", Some(1)),
        ] {
            let view = testkit::notation::parse(&format!(
                "node a volume=p | db volume=p {labels} | bound p a:x=db.1"
            ));

            let limits = max_pause_ms(&view, view.nodes().next().unwrap());

            assert_eq!(limits.get("p").copied(), expected, "{labels}");
        }
    }

    #[test]
    fn volumes_of_services_without_replicas_are_kept_also_with_mount_options() {
        let view = testkit::notation::parse(
            "node a mounted=share mounted=part-2 volume=logs-1 mounted=other volume=old
             db x0 volume=share | parts x0 volume=part-{{.Task.Slot}} | logs x0 volume=logs-{{.Task.Slot}}",
        );

        let kept = bound_on(&view, view.nodes().next().unwrap());

        assert_eq!(Vec::from_iter(kept.keys()), ["logs-1", "part-2", "share"]);
    }
}
