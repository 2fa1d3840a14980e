//! `drover.*` labels: those that keys of `deploy` stand for, and warnings about unknown or misplaced ones.

use engine_json::{Labels, ServiceSpec};
use label::{Object, Warning};

use crate::location::{Diagnostics, Location, Problem};
use crate::yaml::{Entry, Node};

/// Adds the labels that keys of `deploy` stand for.
pub(super) fn add_deploy_keys(labels: &mut Labels, deploy: &Node) -> Result<(), Problem> {
    for label in label::CATALOGUE {
        let path = label.compose_key.and_then(|key| key.strip_prefix("deploy."));
        let Some(value) = path.and_then(|path| path.split('.').try_fold(deploy, |node, key| node.get(key)))
        else {
            continue;
        };
        let text =
            value.items().iter().chain([value]).filter_map(Node::as_text).collect::<Vec<_>>().join(",");
        // Without the label, a service keeps its acceptances.
        let text =
            if text.is_empty() && label.name == label::ACCEPT_RISKS.name { "none".to_owned() } else { text };
        if !flags::service::is_off(label, &text) && labels.insert(label.name.to_owned(), text).is_some() {
            return Err(value.problem(format!("the label {} sets this too: remove one of them", label.name)));
        }
    }
    Ok(())
}

/// Warns about the labels of a service, of its containers and of its volumes.
pub(super) fn warn_of_service(spec: &ServiceSpec, service: &Entry, diagnostics: &mut Diagnostics) {
    for warning in spec.ineffective_labels() {
        let owner =
            if warning.object == Object::Service { service.node.get("deploy") } else { Some(&service.node) };
        diagnostics.warn(locate(&warning, owner, &service.at));
    }
}

/// Warns about the labels of networks, secrets and configs.
pub(super) fn warn_of_objects(project: &Node, diagnostics: &mut Diagnostics) {
    for (key, object) in
        [("networks", Object::Network), ("secrets", Object::Secret), ("configs", Object::Secret)]
    {
        for (_, entry) in project.get(key).and_then(Node::fields).into_iter().flatten() {
            for warning in label::warnings(object, &entry.node.labels_of("labels")) {
                diagnostics.warn(locate(&warning, Some(&entry.node), &entry.at));
            }
        }
    }
}

/// Returns a warning at its label among the `labels` of `owner`, or else at the definition of the object.
fn locate(warning: &Warning<'_>, owner: Option<&Node>, definition: &Location) -> Problem {
    let entry = owner.and_then(|owner| owner.get("labels")?.fields()?.get(warning.name));
    entry.map_or(definition, |entry| &entry.at).problem(warning.to_string())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use label::CATALOGUE;

    use crate::fixture::stack;
    use crate::schema::route::ROUTE;

    #[test]
    fn ineffective_labels_get_a_warning_at_their_line() {
        let file = [
            "services:\n  db:\n    image: a\n    volumes: [data:/data]",
            "    labels: [drover.volumes=per-node]",
            "    deploy: {labels: {drover.volume: per-node, drover.drain.timeout: 1.5s}}",
            "volumes: {data: {labels: [drover.fencing.timeout=30s]}}",
            "networks: {default: {labels: [drover.encrypted=true]}}",
        ];

        let stack = stack(&[("compose.yaml", &file.join("\n"))]).unwrap();

        assert_eq!(stack.warnings.len(), 4);
        for (line, text) in
            [(6, "did you mean drover.volumes?"), (5, "deploy.labels"), (2, "fencing"), (8, "no such label")]
        {
            assert!(stack.warnings.iter().any(|it| it.at.line == line && it.what.contains(text)), "{text}");
        }
    }

    #[test]
    fn each_key_in_the_catalogue_sets_its_label() {
        for (label, key) in CATALOGUE.iter().filter_map(|label| Some((label, label.compose_key?))) {
            let example = label.example;
            let (yaml, expected) = match key.split_once('.').unwrap_or((key, "")) {
                ("routes", "url") => (format!("routes: [{{url: '{example}'}}]"), example),
                ("routes", option) if option.starts_with("forward_auth_") => (
                    format!("routes: [{{url: a.test, forward_auth: 'http://b', {option}: '{example}'}}]"),
                    example,
                ),
                ("routes", option) => (format!("routes: [{{url: a.test, {option}: '{example}'}}]"), example),
                ("ports", option) => (format!("ports: [{{target: 80, {option}: '{example}'}}]"), example),
                ("deploy", path) if path.contains('.') => {
                    let (table, option) = path.split_once('.').unwrap();
                    (format!("deploy: {{{table}: {{{option}: '{example}'}}}}"), example)
                }
                ("deploy", option) => (format!("deploy: {{{option}: '{example}'}}"), example),
                ("depends_on", _) => (format!("{key}: [db]"), "_db:service_started"),
                ("devices", _) => (format!("{key}: ['{example}']"), example),
                _ => (format!("{key}: '{example}'"), example),
            };
            let file = format!("services: {{a: {{image: a, {yaml}}}, db: {{image: a}}}}");

            let spec = stack(&[("compose.yaml", &file)]).unwrap().services.remove(0).spec;

            assert_eq!(spec.ineffective_labels().next(), None);
            let mut labels = spec.labels;
            labels.extend(spec.task_template.container_spec.unwrap().labels);
            assert!(labels[&label.for_port(80)].ends_with(expected), "{key}: {labels:?}");
        }
    }

    #[test]
    fn keys_of_a_route_are_the_options_in_the_catalogue() {
        let keys: BTreeSet<&str> = ROUTE.keys.iter().map(|key| key.name).collect();

        assert_eq!(keys, label::Group::Route.options().map(label::Label::option).chain(["url"]).collect());
    }

    #[test]
    fn none_turns_an_option_off_as_with_its_flag() {
        let labels = |deploy: &str| {
            let file = format!("services: {{a: {{image: a, deploy: {{{deploy}}}}}}}");
            stack(&[("compose.yaml", &file)]).unwrap().services.remove(0).spec.labels
        };

        assert_eq!(labels("autoscale: none, max_concurrency: none, balance_requests: none"), labels(""));
    }
}
