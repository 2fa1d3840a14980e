//! A project: all its files, merged into one.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use flags::syntax::unset::VariableReferences;

use crate::build::BuildMode;
use crate::host::Boundary;
use crate::location::{Diagnostics, Location, Problem, Problems};
use crate::merge::identity;
use crate::profiles::Profiles;
use crate::project_mounts::ProjectSources;
use crate::request::{LoadRequest, Scope};
use crate::schema::{FILE, KeySupport, Table, ValueSyntax};
use crate::yaml::{Map, Node, Value};

/// The kinds of objects that may be external.
const OBJECTS: [&str; 4] = ["networks", "volumes", "secrets", "configs"];

/// The keys of a service for which an empty value, as of `${NAME:-}`, means that they are not set.
const UNSET_IF_EMPTY: [&str; 12] = [
    "container_name",
    "deploy.endpoint_mode",
    "deploy.mode",
    "deploy.restart_policy.condition",
    "deploy.rollback_config.failure_action",
    "deploy.update_config.failure_action",
    "ipc",
    "network_mode",
    "pid",
    "platform",
    "restart",
    "runtime",
];

/// A project: all its files, merged into one, with variables interpolated.
#[derive(Debug, Clone)]
pub struct Project {
    pub(crate) node: Node,
    pub(crate) scope: Scope,
    pub(crate) request: LoadRequest,
    pub(crate) boundary: Boundary,
    pub(crate) sources: ProjectSources,
    /// The keys of the services that only inactive profiles have.
    pub(crate) inactive_services: Vec<String>,
    warnings: Vec<Problem>,
    pub(crate) interpreted_variables: std::collections::BTreeSet<(String, String)>,
    pub(crate) prefixed_keys: BTreeMap<Location, String>,
    pub(crate) unset: VariableReferences,
    pub(crate) uses: VariableReferences,
    pub(crate) env_files: EnvFiles,
}

/// The env files that have given a project its variables.
#[derive(Debug, Clone, Default)]
pub(crate) struct EnvFiles {
    /// As in [`model::StackInput`].
    pub names: BTreeSet<String>,
    /// The keys of the services whose `env_file` names the project's `.env`, if that is missing or empty.
    pub services_without_project_file: BTreeSet<String>,
    /// The names of the variables that each file provides for interpolation. This and `of_services` include missing files.
    pub variables: BTreeMap<PathBuf, BTreeSet<String>>,
    /// The files of `env_file`, each with the key of its service.
    pub of_services: BTreeSet<(PathBuf, String)>,
}

impl Project {
    pub(crate) fn new(
        mut node: Node,
        scope: Scope,
        request: &LoadRequest,
        boundary: Boundary,
        sources: ProjectSources,
        profiles: &Profiles,
        mut diagnostics: Diagnostics,
    ) -> Result<Self, Problems> {
        for kind in OBJECTS {
            let Some(Value::Map(objects)) = node.field_mut(kind).map(|node| &mut node.value) else {
                continue;
            };
            objects.values_mut().for_each(|entry| normalize_external(&mut entry.node));
        }
        let mut inactive_services = Vec::new();
        if let Some(Value::Map(services)) = node.field_mut("services").map(|node| &mut node.value) {
            let inactive = services.extract_if(.., |_, entry| !profiles.is_enabled(&entry.node));
            inactive_services.extend(inactive.map(|(key, _)| key));
            for service in services.values_mut() {
                UNSET_IF_EMPTY.iter().for_each(|path| remove_if_empty(&mut service.node, path));
            }
            if !request.keeps_variables {
                remove_missing_dependencies(services, &mut diagnostics);
            }
        }
        check_support(&node, &FILE, request.builds, &mut diagnostics);
        remove_duplicates(&mut node, &FILE, &mut diagnostics);
        diagnostics.finish()?;
        diagnostics.warnings.sort();
        Ok(Self {
            node,
            scope,
            request: request.clone(),
            boundary,
            sources,
            inactive_services,
            warnings: diagnostics.warnings,
            interpreted_variables: diagnostics.interpreted_variables,
            prefixed_keys: diagnostics.prefixed_keys,
            unset: diagnostics.unset,
            uses: diagnostics.uses,
            env_files: EnvFiles::default(),
        })
    }

    /// Returns the name given in the compose file.
    pub fn name(&self) -> Option<&str> {
        self.node.get("name").and_then(Node::as_text)
    }

    /// Returns the names that its services have in a stack, whatever their profiles.
    pub fn service_names(&self, stack: &str) -> BTreeSet<String> {
        let active = self.node.get("services").and_then(Node::fields).into_iter().flat_map(Map::keys);
        active.chain(&self.inactive_services).map(|key| crate::convert::object_name(stack, key)).collect()
    }

    /// Returns the warnings for the author of the files.
    pub fn warnings(&self) -> &[Problem] {
        &self.warnings
    }
}

