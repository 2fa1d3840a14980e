//! Loading of a project: its files are parsed, interpolated, normalized and merged.

#[cfg(test)]
mod env_file_tests;
mod extends;
mod volumes_from;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use engine_json::UnsetEffect;
use flags::PortBudget;
use model::StackInput;

use crate::base_directory::{BaseDirectory, normalize_path};
use crate::budget::{Budget, FILE_BYTES_MAX};
use crate::build::{self, BuildMode};
use crate::env_file::{self, Assignments, Format};
use crate::host::{Boundary, HostEnvironment, ReferencedAt, is_missing, read};
use crate::interpolation::Interpolation;
use crate::jobs::SectionByName;
use crate::location::{Diagnostics, Location, Problem, Problems};
use crate::merge::{apply_resets, merge};
use crate::normalize::{is_capitalized_boolean, normalize};
use crate::port_ranges;
use crate::profiles::Profiles;
use crate::project::{EnvFiles, Project};
use crate::project_mounts::ProjectSources;
use crate::request::{LoadRequest, PROJECT_NAME, Scope};
use crate::schema::{FILE, ValueSyntax};
use crate::stack_variables::StoredEnvFile;
use crate::yaml::{self, Node, Value};
use extends::Bases;

/// The maximum nesting depth of `include`.
const INCLUDES_MAX: usize = 16;

/// The cost of parsing a byte, relative to copying it: a file may be included a thousand times.
const PARSE_COST: usize = 8;

/// Loads a project.
pub fn load(request: &LoadRequest, host: &dyn HostEnvironment) -> Result<Project, Problems> {
    let dir = project_directory(request);
    let mut loader = Loader::new(request, &dir, host);
    let result = loader.project_scope(dir).and_then(|scope| {
        loader.profiles = Profiles::new(&scope, request, host);
        let mut node = loader.project(&request.files, &scope, &mut Vec::new())?;
        volumes_from::resolve(&mut node, &loader.budget, &mut loader.diagnostics)?;
        // `extends` has copied ranges that are not expanded yet.
        port_ranges::deduct(&node, &mut PortBudget::default())?;
        Ok((node, scope))
    });
    let loaded = loader.diagnostics.record_error(result);
    loader.diagnostics.finish()?;
    let (mut node, scope) = loaded.expect("what is missing has been noted as an error");
    apply_resets(&mut node);
    if let Some(file) = &loader.stored_env_file {
        file.replace_sources(&mut node, &loader.sources)?;
    }
    if request.builds == BuildMode::AsNeeded {
        build::remove_unneeded(&mut node, &loader.profiles);
    }
    let Loader { boundary, sources, profiles, diagnostics, env_files, .. } = loader;
    let mut project = Project::new(node, scope, request, boundary, sources, &profiles, diagnostics)?;
    project.env_files = env_files;
    Ok(project)
}

/// Returns the requested name, or else `COMPOSE_PROJECT_NAME`, or else the name in the files. It does not load them,
/// since that may need the variables of the stack.
pub fn stack_name(request: &LoadRequest, host: &dyn HostEnvironment) -> Result<Option<String>, Problem> {
    let dir = project_directory(request);
    let scope = Loader::new(request, &dir, host).project_scope(dir)?;
    Ok(scope.variable(PROJECT_NAME, request, host).filter(|name| !name.is_empty()))
}

/// Returns the directory of the first file.
fn project_directory(request: &LoadRequest) -> PathBuf {
    let first = request.files.first().map(|file| normalize_path(&request.dir.join(file)));
    first.and_then(|file| Some(file.parent()?.to_owned())).unwrap_or_else(|| request.dir.clone())
}

/// Returns the Git work tree that contains a directory. The home directory does not count: it has the private files.
fn work_tree<'d>(dir: &'d Path, home: Option<&str>, host: &dyn HostEnvironment) -> Option<&'d Path> {
    let contains_home = |dir: &Path| Path::new(home.unwrap_or("/")).starts_with(dir);
    dir.ancestors().take_while(|dir| !contains_home(dir)).find(|dir| host.read(&dir.join(".git"), 0).is_ok())
}

