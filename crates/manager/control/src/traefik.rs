//! Whether a cluster reads the labels of Traefik.

use model::{ClusterLabels, FormatVersion, LabelFormat, ServiceSpec};
use route_resolution::accepts_traefik_labels;
use store::View;

use crate::{Error, ErrorKind};

/// Completes the `next` settings of a cluster, so that managers of format version 6 read the labels in the same way.
pub(crate) fn update_settings(view: &View, next: &mut ClusterLabels) {
    if view.format() < FormatVersion::V7
        && !accepts_traefik_labels(view)
        && next.extensions().accepts_traefik_labels
    {
        next.insert(label::TRAEFIK_STRICT.name.to_owned(), true.to_string());
    }
}

/// Returns what is unsafe about the routes of a spec, with the remedy.
pub(crate) fn warning(view: &View, spec: &ServiceSpec) -> Option<&'static str> {
    // Traefik itself may serve the labels, in a cluster that does not.
    if is_mixture(spec) && (accepts_traefik_labels(view) || route::has_traefik_middlewares(&spec.labels)) {
        return Some(
            "unsafe: the labels of Traefik have no effect beside drover.route: move their middlewares to its options, \
             and remove them",
        );
    }
    is_served_without_enable(spec).then_some(
        "unsafe: served without traefik.enable, until the labels change: add it with `service update --label-add`",
    )
}

/// Returns `true` for routes that only a cluster of format version 6 or below has accepted.
pub(crate) fn is_served_without_enable(spec: &ServiceSpec) -> bool {
    spec.endpoint.route_format == Some(LabelFormat::Traefik) && !route::has_traefik_enable(&spec.labels)
}

/// Returns `true` if a spec has labels of Traefik that have no effect, because it has routes in Drover's own.
fn is_mixture(spec: &ServiceSpec) -> bool {
    spec.endpoint.route_format == Some(LabelFormat::Drover) && route::has_traefik_routes(&spec.labels)
}

/// Refuses a new or changed mixture, since the labels without effect may be those that restrict access.
pub(crate) fn check_mixture(
    view: &View,
    spec: &ServiceSpec,
    previous: Option<&ServiceSpec>,
) -> Result<(), Error> {
    let is_unchanged = |previous: &ServiceSpec| route_labels(previous).eq(route_labels(spec));
    if !accepts_traefik_labels(view) || !is_mixture(spec) || previous.is_some_and(is_unchanged) {
        return Ok(());
    }
    let text = format!(
        "service '{}' has routes in the labels of both Drover and Traefik, and those of Traefik would have no effect: \
         move their rules and middlewares to drover.route, and remove them or set traefik.enable=false",
        spec.name
    );
    Err(Error::new(ErrorKind::Invalid, text))
}

fn route_labels(spec: &ServiceSpec) -> impl Iterator<Item = (&String, &String)> {
    let formats = [LabelFormat::Drover, LabelFormat::Traefik];
    spec.labels.iter().filter(move |(label, _)| formats.iter().any(|format| format.includes(label)))
}
