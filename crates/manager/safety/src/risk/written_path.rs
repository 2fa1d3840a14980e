//! The risks for the data at the written paths of a stack, according to its record.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use engine_json::DeploymentFacts;
use model::{PathMount, Risk, RiskFinding, ServiceSpec, WrittenPath};
use store::View;

use super::note::restore_command;
use super::volume::is_empty;
use super::writers::leaves_to_others;
use crate::stack_record::{specs, stack_record};
use crate::volume_binding::nodes_with_files;

/// A write that changes the mounts of a service of a stack.
struct MountChange<'a> {
    view: &'a View,
    stack: &'a str,
    spec: &'a ServiceSpec,
    current: Option<&'a ServiceSpec>,
    /// The paths that are not abandoned yet.
    paths: Vec<WrittenPath>,
    /// The mounts that are new, or have another location or source.
    added: Vec<PathMount<'a>>,
}

pub(super) fn risks(view: &View, spec: &ServiceSpec) -> Vec<RiskFinding> {
    let Some(change) = MountChange::new(view, spec) else { return Vec::new() };
    let mut left: Vec<&WrittenPath> =
        change.paths.iter().filter(|path| change.unmounts(path) && !change.stays_in_use(path)).collect();
    left.extend(change.added.iter().flat_map(|mount| change.other_locations(mount)));
    if change.is_rollback() {
        left.extend(change.paths.iter().filter(|path| change.hides(path)));
    }
    left.retain(|path| has_data(view, path) && !change.ends_binding(path));
    left.into_iter().map(|path| finding(view, path)).collect()
}

/// Returns those risks of a spec that only the whole deployment shows, by their locations.
pub(super) fn abandoned_by_deployment(
    view: &View,
    spec: &ServiceSpec,
    facts: &DeploymentFacts,
) -> BTreeMap<String, RiskFinding> {
    let Some(change) = MountChange::new(view, spec) else { return BTreeMap::new() };
    change.unused(facts).into_iter().map(|path| (path.location.clone(), finding(view, path))).collect()
}

/// Returns `true` if a recorded risk concerns a volume that has been removed.
pub(super) fn has_ended(view: &View, spec: &ServiceSpec, recorded: &RiskFinding) -> bool {
    let mut paths =
        spec.stack().and_then(|stack| view.stack_record(stack)).into_iter().flat_map(|it| &it.paths);
    paths.any(|path| {
        path.volume().is_some() && finding(view, path).text == recorded.text && !has_data(view, path)
    })
}

