//! The assignments and the reports of the nodes that keep images. Pure.

use std::collections::BTreeMap;

use model::{KeeperState, KeptImage, KeptImageId, Node, NodeId, Platform, RegistryAuth, TaskTemplate};
use store::{Change, View};
use wire::assignment::{AssignedImage, KeeperReport};

/// Bounds the size of a kept image, since registries choose the text of their errors.
const MESSAGE_CHARS_MAX: usize = 2000;

/// Returns the assignment of a node for an image, if the node is one of its keepers.
pub(crate) fn assignment(view: &View, id: KeptImageId, node: NodeId) -> Option<AssignedImage> {
    let image = view.kept_image_by_id(id)?;
    let state = image.keepers.get(&node)?.clone();
    let node = view.node(node)?;
    let architecture = Platform::canonical_architecture(&node.description.as_ref()?.platform.architecture);
    // A request that is later than the last resolution asks for a new one.
    let resolved = image
        .resolved
        .get(&architecture)
        .filter(|last| state != KeeperState::Wanted || last.based_on >= image.requested_at);
    Some(AssignedImage {
        id,
        name: image.name.clone(),
        resolved: resolved.map(|resolved| resolved.image),
        requested_at: image.requested_at,
        credentials: if state == KeeperState::Held { Vec::new() } else { credentials(view, image, node) },
        state,
    })
}

/// Returns the credentials of all services with the image whose tasks the node may run.
fn credentials(view: &View, image: &KeptImage, node: &Node) -> Vec<RegistryAuth> {
    let mut credentials = Vec::new();
    for id in view.services_with_image(image.id).filter(|id| view.may_run_image(node, *id, image.id)) {
        let Some((service, template)) = view.service(id).zip(view.template_with_image(id, image.id)) else {
            continue;
        };
        let granted = view
            .registry_logins()
            .iter()
            .filter(|login| login.is_granted_to(service.requested_spec().stack()));
        let template =
            TaskTemplate { registry_logins: granted.cloned().collect(), ..TaskTemplate::clone(template) };
        for auth in template.credentials_for(&image.name) {
            if !credentials.contains(auth) {
                credentials.push(auth.clone());
            }
        }
    }
    credentials
}

/// Returns the change for the reports on an image. Only its keepers count, and only for the current request.
pub(crate) fn change(
    view: &View,
    id: KeptImageId,
    reports: &BTreeMap<NodeId, KeeperReport>,
) -> Option<Change> {
    let stored = view.kept_image_by_id(id)?;
    let mut image = KeptImage::clone(stored);
    let mut has_new_holder = false;
    for (node, report) in reports.iter().filter(|(_, report)| report.requested_at == stored.requested_at) {
        let Some(state) = image.keepers.get_mut(node).filter(|state| !state.is_equivalent(&report.state))
        else {
            continue;
        };
        state.clone_from(&report.state);
        if let KeeperState::Failed { message, cause: _ } = state {
            *message = message.chars().take(MESSAGE_CHARS_MAX).collect();
        }
        has_new_holder |= report.state == KeeperState::Held;
        image.is_in_registry |= report.is_in_registry;
        image.foreign_holders.retain(|other| other != node && stored.keepers.contains_key(other));
        image.foreign_holders.extend(report.is_foreign.then_some(*node));
    }
    if has_new_holder {
        let names = image.holders().filter_map(|node| Some(view.node(node)?.name())).collect();
        image.last_holders = names;
        // The others can copy the image from now on.
        if !stored.holders().any(|node| view.is_node_up(node)) {
            image.retry_failed();
        }
    }
    (image != **stored).then(|| Change::Put(image.into()))
}

#[cfg(test)]
mod tests {
    use model::{EndCause, Version};
    use testkit::notation;

    use super::*;

    #[test]
    fn keeper_gets_the_credentials_of_the_services_that_it_may_run() {
        let mut view =
            notation::parse("cluster | node a | node b | node c drain | web where=node.hostname==a | api");
        let templates: Vec<_> = view.templates().map(|it| TaskTemplate::clone(it)).collect();
        let image = KeptImage::new("img", templates[0].id.service).unwrap();
        for (mut template, auth) in templates.into_iter().zip(["first", "second"]) {
            template.registry_auth = Some(RegistryAuth(auth.into()));
            view.apply_unchecked(&Change::Put(template.into()));
        }

        let nodes = ["a", "b", "c"].map(|name| view.node(notation::node(name).id).unwrap());

        assert_eq!(nodes.map(|node| credentials(&view, &image, node).len()), [2, 1, 0]);
    }

    #[test]
    fn only_keepers_report_and_get_credentials_until_they_hold_the_image() {
        let mut view = notation::parse("cluster | node a | node b | node c | web");
        let nodes = ["a", "b", "c"].map(|name| NodeId::from_bits(notation::id_bits(name)));
        let [a, b, c] = nodes;
        let mut template = TaskTemplate::clone(view.templates().next().unwrap());
        template.registry_auth = Some(RegistryAuth("own".into()));
        let mut image = KeptImage::new("img", template.id.service).unwrap();
        let failed = |message: &str| KeeperState::Failed {
            message: message.into(),
            cause: EndCause::ImageUnavailable,
        };
        image.keepers.extend([(a, KeeperState::Wanted), (b, failed("first"))]);
        let id = image.id;
        view.apply_unchecked(&Change::Put(template.into()));
        view.apply_unchecked(&Change::Put(image.into()));
        let report = |node, request, state| {
            let report = KeeperReport {
                image: id,
                requested_at: Version(request),
                state,
                is_in_registry: false,
                is_foreign: false,
            };
            change(&view, id, &BTreeMap::from([(node, report)]))
        };

        assert_eq!(report(c, 0, KeeperState::Held), None);
        assert_eq!(report(a, 9, KeeperState::Held), None);
        assert_eq!(report(b, 0, failed("second")), None);
        let held = report(a, 0, KeeperState::Held).unwrap();
        view.apply_unchecked(&held);

        let assigned =
            nodes.map(|node| assignment(&view, id, node).map(|it| (it.state, it.credentials.len())));
        assert_eq!(assigned, [Some((KeeperState::Held, 0)), Some((KeeperState::Wanted, 1)), None]);
        assert_eq!(view.kept_image("img").unwrap().last_holders, ["a"]);
    }
}
