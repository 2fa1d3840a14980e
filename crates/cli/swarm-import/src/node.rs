//! The counterparts of Swarm's nodes, and their labels and availability.

use crate::edit;
use crate::swarm_state::State;
use crate::view::{View, text};
use engine_json::import::Dockerd;
use serde_json::Value;

use crate::finding::Findings;
use crate::json::{import_id, import_state};
use crate::{Cluster, Finding, Level};

/// A node of the swarm.
#[derive(Debug, Clone, Default)]
pub struct Node {
    pub swarm_id: String,
    pub hostname: String,
    /// Its id in Drover, if its host has joined.
    pub id: Option<String>,
    /// Whether it is ready in Swarm.
    pub is_ready: bool,
    /// Its version in Drover and its new spec, if that changes.
    pub update: Option<(u64, Value)>,
    /// Its dockerd, if that answers.
    pub dockerd: Option<Dockerd>,
    pub(crate) architecture: String,
}

/// Returns the nodes of the swarm, each with its counterpart in Drover.
pub(crate) fn pair(state: &State, cluster: &Cluster, reported: &mut Vec<Finding>) -> Vec<Node> {
    let mut nodes = Vec::new();
    for source in &state.nodes {
        let mut findings = Findings::with_unknown_fields("node", source);
        let mut node = Node {
            swarm_id: source.id.clone(),
            hostname: source.name().into(),
            is_ready: is_ready(&source.json),
            architecture: source.json.object_view().description().platform_architecture().into(),
            ..Node::default()
        };
        if let Some(target) = counterpart(source, state, cluster) {
            let id = target.object_view().id();
            let spec = merge(source, target.object_view().spec().json(), cluster);
            compare(&source.json, target, &spec, &mut findings);
            node.id = Some(id.into());
            node.dockerd = cluster.dockerds.get(id).cloned();
            node.update = (spec != *target.object_view().spec().json())
                .then(|| (target.object_view().version().index(), spec));
            if node.dockerd.is_none() {
                findings.add(
                    Level::Warning,
                    "its dockerd does not answer, so its volumes and images are unknown",
                );
            }
        } else {
            findings.add(
                Level::Warning,
                "it is not in Drover, and will neither run tasks nor serve published ports",
            );
        }
        reported.extend(findings.list);
        nodes.push(node);
    }
    nodes
}

fn is_ready(node: &Value) -> bool {
    node.object_view().status().state() == "ready"
}

/// Finds the node on the same host. Its dockerd knows; without one, a host name decides if it is unambiguous.
fn counterpart<'a>(
    source: &crate::swarm_state::Object,
    state: &State,
    cluster: &'a Cluster,
) -> Option<&'a Value> {
    let reported = |node: &Value| cluster.dockerds.get(node.object_view().id()).map_or("", |it| &it.node_id);
    if let Some(node) = cluster.nodes.iter().find(|node| reported(node) == source.id) {
        return Some(node);
    }
    let has_name = |node: &Value| node.object_view().description().hostname() == source.name();
    // A host that has joined the swarm again has left a namesake that is down.
    let mut namesakes = state.nodes.iter().filter(|other| other.id != source.id && has_name(&other.json));
    if namesakes.any(|other| is_ready(&other.json) || !is_ready(&source.json)) {
        return None;
    }
    let mut candidates = cluster.nodes.iter().filter(|node| has_name(node) && reported(node).is_empty());
    candidates.next().filter(|_| candidates.next().is_none())
}

/// Applies what has changed in Swarm since the last import, so that changes in Drover are kept.
fn merge(source: &crate::swarm_state::Object, present: &Value, cluster: &Cluster) -> Value {
    let (wanted, imported) =
        (source.json.object_view().spec().json(), import_state::<Value>(present).unwrap_or_default());
    let mut spec = present.clone();
    // Changing a label in Swarm must not move the tasks of Drover.
    let needs_update = |name: &str| {
        wanted.spec_view().labels()[name] != imported.spec_view().labels()[name]
            && (imported.is_null() || !is_in_constraint(name, cluster))
    };
    for (name, _) in
        imported.spec_view().labels().as_object().into_iter().flatten().filter(|(name, _)| needs_update(name))
    {
        edit::Spec(&mut spec).remove_label(name);
    }
    for (name, value) in
        wanted.spec_view().labels().as_object().into_iter().flatten().filter(|(name, _)| needs_update(name))
    {
        edit::Spec(&mut spec).set_label(name, text(value));
    }
    let name = wanted.spec_view().name();
    if !name.is_empty() && name != imported.spec_view().name() {
        edit::Spec(&mut spec).set_name(name);
    }
    // Draining a node before it leaves the swarm must not stop the services that have been switched.
    let has_switched =
        || cluster.services.iter().any(|service| import_id(service.object_view().spec().json()).is_some());
    let availability = wanted.spec_view().availability();
    let former = Some(imported.spec_view().availability()).filter(|it| !it.is_empty());
    if availability != former.unwrap_or("active")
        && (availability == "active" || imported.is_null() || !has_switched())
    {
        edit::Spec(&mut spec).set_availability(availability);
    }
    edit::Spec(&mut spec).set_label(label::IMPORT_ID.name, &source.id);
    edit::Spec(&mut spec).set_label(label::IMPORT_STATE.name, &wanted.to_string());
    spec
}

/// Returns `true` if a constraint of a service in Drover names a node label.
fn is_in_constraint(label: &str, cluster: &Cluster) -> bool {
    let key = format!("node.labels.{label}");
    let constraints = cluster
        .services
        .iter()
        .flat_map(|service| service.object_view().spec().task_template().placement().constraints());
    constraints
        .filter_map(|it| text(it).split(['=', '!']).next())
        .any(|it| it.trim().eq_ignore_ascii_case(&key))
}

/// Reports the differences that remain with the new spec, and that matter to placement.
fn compare(source: &Value, target: &Value, spec: &Value, findings: &mut Findings) {
    let mut check = |name: &str, old: &Value, new: &Value| {
        if old != new {
            findings.add(Level::Changed, &format!("{name} is {old} in Swarm, and {new} in Drover"));
        }
    };
    let in_swarm = source.object_view();
    for (name, old, new) in [
        ("Hostname", in_swarm.description().hostname(), target.object_view().description().hostname()),
        ("Role", in_swarm.spec().role(), spec.spec_view().role()),
        ("Availability", in_swarm.spec().availability(), spec.spec_view().availability()),
    ] {
        check(name, &Value::from(old), &Value::from(new));
    }
    for (name, value) in source.object_view().spec().labels().as_object().into_iter().flatten() {
        check(&format!("Labels.{name}"), value, &spec.spec_view().labels()[name]);
    }
    for (name, value) in spec.spec_view().labels().as_object().into_iter().flatten() {
        if source.object_view().spec().labels()[name].is_null()
            && ![label::IMPORT_ID.name, label::IMPORT_STATE.name].contains(&name.as_str())
        {
            check(&format!("Labels.{name}"), &Value::Null, value);
        }
    }
    for (name, value) in source.object_view().description().engine_labels().as_object().into_iter().flatten()
    {
        check(
            &format!("Engine.Labels.{name}"),
            value,
            &target.object_view().description().engine_labels()[name],
        );
    }
}
