//! The env files, and the files of secrets and configs, with the settings of services that depend on them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use engine_json::{InputFile, InputKind, InputSetting, UnsetEffect, UnsetVariable};

use super::Namespace;
use super::unset_variables::of_service;
use crate::host::HostEnvironment;
use crate::project::{EnvFiles, Project};
use crate::stack::Service;
use crate::yaml::{Map, Node};

/// The sections that define files, and the fields of a spec that refer to these.
const SECTIONS: [(&str, InputKind, &str); 2] = [
    ("secrets", InputKind::Secret, "TaskTemplate.ContainerSpec.Secrets"),
    ("configs", InputKind::Other, "TaskTemplate.ContainerSpec.Configs"),
];

/// See [`crate::Stack::input_files`].
pub(super) fn all(
    project: &Project,
    service_nodes: &Map,
    services: &[Service],
    namespace: &Namespace<'_>,
    host: &dyn HostEnvironment,
) -> BTreeMap<PathBuf, InputFile> {
    let (mut files, mut uses) = (BTreeMap::new(), project.uses.clone());
    let EnvFiles { variables, of_services, .. } = &project.env_files;
    for path in variables.keys().chain(of_services.iter().map(|(path, _)| path)) {
        let is_replaceable = *path == project.scope.dir.join(".env");
        let kind = if is_replaceable { InputKind::ProjectEnvFile } else { InputKind::EnvFile };
        files.insert(path.clone(), InputFile { kind, ..InputFile::default() });
    }
    let mut add = |path: &Path, kind: InputKind, service: &str, field: &str| {
        let file = files.entry(path.to_owned()).or_insert(InputFile { kind, ..InputFile::default() });
        file.settings.insert(InputSetting { service: service.to_owned(), field: field.to_owned() });
    };
    for (section, kind, field) in SECTIONS {
        for (key, entry) in project.node.get(section).and_then(Node::fields).into_iter().flatten() {
            if let Some(variable) = entry.node.get("environment") {
                let name = variable.as_text().unwrap_or_default();
                uses.record_use(&variable.at, name, None, UnsetEffect::Blank);
            }
            let Some(path) = entry.node.get("file").and_then(Node::as_text).map(Path::new) else { continue };
            let name = namespace.name_of(section, key);
            for Service { spec, secrets, configs } in services {
                if secrets.iter().chain(configs).any(|it| it.name == name) {
                    add(path, kind, &spec.name, field);
                } else if route::certificate_secret_names(&spec.labels).any(|it| it == name) {
                    add(path, kind, &spec.name, "Labels");
                }
            }
        }
    }
    for (path, key) in of_services {
        add(path, InputKind::EnvFile, &namespace.scoped(key), UnsetVariable::ENVIRONMENT);
    }
    for (key, entry) in service_nodes {
        for (field, references) in of_service(&entry.node, namespace, &uses) {
            for (path, names) in variables {
                // The environment of the command takes precedence over the file.
                if references.iter().any(|it| names.contains(&it.name) && host.variable(&it.name).is_none()) {
                    add(path, InputKind::EnvFile, &namespace.scoped(key), &field);
                }
            }
        }
    }
    files
}

#[cfg(test)]
mod tests {
    use crate::fixture::stack;

    #[test]
    fn files_are_traced_to_the_settings_that_use_them() {
        const OBJECTS: &str =
            "secrets: {file: {file: key}, variable: {environment: A}}\nconfigs: {conf: {file: key}}";
        for (settings, expected) in [
            ("environment: {X: '${A:?}', Y: $UNSET, Z: $LEVEL}", "ProjectEnvFile .env: Env.X"),
            ("environment: [A], command: run $A", "ProjectEnvFile .env: Args Env.A"),
            ("env_file: .env", "ProjectEnvFile .env: Env"),
            ("env_file: db.env", "ProjectEnvFile .env: Env.URL, EnvFile db.env: Env"),
            ("env_file: [{path: absent, required: false}]", "ProjectEnvFile .env: , EnvFile absent: Env"),
            ("secrets: [file, variable]", "ProjectEnvFile .env: Secrets, Secret key: Secrets"),
            ("configs: [conf]", "ProjectEnvFile .env: , Other key: Configs"),
        ] {
            let file = format!("services: {{a: {{image: x, {settings}}}, b: {{image: x}}}}\n{OBJECTS}");
            let files = [
                ("compose.yaml", file.as_str()),
                (".env", "A=1\nLEVEL=2"),
                ("db.env", "URL=$A"),
                ("key", "k"),
            ];

            let stack = stack(&files).unwrap();

            let found = stack.input_files.iter().map(|(path, file)| {
                assert!(file.settings.iter().all(|it| it.service == "s_a"), "{settings}");
                let fields =
                    file.settings.iter().map(|it| it.field.replace("TaskTemplate.ContainerSpec.", ""));
                let name = path.strip_prefix("/p").unwrap().display();
                format!("{:?} {name}: {}", file.kind, Vec::from_iter(fields).join(" "))
            });
            assert_eq!(Vec::from_iter(found).join(", "), expected, "{settings}");
        }
    }
}