/// Removes the value at a path of keys if it is an empty string.
fn remove_if_empty(node: &mut Node, path: &str) {
    if let Some((key, rest)) = path.split_once('.') {
        if let Some(child) = node.field_mut(key) {
            remove_if_empty(child, rest);
        }
    } else if node.get(path).and_then(Node::as_text) == Some("") {
        node.take(path);
    }
}

/// Converts the old syntax of `external`, which contains the name, to the new one.
fn normalize_external(object: &mut Node) {
    let Some(external) = object.get("external").cloned() else { return };
    if let Some(name) = external.get("name").filter(|_| object.get("name").is_none()) {
        object.set("name", name.clone());
    }
    object.set("external", Node::unquoted(true, &external.at));
}

/// Removes dependencies on services that the project lacks, with a warning: `docker stack deploy` accepts such files.
fn remove_missing_dependencies(services: &mut Map, diagnostics: &mut Diagnostics) {
    let names: BTreeSet<String> = services.keys().cloned().collect();
    for service in services.values_mut() {
        let Some(Value::Map(dependencies)) = service.node.field_mut("depends_on").map(|node| &mut node.value)
        else {
            continue;
        };
        for (name, entry) in dependencies.extract_if(.., |name, _| !names.contains(name)) {
            if diagnostics.record_error(entry.node.read("required", Node::boolean)).flatten().unwrap_or(true)
            {
                diagnostics.warn(entry.at.problem(format!(
                    "the dependency on `{name}` is ignored, since there is no such service: add it, or ask for its \
                     profile with --profile"
                )));
            }
        }
    }
}

/// Keeps only the last of list items with the same identity, such as mounts with one target, as Compose does.
fn remove_duplicates(node: &mut Node, table: &'static Table, diagnostics: &mut Diagnostics) {
    let Value::Map(map) = &mut node.value else { return };
    for (name, entry) in map {
        match (table.find(name).map(|key| key.syntax), &mut entry.node.value) {
            (Some(ValueSyntax::Mapping(table)), _) => remove_duplicates(&mut entry.node, table, diagnostics),
            (Some(ValueSyntax::NamedMappings(table)), Value::Map(map)) => {
                map.values_mut().for_each(|entry| remove_duplicates(&mut entry.node, table, diagnostics));
            }
            (Some(ValueSyntax::MappingList(table)), Value::List(items)) => {
                let mut positions = BTreeMap::new();
                for item in std::mem::take(items) {
                    let position =
                        identity(&item, table).map(|key| *positions.entry(key).or_insert(items.len()));
                    let Some(earlier) = position.and_then(|position| items.get_mut(position)) else {
                        items.push(item);
                        continue;
                    };
                    if *earlier != item {
                        let keys = table.identity.join("`, `");
                        diagnostics.warn(earlier.problem(format!(
                            "this item of `{name}` is ignored: the one at {} has the same `{keys}`",
                            item.at
                        )));
                    }
                    *earlier = item;
                }
            }
            _ => {}
        }
    }
}

/// Records a warning for each ignored key, and an error for each unsupported one.
fn check_support(node: &Node, table: &'static Table, builds: BuildMode, diagnostics: &mut Diagnostics) {
    let Value::Map(map) = &node.value else { return };
    for (name, entry) in map {
        let Some(key) = table.find(name) else { continue };
        if name == "build" && builds == BuildMode::Show {
            continue;
        }
        let support_problem =
            |status: &str, reason: &str| entry.at.problem(format!("`{name}` {status}: {reason}"));
        match key.support {
            KeySupport::Supported(_) | KeySupport::Inapplicable(_) => {}
            KeySupport::Ignored(reason) => diagnostics.warn(support_problem("has no effect", reason)),
            KeySupport::Unsupported(reason) => {
                diagnostics.errors.push(support_problem("is not supported", reason))
            }
        }
        match key.syntax {
            ValueSyntax::Mapping(table) => check_support(&entry.node, table, builds, diagnostics),
            ValueSyntax::NamedMappings(table) => {
                entry
                    .node
                    .fields()
                    .into_iter()
                    .flatten()
                    .for_each(|(_, entry)| check_support(&entry.node, table, builds, diagnostics));
            }
            ValueSyntax::MappingList(table) => {
                entry.node.items().iter().for_each(|item| check_support(item, table, builds, diagnostics))
            }
            ValueSyntax::Scalar
            | ValueSyntax::Number
            | ValueSyntax::Boolean
            | ValueSyntax::FileMode
            | ValueSyntax::Path
            | ValueSyntax::PathOrName
            | ValueSyntax::Paths
            | ValueSyntax::Command
            | ValueSyntax::Test
            | ValueSyntax::Scalars
            | ValueSyntax::KeyValues
            | ValueSyntax::Hosts
            | ValueSyntax::Any => {}
        }
    }
}
