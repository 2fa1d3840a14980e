//! The list of the containers of all nodes. It can have ten thousand entries, so that most fields are copied as text.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use bytes::Bytes;
use engine_json::Labels;
use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};
use serde_json::value::RawValue;

/// The field with the labels, which gets the name of the node.
const LABELS: &str = "Labels";

/// A container in a list.
pub(super) struct ListedContainer<'a> {
    created: i64,
    fields: BTreeMap<&'a str, &'a RawValue>,
    labels: Labels,
}

impl Serialize for ListedContainer<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(self.fields.len() + 1))?;
        for (name, value) in &self.fields {
            map.serialize_entry(name, value)?;
        }
        map.serialize_entry(LABELS, &self.labels)?;
        map.end()
    }
}

/// Merges the lists of several nodes, given by the names of these. The latest containers come first.
pub(super) fn merge(
    lists: &[(String, Bytes)],
    limit: usize,
) -> Result<Vec<ListedContainer<'_>>, serde_json::Error> {
    let mut containers = Vec::new();
    for (node, list) in lists {
        let list: Vec<BTreeMap<&str, &RawValue>> = serde_json::from_slice(list)?;
        for mut fields in list {
            let created = fields.get("Created").map(|value| serde_json::from_str(value.get()));
            let labels =
                fields.remove(LABELS).map(|value| serde_json::from_str::<Option<Labels>>(value.get()));
            let mut labels = labels.transpose()?.flatten().unwrap_or_default();
            labels.insert(label::NODE.name.to_owned(), node.clone());
            containers.push(ListedContainer { created: created.transpose()?.unwrap_or(0), fields, labels });
        }
    }
    containers.sort_by_key(|container| Reverse(container.created));
    containers.truncate(limit);
    Ok(containers)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn latest_containers_come_first() {
        let first = json!([{ "Id": "1", "Created": 1, "Labels": { "a": "b" }, "Names": ["/x \"y\""] }]);
        let second = json!([{ "Id": "2", "Created": 2, "Labels": null }]);
        let lists = [("a", first), ("b", second)]
            .map(|(node, list)| (node.to_owned(), Bytes::from(list.to_string())));
        let merged = |limit| -> Value { serde_json::to_value(merge(&lists, limit).unwrap()).unwrap() };

        let expected = json!([
            { "Id": "2", "Created": 2, "Labels": { "drover.node": "b" } },
            { "Id": "1", "Created": 1, "Labels": { "a": "b", "drover.node": "a" }, "Names": ["/x \"y\""] },
        ]);
        assert_eq!(merged(usize::MAX), expected);
        assert_eq!(merged(1), json!([expected[0]]));
    }
}
