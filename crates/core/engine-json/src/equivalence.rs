//! Specs that differ only in their spelling.
//!
//! `service update`, other clients and Swarm order lists differently than a compose file does, and add empty objects.
//! Managers compare specs literally, so that writing such a spec again would replace its tasks.

use image_reference::familiar;
use label::Label;
use serde_json::{Value, json};

use crate::{Labels, ServiceSpec};

/// The label with the image name of a service, as it is written in the compose file.
pub const IMAGE_LABEL: &str = "com.docker.stack.image";

/// The labels by which `swarm import` recognizes its objects.
pub static IMPORT_LABELS: [&Label; 2] = [&label::IMPORT_ID, &label::IMPORT_STATE];

/// The lists of a spec whose order has no meaning.
const SETS: [&str; 9] = [
    "Aliases",
    "CapabilityAdd",
    "CapabilityDrop",
    "Configs",
    "Mounts",
    "Networks",
    "Ports",
    "Secrets",
    "Ulimits",
];

/// Replaces the ids of secrets and configs by a constant, since their names identify them.
pub fn without_ids(spec: &ServiceSpec) -> ServiceSpec {
    const PLACEHOLDER_ID: &str = "0000000000000000000000000";
    let mut spec = spec.clone();
    let container = spec.task_template.container_spec.get_or_insert_default();
    container.secrets.iter_mut().for_each(|secret| PLACEHOLDER_ID.clone_into(&mut secret.secret_id));
    container.configs.iter_mut().for_each(|config| PLACEHOLDER_ID.clone_into(&mut config.config_id));
    spec
}

/// Copies the [`IMPORT_LABELS`].
pub fn keep_import_labels(labels: &mut Labels, current: &Labels) {
    for label in IMPORT_LABELS {
        if let Some(value) = current.get(label.name) {
            labels.insert(label.name.to_owned(), value.clone());
        }
    }
}

/// Replaces the parts of a new spec by those of the `current` one that are equivalent. `written` is the new spec as the
/// file has it, before its images were resolved.
pub fn keep_equivalent(spec: &mut ServiceSpec, written: &ServiceSpec, current: &ServiceSpec) {
    keep_import_labels(&mut spec.labels, &current.labels);
    let mut candidate = spec.clone();
    if [written, spec].iter().all(|spec| images(spec) == images(current)) {
        keep_resolution(&mut candidate, written, current);
    }
    let (Some(new), Some(old)) = (canonical(&candidate, current), canonical(current, current)) else {
        return;
    };
    if new == old {
        spec.labels = candidate.labels;
    }
    if new["TaskTemplate"] == old["TaskTemplate"] {
        spec.task_template = current.task_template.clone();
    }
    if new["EndpointSpec"] == old["EndpointSpec"] {
        spec.endpoint_spec.clone_from(&current.endpoint_spec);
    }
}

/// Returns the images of a service's containers and mounts.
pub fn images(spec: &ServiceSpec) -> Vec<String> {
    let Some(container) = &spec.task_template.container_spec else { return Vec::new() };
    let mounted = container.mounts.iter().filter(|mount| mount.kind == "image").map(|mount| &mount.source);
    mounted.chain([&container.image]).map(|image| familiar(image)).collect()
}

/// Returns `true` if all images of a service have a digest, so that resolving them changes nothing.
pub fn is_pinned(spec: &ServiceSpec) -> bool {
    images(spec).iter().all(|image| image.contains("sha256:"))
}

/// Copies what was recorded when the images were resolved: their names in the file, and their platforms.
pub fn keep_resolution(spec: &mut ServiceSpec, written: &ServiceSpec, current: &ServiceSpec) {
    spec.labels.retain(|name, _| !is_image_label(name));
    spec.labels.extend(current.labels.clone().into_iter().filter(|(name, _)| is_image_label(name)));
    let platforms = |spec: &ServiceSpec| spec.task_template.placement.clone().unwrap_or_default().platforms;
    // A single platform may come from a key `platform` that has been removed.
    if platforms(written).is_empty() && platforms(current).len() != 1 {
        spec.task_template.placement.get_or_insert_default().platforms = platforms(current);
    }
}

/// Returns the form that equivalent specs of a service share, or `None` if the spec is invalid.
pub fn canonical(spec: &ServiceSpec, current: &ServiceSpec) -> Option<Value> {
    let mut spec = without_ids(spec);
    let container = spec.task_template.container_spec.as_mut()?;
    container.image = familiar(&container.image);
    container.privileges.get_or_insert_default();
    for mount in container.mounts.iter_mut().filter(|mount| mount.kind == "bind") {
        mount.source.truncate(mount.source.trim_end_matches('/').len().max(1));
    }
    let mut spec = json!(spec.normalized_for(current).ok()?);
    let container = &mut spec["TaskTemplate"]["ContainerSpec"];
    if container["Isolation"] == "default" {
        container["Isolation"] = Value::Null;
    }
    container["Hosts"] = extra_hosts(&container["Hosts"]);
    // Entries with the same name keep their order.
    sort(&mut container["Hosts"], |host| name_before(':', host));
    sort(&mut container["Env"], |variable| name_before('=', variable));
    simplify(&mut spec["TaskTemplate"]);
    simplify(&mut spec["EndpointSpec"]);
    Some(spec)
}

/// Removes empty objects and lists, and sorts the [`SETS`].
fn simplify(value: &mut Value) {
    value.as_array_mut().into_iter().flatten().for_each(simplify);
    let Some(fields) = value.as_object_mut() else { return };
    fields.retain(|name, field| {
        simplify(field);
        if SETS.contains(&name.as_str()) {
            sort(field, Value::to_string);
        }
        if let ("Aliases", Value::Array(aliases)) = (name.as_str(), &mut *field) {
            aliases.dedup();
        }
        !is_empty(field)
    });
}

fn sort(list: &mut Value, key: fn(&Value) -> String) {
    if let Value::Array(items) = list {
        items.sort_by_key(key);
    }
}

fn name_before(separator: char, entry: &Value) -> String {
    entry.as_str().unwrap_or_default().split(separator).take(1).collect()
}

/// Returns `true` for null, and for a list or object without items.
pub fn is_empty(value: &Value) -> bool {
    value.is_null()
        || value.as_array().is_some_and(Vec::is_empty)
        || value.as_object().is_some_and(|map| map.is_empty())
}

/// Returns `true` for the labels that record how a file names the image of a service or of a mount.
pub fn is_image_label(name: &str) -> bool {
    name.strip_prefix(IMAGE_LABEL).is_some_and(|target| target.is_empty() || target.starts_with('/'))
}

/// Converts lines of `/etc/hosts` to one `NAME:ADDRESS` for each name.
pub fn extra_hosts(lines: &Value) -> Value {
    let mut hosts = Vec::new();
    for line in lines.as_array().into_iter().flatten().filter_map(Value::as_str) {
        let mut words = line.split_whitespace();
        let address = words.next().unwrap_or_default();
        hosts.extend(words.map(|name| format!("{name}:{address}")));
    }
    hosts.into()
}