struct Loader<'a> {
    host: &'a dyn HostEnvironment,
    request: &'a LoadRequest,
    boundary: Boundary,
    sources: ProjectSources,
    home: Option<String>,
    budget: Budget,
    /// The ports of all files that have been read.
    ports: PortBudget,
    diagnostics: Diagnostics,
    bases: Bases,
    section_by_name: SectionByName,
    profiles: Profiles,
    stored_env_file: Option<StoredEnvFile<'a>>,
    project_env_file: PathBuf,
    env_files: EnvFiles,
}

impl<'a> Loader<'a> {
    fn new(request: &'a LoadRequest, dir: &Path, host: &'a dyn HostEnvironment) -> Self {
        let home = host.variable("HOME");
        let root = match &request.root {
            Some(root) => normalize_path(&request.dir.join(root)),
            None => work_tree(dir, home.as_deref(), host).unwrap_or(dir).to_owned(),
        };
        let allowed =
            request.allowed_paths.iter().map(|path| normalize_path(&request.dir.join(path))).collect();
        let variables = request.stack_variables.as_ref();
        Self {
            host,
            request,
            boundary: Boundary { root, allowed },
            sources: ProjectSources::new(dir, home.as_deref()),
            home,
            budget: Budget::default(),
            ports: PortBudget::default(),
            diagnostics: Diagnostics::default(),
            bases: Bases::default(),
            section_by_name: SectionByName::default(),
            profiles: Profiles::default(),
            project_env_file: dir.join(StackInput::PROJECT_ENV_FILE),
            env_files: EnvFiles::default(),
            stored_env_file: variables.map(|variables| StoredEnvFile { path: dir.join(".env"), variables }),
        }
    }

    /// Returns the variables of the files that the request names.
    fn project_scope(&mut self, dir: PathBuf) -> Result<Scope, Problem> {
        let request = self.request;
        let mut env = self.stored_env_file.as_ref().map(StoredEnvFile::assignments).unwrap_or_default();
        if self.stored_env_file.is_none() || !request.env_files.is_empty() {
            for (name, value) in self.project_env_files(&dir)? {
                // A name without a value overrides nothing.
                let stored = env.remove(&name).flatten();
                env.insert(name, value.or(stored));
            }
        }
        let mut scope = Scope { dir, env };
        if scope.variable(PROJECT_NAME, request, self.host).is_none() {
            let name = request.files.iter().rev().find_map(|file| self.project_name(file, &scope));
            scope.env.insert(PROJECT_NAME.to_owned(), name);
        }
        Ok(scope)
    }

    /// Loads the env files of the request, or else `.env`.
    fn project_env_files(&mut self, dir: &Path) -> Result<Assignments, Problem> {
        let request = self.request;
        let mut variables = Assignments::new();
        if request.env_files.is_empty() {
            let is_disabled = self.host.variable("COMPOSE_DISABLE_ENV_FILE");
            if request.lacks_env_files
                || is_disabled.is_some_and(|text| flags::text::parse_bool(&text) == Ok(true))
            {
                return Ok(variables);
            }
            if request.has_default_files && request.dir != dir {
                variables = self.environment(&[], &request.dir, variables, None)?;
            }
        }
        self.environment(&request.env_files, dir, variables, None)
    }

    /// Returns the `name` of a file, which variables of all files can refer to. Errors are reported when it is loaded.
    fn project_name(&self, file: &Path, scope: &Scope) -> Option<String> {
        let (file, text) = self.text(&normalize_path(&self.request.dir.join(file)), None).ok()?;
        let budget = Budget::default();
        let documents = yaml::parse(&file, &text, &budget).ok()?;
        let name = documents.iter().rev().find_map(|document| document.get("name"))?;
        let lookup = |name: &str| scope.variable(name, self.request, self.host);
        Interpolation::new(&lookup, &budget)
            .interpolate(name.as_text()?, &name.at, &mut Diagnostics::default())
            .ok()
    }

    /// Loads files and merges them, with all that they include and extend.
    fn project(
        &mut self,
        files: &[PathBuf],
        scope: &Scope,
        chain: &mut Vec<PathBuf>,
    ) -> Result<Node, Problem> {
        let mut merged: Option<Node> = None;
        for file in files {
            let path = normalize_path(&self.request.dir.join(file));
            let mut node = self.file(&path, scope, None)?;
            chain.push(path.clone());
            self.include(&mut node, scope, chain)?;
            self.extend(&mut node, &path, scope)?;
            chain.pop();
            merged = Some(match merged {
                Some(base) => merge(base, node, ValueSyntax::Mapping(&FILE)),
                None => node,
            });
        }
        let mut merged =
            merged.ok_or_else(|| Location::start_of(&"stack".into()).problem("no compose file is given"))?;
        self.variables_of_services(&mut merged, scope)?;
        Ok(merged)
    }

