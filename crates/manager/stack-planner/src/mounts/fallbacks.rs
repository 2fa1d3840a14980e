//! The archives of read-only sources that stay host paths. With them, an edit updates the services that mount it, and a
//! node that lacks the path has its files.

use engine_json::{PathKind, ServiceLabels, SourceContent};

use super::conversion::Converter;
use super::decision::Decision;
use super::facts::{Facts, Source, is_job, overlaps};
use super::report;
use crate::services::ServiceChange;

/// Returns `true` for a source of the project that no service writes, unless the file asks for the path of the node.
pub(super) fn is_wanted(facts: &Facts, source: &Source) -> bool {
    let mount = &source.mount;
    let written =
        facts.sources.iter().filter(|other| !other.mount.is_read_only).map(|other| &other.mount.source);
    let is_written = written.into_iter().any(|path| overlaps(path, &mount.source));
    facts.project.sources.is_some()
        && mount.is_relative
        && mount.home.is_none()
        && mount.upload.is_none()
        && !mount.has_host_options
        && !is_written
}

impl Converter<'_, '_> {
    pub(super) fn add_fallbacks(&mut self, change: &mut ServiceChange<'_>) {
        let labels =
            ServiceLabels::from(change.current_spec().map(|it| it.labels.clone()).unwrap_or_default());
        let present = &labels.extensions().task.project_fallbacks.0;
        let mut fallbacks = model::ProjectFallbacks::default();
        for (source, decision) in self.decisions_of(&change.spec.name) {
            let (path, target) = (&source.mount.source, &source.mount.target);
            if *decision != Decision::HostPath(path.clone()) || !is_wanted(self.facts, source) {
                continue;
            }
            // A first archive would run an unchanged job again.
            let is_skipped =
                is_job(&change.spec) && self.facts.runs_with(source, path) && !present.contains_key(target);
            let exists = matches!(source.kind, PathKind::File | PathKind::Directory);
            // A source that cannot be packed, such as a large one, is only a host path.
            let packed =
                if exists && !is_skipped { self.source(path, SourceContent::ReadOnly) } else { None };
            let archive = packed.and_then(|packed| packed.archive.as_ref());
            if let Some(archive) = archive {
                self.use_archive(archive, path);
                let changes = present.get(target).map(|old| self.changed_files(path, old, archive));
                self.add_changes(source, changes.unwrap_or_default());
            }
            match archive.or(present.get(target).filter(|_| !exists)) {
                Some(archive) => _ = fallbacks.0.insert(target.clone(), archive.clone()),
                None => {
                    let (name, text) = (
                        self.facts.names.relative(path),
                        report::missing_host_path(source, self.facts.eligible(source)),
                    );
                    text.into_iter().for_each(|text| self.warn(source, &format!("{name} {text}")));
                }
            }
        }
        if !fallbacks.0.is_empty() {
            change.spec.labels.insert(label::PROJECT_FALLBACKS.name.to_owned(), fallbacks.label_text());
        }
    }
}
