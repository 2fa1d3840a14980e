//! The warnings and notes that the previous deployment had too, and that a deployment therefore does not print.

use std::collections::{BTreeMap, BTreeSet};

use model::StackInput;
use safety::TriedWrite;

use crate::origin::digest;
use crate::planner::Planner;

impl Planner<'_> {
    /// Marks the lines of the client and of the plan that are repeated, and returns the digests to record.
    ///
    /// The warnings of `writes` are printed with the release. Those of `unchanged` services are not, and stay recorded.
    pub(crate) fn mark_repeated(&mut self, writes: &[TriedWrite], unchanged: &[TriedWrite]) -> Vec<u64> {
        let earlier = BTreeSet::from_iter(self.earlier_notes());
        let warnings_of = |writes: &[TriedWrite]| -> Vec<String> {
            writes.iter().flat_map(|write| control::spec_warnings(&write.before, &write.spec)).collect()
        };
        let mut lines = [&self.request.warnings[..], &self.output.warnings, &self.output.notes].concat();
        lines.extend(warnings_of(writes));
        // That a service keeps its image is the outcome of each deployment.
        let unresolved = self.output.unresolved_images.iter().filter(|(_, kept)| kept.is_none());
        lines.extend(unresolved.map(|(name, _)| name.clone()));

        let mut digests = BTreeSet::new();
        for (digest, lines) in by_digest(lines) {
            if earlier.contains(&digest) {
                self.output.repeated.extend(lines);
            }
            digests.insert(digest);
        }
        if !earlier.is_subset(&digests) {
            digests.extend(by_digest(warnings_of(unchanged)).into_keys().filter(|it| earlier.contains(it)));
        }
        digests.into_iter().take(StackInput::DIGESTS_MAX).collect()
    }

    /// Returns the notes of the last deployment of a service that the files define, and that still exists.
    fn earlier_notes(&self) -> Vec<u64> {
        let Some(record) = self.view.stack_record(self.stack) else { return Vec::new() };
        let mut names = BTreeSet::from_iter(self.request.release.services.iter().map(|it| &it.spec.name));
        names.retain(|name| self.view.service_by_name(name).is_some());
        let mut inputs = record.deployments.inputs.iter();
        let last = inputs.rfind(|input| input.services.iter().any(|name| names.contains(name)));
        last.map(|input| input.notes.clone()).unwrap_or_default()
    }
}

/// Groups the lines that differ only in their locations, which change with other edits and with the current directory. A
/// further location changes the digest.
fn by_digest(lines: Vec<String>) -> BTreeMap<u64, Vec<String>> {
    let mut groups: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for line in lines {
        let words = Vec::from_iter(line.split(' ').filter(|word| !is_location(word)));
        groups.entry(words.join(" ")).or_default().push(line);
    }
    groups.into_iter().map(|(text, lines)| (digest(&format!("{} {text}", lines.len())), lines)).collect()
}

/// Returns `true` for `FILE:LINE:COLUMN`.
fn is_location(word: &str) -> bool {
    let parts = Vec::from_iter(word.trim_end_matches(':').rsplitn(3, ':'));
    parts.len() == 3 && parts[..2].iter().all(|number| number.parse::<usize>().is_ok())
}
