//! The OpenAPI 3.1 document of the Engine API.
//!
//! Its source is in `document/`: `base.yaml`, and a file per area with `paths` and `components`. [`document`] merges
//! them, and adds what would be repeated in every operation: the area as its tag, the parameters in its path, and the
//! error response.
//!
//! It does not serve the document, and does not know the routes; tests of `docker-api` compare both.

use serde_json::{Map, Value, json};
use yaml_json::Dialect;

macro_rules! files {
    ($($area:literal),* $(,)?) => {
        &[$(($area, include_str!(concat!("../document/", $area, ".yaml")))),*]
    };
}

/// The names of the areas, and the texts of their files.
const FILES: &[(&str, &str)] = files![
    "backup_target",
    "backups",
    "base",
    "build",
    "container-config",
    "container-files",
    "container-stats",
    "container-streams",
    "containers",
    "events",
    "images",
    "monitoring",
    "networks",
    "node-backups",
    "nodes",
    "planning",
    "problems",
    "releases",
    "revisions",
    "routes",
    "secrets",
    "services",
    "stack-plans",
    "standbys",
    "swarm",
    "swarm-import",
    "system",
    "task-spec",
    "tasks",
    "upgrade",
    "users",
    "volumes",
];

/// A mistake in the file of an area.
#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("document/{area}.yaml: {reason}")]
    Yaml { area: &'static str, reason: yaml_json::Error },
    #[error("document/{area}.yaml: {location} is defined in another file too")]
    Duplicate { area: &'static str, location: String },
}

/// Returns the document.
pub fn document() -> Value {
    // The files are part of the program, and tests assemble them.
    assemble(FILES).unwrap_or_else(|error| panic!("{error}"))
}

/// Returns the operations of a document, or of a part of it, with their method in upper case and their path.
pub fn operations(document: &mut Value) -> impl Iterator<Item = (String, &str, &mut Value)> {
    let paths = document.get_mut("paths").and_then(Value::as_object_mut).into_iter().flatten();
    paths.flat_map(|(path, item)| {
        let methods = item.as_object_mut().into_iter().flatten();
        methods.map(|(method, operation)| (method.to_uppercase(), path.as_str(), operation))
    })
}

fn assemble(files: &[(&'static str, &str)]) -> Result<Value, Error> {
    let mut document = Value::Object(Map::new());
    for (area, text) in files {
        let mut part =
            yaml_json::parse(text, Dialect::Strict).map_err(|reason| Error::Yaml { area, reason })?;
        for (_, path, operation) in operations(&mut part) {
            complete(operation, area, path);
        }
        merge(&mut document, part, area, "")?;
    }
    Ok(document)
}

fn complete(operation: &mut Value, area: &str, path: &str) {
    operation["tags"] = json!([area]);
    operation["responses"]["default"] = json!({ "$ref": "#/components/responses/Error" });
    let names = path.split('/').filter_map(|segment| segment.strip_prefix('{')?.strip_suffix('}'));
    let in_path = names
        .map(|name| json!({ "name": name, "in": "path", "required": true, "schema": { "type": "string" } }));
    let others = operation["parameters"].as_array().cloned().unwrap_or_default();
    operation["parameters"] = in_path.chain(others).collect();
}

/// Adds a part to the document. Parts may share objects, but no other values.
fn merge(target: &mut Value, part: Value, area: &'static str, location: &str) -> Result<(), Error> {
    let (Value::Object(target), Value::Object(part)) = (target, part) else {
        return Err(Error::Duplicate { area, location: location.to_owned() });
    };
    for (key, value) in part {
        match target.get_mut(&key) {
            Some(existing) => merge(existing, value, area, &format!("{location}/{key}"))?,
            None => drop(target.insert(key, value)),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn collect_references(value: &Value, found: &mut BTreeSet<String>) {
        found.extend(value["$ref"].as_str().map(str::to_owned));
        let children = value.as_array().into_iter().flatten();
        for child in children.chain(value.as_object().into_iter().flat_map(Map::values)) {
            collect_references(child, found);
        }
    }

    #[test]
    fn every_file_is_included() {
        let files = std::fs::read_dir("document").unwrap();

        let on_disk: BTreeSet<_> =
            files.map(|file| file.unwrap().file_name().into_string().unwrap()).collect();

        assert_eq!(on_disk, FILES.iter().map(|(area, _)| format!("{area}.yaml")).collect());
    }

    #[test]
    fn references_and_components_match() {
        let document = document();
        // Only the description of a header names it.
        let mut references = BTreeSet::from(["#/components/schemas/PathStat".to_owned()]);

        collect_references(&document, &mut references);

        let mut components = BTreeSet::new();
        for (kind, named) in document["components"].as_object().unwrap() {
            components
                .extend(named.as_object().unwrap().keys().map(|name| format!("#/components/{kind}/{name}")));
        }
        let undefined_or_unused: Vec<_> = references.symmetric_difference(&components).collect();
        assert!(undefined_or_unused.is_empty(), "{undefined_or_unused:?}");
    }

    #[test]
    fn operations_have_a_summary_and_a_unique_id() {
        let mut ids = BTreeSet::new();

        for (method, path, operation) in operations(&mut document()) {
            assert!(operation["summary"].is_string(), "{method} {path}");
            assert!(ids.insert(operation["operationId"].as_str().unwrap().to_owned()), "{method} {path}");
        }
    }

    #[test]
    fn operations_get_tag_path_parameters_and_error_response() {
        let text = "paths: {'/nodes/{id}': {get: {parameters: [{name: all}]}}}";

        let document = assemble(&[("nodes", text)]).unwrap();

        let id = json!({ "name": "id", "in": "path", "required": true, "schema": { "type": "string" } });
        let expected = json!({
            "tags": ["nodes"],
            "parameters": [id, { "name": "all" }],
            "responses": { "default": { "$ref": "#/components/responses/Error" } },
        });
        assert_eq!(document["paths"]["/nodes/{id}"]["get"], expected);
    }

    #[test]
    fn schema_in_two_files_is_refused() {
        let text = "components: {schemas: {Node: {type: object}}}";

        let error = assemble(&[("a", text), ("b", text)]).unwrap_err().to_string();

        assert_eq!(error, "document/b.yaml: /components/schemas/Node/type is defined in another file too");
    }
}
