//! What a deployment of an exported file would change.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use crate::{HostEnvironment, LoadRequest};
use engine_json::ServiceSpec;
use serde_json::Value;

use crate::export::FILE_NAME;
use crate::export::definitions::Definitions;
use engine_json::equivalence::{canonical, keep_import_labels, keep_resolution};

/// A host that has only the exported file, and no variables.
struct Host<'a>(&'a str);

impl HostEnvironment for Host<'_> {
    fn read(&self, path: &Path, _bytes_max: usize) -> io::Result<Vec<u8>> {
        if path.ends_with(FILE_NAME) { Ok(self.0.into()) } else { Err(io::ErrorKind::NotFound.into()) }
    }

    fn resolve(&self, path: &Path) -> io::Result<PathBuf> {
        Ok(path.to_owned())
    }

    fn variable(&self, _name: &str) -> Option<String> {
        None
    }
}

/// Loads a file, and compares its services with the current ones.
pub(crate) fn warnings(
    stack: &str,
    file: &str,
    services: &BTreeMap<&str, &ServiceSpec>,
    definitions: &Definitions<'_>,
) -> Vec<String> {
    let request = LoadRequest { files: vec![FILE_NAME.into()], ..LoadRequest::default() };
    let loaded =
        match crate::load(&request, &Host(file)).and_then(|project| project.stack(stack, &Host(file))) {
            Ok(loaded) => loaded,
            Err(problems) => {
                return problems
                    .0
                    .iter()
                    .map(|it| format!("the file needs an edit before it can be deployed: {}", it.what))
                    .collect();
            }
        };
    let mut warnings = Vec::new();
    for (name, current) in services {
        let mut warn = |text: &str| warnings.push(format!("service {name}: {text}"));
        let Some(written) = loaded.services.iter().find(|service| service.spec.name == *name) else {
            warn(&format!(
                "it is omitted, since its name does not start with {stack}_: --prune would remove it"
            ));
            continue;
        };
        let [old, new] = [current, &deployed(written, current, definitions)]
            .map(|spec| canonical(spec, current).unwrap_or_default());
        compare("Spec", &old, &new, &mut |field| {
            warn(&format!("a compose file cannot express {field}: a deployment would change it"))
        });
        let variables = current.task_template.container_spec.iter().flat_map(|container| &container.env);
        for variable in variables.filter(|variable| !variable.contains('=')) {
            warn(&format!(
                "the variable {variable} has no value: a deployment takes it from its environment"
            ));
        }
    }
    warnings
}

/// Returns the spec that a deployment compares with the current one.
fn deployed(written: &crate::Service, current: &ServiceSpec, definitions: &Definitions<'_>) -> ServiceSpec {
    let mut spec = written.spec_with_references();
    for config in &mut spec.task_template.container_spec.get_or_insert_default().configs {
        config.config_name = definitions.config_version(&config.config_name).to_owned();
    }
    spec.task_template.force_update = current.task_template.force_update;
    keep_import_labels(&mut spec.labels, &current.labels);
    keep_resolution(&mut spec, &written.spec, current);
    spec
}

/// Reports the path of each field that differs. Items of lists are named by their target, if they have one.
fn compare(path: &str, old: &Value, new: &Value, report: &mut dyn FnMut(&str)) {
    match (old, new) {
        _ if old == new => {}
        (Value::Object(a), Value::Object(b)) => {
            for name in a.keys().chain(b.keys().filter(|name| !a.contains_key(*name))) {
                compare(&format!("{path}.{name}"), &old[name], &new[name], report);
            }
        }
        (Value::Array(a), Value::Array(b)) if a.len() == b.len() => {
            for old in a {
                let new = b.iter().find(|new| new["Target"] == old["Target"]);
                let Some((target, new)) = old["Target"].as_str().zip(new) else { return report(path) };
                compare(&format!("{path}[{target}]"), old, new, report);
            }
        }
        _ => report(path),
    }
}
