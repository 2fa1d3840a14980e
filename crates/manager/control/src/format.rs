//! The requests that depend on the active format of the cluster.

use label::Object;
use model::{ClusterLabels, FormatVersion, Labels, ServiceSpec, UpdateConfig};
use store::View;

use crate::{Error, ErrorKind};

/// Refuses a node that does not support the active format. `node` is its name in the message.
pub(crate) fn check_node(view: &View, node: &str, supported: FormatVersion) -> Result<(), Error> {
    let checked = supported.check_supports(view.format(), node);
    checked.map_err(|error| Error::new(ErrorKind::FailedPrecondition, error.to_string()))
}

/// Refuses a spec that needs a higher format than the active one.
pub(crate) fn check_service(
    view: &View,
    spec: &ServiceSpec,
    current: Option<&ServiceSpec>,
) -> Result<(), Error> {
    check_labels(view.format(), Object::Service, &spec.labels, current.map(|current| &*current.labels))?;
    for volume in spec.task.container.mounts.iter().filter_map(model::Mount::named_volume) {
        check_labels(view.format(), Object::Volume, &volume.labels, None)?;
    }
    let current = current.map(|current| &*current.task.container.labels);
    check_labels(view.format(), Object::Container, &spec.task.container.labels, current)
}

/// Gives a spec the settings with which it is read again while format 6 is active, which stores an omission like its default.
pub(crate) fn fill_update_configs(view: &View, spec: &mut ServiceSpec) {
    if view.format() < FormatVersion::V7 {
        spec.update.iter_mut().for_each(UpdateConfig::fit_format_6);
        spec.rollback.iter_mut().for_each(UpdateConfig::make_explicit);
    }
}

/// Checks the `next` labels of the cluster, and removes that of a hold which has ended.
pub(crate) fn update_settings(
    view: &View,
    current: &ClusterLabels,
    next: &mut ClusterLabels,
) -> Result<(), Error> {
    if !next.extensions().holds_format {
        next.edit(|labels| labels.remove(label::HOLD_FORMAT));
    }
    // The settings that a client has read contain this default, and format 6 cannot store it.
    if view.format() < FormatVersion::V7
        && next.extensions().wants_standbys == Some(model::STANDBYS_BY_DEFAULT)
    {
        next.edit(|labels| labels.remove(label::STANDBYS.name));
    }
    check_labels(view.format(), Object::Cluster, next, Some(current))
}

/// Refuses a new or changed label of a higher format.
fn check_labels(
    active: FormatVersion,
    object: Object,
    labels: &Labels,
    current: Option<&Labels>,
) -> Result<(), Error> {
    for (name, _) in label::reserved(labels) {
        let is_unchanged = current.is_some_and(|current| current.get(name) == labels.get(name));
        if let Some(label) = label::find(name).filter(|label| label.object == object && label.since > active)
            && !is_unchanged
        {
            let text = format!(
                "the label {name} requires format {}, and the active format of the cluster is {active}: `drover info` \
                 shows what it waits for",
                label.since
            );
            return Err(Error::new(ErrorKind::FailedPrecondition, text));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn label_of_a_higher_format_is_refused_unless_it_is_stored_already() {
        let labels: Labels = [(label::RETRIES.name.to_owned(), "0".to_owned())].into();
        let check = |active, current| check_labels(active, Object::Service, &labels, current);

        let refusal = check(FormatVersion::V3, None).unwrap_err().message;

        assert!(
            refusal.starts_with("the label drover.retries requires format 4, and the active format"),
            "{refusal}"
        );
        assert!(check(FormatVersion::V4, None).is_ok());
        assert!(check(FormatVersion::V3, Some(&labels)).is_ok());
    }

    #[test]
    fn format_6_accepts_only_the_default_of_standbys() {
        let default = model::STANDBYS_BY_DEFAULT;
        // The result is `true` if the label is stored, and `None` if it is refused.
        for (format, value, expected) in [
            (FormatVersion::V6, default, Some(false)),
            (FormatVersion::V6, !default, None),
            (FormatVersion::V7, default, Some(true)),
        ] {
            let mut view = testkit::notation::parse("cluster");
            let cluster = model::Cluster { format, ..(**view.cluster().unwrap()).clone() };
            view.apply_unchecked(&store::Change::Put(cluster.into()));
            let mut next = ClusterLabels::from_iter([(label::STANDBYS.name.to_owned(), value.to_string())]);

            let result = update_settings(&view, &ClusterLabels::default(), &mut next);

            assert_eq!(
                result.ok().map(|()| next.contains_key(label::STANDBYS.name)),
                expected,
                "{format} {value}"
            );
        }
    }
}
