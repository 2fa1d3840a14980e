//! Images that fewer than two nodes hold.

use engine_json::MissingCopy;
use model::{FormatVersion, KeptImage, KeptImageId, Node, Service};
use orchestrator::Copies;
use problem::name_some;
use store::View;

/// Returns the images of the requested spec that lack a copy. A single node needs only its own.
pub fn missing_copies(view: &View, service: &Service) -> Vec<MissingCopy> {
    if view.format() < FormatVersion::V5 {
        return Vec::new();
    }
    let images = service.requested_spec().task.images();
    images.filter_map(|name| missing_copy(view, name)).collect()
}

fn missing_copy(view: &View, name: &str) -> Option<MissingCopy> {
    let wanted = view.nodes().take(KeptImage::COPIES).count();
    let copies = match view.kept_image_by_id(KeptImageId::of_image(name)?) {
        Some(image) => Copies::of(view, image),
        // The leader has yet to plan the spec.
        None => Copies { is_copying: true, ..Copies::default() },
    };
    if copies.holders.len() >= wanted {
        return None;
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
    let names = name_some(images.map(|image| image.name.as_str()));
    (!names.is_empty()).then(|| {
        format!(
            "node {} kept the last copy of {names}; unless a registry has them, `drover save` these images there, and \
             `drover load` them on another node",
            node.name()
        )
    })
}