    /// Loads one file, whose YAML documents override each other.
    fn file(&mut self, path: &Path, scope: &Scope, referenced_at: ReferencedAt<'_>) -> Result<Node, Problem> {
        let (name, text) = self.text(path, referenced_at)?;
        let base_dir = BaseDirectory { path: scope.dir.clone(), home: self.home.as_deref() };
        let mut merged: Option<Node> = None;
        for mut node in yaml::parse(&name, &text, &self.budget)? {
            match referenced_at {
                None => self.section_by_name.move_jobs(&mut node)?,
                // The names of a file that is only extended are not those of the project.
                Some(_) => SectionByName::default().move_jobs(&mut node)?,
            }
            if self.request.builds == BuildMode::Skip {
                build::sections(&mut node).for_each(|build| build.value = Value::Map(yaml::Map::new()));
            }
            // `$PWD` is visible only before the interpolation, and the value of a variable only after it.
            self.sources.record(&node);
            if !self.request.keeps_variables {
                let lookup = |name: &str| scope.variable(name, self.request, self.host);
                let variables = Interpolation::new(&lookup, &self.budget);
                interpolate(&mut node, ValueSyntax::Mapping(&FILE), &variables, &mut self.diagnostics);
            }
            self.sources.record(&node);
            port_ranges::deduct(&node, &mut self.ports)?;
            let mut node = normalize(node, ValueSyntax::Mapping(&FILE), &base_dir, &mut self.diagnostics);
            build::sections(&mut node).for_each(|build| build::resolve_paths(build, &base_dir));
            merged = Some(match merged {
                Some(base) => merge(base, node, ValueSyntax::Mapping(&FILE)),
                None => node,
            });
        }
        match merged {
            Some(node) if node.fields().is_some() => Ok(node),
            _ => Err(Location::start_of(&name).problem("the file is empty")),
        }
    }

    /// Reads a text file, which must be inside the project if another file refers to it.
    fn text(&self, path: &Path, referenced_at: ReferencedAt<'_>) -> Result<(Arc<str>, String), Problem> {
        let relative_path = path.strip_prefix(&self.request.dir).unwrap_or(path);
        let name: Arc<str> = relative_path.to_string_lossy().into();
        let at = referenced_at.cloned().unwrap_or_else(|| Location::start_of(&name));
        let bytes = read(self.host, path, &self.boundary, &at, referenced_at)?;
        if bytes.len() > FILE_BYTES_MAX {
            return Err(Location::start_of(&name)
                .problem(format!("the file is larger than {} MiB", FILE_BYTES_MAX >> 20)));
        }
        self.budget.deduct(bytes.len() * PARSE_COST, &at)?;
        let text = text_file::decode(&bytes).map_err(|error| {
            Location { file: name.clone(), line: error.line, column: error.column }
                .problem(error.cause.to_string())
        })?;
        Ok((name, text))
    }

    /// Merges the files that a file includes. As in Compose, it overrides them, and earlier ones override later ones.
    fn include(&mut self, node: &mut Node, scope: &Scope, chain: &mut Vec<PathBuf>) -> Result<(), Problem> {
        let Some(includes) = node.take("include") else { return Ok(()) };
        for item in includes.items() {
            let paths = item.get("path").ok_or_else(|| item.problem("an included file needs its `path`"))?;
            let files: Vec<PathBuf> =
                paths.items().iter().filter_map(Node::as_text).map(PathBuf::from).collect();
            if let Some(file) = files.iter().find(|file| chain.contains(file)) {
                return Err(paths.problem(format!("{} includes itself", file.display())));
            }
            if chain.len() == INCLUDES_MAX {
                return Err(
                    paths.problem(format!("`include` is nested more than {INCLUDES_MAX} levels deep"))
                );
            }
            for file in &files {
                self.boundary.check(file, &paths.at)?;
            }
            let default_dir =
                files.first().and_then(|file| file.parent()).map(Path::to_owned).unwrap_or_default();
            let dir =
                item.get("project_directory").and_then(Node::as_text).map_or(default_dir, PathBuf::from);
            let env_files: Vec<PathBuf> = item
                .get("env_file")
                .map(|files| files.items().iter().filter_map(Node::as_text).map(PathBuf::from).collect())
                .unwrap_or_default();
            let env = self.environment(&env_files, &dir, scope.env.clone(), Some(&item.at))?;
            let mut included = self.project(&files, &Scope { dir, env }, chain)?;
            self.budget.deduct(included.memory_size(), &item.at)?;
            included.take("name");
            let own = std::mem::replace(node, Node::new(Value::Null, &item.at));
            *node = merge(included, own, ValueSyntax::Mapping(&FILE));
        }
        Ok(())
    }

