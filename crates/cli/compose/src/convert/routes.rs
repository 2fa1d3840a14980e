//! Conversion of routes to labels.

use engine_json::Labels;
use route::{LabelFormat, NAMED_ROUTE_PREFIX, ROUTE_LABEL};

use super::Namespace;
use crate::location::Problem;
use crate::schema::route::ROUTE;
use crate::yaml::Node;

/// Adds the labels of the key `routes`, and replaces the keys of secrets in all route labels by their names in the cluster.
pub(super) fn add_labels(labels: &mut Labels, node: &Node, namespace: &Namespace<'_>) -> Result<(), Problem> {
    let items = node.items_of("routes");
    if let Some(first) = items.first()
        && LabelFormat::detect(labels) == Some(LabelFormat::Drover)
    {
        return Err(first
            .problem(format!("the service has routes in labels too: use either `routes` or {ROUTE_LABEL}")));
    }
    for (index, item) in items.iter().enumerate() {
        if item.get("url").is_none() {
            return Err(item.problem("a route needs its `url`"));
        }
        let label =
            if index == 0 { ROUTE_LABEL.to_owned() } else { format!("{NAMED_ROUTE_PREFIX}{}", index + 1) };
        for (name, value) in ROUTE.keys.iter().filter_map(|key| Some((key.name, item.get(key.name)?))) {
            let texts: Vec<&str> = value.items().iter().chain([value]).filter_map(Node::as_text).collect();
            labels.insert(
                if name == "url" { label.clone() } else { format!("{label}.{name}") },
                texts.join(","),
            );
        }
    }
    let rename = |key: &str| namespace.find("secrets", key).map(|_| namespace.name_of("secrets", key));
    route::rename_certificate_secrets(labels, rename);
    Ok(())
}
