//! The locations that the managers have recorded for the sources, and the label from which they do.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use engine_json::{PathKind, ServiceSpec, WrittenPath};
use model::ProjectPaths;

use super::decision::{Decided, Decision, writes};
use super::facts::{Facts, Running, Source, is_job, rebase, status};

/// A written path of the record, in the terms of this checkout.
pub(super) struct RecordedPath<'f> {
    pub written: &'f WrittenPath,
    pub source: PathBuf,
    pub decision: Decision,
}

impl RecordedPath<'_> {
    /// Returns the location of a path in it.
    pub(super) fn location_of(&self, path: &Path) -> Option<Decision> {
        self.decision.narrowed(&self.source, path)
    }
}

/// Returns the written paths whose sources are known.
pub(super) fn paths(facts: &Facts) -> Vec<RecordedPath<'_>> {
    let resolve = |written| {
        let source = source_of(facts, written)?;
        Some(RecordedPath { written, decision: decision_of(facts, written, &source)?, source })
    };
    facts.project.paths.iter().filter_map(resolve).collect()
}

/// Returns the innermost and latest path around a source. An abandoned one counts only without any other.
pub(super) fn around<'r, 'f>(paths: &'r [RecordedPath<'f>], source: &Source) -> Option<&'r RecordedPath<'f>> {
    let mount = &source.mount;
    paths.iter().filter(|it| mount.source.starts_with(&it.source)).max_by_key(|it| {
        (!it.written.is_abandoned, it.source.components().count(), it.written.service == mount.service)
    })
}

fn decision_of(facts: &Facts, written: &WrittenPath, source: &Path) -> Option<Decision> {
    let location = Path::new(&written.location);
    if location.is_absolute() {
        return Some(Decision::HostPath(location.to_owned()));
    }
    if location.starts_with(facts.names.file_volume(source)) {
        return Some(Decision::FileVolume);
    }
    let root = source.ancestors().find(|dir| location.starts_with(facts.names.volume(dir)))?;
    Some(Decision::Volume(root.to_owned()))
}

/// For a path of a client that names no sources, this is the source of the same mount in the files.
fn source_of(facts: &Facts, written: &WrittenPath) -> Option<PathBuf> {
    if !written.source.is_empty() {
        return facts.names.absolute(&written.source);
    }
    let host = Path::new(&written.location);
    if is_of_this_checkout(facts, host) {
        return Some(host.to_owned());
    }
    let may_be_renamed = !facts.orphans.contains(&written.service)
        && !facts.targets.contains(&(written.service.clone(), PathBuf::from(&written.target)));
    let is_same_mount =
        |it: &&Source| match (it.mount.service == written.service, it.mount.target == written.target) {
            (true, true) => true,
            (false, false) => false,
            _ => may_be_renamed && facts.names.suffix(&it.mount.source).file_name().is_some(),
        };
    let sources = facts.sources.iter().filter(is_same_mount);
    let matching = sources.filter(|it| !written.is_abandoned && is_of_other_checkout(facts, it, host));
    matching.map(|it| it.mount.source.clone()).max_by_key(|it| it.components().count())
}

fn is_of_this_checkout(facts: &Facts, host: &Path) -> bool {
    host.starts_with(&facts.names.dir) || facts.sources.iter().any(|it| it.mount.source == host)
}

fn is_of_other_checkout(facts: &Facts, source: &Source, host: &Path) -> bool {
    let runs_from_here = facts.sources.iter().any(|it| {
        it.mount.service == source.mount.service
            && it.mount.source.starts_with(&facts.names.dir)
            && facts.runs_with(it, &it.mount.source)
    });
    source.mount.is_relative
        && host.ends_with(facts.names.suffix(&source.mount.source))
        && !is_of_this_checkout(facts, host)
        && !runs_from_here
}

/// Returns the host path at the target of a mount, unless its source was edited.
pub(super) fn running_host_path<'f>(facts: &'f Facts, source: &Source) -> Option<&'f Path> {
    let Running::HostPath(host) = facts.running(source)? else { return None };
    let mount = &source.mount;
    let named = &facts.services.get(&mount.service)?.sources.0;
    let is_same = if named.is_empty() {
        is_of_other_checkout(facts, source, host)
    } else {
        mount.is_relative && named.get(&mount.target) == Some(&facts.names.relative(&mount.source))
    };
    (is_same || *host == mount.source).then_some(host.as_path())
}

/// Returns every host path that a decision can choose or replace.
pub(super) fn possible_paths(facts: &Facts) -> BTreeSet<String> {
    let mut all: Vec<PathBuf> = facts.project.paths.iter().map(|it| PathBuf::from(&it.location)).collect();
    let recorded = paths(facts);
    let running =
        facts.sources.iter().filter_map(|it| Some((&it.mount.source, running_host_path(facts, it)?)));
    for (source, host) in
        running.chain(recorded.iter().map(|it| (&it.source, Path::new(&it.written.location))))
    {
        all.extend(facts.sources.iter().filter_map(|it| rebase(&it.mount.source, source, host)));
    }
    all.extend(facts.sources.iter().map(|it| it.mount.source.clone()));
    all.iter().filter(|path| path.is_absolute()).map(|path| path.display().to_string()).collect()
}

/// Returns the recorded host paths at which a node may have content.
pub(super) fn host_data(facts: &Facts) -> Vec<String> {
    let may_have_content = |location: &String| {
        let mut all = facts.nodes.iter().map(|node| status(node, Path::new(location)));
        facts.nodes.is_empty() || all.any(|it| it.has_content || it.kind == PathKind::Unknown)
    };
    let locations = facts.project.paths.iter().map(|it| it.location.clone());
    locations.filter(|it| it.starts_with('/')).filter(may_have_content).collect()
}

/// Names the sources of the mounts. An unchanged service of another client gets the label only if it writes to one, and
/// is no job, which would run again.
pub(super) fn add_label(spec: &mut ServiceSpec, facts: &Facts, decisions: &[Decided]) {
    let mut own: Vec<&Decided> = decisions.iter().filter(|it| it.0.mount.service == spec.name).collect();
    own.retain(|(source, decision)| source.mount.is_relative || !matches!(decision, Decision::HostPath(_)));
    let has_label = facts.services.get(&spec.name).is_some_and(|it| !it.sources.0.is_empty());
    let is_unchanged =
        |it: &Decided| matches!(&it.1, Decision::HostPath(path) if facts.runs_with(&it.0, path));
    if own.iter().any(|it| has_label || !is_unchanged(it) || writes(it) && !is_job(spec)) {
        let items =
            own.iter().map(|(it, _)| (it.mount.target.clone(), facts.names.relative(&it.mount.source)));
        spec.labels.insert(label::PROJECT_PATHS.name.to_owned(), ProjectPaths(items.collect()).label_text());
    }
}
