//! Images of services that too few nodes hold.

use std::collections::BTreeSet;
use std::time::Duration;

use engine_json::MissingCopy;
use model::{KeptImage, KeptImageId, Node, ProjectArchive, Service};
use orchestrator::Copies;
use problem::{Detected, Kind, Object, Remedy, Severity, name_some};
use store::{ImageNeed, NodeGroup, View};

use crate::failure::advice;

/// The time in which keepers recover from a restart or an election, and failing tasks get a problem of their own.
const RETRY_DELAY: Duration = Duration::from_secs(30);
/// The time in which a keeper that has failed gets a successor.
const LOST_DELAY: Duration = Duration::from_secs(5);
/// The time after which a copy in progress counts as stalled.
const COPY_DELAY: Duration = Duration::from_secs(600);

const ARCHIVE_REMEDY: &str =
    "these are files of the project: deploy the stack again with the same files, which uploads them";

/// Returns the problems of images. One of the `other` problems of a service explains an image that cannot be pulled.
pub(crate) fn problems(view: &View, other: &[Detected]) -> Vec<Detected> {
    let affected: BTreeSet<&String> = other.iter().map(|found| &found.problem.object.id).collect();
    let wanted = view.nodes().take(KeptImage::COPIES).count();
    let mut found = Vec::new();
    for image in view.kept_images() {
        let services = view.services_with_image(image.id).filter_map(|id| view.service(id));
        if image.holders().filter(|node| view.is_node_up(*node)).count() < wanted {
            found.extend(services.filter_map(|service| examine(view, service, image, "")));
        } else {
            found.extend(services.filter_map(|service| {
                let (architecture, part) = incomplete_architecture(view, service, image)?;
                examine(view, service, &part, &format!(" for {architecture}"))
            }));
        }
    }
    found.extend(view.services().filter_map(|service| unexpanded_source(view, service)));
    found.retain(|it| !it.problem.is(Kind::ImageUnavailable) || !affected.contains(&it.problem.object.id));
    found
}

/// Returns the problem of a service whose mount sources expand to no name that nodes could keep.
fn unexpanded_source(view: &View, service: &Service) -> Option<Detected> {
    let source = &service.spec.task.image_patterns().next()?.source;
    if view.expanded_images(service.id).any(|(version, _)| version == service.spec_version) {
        return None;
    }
    let cause = format!("no node keeps its image {source}, since it has no valid name before a task starts");
    let remedy = Remedy::advice("use only placeholders of the service and the slot in that name");
    let detected =
        Detected::new(Kind::ImageSingleCopy, Severity::Warning, Object::service(service), cause, remedy);
    Some(detected.delay(COPY_DELAY))
}

/// Returns the problem of an image, whose name is followed by `suffix`.
fn examine(view: &View, service: &Service, image: &KeptImage, suffix: &str) -> Option<Detected> {
    let copies = Copies::of(view, image);
    let (name, need) = view
        .needed_images(service.id)
        .into_iter()
        .filter(|(name, _)| KeptImageId::of_image(name) == Some(image.id))
        .max_by_key(|(_, need)| *need)?;
    if is_dispensable(view, service, name) {
        return None;
    }
    let subject = match need {
        ImageNeed::Spec => format!("its image {name}{suffix}"),
        ImageNeed::Rollback => format!("its previous image {name}{suffix}"),
        ImageNeed::Task | ImageNeed::Revision => format!("its earlier image {name}{suffix}"),
        ImageNeed::History => return None,
    };
    let (kind, delay, cause, text) = match (copies.holders.first(), &copies.failure) {
        (Some(holder), _) => {
            let (delay, reason, text) = single_copy(&copies);
            (Kind::ImageSingleCopy, delay, format!("only {holder} keeps {subject}, since {reason}"), text.to_owned())
        }
        (None, _) if copies.is_copying => return None,
        (None, failure) if !image.last_holders.is_empty() && (failure.is_some() || !image.is_in_registry) => (
            Kind::ImageLost,
            if failure.is_some() { LOST_DELAY } else { RETRY_DELAY },
            format!("{subject} is lost; it was last on {}", name_some(&image.last_holders)),
            "start one of these nodes, make the same image available again with `load` or in its registry, or \
             deploy another image. An earlier image is reported until two later versions have succeeded".to_owned(),
        ),
        (None, Some(failure)) if need == ImageNeed::Spec => (
            Kind::ImageUnavailable,
            RETRY_DELAY,
            format!("{subject} cannot be pulled"),
            advice(failure.cause, &service.spec.name, &failure.node),
        ),
        (None, _) => return None,
    };
    let is_lost_archive = copies.holders.is_empty() && ProjectArchive::parse(name).is_some();
    let text = if is_lost_archive { ARCHIVE_REMEDY.to_owned() } else { text };
    let remedy = Remedy::advice(text);
    let detected = Detected::new(kind, Severity::Warning, Object::service(service), cause, remedy);
    let evidence = copies.failure.map(|failure| format!("last on {}: {}", failure.node, failure.message));
    Some(detected.key(image.id).evidence(evidence).delay(delay))
}

/// Returns `true` for an archive that a service has only for project volumes that exist.
fn is_dispensable(view: &View, service: &Service, name: &str) -> bool {
    let revisions = view.revisions_of_service(service.id).map(|revision| &revision.spec.task);
    let specs = service.stored_specs().map(|spec| &spec.task).chain(revisions);
    let mut users = specs.filter(|spec| spec.images().any(|image| image == name)).peekable();
    users.peek().is_some() && users.all(|spec| view.has_filled_volumes(spec, name))
}

/// Returns the delay, the reason and the remedy for an image with one holder.
fn single_copy(copies: &Copies) -> (Duration, &'static str, &'static str) {
    if copies.is_copying {
        (COPY_DELAY, "the second copy has not finished", "check the network with `drover network doctor`")
    } else if copies.failure.is_some() {
        (
            RETRY_DELAY,
            "the second copy has failed",
            "let the other node reach the registry or 7946/tcp of the holder, or add a node",
        )
    } else {
        (
            RETRY_DELAY,
            "the other nodes are down, short of disk space or of another platform",
            "make another node available, or add one",
        )
    }
}

/// Returns the images of the requested spec that lack a copy. A single node needs only its own.
pub fn missing_copies(view: &View, service: &Service) -> Vec<MissingCopy> {
    let spec = &service.requested_spec().task;
    let images = spec.images().filter(|name| !view.has_filled_volumes(spec, name));
    let version = service.requested_version();
    let expanded = view.expanded_images(service.id).filter(|(other, _)| *other == version);
    let names = images.chain(expanded.map(|(_, image)| image.name.as_str()));
    names.filter_map(|name| missing_copy(view, service, name)).collect()
}

/// Returns the image with the keepers of an architecture that may run a service and has too few copies, and its name.
fn incomplete_architecture(view: &View, service: &Service, image: &KeptImage) -> Option<(String, KeptImage)> {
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
        (images, "unless a registry has them, `save` these images there, and `load` them on another node"),
        (archives, "deploy the stack again, which uploads these project files"),
    ];
    let lost = parts.into_iter().filter(|(names, _)| !names.is_empty());
    let texts: Vec<String> =
        lost.map(|(names, remedy)| format!("the last copy of {}; {remedy}", name_some(names))).collect();
    (!texts.is_empty()).then(|| format!("node {} kept {}", node.name(), texts.join(". It also kept ")))
}
