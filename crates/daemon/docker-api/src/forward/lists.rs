//! Lists of the objects of all nodes, except containers.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

const PREDEFINED_NETWORKS: [&str; 3] = ["bridge", "host", "none"];

/// A list that covers all nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum List {
    Images,
    Volumes,
    Networks,
    AuditRecords,
}

impl List {
    /// Returns the list that a path stands for.
    pub fn at(path: &str) -> Option<Self> {
        match path {
            "/images/json" => Some(Self::Images),
            "/volumes" => Some(Self::Volumes),
            "/networks" | "/networks/" => Some(Self::Networks),
            "/drover/audit" => Some(Self::AuditRecords),
            _ => None,
        }
    }

    /// Merges the lists of several nodes, given by the names of these.
    pub fn merge(self, lists: Vec<(String, Value)>, warnings: &[String]) -> Value {
        match self {
            Self::Images => merge_images(lists),
            Self::Networks => merge_networks(lists),
            Self::AuditRecords => {
                let records = lists.into_iter().flat_map(|(_, mut list)| match list.take() {
                    Value::Array(records) => records,
                    _ => Vec::new(),
                });
                let mut records: Vec<Value> = records.collect();
                // All times have the same zone and precision.
                records.sort_by_cached_key(|record| record["Time"].as_str().map(str::to_owned));
                records.into()
            }
            Self::Volumes => {
                let lists = lists.into_iter().map(|(node, mut list)| (node, list["Volumes"].take()));
                let volumes: Vec<Value> = lists.flat_map(with_node).collect();
                json!({ "Volumes": volumes, "Warnings": warnings })
            }
        }
    }
}

/// Labels the objects of a node.
fn with_node((node, list): (String, Value)) -> Vec<Value> {
    let Value::Array(mut objects) = list else { return Vec::new() };
    for object in &mut objects {
        if object["Labels"].is_null() {
            object["Labels"] = json!({});
        }
        object["Labels"][label::NODE.name] = node.as_str().into();
    }
    objects
}

/// Lists each network of the cluster once, and those of single nodes with the name of the node. Every node has the same
/// predefined networks.
fn merge_networks(lists: Vec<(String, Value)>) -> Value {
    let mut known = BTreeSet::new();
    let mut networks = Vec::new();
    for (node, list) in lists {
        let Value::Array(list) = list else { continue };
        let (of_node, shared): (Vec<_>, Vec<_>) = list.into_iter().partition(|network| {
            network["Scope"] != "swarm"
                && !PREDEFINED_NETWORKS.iter().any(|predefined| network["Name"] == *predefined)
        });
        let name = |network: &Value| network["Name"].as_str().unwrap_or_default().to_owned();
        networks.extend(shared.into_iter().filter(|network| known.insert(name(network))));
        networks.extend(with_node((node, of_node.into())));
    }
    networks.into()
}

/// Lists each image once, with its names on all nodes.
fn merge_images(lists: Vec<(String, Value)>) -> Value {
    let mut images: BTreeMap<String, Value> = BTreeMap::new();
    let all = lists
        .into_iter()
        .filter_map(|(_, list)| if let Value::Array(list) = list { Some(list) } else { None });
    for image in all.flatten() {
        let id = image["Id"].as_str().unwrap_or_default().to_owned();
        let Some(known) = images.get_mut(&id) else {
            images.insert(id, image);
            continue;
        };
        if let (Some(sum), Some(count)) = (known["Containers"].as_i64(), image["Containers"].as_i64()) {
            // -1 means that a node has not counted them.
            known["Containers"] = if sum < 0 || count < 0 { -1 } else { sum.saturating_add(count) }.into();
        }
        for field in ["RepoTags", "RepoDigests"] {
            let Value::Array(names) = &image[field] else { continue };
            for name in names {
                match &mut known[field] {
                    Value::Array(known_names) if known_names.contains(name) => {}
                    Value::Array(known_names) => known_names.push(name.clone()),
                    other => *other = json!([name]),
                }
            }
        }
    }
    let mut images: Vec<Value> = images.into_values().collect();
    images.sort_by_key(|image| std::cmp::Reverse(image["Created"].as_i64()));
    images.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of_nodes(lists: [Value; 2]) -> Vec<(String, Value)> {
        ["a", "b"].into_iter().map(str::to_owned).zip(lists).collect()
    }

    #[test]
    fn image_of_several_nodes_is_listed_once() {
        let lists = [
            json!([{ "Id": "x", "Created": 1, "RepoTags": ["shop:1"] }]),
            json!([{ "Id": "x", "Created": 1, "RepoTags": ["shop:1", "shop:latest"] }]),
        ];

        let merged = List::Images.merge(of_nodes(lists), &[]);

        assert_eq!(merged, json!([{ "Id": "x", "Created": 1, "RepoTags": ["shop:1", "shop:latest"] }]));
    }

    #[test]
    fn containers_of_an_image_are_counted_on_all_nodes() {
        for (counts, expected) in [([0, 2], 2), ([3, -1], -1), ([-1, -1], -1)] {
            let lists = counts.map(|count| json!([{ "Id": "x", "Containers": count }]));

            assert_eq!(List::Images.merge(of_nodes(lists), &[])[0]["Containers"], expected);
        }
    }

    #[test]
    fn shared_networks_are_listed_once() {
        let network = |name: &str, scope: &str| json!({ "Name": name, "Scope": scope, "Labels": {} });
        let shared = [network("host", "local"), network("shop", "swarm")];
        let lists = [json!([shared[0], shared[1], network("own", "local")]), json!(shared)];

        let merged = List::Networks.merge(of_nodes(lists), &[]);

        let mut own = network("own", "local");
        own["Labels"] = json!({ "drover.node": "a" });
        assert_eq!(merged, json!([shared[0], shared[1], own]));
    }

    #[test]
    fn volumes_have_warnings() {
        let lists = [json!({ "Volumes": [{ "Name": "data" }] }), json!({ "Volumes": null })];

        let merged = List::Volumes.merge(of_nodes(lists), &["c does not respond".to_owned()]);

        let volumes = json!([{ "Name": "data", "Labels": { "drover.node": "a" } }]);
        assert_eq!(merged, json!({ "Volumes": volumes, "Warnings": ["c does not respond"] }));
    }
}
