//! The check that all nodes can read the labels of a service.

use label::Object;
use model::{Labels, ServiceSpec};
use store::View;

use crate::{Error, ErrorKind};

/// Refuses a new or changed label that would take a feature away from a node: the node has the feature, but cannot read
/// this option or spelling. For example, it would stop serving all routes of the service.
pub(crate) fn check(view: &View, spec: &ServiceSpec, current: Option<&ServiceSpec>) -> Result<(), Error> {
    crate::host_ips::check(view, spec, current)?;
    check_labels(view, Object::Service, &spec.labels, current.map(|current| &*current.labels))?;
    let current = current.map(|current| &*current.task.container.labels);
    check_labels(view, Object::Container, &spec.task.container.labels, current)
}

fn check_labels(view: &View, object: Object, labels: &Labels, current: Option<&Labels>) -> Result<(), Error> {
    for (name, text) in label::reserved(labels) {
        let Some(label) = label::find(name).filter(|label| label.object == object) else { continue };
        let feature = if label::split_route(name).is_some() { &label::ROUTE } else { label };
        let affected = feature.since..label.format_version(text);
        if affected.is_empty() || current.is_some_and(|current| current.get(name) == labels.get(name)) {
            continue;
        }
        let nodes = view
            .nodes()
            .filter(|node| node.format_version().is_some_and(|version| affected.contains(&version)));
        let nodes: Vec<String> = nodes.map(|node| node.name()).collect();
        if !nodes.is_empty() {
            let alternative = match label.since < affected.end {
                true => format!("write it like {}", label.basic_spelling(text)),
                false => "remove the label".to_owned(),
            };
            let text = format!(
                "the value of the label {name} requires format version {} on all nodes: {alternative}, or upgrade \
                 Drover on {}",
                affected.end,
                nodes.join(", ")
            );
            return Err(Error::new(ErrorKind::FailedPrecondition, text));
        }
    }
    Ok(())
}
