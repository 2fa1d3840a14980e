//! The images that mount sources with placeholders name. Nodes expand no placeholders in the image of a container.

use std::collections::{BTreeMap, BTreeSet};

use model::{
    KeptImage, KeptImageId, Node, NodeId, Platform, Service, ServiceId, TaskId, TaskTemplate, Version,
};
use placeholder::{Placeholders, TaskContext};
use store::{Draft, View};

/// The number of tasks of a template whose sources are expanded, and of the resulting names.
const EXPANSIONS_MAX: usize = 1000;

/// Creates the images that the sources of a service expand to, and maintains their [`KeptImage::expanded_from`].
pub(super) fn reconcile(draft: &mut Draft, id: ServiceId) {
    let view = draft.view().clone();
    let mut images: BTreeMap<KeptImageId, KeptImage> = BTreeMap::new();
    for (_, stored) in view.expanded_images(id) {
        let mut image = KeptImage::clone(stored);
        image.expanded_from.retain(|template| template.service != id);
        images.insert(image.id, image);
    }
    for template in view.templates_of_service(id).filter(|it| it.task.image_patterns().next().is_some()) {
        let Some(service) = view.service(id).filter(|it| is_used(&view, it, template)) else { continue };
        for new in names(&view, service, template).iter().filter_map(|name| KeptImage::new(name, id)) {
            let image = images.entry(new.id).or_insert_with(|| match view.kept_image_by_id(new.id) {
                Some(stored) => KeptImage::clone(stored),
                None => KeptImage { requested_at: Version(view.index()), ..new },
            });
            image.expanded_from.insert(template.id);
        }
    }
    for image in images.into_values() {
        if view.kept_image_by_id(image.id).is_none_or(|stored| **stored != image) {
            draft.put(image);
        }
    }
}

fn is_used(view: &View, service: &Service, template: &TaskTemplate) -> bool {
    service.stored_versions().any(|version| version == template.id.version)
        || view
            .tasks_of_service(service.id)
            .any(|task| task.spec_version == template.id.version && task.is_live())
}

/// Returns the expanded sources, without those that depend on the id of a task, or on a node that is not chosen yet.
fn names(view: &View, service: &Service, template: &TaskTemplate) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for (slot, node) in slots(view, service, template) {
        let [first, second] = [1, 2].map(|unknown| placeholders(template, slot, node, unknown));
        for mount in template.task.image_patterns() {
            if names.len() < EXPANSIONS_MAX
                && let Ok(name) = first.expand_source(mount)
                && second.expand_source(mount).is_ok_and(|other| other == name)
            {
                names.insert(name);
            }
        }
    }
    names
}

/// Returns the slots that the service has or is about to get, at least one, each with its node if the template allows it.
fn slots<'a>(view: &'a View, service: &Service, template: &TaskTemplate) -> Vec<(u32, Option<&'a Node>)> {
    let nodes = view.nodes_for_spec(&template.task);
    if !service.spec.mode.has_slots() {
        return nodes.map(|node| (0, Some(node))).take(EXPANSIONS_MAX).collect();
    }
    let nodes: BTreeMap<NodeId, &Node> = nodes.map(|node| (node.id, node)).collect();
    let tasks = view.tasks_of_service(service.id).filter(|task| !task.desired_state.is_stop());
    let mut slots: BTreeMap<u32, Option<&Node>> =
        tasks.map(|task| (task.slot, task.node.and_then(|id| nodes.get(&id).copied()))).collect();
    let count = service.spec.replicas().unwrap_or(1).clamp(1, EXPANSIONS_MAX as u64) as usize;
    let mut next = 1;
    while slots.len() < count {
        slots.entry(next).or_insert(None);
        next += 1;
    }
    slots.into_iter().take(EXPANSIONS_MAX).collect()
}

/// Returns the placeholders of a task, with the number `unknown` for each property that is not known yet.
fn placeholders(template: &TaskTemplate, slot: u32, node: Option<&Node>, unknown: u128) -> Placeholders {
    let text = unknown.to_string();
    let platform = Platform { architecture: text.clone(), os: "linux".into() };
    let description = node.and_then(|node| node.description.as_deref());
    Placeholders::new(TaskContext {
        service: template.id.service,
        service_name: &template.service_name,
        service_labels: &template.service_labels,
        task: TaskId::from_bits(unknown),
        task_name: &text,
        slot,
        node: node.map_or(NodeId::from_bits(unknown), |node| node.id),
        hostname: description.map_or(text.as_str(), |description| description.hostname.as_str()),
        platform: description.map_or(&platform, |description| &description.platform),
    })
}
