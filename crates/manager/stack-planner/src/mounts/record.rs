//! The locations that the managers have recorded for the sources, and the label from which they do.

use std::path::{Path, PathBuf};

use engine_json::{PathKind, ServiceSpec};
use model::{ProjectPaths, WrittenPath};

use super::decision::{Decided, Decision, is_running, writes};
use super::facts::{Facts, Source, is_job, status};

/// A written path of the record, in the terms of this checkout.
pub(super) struct RecordedPath<'f> {
    pub written: &'f WrittenPath,
    pub source: PathBuf,
    pub decision: Decision,
    /// Set if its service keeps running, although it is not in the files.
    pub is_of_orphan: bool,
}

/// Returns the written paths that are not abandoned, and whose sources are known.
pub(super) fn paths<'f>(facts: &'f Facts) -> Vec<RecordedPath<'f>> {
    let resolve = |written: &'f WrittenPath| {
        let source = source_of(facts, written)?;
        let decision = decision_of(facts, written, &source)?;
        Some(RecordedPath {
            written,
            source,
            decision,
            is_of_orphan: facts.orphans.contains(&written.service),
        })
    };
    facts.project.paths.iter().filter(|it| !it.is_abandoned).filter_map(resolve).collect()
}

/// Returns the innermost path around a source, preferably one of its service.
pub(super) fn around<'r, 'f>(paths: &'r [RecordedPath<'f>], source: &Source) -> Option<&'r RecordedPath<'f>> {
    let mount = &source.mount;
    let outer = paths.iter().filter(|it| mount.source.starts_with(&it.source));
    outer.max_by_key(|it| {
        (it.source.components().count(), it.is_of_orphan, it.written.service == mount.service)
    })
}

/// Returns the host path that a source has had so far.
pub(super) fn host_path(facts: &Facts, paths: &[RecordedPath<'_>], source: &Source) -> Option<PathBuf> {
    if let Some(running) = facts.running_host_path(source) {
        return Some(running.to_owned());
    }
    let recorded = around(paths, source)?;
    Some(recorded.decision.narrowed(&recorded.source, &source.mount.source)?.host_path()?.to_owned())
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

/// `docker` names no sources. Its path belongs to the same mount of the files, whose service or target may be renamed.
fn source_of(facts: &Facts, written: &WrittenPath) -> Option<PathBuf> {
    if !written.source.is_empty() {
        return facts.names.absolute(&written.source);
    }
    let host = Path::new(&written.location);
    let may_be_renamed = !facts.orphans.contains(&written.service)
        && !facts.targets.contains(&(written.service.clone(), PathBuf::from(&written.target)));
    let mounts = facts.sources.iter().map(|it| &it.mount).filter(|mount| {
        let is_same_mount = match (mount.service == written.service, mount.target == written.target) {
            (true, true) => true,
            (false, false) => false,
            (true, false) | (false, true) => {
                may_be_renamed && facts.names.suffix(&mount.source).file_name().is_some()
            }
        };
        mount.is_relative
            && (mount.source == host
                || is_same_mount && facts.names.is_in_other_checkout(&mount.source, host))
    });
    mounts.map(|mount| mount.source.clone()).max_by_key(|source| source.components().count())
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
    own.retain(|(source, decision)| source.mount.is_relative || decision.host_path().is_none());
    let has_label = facts.services.get(&spec.name).is_some_and(|it| !it.sources.0.is_empty());
    if own.iter().any(|it| has_label || !is_running(facts, it) || writes(it) && !is_job(spec)) {
        let items =
            own.iter().map(|(it, _)| (it.mount.target.clone(), facts.names.relative(&it.mount.source)));
        spec.labels.insert(label::PROJECT_PATHS.name.to_owned(), ProjectPaths(items.collect()).label_text());
    }
}
