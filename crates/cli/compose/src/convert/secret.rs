//! Conversion of secrets and configs.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use engine_json::{FileTarget, SecretKind};

use super::{Namespace, is_external, validation};
use crate::host::{HostEnvironment, is_missing, read};
use crate::location::{Diagnostics, Problem};
use crate::project::Project;
use crate::secret_content::SecretContent;
use crate::stack::{FileReference, Secret};
use crate::yaml::Node;

/// The default mode of secret and config files, as in Docker: everybody may read them.
const MODE: u32 = 0o444;

/// Returns the owner of a file without `uid`: the user of the service if not everybody may read the file, else root.
pub(crate) fn default_uid(user: &str, mode: u32) -> &str {
    const READABLE_BY_OTHERS: u32 = 0o004;
    let uid = user.split(':').next().unwrap_or_default();
    if mode & READABLE_BY_OTHERS != 0 {
        return "0";
    }
    if uid.parse::<u32>().is_ok() { uid } else { FileTarget::TASK_USER }
}

/// Returns the secrets or configs of a service, sorted by name.
pub(super) fn file_references(
    kind: &str,
    node: &Node,
    namespace: &Namespace<'_>,
) -> Result<Vec<FileReference>, Problem> {
    let reference = |item: &Node| {
        let key = item.text_of("source");
        if namespace.find(kind, &key).is_none() {
            let singular = kind.trim_end_matches('s');
            return Err(
                item.problem(format!("there is no {singular} `{key}`: add it under `{kind}` at the top"))
            );
        }
        let text_or = |name: &str, default: &str| match item.text_of(name) {
            text if text.is_empty() => default.to_owned(),
            text => text,
        };
        let mode = item.read("mode", Node::mode)?.unwrap_or(MODE);
        Ok(FileReference {
            name: namespace.name_of(kind, &key),
            file: text_or("target", &key),
            uid: text_or("uid", default_uid(&node.text_of("user"), mode)),
            gid: text_or("gid", "0"),
            mode,
        })
    };
    let mut references = node.items_of(kind).iter().map(reference).collect::<Result<Vec<_>, _>>()?;
    references.sort();
    Ok(references)
}

/// Returns the secrets or configs that any service uses, and the errors of the secrets whose files are missing.
pub(super) fn all(
    secret_kind: SecretKind,
    used_names: &BTreeSet<&str>,
    namespace: &Namespace<'_>,
    project: &Project,
    host: &dyn HostEnvironment,
    diagnostics: &mut Diagnostics,
) -> (Vec<Secret>, BTreeMap<String, String>) {
    let kind = &format!("{secret_kind}s");
    let definitions = namespace.project.get(kind).and_then(Node::fields);
    let (mut secrets, mut missing) = (Vec::new(), BTreeMap::new());
    for (key, entry) in definitions.into_iter().flatten() {
        let name = namespace.name_of(kind, key);
        if !used_names.contains(name.as_str()) {
            continue;
        }
        if is_external(&entry.node) {
            secrets.push(Secret { name, content: None });
            continue;
        }
        let data = match data(kind, key, &entry.node, project, host) {
            Ok(data) => data,
            // The cluster may have its value.
            Err(error) if secret_kind == SecretKind::Secret && lacks_file(&entry.node, project, host) => {
                missing.insert(name.clone(), error.to_string());
                Vec::new()
            }
            Err(error) => {
                diagnostics.errors.push(error);
                continue;
            }
        };
        let content = SecretContent {
            data,
            labels: namespace.labeled(entry.node.labels_of("labels")),
            template_driver: entry.node.text_of("template_driver"),
        };
        if !missing.contains_key(&name) {
            let verdict = validation::secret(secret_kind, &name, &content);
            diagnostics.record_error(verdict.map_err(|invalid| entry.at.problem(invalid.0)));
        }
        secrets.push(Secret { name, content: Some(content) });
    }
    (secrets, missing)
}

/// Returns `true` if the only source of a definition is a file of the project that does not exist.
fn lacks_file(node: &Node, project: &Project, host: &dyn HostEnvironment) -> bool {
    let [Some(file), None, None] = ["file", "content", "environment"].map(|key| node.get(key)) else {
        return false;
    };
    let path = Path::new(file.as_text().unwrap_or_default());
    project.boundary.check(path, &file.at).is_ok() && is_missing(host, path)
}

fn data(
    kind: &str,
    key: &str,
    node: &Node,
    project: &Project,
    host: &dyn HostEnvironment,
) -> Result<Vec<u8>, Problem> {
    let data = read_source(kind, key, node, project, host)?;
    let one = kind.trim_end_matches('s');
    if data.is_empty() { Err(node.problem(format!("{one} `{key}` is empty"))) } else { Ok(data) }
}

/// Returns the content of a definition, which may be empty, like an optional token of a build.
pub(super) fn read_source(
    kind: &str,
    key: &str,
    node: &Node,
    project: &Project,
    host: &dyn HostEnvironment,
) -> Result<Vec<u8>, Problem> {
    let one = kind.trim_end_matches('s');
    let data = match ["file", "content", "environment"].map(|key| node.get(key)) {
        [Some(file), None, None] => {
            let path = Path::new(file.as_text().unwrap_or_default());
            read(host, path, &project.boundary, &file.at, Some(&file.at))?
        }
        [None, Some(content), None] => content.as_text().unwrap_or_default().as_bytes().to_vec(),
        [None, None, Some(variable)] => {
            let name = variable.as_text().unwrap_or_default();
            let value = project.scope.variable(name, &project.request, host);
            value.ok_or_else(|| variable.problem(format!("the variable {name} has no value")))?.into_bytes()
        }
        _ => {
            let content = if one == "secret" { "x-drover-content" } else { "content" };
            return Err(node.problem(format!(
                "{one} `{key}` needs one of `file`, `{content}`, `environment` and `external: true`"
            )));
        }
    };
    Ok(data)
}

#[cfg(test)]
mod tests {
    use crate::fixture::stack;

    #[test]
    fn private_secret_belongs_to_the_user_of_its_service() {
        for (user, options, expected) in [
            ("7:8", "mode: 0400", "7"),
            ("7:8", "mode: 0400, uid: '0'", "0"),
            ("7:8", "mode: 0444", "0"),
            ("app", "mode: 0400", "user"),
            ("", "mode: 0400", "user"),
        ] {
            let service = format!("{{image: x, user: '{user}', secrets: [{{source: k, {options}}}]}}");
            let file = format!("services: {{a: {service}}}\nsecrets: {{k: {{external: true}}}}");

            let stack = stack(&[("compose.yaml", &file)]).unwrap();

            assert_eq!(stack.services[0].secrets[0].uid, expected, "{user} {options}");
        }
    }
}
