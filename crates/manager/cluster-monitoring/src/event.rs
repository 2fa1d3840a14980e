//! Events of the cluster's objects in Docker's format, from the differences between views of the store.

use engine_json as json;
use model::{Mode, Timestamp};
use store::{Difference, Object};

/// Converts a difference to an event; tasks have none.
pub(crate) fn event(difference: &Difference, now: Timestamp) -> Option<json::Event> {
    let (action, before, after, time) = match difference {
        Difference::Added(object) => ("create", None, object, object.meta().created_at),
        Difference::Changed { before, after } => ("update", Some(before), after, after.meta().updated_at),
        // The log does not contain the time of a removal.
        Difference::Removed(object) => ("remove", None, object, now),
    };
    let (kind, id, attributes) = match after {
        Object::Service(service) => {
            let before = before.and_then(as_service);
            ("service", service.id.to_string(), service_attributes(before, service))
        }
        Object::Node(node) => {
            let before = before.and_then(as_node);
            ("node", node.id.to_string(), node_attributes(before, node))
        }
        // Users cannot change a network, and updates by the allocator are internal.
        Object::Network(_) if before.is_some() => return None,
        Object::Network(network) => {
            ("network", network.id.to_string(), [("name".to_owned(), network.spec.name.clone())].into())
        }
        Object::Secret(secret) => {
            let name = ("name".to_owned(), secret.spec.name.clone());
            (secret.kind.as_str(), secret.id.to_string(), [name].into())
        }
        Object::Task(_)
        | Object::TaskTemplate(_)
        | Object::Cluster(_)
        | Object::ManifestReference(_)
        | Object::ImageTag(_)
        | Object::Release(_)
        | Object::StackRecord(_)
        | Object::BackupRecord(_)
        | Object::Standby(_)
        | Object::VolumeOperation(_)
        | Object::Certificate(_)
        | Object::Revision(_)
        | Object::KeptImage(_)
        | Object::VolumeBinding(_) => return None,
    };
    // Clients react to `update` by reading the spec again, and would do so for each run.
    let action = match before.and_then(as_service).zip(as_service(after)) {
        Some((before, after)) if is_only_schedule_progress(before, after) => {
            (before.runs() != after.runs()).then_some("run")?
        }
        Some(_) | None => action,
    };
    Some(json::Event {
        kind: kind.into(),
        action: action.into(),
        actor: json::Actor { id, attributes },
        scope: "swarm".into(),
        time: time.0.div_euclid(1_000_000_000),
        time_nano: time.0,
        ..json::Event::default()
    })
}

fn is_only_schedule_progress(before: &model::Service, after: &model::Service) -> bool {
    before.schedule_status != after.schedule_status
        && *after
            == model::Service {
                meta: after.meta,
                schedule_status: after.schedule_status.clone(),
                ..before.clone()
            }
}

fn as_service(object: &Object) -> Option<&model::Service> {
    if let Object::Service(service) = object { Some(service) } else { None }
}

fn as_node(object: &Object) -> Option<&model::Node> {
    if let Object::Node(node) = object { Some(node) } else { None }
}

fn service_attributes(before: Option<&model::Service>, after: &model::Service) -> json::Labels {
    let mut attributes = json::Labels::from([("name".to_owned(), after.spec.name.clone())]);
    let Some(before) = before else { return attributes };
    let replicas = |service: &model::Service| match service.spec.mode {
        Mode::Replicated { replicas } => Some(replicas.to_string()),
        Mode::Global | Mode::ReplicatedJob { .. } | Mode::GlobalJob => None,
    };
    let update = |service: &model::Service| {
        service.reported_update_status().as_ref().map(|status| json::UpdateStatus::from(status).state)
    };
    let image = |service: &model::Service| Some(service.spec.task.container.image.clone());
    add_change(&mut attributes, "image", image(before), image(after));
    add_change(&mut attributes, "replicas", replicas(before), replicas(after));
    if let Some(decision) = after.scaling_decisions.first().filter(|it| it.based_on >= before.meta.version) {
        attributes.insert("autoscale.reason".to_owned(), decision.reason.clone());
    }
    add_change(&mut attributes, "updatestate", update(before), update(after));
    let rebalance = |service: &model::Service| Some(service.rebalance.as_ref()?.state.as_str().to_owned());
    add_change(&mut attributes, "rebalancestate", rebalance(before), rebalance(after));
    add_runs(&mut attributes, before, after);
    attributes
}

/// Adds `run.STATE` with the numbers of the runs that have reached this state. One change may concern several runs.
fn add_runs(attributes: &mut json::Labels, before: &model::Service, after: &model::Service) {
    let progress = |run: &model::Run| (run.number, run.state, run.count);
    for run in
        after.runs().iter().filter(|run| before.runs().iter().all(|old| progress(old) != progress(run)))
    {
        attributes
            .entry(format!("run.{}", run.state.as_str()))
            .and_modify(|numbers| numbers.push_str(&format!(",{}", run.number)))
            .or_insert_with(|| run.number.to_string());
    }
}

fn node_attributes(before: Option<&model::Node>, after: &model::Node) -> json::Labels {
    let hostname =
        after.description.as_ref().map(|description| description.hostname.clone()).unwrap_or_default();
    let mut attributes = json::Labels::from([("name".to_owned(), hostname)]);
    let Some(before) = before else { return attributes };
    let state = |node: &model::Node| Some(node.status.state.as_str().to_owned());
    let availability = |node: &model::Node| Some(node.spec.availability.as_str().to_owned());
    let role = |node: &model::Node| Some(node.spec.role.as_str().to_owned());
    add_change(&mut attributes, "state", state(before), state(after));
    add_change(&mut attributes, "availability", availability(before), availability(after));
    add_change(&mut attributes, "role", role(before), role(after));
    attributes
}

/// Adds the old and the new value of an attribute, if they differ.
fn add_change(attributes: &mut json::Labels, name: &str, before: Option<String>, after: Option<String>) {
    if before == after {
        return;
    }
    for (suffix, value) in [("old", before), ("new", after)] {
        if let Some(value) = value {
            attributes.insert(format!("{name}.{suffix}"), value);
        }
    }
}
