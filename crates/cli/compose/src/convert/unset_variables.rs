//! The settings of services that depend on variables without a value. Managers compare them with what runs.

use std::collections::BTreeSet;

use engine_json::{UnsetEffect, UnsetVariable, VariableFacts};
use flags::syntax::unset::{UnsetReference, VariableReferences};
use model::StackInput;

use super::Namespace;
use crate::project::Project;
use crate::yaml::{Map, Node, Value};

/// The keys of a service, and the fields of its spec that they set.
const FIELDS: [(&str, &str); 24] = [
    ("build", UnsetVariable::IMAGE),
    ("command", "TaskTemplate.ContainerSpec.Args"),
    ("configs", "TaskTemplate.ContainerSpec.Configs"),
    ("cpus", "TaskTemplate.Resources"),
    ("deploy.placement", "TaskTemplate.Placement.Constraints"),
    ("deploy.replicas", "Mode"),
    ("deploy.resources", "TaskTemplate.Resources"),
    ("dns", "TaskTemplate.ContainerSpec.DNSConfig"),
    ("entrypoint", "TaskTemplate.ContainerSpec.Command"),
    ("extra_hosts", "TaskTemplate.ContainerSpec.Hosts"),
    ("group_add", "TaskTemplate.ContainerSpec.Groups"),
    ("healthcheck", "TaskTemplate.ContainerSpec.Healthcheck"),
    ("hostname", "TaskTemplate.ContainerSpec.Hostname"),
    // The image itself also changes with the digest of its tag.
    ("image", "Labels.com.docker.stack.image"),
    ("logging", "TaskTemplate.LogDriver"),
    ("mem_limit", "TaskTemplate.Resources"),
    ("networks", "TaskTemplate.Networks"),
    ("ports", "EndpointSpec.Ports"),
    ("routes", "Labels.drover.route"),
    ("routes", "Labels.drover.routes"),
    ("secrets", "TaskTemplate.ContainerSpec.Secrets"),
    ("user", "TaskTemplate.ContainerSpec.User"),
    ("volumes", UnsetVariable::MOUNTS),
    ("working_dir", "TaskTemplate.ContainerSpec.Dir"),
];

/// The keys whose entries each set a field of their own.
const MAPPINGS: [(&str, &str); 3] = [
    ("deploy.labels", "Labels"),
    ("environment", UnsetVariable::ENVIRONMENT),
    ("labels", "TaskTemplate.ContainerSpec.Labels"),
];

pub(super) fn facts(project: &Project, services: &Map, namespace: &Namespace<'_>) -> VariableFacts {
    let mut unset = Vec::new();
    for (key, entry) in services {
        let mut found = of_service(&entry.node, namespace, &project.unset);
        if project.env_files.services_without_project_file.contains(key) {
            let name = StackInput::PROJECT_ENV_FILE.to_owned();
            let reference = UnsetReference { name, effect: UnsetEffect::Default, at: entry.at.clone() };
            found.push((UnsetVariable::ENVIRONMENT.to_owned(), [reference].into()));
        }
        for (field, references) in found {
            unset.extend(references.into_iter().map(|UnsetReference { name, effect, at }| UnsetVariable {
                service: namespace.scoped(key),
                field: field.clone(),
                name,
                effect,
                location: at.to_string(),
            }));
        }
    }
    VariableFacts { env_files: project.env_files.names.clone(), unset, ..VariableFacts::default() }
}

/// Returns the references on which each field of a service depends.
pub(super) fn of_service(
    service: &Node,
    namespace: &Namespace<'_>,
    unset: &VariableReferences,
) -> Vec<(String, BTreeSet<UnsetReference>)> {
    let find = |path: &str| path.split('.').try_fold(service, Node::get);
    let mut found = Vec::new();
    for (path, field) in FIELDS {
        let Some(node) = find(path) else { continue };
        let mut references = BTreeSet::new();
        collect(node, unset, &mut references);
        if matches!(path, "configs" | "secrets") {
            for definition in node.items().iter().filter_map(|it| namespace.find(path, &it.text_of("source")))
            {
                collect(definition, unset, &mut references);
            }
        }
        found.push((field.to_owned(), references));
    }
    for (path, field) in MAPPINGS {
        for (name, entry) in find(path).and_then(Node::fields).into_iter().flatten() {
            let mut references = BTreeSet::from_iter(unset.at(&entry.node.at).cloned());
            if let Some(value) = entry.node.as_text() {
                references.extend(unset.of_assignment(name, value).cloned());
            } else if field == UnsetVariable::ENVIRONMENT {
                let (name, at) = (name.clone(), entry.at.clone());
                references.insert(UnsetReference { name, effect: UnsetEffect::Blank, at });
            }
            found.push((format!("{field}.{name}"), references));
        }
    }
    found
}

fn collect(node: &Node, unset: &VariableReferences, references: &mut BTreeSet<UnsetReference>) {
    references.extend(unset.at(&node.at).cloned());
    match &node.value {
        Value::Null | Value::Text(_) => {}
        Value::List(items) => items.iter().for_each(|item| collect(item, unset, references)),
        Value::Map(map) => map.values().for_each(|entry| collect(&entry.node, unset, references)),
    }
}

#[cfg(test)]
mod tests {
    use crate::fixture::stack;

    #[test]
    fn references_of_one_value_are_limited() {
        let names = Vec::from_iter((0..100).map(|number| format!("$X{number}")));
        let file = format!("services: {{a: {{image: x, environment: {{A: {}}}}}}}", names.concat());

        assert_eq!(stack(&[("compose.yaml", &file)]).unwrap().variables.unset.len(), 64);
    }

    #[test]
    fn unset_variables_are_traced_to_the_settings_that_use_them() {
        for (settings, env_file, expected) in [
            ("environment: {A: $X, B: $LEVEL}", "", "Env.A X Blank"),
            ("environment: ['A=${X:-1}', B]", "", "Env.A X Default, Env.B B Blank"),
            ("environment: {A: '${X:-$Y}'}", "X=1", ""),
            ("environment: {A: $X}", "X=pass$word\nUNUSED=a$b", "Env.A word Truncated"),
            ("environment: {A: $X}", "X='pass$word'", ""),
            ("environment: {A: $Z}", "X=$Y\nZ=a$X", "Env.A Y Blank"),
            ("environment: {A: $LEVEL}", "LEVEL=a$b", ""),
            ("env_file: .env", "A=a${X}b\nB=$X", "Env.A X Truncated, Env.B X Blank"),
            ("env_file: .env, environment: {A: b}", "A=a$X", ""),
            ("env_file: .env", "# empty", "Env .env Default"),
            ("command: run $X, labels: {a: $Y}", "", "Args X Blank, Labels.a Y Blank"),
            ("configs: [c]", "", "Configs KEY Blank"),
        ] {
            let file =
                format!("services: {{a: {{image: x, {settings}}}}}\nconfigs: {{c: {{content: key=$KEY}}}}");

            let facts = stack(&[("compose.yaml", &file), (".env", env_file)]).unwrap().variables;

            let found = facts.unset.iter().map(|it| {
                format!("{} {} {:?}", it.field.replace("TaskTemplate.ContainerSpec.", ""), it.name, it.effect)
            });
            assert_eq!(Vec::from_iter(found).join(", "), expected, "{settings}");
            assert_eq!(facts.env_files.contains(".env"), env_file.contains('='), "{settings}");
        }
    }
}