    /// Loads env files, or the `.env` of a directory. Variables in `variables` take precedence.
    fn environment(
        &mut self,
        files: &[PathBuf],
        dir: &Path,
        variables: Assignments,
        referenced_at: ReferencedAt<'_>,
    ) -> Result<Assignments, Problem> {
        let default = [dir.join(".env")];
        let (files, is_required) = if files.is_empty() { (&default[..], false) } else { (files, true) };
        let (request, host) = (self.request, self.host);
        let scope = Scope { dir: dir.to_owned(), env: variables };
        let lookup = |name: &str| scope.variable(name, request, host);
        let mut env = Assignments::new();
        for file in files {
            let path = normalize_path(&request.dir.join(file));
            self.add_env_file(&mut env, &path, Format::Compose, is_required, &lookup, referenced_at)?;
            self.env_files.variables.insert(path, env.keys().cloned().collect());
        }
        env.extend(scope.env);
        Ok(env)
    }

    /// Adds the variables of an env file to those of earlier ones, unless it is optional and does not exist.
    fn add_env_file(
        &mut self,
        assignments: &mut Assignments,
        path: &Path,
        format: Format,
        is_required: bool,
        lookup: &dyn Fn(&str) -> Option<String>,
        referenced_at: ReferencedAt<'_>,
    ) -> Result<(), Problem> {
        // Only `--env-file .env` still means the file.
        if let Some(file) = &self.stored_env_file
            && file.path == path
            && let Some(at) = referenced_at
        {
            self.budget.deduct(file.variables.size_bytes(), at)?;
            assignments.extend(file.assignments());
            return Ok(());
        }
        if !is_required && is_missing(self.host, path) {
            return Ok(());
        }
        if let Some(at) = referenced_at
            && path == self.project_env_file
            && is_missing(self.host, path)
        {
            return Err(at.problem(format!(
                "{} is missing: provide it, or store its variables with `drover stack env import`",
                path.display()
            )));
        }
        let (name, text) = self.text(path, referenced_at)?;
        // A pipeline may create an empty file, only because `env_file` requires one.
        if text.lines().map(str::trim).any(|line| !line.is_empty() && !line.starts_with('#')) {
            if path == self.project_env_file {
                self.env_files.names.insert(StackInput::PROJECT_ENV_FILE.to_owned());
            } else if referenced_at.is_none() {
                self.env_files.names.insert(name.to_string());
            }
        }
        env_file::extend(assignments, &name, &text, format, lookup, &self.budget, &mut self.diagnostics)
    }

