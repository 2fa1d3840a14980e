//! Values of `environment` that are templates of the program, and not of the cluster.

use engine_json::ServiceSpec;

use crate::location::Diagnostics;
use crate::yaml::Node;

/// Escapes the values that managers would refuse.
pub(super) fn escape(spec: &mut ServiceSpec) {
    if let Some(container) = &mut spec.task_template.container_spec {
        placeholder::escape_invalid_variables(&spec.name, &spec.labels, &mut container.env);
    }
}

/// Records a warning for each escaped value that seems to be meant for the cluster.
pub(super) fn warn(spec: &ServiceSpec, node: &Node, diagnostics: &mut Diagnostics) {
    let Some(written) = node.get("environment").and_then(Node::fields) else { return };
    let variables = spec.task_template.container_spec.iter().flat_map(|container| &container.env);
    for (name, value) in variables.filter_map(|variable| variable.split_once('=')) {
        if let Some(entry) = written.get(name)
            && entry.node.as_text().is_some_and(|text| text != value && refers_to_cluster(text))
        {
            diagnostics.warn(entry.at.problem(format!(
                "the value of {name} is passed on unchanged, since it is no valid template of the cluster: \
                 check its placeholders, such as {{{{.Task.Slot}}}}"
            )));
        }
    }
}

fn refers_to_cluster(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    let mut actions = text.split("{{").skip(1).filter_map(|rest| rest.split("}}").next());
    actions.any(|action| [".task", ".service", ".node"].iter().any(|field| action.contains(field)))
}

#[cfg(test)]
mod tests {
    use crate::fixture::stack;

    #[test]
    fn invalid_templates_in_the_environment_are_literal() {
        for (value, expected, warnings) in [
            ("{{.Task.Slot}}", "{{.Task.Slot}}", 0),
            ("a/{{ .GatewayID }}", r#"a/{{"{{"}} .GatewayID }}"#, 0),
            ("{{{", r#"{{"{{"}}{"#, 0),
            ("{{.Task.Slto}}", r#"{{"{{"}}.Task.Slto}}"#, 1),
        ] {
            let file = format!("services: {{a: {{image: x, environment: ['A={value}']}}}}");

            let stack = stack(&[("compose.yaml", &file)]).unwrap();

            let container = stack.services[0].spec.task_template.container_spec.as_ref().unwrap();
            assert_eq!(container.env, [format!("A={expected}")]);
            assert_eq!(stack.warnings.len(), warnings, "{value}");
        }
    }
}
