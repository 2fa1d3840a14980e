//! The order in which services that share volumes are written. The first one to be placed chooses the node of all
//! volumes that are needed together.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use engine_json::{ServiceLabels, ServiceSpec};

/// Returns the indexes of the services that share a volume with another one, in the order in which to write them.
///
/// Those with a host directory or more constraints come first, since they have fewer nodes to choose from.
pub(super) fn write_order(specs: &[&ServiceSpec]) -> Vec<usize> {
    let volumes: Vec<BTreeSet<String>> = specs.iter().map(|spec| binding_names(spec)).collect();
    let mut users: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for (index, names) in volumes.iter().enumerate() {
        names.iter().for_each(|name| users.entry(name).or_default().push(index));
    }
    let is_shared = |name: &String| users[name.as_str()].len() > 1;
    let mut order: Vec<usize> =
        (0..specs.len()).filter(|index| volumes[*index].iter().any(is_shared)).collect();
    order.sort_by_key(|index| {
        let constraints =
            specs[*index].task_template.placement.as_ref().map(|placement| &placement.constraints);
        let has_directory = volumes[*index].iter().any(|name| model::is_host_directory(name));
        Reverse((constraints.map_or(0, Vec::len), has_directory))
    });
    order
}

/// Returns the host directories and the named volumes of a service.
fn binding_names(spec: &ServiceSpec) -> BTreeSet<String> {
    let mut names = ServiceLabels::from(spec.labels.clone()).extensions().host_directories.paths().clone();
    names.extend(volume_names(spec).into_iter().map(str::to_owned));
    names
}

pub(super) fn volume_names(spec: &ServiceSpec) -> BTreeSet<&str> {
    let mounts = spec.task_template.container_spec.iter().flat_map(|container| &container.mounts);
    let named = mounts.filter(|mount| mount.kind == "volume" && !mount.source.is_empty());
    named.map(|mount| mount.source.as_str()).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Returns the write order of services, each given by its volumes and its number of constraints.
    fn order(services: &[(&[&str], usize)]) -> Vec<usize> {
        let spec = |(volumes, constraints): &(&[&str], usize)| {
            let mounts: Vec<_> =
                volumes.iter().map(|name| json!({"Type": "volume", "Source": name})).collect();
            let placement = json!({"Constraints": vec!["node.role==worker"; *constraints]});
            let task = json!({"ContainerSpec": {"Mounts": mounts}, "Placement": placement});
            serde_json::from_value(json!({"TaskTemplate": task})).unwrap()
        };
        let specs: Vec<ServiceSpec> = services.iter().map(spec).collect();
        write_order(&specs.iter().collect::<Vec<_>>())
    }

    #[test]
    fn constrained_services_choose_the_node() {
        assert_eq!(order(&[(&["a", "b"], 0), (&["a"], 0), (&["b"], 1)]), [2, 0, 1]);
        assert_eq!(order(&[(&["a"], 0), (&["/srv/conf", "a"], 0)]), [1, 0]);
    }

    #[test]
    fn services_with_their_own_or_anonymous_volumes_are_left_out() {
        assert_eq!(order(&[(&["a", ""], 1), (&["b", ""], 0), (&[], 0), (&["b"], 0)]), [1, 3]);
    }
}
