//! Resolution of `extends`: services that extend others, of the same file or of another.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::Loader;
use crate::location::{Location, Problem};
use crate::merge::merge;
use crate::request::Scope;
use crate::schema::{FILE, ValueSyntax};
use crate::yaml::{Map, Node, Value};

/// The maximum length of a chain of services that extend each other.
const CHAIN_MAX: usize = 32;

/// The services of files that other files extend, each loaded once.
#[derive(Default)]
pub(super) struct Bases(BTreeMap<PathBuf, Arc<Map>>);

impl Loader<'_> {
    /// Merges services over those that they extend.
    pub(super) fn extend(&mut self, node: &mut Node, path: &Path, scope: &Scope) -> Result<(), Problem> {
        let Some(Value::Map(services)) = node.field_mut("services").map(|node| &mut node.value) else {
            return Ok(());
        };
        let is_extending = |name: &&String| services[*name].node.get("extends").is_some();
        let names: Vec<String> = services.keys().filter(is_extending).cloned().collect();
        if names.is_empty() {
            return Ok(());
        }
        let original_services = services.clone();
        for name in names {
            let service = self.resolve_extends(&original_services, &name, path, scope, &mut Vec::new())?;
            services.entry(name).and_modify(|entry| entry.node = service);
        }
        Ok(())
    }

    /// Returns a service, merged over all that it extends.
    fn resolve_extends(
        &mut self,
        services: &Map,
        name: &str,
        path: &Path,
        scope: &Scope,
        chain: &mut Vec<(PathBuf, String)>,
    ) -> Result<Node, Problem> {
        let mut service = services[name].node.clone();
        self.budget.deduct(service.memory_size(), &service.at)?;
        let Some(extends) = service.take("extends").filter(|extends| extends.value != Value::Null) else {
            return Ok(service);
        };
        let Some(base) = extends.get("service").and_then(Node::as_text) else {
            return Err(extends.problem("`extends` needs the name of a `service`"));
        };
        let file = extends.get("file").and_then(|file| Some((PathBuf::from(file.as_text()?), &file.at)));
        chain.push((path.to_owned(), name.to_owned()));
        let file_of_base = file.as_ref().map_or(path, |(file, _)| file);
        if chain.iter().any(|(path, name)| path == file_of_base && name == base) {
            let names: Vec<&str> = chain.iter().map(|(_, name)| name.as_str()).chain([base]).collect();
            return Err(extends.problem(format!("circular `extends`: {}", names.join(" → "))));
        }
        if chain.len() > CHAIN_MAX {
            return Err(extends.problem(format!("more than {CHAIN_MAX} services extend each other")));
        }
        let missing =
            || extends.problem(format!("there is no service `{base}` in {}", file_of_base.display()));
        let base_service = match &file {
            None if services.contains_key(base) => {
                self.resolve_extends(services, base, path, scope, chain)?
            }
            Some((file, at)) => {
                let services = self.services_of(file, scope, at)?;
                if !services.contains_key(base) {
                    return Err(missing());
                }
                self.resolve_extends(&services, base, file, scope, chain)?
            }
            None => return Err(missing()),
        };
        chain.pop();
        let syntax = FILE
            .find("services")
            .and_then(|key| key.syntax.table())
            .map_or(ValueSyntax::Any, ValueSyntax::Mapping);
        Ok(merge(base_service, service, syntax))
    }

    /// Returns the services of a file, before `extends` is resolved.
    fn services_of(&mut self, file: &Path, scope: &Scope, at: &Location) -> Result<Arc<Map>, Problem> {
        if let Some(cached) = self.bases.0.get(file) {
            return Ok(cached.clone());
        }
        let dir = file.parent().map(Path::to_owned).unwrap_or_default();
        let mut node = self.file(file, &Scope { dir, env: scope.env.clone() }, Some(at))?;
        let services = match node.take("services").map(|node| node.value) {
            Some(Value::Map(map)) => Arc::new(map),
            _ => Arc::default(),
        };
        self.bases.0.insert(file.to_owned(), services.clone());
        Ok(services)
    }
}