impl<'a> MountChange<'a> {
    fn new(view: &'a View, spec: &'a ServiceSpec) -> Option<Self> {
        let stack = spec.stack()?;
        let service = view.service_by_name(&spec.name);
        let current = service.map(|service| service.requested_spec());
        let mounts = &spec.task.container.mounts;
        let is_unchanged = match service {
            Some(service) => {
                service.spec == *spec || service.requested_spec().task.container.mounts == *mounts
            }
            None => mounts.is_empty() && view.stack_record(stack).is_none(),
        };
        if is_unchanged {
            return None;
        }
        let is_added = |new: &PathMount<'_>| {
            current.into_iter().flat_map(|it| it.path_mounts()).all(|old| {
                (&old.mount.target, &old.location) != (&new.mount.target, &new.location)
                    || old.source.zip(new.source).is_some_and(|(old, new)| old != new)
            })
        };
        let mut paths = stack_record(view, stack).paths;
        paths.retain(|path| !path.is_abandoned);
        Some(Self { view, stack, spec, current, paths, added: spec.path_mounts().filter(is_added).collect() })
    }

    /// Returns `true` if the service has written to a path, possibly before its removal, and no longer gets it.
    fn unmounts(&self, path: &WrittenPath) -> bool {
        path.service == self.spec.name && !self.spec.shows(path)
    }

    /// Returns `true` if the service only stops using a path that others keep writing.
    fn stays_in_use(&self, path: &WrittenPath) -> bool {
        let former = self.current.and_then(|it| it.mounts().find(|mount| mount.target == path.target));
        self.added.is_empty() && former.is_some_and(|mount| leaves_to_others(self.view, self.spec, mount))
    }

    /// Returns `true` if the service has had these mounts before, when its paths may have had other locations.
    fn is_rollback(&self) -> bool {
        let is_same = |spec: &ServiceSpec| spec.task.container.mounts == self.spec.task.container.mounts;
        self.view.service_by_name(&self.spec.name).is_some_and(|service| {
            service.stored_specs().any(is_same)
                || self.view.revisions_of_service(service.id).any(|it| is_same(&it.spec))
        })
    }

    /// Returns `true` if a new mount contains a path that has a location of its own, or uploads a part of it.
    fn hides(&self, path: &WrittenPath) -> bool {
        self.added.iter().any(|PathMount { mount, source, location }| {
            let Some(source) = source.filter(|_| !path.source.is_empty()) else { return false };
            let Ok(rest) = Path::new(&path.source).strip_prefix(source) else {
                return location.is_none() && location_of(path, source).is_some();
            };
            let is_shown =
                location.as_ref().is_some_and(|it| Path::new(it).join(rest) == Path::new(&path.location));
            !is_shown && !is_covered(self.spec, &mount.target, rest)
        })
    }

    /// Returns `true` if the rules for bindings report the path, with its node.
    fn ends_binding(&self, path: &WrittenPath) -> bool {
        let binding = self.view.volume_binding(path.volume().unwrap_or(&path.location));
        let is_bound = |spec: &ServiceSpec| {
            self.view.binds_replicas(spec)
                && spec.shows(path)
                && (path.volume().is_some() || self.view.is_bound_to_directory(spec, &path.location))
        };
        self.current.is_some_and(is_bound)
            && self.spec.mounts().all(|mount| !Path::new(&mount.source).starts_with(&path.location))
            && !self.spec.shows(path)
            && binding
                .is_some_and(|it| it.copies.values().any(|copy| copy.replicas.contains_key(&path.service)))
    }

    /// Returns the innermost paths around the source of a mount, if they have it at another location.
    fn other_locations(&self, mount: &PathMount<'_>) -> Vec<&WrittenPath> {
        let (Some(source), Some(location)) = (mount.source, &mount.location) else { return Vec::new() };
        let mut around: Vec<_> =
            self.paths.iter().filter_map(|path| Some((path, location_of(path, source)?))).collect();
        let longest = around.iter().map(|(path, _)| path.source.len()).max();
        around
            .retain(|(path, recorded)| Some(path.source.len()) == longest && recorded != Path::new(location));
        around.into_iter().map(|(path, _)| path).collect()
    }

    /// Returns the paths with data that no service writes after a deployment, and that this write may replace.
    fn unused(&self, facts: &DeploymentFacts) -> Vec<&WrittenPath> {
        let mut orphans = specs(self.view, self.stack);
        orphans.retain(|_, spec| !facts.services.contains(&spec.name));
        let is_replaced = |path: &&WrittenPath| {
            if path.source.is_empty() && path.volume().is_none() {
                let has_cause = self.unmounts(path) || self.added.iter().any(|it| it.source.is_some());
                return has_cause && !self.spec.shows(path) && facts.host_data.contains(&path.location);
            }
            let overlaps = |source: &str| {
                location_of(path, source).is_some() || Path::new(&path.source).starts_with(source)
            };
            // The write of a service of the files reports what it unmounts.
            let is_removed = !facts.services.contains(&path.service);
            let is_cause = |mount: &PathMount<'_>| match &mount.location {
                // A mount of data that is bound already, as after a rename, replaces nothing.
                Some(location) => is_removed && self.view.volume_binding(location).is_none(),
                None => mount.source.is_some_and(|source| is_removed || overlaps(source)),
            };
            self.added.iter().any(is_cause) && !self.unmounts(path) && has_data(self.view, path)
        };
        let is_unused = |path: &&WrittenPath| {
            !facts.written.iter().any(|location| path.is_in(location))
                && !orphans.values().flat_map(|spec| spec.written_paths()).any(|it| path.is_in(&it.location))
        };
        self.paths.iter().filter(is_replaced).filter(is_unused).collect()
    }
}

/// Returns `true` if another mount hides the path `rest` of the mount at `target`.
fn is_covered(spec: &ServiceSpec, target: &str, rest: &Path) -> bool {
    let path = Path::new(target).join(rest);
    let mut others = spec.mounts().map(|mount| Path::new(&mount.target));
    others.any(|other| other != Path::new(target) && other.starts_with(target) && path.starts_with(other))
}

/// Returns the location of a source that is in a written path.
fn location_of(path: &WrittenPath, source: &str) -> Option<PathBuf> {
    let rest = Path::new(source).strip_prefix(&path.source).ok()?;
    (!path.source.is_empty() && !rest.starts_with("..")).then(|| Path::new(&path.location).join(rest))
}

/// A host path without a source may be a socket, or exist on no node.
fn has_data(view: &View, path: &WrittenPath) -> bool {
    match path.volume() {
        Some(name) if is_empty(view, name) => false,
        Some(name) => view.volume_binding(name).is_some() || nodes_with_files(view, name).next().is_some(),
        None => !path.source.is_empty(),
    }
}

fn finding(view: &View, path: &WrittenPath) -> RiskFinding {
    let location = &path.location;
    let source = if path.source.is_empty() { "its earlier path" } else { path.source.as_str() };
    let mount = format!("mount {source} without `:ro`, with `drover stack deploy`");
    let (kind, remedy) = match path.volume() {
        None => {
            let restore =
                restore_command(view, location).map(|it| format!("; if it is gone, first run `{it}`"));
            let remedy = "if that data is needed, mount the absolute path without `:ro`";
            ("host path", format!("{remedy}{}", restore.unwrap_or_default()))
        }
        Some(name) if name == location => ("volume", mount),
        Some(_) => ("volume path", format!("{mount}, or move its files first")),
    };
    let text = format!("it does not get all that the stack has written to the {kind} {location}");
    RiskFinding::new(Risk::AbandonedData, text, remedy)
}
