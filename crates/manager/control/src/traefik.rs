//! Whether, and how strictly, a cluster reads the labels of Traefik.

use model::{ClusterLabels, LabelFormat, Labels, ServiceSpec};
use store::View;

use crate::{Error, ErrorKind};

/// Returns the format of labels with routes of Traefik; `None` if the cluster does not serve them.
pub(crate) fn label_format(view: &View, labels: &Labels) -> Option<LabelFormat> {
    let settings = &view.cluster()?.spec.labels;
    match (settings.extensions().accepts_traefik_labels, settings.extensions().is_traefik_strict()) {
        (false, _) => None,
        (true, false) => Some(LabelFormat::Traefik),
        (true, true) => route::has_traefik_enable(labels).then_some(LabelFormat::StrictTraefik),
    }
}

pub(crate) fn is_accepted(view: &View) -> bool {
    view.cluster().is_some_and(|cluster| cluster.spec.labels.extensions().accepts_traefik_labels)
}

/// Makes the settings of a cluster strict if they enable the labels of Traefik, unless they say otherwise.
pub(crate) fn default_to_strict(settings: &mut ClusterLabels) {
    if settings.extensions().accepts_traefik_labels && settings.extensions().traefik_strict.is_none() {
        settings.insert(label::TRAEFIK_STRICT.name.to_owned(), true.to_string());
    }
}

/// Completes the `next` settings of a cluster. It becomes strict by itself only where that takes no route offline.
pub(crate) fn update_settings(view: &View, current: &ClusterLabels, next: &mut ClusterLabels) {
    let has_lenient_routes =
        || view.services().any(|service| service.spec.endpoint.route_format == Some(LabelFormat::Traefik));
    if !current.extensions().accepts_traefik_labels && !has_lenient_routes() {
        default_to_strict(next);
    }
}

/// Returns `true` if a spec has labels of Traefik that have no effect, because it has routes in Drover's own.
pub(crate) fn is_mixture(spec: &ServiceSpec) -> bool {
    spec.endpoint.route_format == Some(LabelFormat::Drover) && route::has_traefik_routes(&spec.labels)
}

/// Refuses a new or changed mixture, since the labels without effect may be those that restrict access.
pub(crate) fn check_mixture(
    view: &View,
    spec: &ServiceSpec,
    previous: Option<&ServiceSpec>,
) -> Result<(), Error> {
    let is_unchanged = |previous: &ServiceSpec| route_labels(previous).eq(route_labels(spec));
    if !is_accepted(view) || !is_mixture(spec) || previous.is_some_and(is_unchanged) {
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