    /// Adds the variables and labels of `env_file` and `label_file` to the services that refer to them.
    fn variables_of_services(&mut self, node: &mut Node, scope: &Scope) -> Result<(), Problem> {
        let Some(Value::Map(services)) = node.field_mut("services").map(|node| &mut node.value) else {
            return Ok(());
        };
        for (key, entry) in services {
            let service = &mut entry.node;
            // It keeps its keys, since a file that includes this one may enable it.
            if !self.profiles.is_enabled(service) {
                continue;
            }
            let (env_files, label_files) = (service.take("env_file"), service.take("label_file"));
            let (request, host) = (self.request, self.host);
            let own = |name: &str| Some(service.get("environment")?.get(name)?.as_text()?.to_owned());
            let lookup = |name: &str| scope.variable(name, request, host).or_else(|| own(name));
            let mut from_files = Assignments::new();
            for file in env_files.iter().flat_map(Node::items) {
                let path = file.get("path").ok_or_else(|| file.problem("an `env_file` needs its `path`"))?;
                let is_required = file.get("required").map_or(Ok(true), Node::boolean)?;
                let format = match file.get("format").and_then(Node::as_text) {
                    None => Format::Compose,
                    Some("raw") => Format::Raw,
                    Some(other) => {
                        return Err(file.problem(format!("unknown format {other:?}: `raw` is the only one")));
                    }
                };
                let name = Path::new(path.as_text().unwrap_or_default());
                if is_required && name != self.project_env_file && is_missing(host, name) {
                    self.boundary.check(name, &path.at)?;
                    return Err(path.at.problem(format!(
                        "{} is missing: provide it, or keep its variables with `drover stack env`, and refer to them \
                         under `environment` instead",
                        name.display()
                    )));
                }
                self.add_env_file(&mut from_files, name, format, is_required, &lookup, Some(&path.at))?;
                self.env_files.of_services.insert((name.to_owned(), key.clone()));
                if name == self.project_env_file
                    && self.stored_env_file.is_none()
                    && !self.env_files.names.contains(StackInput::PROJECT_ENV_FILE)
                {
                    self.env_files.services_without_project_file.insert(key.clone());
                }
            }
            let mut labels = Assignments::new();
            for file in label_files.iter().flat_map(Node::items) {
                let name = Path::new(file.as_text().unwrap_or_default());
                self.add_env_file(&mut labels, name, Format::Compose, true, &lookup, Some(&file.at))?;
            }
            add_missing(service, "environment", from_files);
            add_missing(service, "labels", labels);
            self.complete_variables(service.field_mut("environment"), scope);
        }
        for build in build::sections(node) {
            self.complete_variables(build.field_mut("args"), scope);
            if build.get("context").is_none() {
                build.set("context", Node::text(scope.dir.to_string_lossy(), &build.at));
            }
        }
        Ok(())
    }

    /// Gives variables without a value that of the environment.
    fn complete_variables(&mut self, variables: Option<&mut Node>, scope: &Scope) {
        let Some(Value::Map(variables)) = variables.map(|node| &mut node.value) else { return };
        for (name, entry) in variables.iter_mut().filter(|(_, entry)| entry.node.value == Value::Null) {
            if let Some(value) = scope.variable(name, self.request, self.host) {
                entry.node = Node::text(value, &entry.at);
                self.diagnostics.uses.record_use(&entry.at, name, None, UnsetEffect::Blank);
            }
        }
    }
}

/// Interpolates variables in all scalars, except in extension fields (`x-…`).
fn interpolate(
    node: &mut Node,
    syntax: ValueSyntax,
    variables: &Interpolation<'_>,
    diagnostics: &mut Diagnostics,
) {
    match &mut node.value {
        Value::Null => {}
        Value::Text(text) => {
            let result = variables.interpolate(&text.text, &node.at, diagnostics);
            if let Some(interpolated) = diagnostics.record_error(result) {
                // The value of a variable keeps its case.
                text.is_quoted |= is_capitalized_boolean(&interpolated) && interpolated != text.text;
                text.text = interpolated;
            }
        }
        Value::List(items) => {
            let syntax = syntax.table().map_or(ValueSyntax::Any, ValueSyntax::Mapping);
            items.iter_mut().for_each(|item| interpolate(item, syntax, variables, diagnostics));
        }
        Value::Map(map) => {
            for (name, entry) in map {
                let syntax = match syntax {
                    ValueSyntax::Mapping(table) if name.starts_with("x-") && table.find(name).is_none() => {
                        continue;
                    }
                    ValueSyntax::Mapping(table) => {
                        table.find(name).map_or(ValueSyntax::Any, |key| key.syntax)
                    }
                    ValueSyntax::NamedMappings(table) => ValueSyntax::Mapping(table),
                    _ => ValueSyntax::Any,
                };
                interpolate(&mut entry.node, syntax, variables, diagnostics);
            }
        }
    }
}

/// Adds values that a service does not define itself.
fn add_missing(service: &mut Node, name: &str, values: BTreeMap<String, Option<String>>) {
    if values.is_empty() {
        return;
    }
    let at = service.at.clone();
    let node =
        |value: Option<String>| value.map_or(Node::new(Value::Null, &at), |value| Node::text(value, &at));
    if service.field_mut(name).is_none_or(|node| node.fields().is_none()) {
        service.set(name, Node::map([], &at));
    }
    let Some(Value::Map(variables)) = service.field_mut(name).map(|node| &mut node.value) else { return };
    for (name, value) in values {
        variables.entry(name).or_insert_with(|| yaml::Entry { at: at.clone(), node: node(value) });
    }
}
