//! Images of services that their keepers cannot get.

use std::collections::BTreeSet;
use std::time::Duration;

use model::{KeeperState, KeptImage, KeptImageId, Service};
use orchestrator::Copies;
use problem::{Detected, Object, Remedy, Severity, name_some};
use store::View;

use crate::explanation::advice;
use crate::service_problems::kind;

/// The time in which keepers recover from a restart or an election, and failing tasks get a problem of their own.
const RETRY_DELAY: Duration = Duration::from_secs(30);
/// The time in which a keeper that has failed gets a successor.
const LOST_DELAY: Duration = Duration::from_secs(5);

/// Returns the problems of images. A service with one of the `other` problems gets only that of a lost image.
pub(crate) fn problems(view: &View, other: &[Detected]) -> Vec<Detected> {
    let affected: BTreeSet<&String> = other.iter().map(|found| &found.problem.object.id).collect();
    let mut found = Vec::new();
    for image in view.kept_images().filter(|image| image.keepers.values().any(KeeperState::is_failed)) {
        let ids = view.services_with_image(image.id);
        found.extend(ids.filter_map(|id| examine(view, view.service(id)?, image)));
    }
    found.retain(|it| it.problem.kind == kind::IMAGE_LOST || !affected.contains(&it.problem.object.id));
    found
}

fn examine(view: &View, service: &Service, image: &KeptImage) -> Option<Detected> {
    let Copies { holders, is_copying, failure } = Copies::of(view, image);
    let failure = failure.filter(|_| !is_copying)?;
    let is_image = |name: &str| KeptImageId::of_image(name) == Some(image.id);
    let name = service.images().find(|name| is_image(name))?;
    let is_current = service.spec.task.images().chain(service.requested_spec().task.images()).any(is_image);
    let subject = format!("its {}image {name}", if is_current { "" } else { "previous " });
    let (kind, delay, cause, text) = match holders.as_slice() {
        [] if !image.last_holders.is_empty() => (
            kind::IMAGE_LOST,
            LOST_DELAY,
            format!("{subject} is lost; it was last on {}", name_some(&image.last_holders)),
            "start one of these nodes, make the same image available again with `drover load` or in its registry, or \
             deploy another image".to_owned(),
        ),
        [] if is_current => (
            kind::IMAGE_UNAVAILABLE,
            RETRY_DELAY,
            format!("{subject} cannot be pulled"),
            advice(failure.cause, &service.spec.name, &failure.node),
        ),
        [holder] => (
            kind::IMAGE_SINGLE_COPY,
            RETRY_DELAY,
            format!("only {holder} keeps {subject}"),
            format!("fix the error of {}, which keeps trying, or add a node", failure.node),
        ),
        _ => return None,
    };
    let remedy = Remedy::new(text, "none, unless another image is deployed, which replaces the tasks");
    let detected = Detected::new(kind, Severity::Warning, Object::service(service), cause, remedy);
    Some(
        detected
            .key(image.id)
            .evidence([format!("last on {}: {}", failure.node, failure.message)])
            .delay(delay),
    )
}
