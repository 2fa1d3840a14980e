//! Images that fewer than two nodes hold.

use engine_json::MissingCopy;
use model::{FormatVersion, KeptImage, KeptImageId, Node, ProjectArchive, Service};
use orchestrator::Copies;
use problem::name_some;
use store::{NodeGroup, View};

/// Returns the images of the requested spec that lack a copy. A single node needs only its own.
pub fn missing_copies(view: &View, service: &Service) -> Vec<MissingCopy> {
    if view.format() < FormatVersion::V5 {
        return Vec::new();
    }
    let spec = &service.requested_spec().task;
    let images = spec.images().filter(|name| !view.has_filled_volumes(spec, name));
    let version = service.pending.as_ref().map_or(service.spec_version, |pending| pending.spec_version);
    let expanded = view.expanded_images(service.id).filter(|(other, _)| *other == version);
    let names = images.chain(expanded.map(|(_, image)| image.name.as_str()));
    names.filter_map(|name| missing_copy(view, service, name)).collect()
}

/// Returns the image with the keepers of an architecture that may run a service and has too few copies, and its name.
pub(crate) fn incomplete_architecture(
    view: &View,
    service: &Service,
    image: &KeptImage,
) -> Option<(String, KeptImage)> {
    let parts = Some(view.image_by_group(image)).filter(|parts| parts.len() > 1)?;
    let spec = &view.template_with_image(service.id, image.id)?.task;
    parts.into_iter().find_map(|(group, part)| {
        let NodeGroup::Architecture(name) = &group else { return None };
        let is_member = |node: &Node| NodeGroup::architecture_of(node) == group;
        let wanted = view.nodes().filter(|node| is_member(node)).take(KeptImage::COPIES).count();
        let is_incomplete = part.holders().count() < wanted && view.nodes_for_spec(spec).any(is_member);
        // The last holders may be of another architecture.
        is_incomplete.then(|| (name.clone(), KeptImage { last_holders: Vec::new(), ..part }))
    })
}

fn missing_copy(view: &View, service: &Service, name: &str) -> Option<MissingCopy> {
    let wanted = view.nodes().take(KeptImage::COPIES).count();
    let image = view.kept_image_by_id(KeptImageId::of_image(name)?);
    let mut copies = match image {
        Some(image) => Copies::of(view, image),
        // The leader has yet to plan the spec.
        None => Copies { is_copying: true, ..Copies::default() },
    };
    if copies.holders.len() >= wanted {
        copies = Copies::of(view, &incomplete_architecture(view, service, image?)?.1);
    }
    let reason = match (copies.holders.first(), copies.failure) {
        _ if copies.is_copying => format!("image {name} is still being copied"),
        (Some(holder), Some(failure)) => {
            format!("only {holder} keeps a copy, since {}", failure.describe(name))
        }
        (Some(holder), None) => {
            format!("only {holder} keeps image {name}, since no other node is available for it")
        }
        (None, Some(failure)) => failure.describe(name),
        (None, None) => format!("no node is available to keep image {name}"),
    };
    Some(MissingCopy { image: name.to_owned(), in_progress: copies.is_copying, reason })
}

/// Returns the warning for the removal of a node that is the only keeper to hold an image.
pub fn last_copy_warning(view: &View, node: &Node) -> Option<String> {
    let images = view.kept_images().filter(|image| image.holders().eq([node.id]));
    let (archives, images): (Vec<&str>, Vec<&str>) =
        images.map(|image| image.name.as_str()).partition(|name| ProjectArchive::parse(name).is_some());
    let parts = [
        (
            images,
            "unless a registry has them, `drover save` these images there, and `drover load` them on another node",
        ),
        (archives, "run `drover stack deploy` again, which uploads these project files"),
    ];
    let lost = parts.into_iter().filter(|(names, _)| !names.is_empty());
    let texts: Vec<String> =
        lost.map(|(names, remedy)| format!("the last copy of {}; {remedy}", name_some(names))).collect();
    (!texts.is_empty()).then(|| format!("node {} kept {}", node.name(), texts.join(". It also kept ")))
}
