//! Selection of the files that a client has to send. Pure.

use std::collections::{BTreeMap, BTreeSet};

use dockerfile::{InstructionKind, Source};
use image::join_path;

use crate::FileFilter;
use crate::download::Location;
use crate::plan::{Directory, Input, Plan};

/// Paths are sent in a header. With more of them, the client sends all files.
const FOLLOW_PATHS_MAX: usize = 256;

/// Returns the contexts of a plan, each with the paths and patterns that steps read from it.
pub(crate) fn used_paths(plan: &Plan) -> BTreeMap<&Directory, BTreeSet<&str>> {
    let mut used: BTreeMap<_, BTreeSet<&str>> = BTreeMap::new();
    for step in plan.stages.values().flat_map(|stage| &stage.steps) {
        if let Some(Input::Directory(directory)) = &step.input
            && let InstructionKind::Copy(copy) | InstructionKind::Add(copy) = &step.instruction.kind
        {
            used.entry(directory).or_default().extend(copy.sources.iter().filter_map(
                |source| match source {
                    Source::Path(path) => (Location::of(path) == Location::Path).then_some(path.as_str()),
                    Source::HereDocument(_) => None,
                },
            ));
        }
        for (mount, input) in &step.mounts {
            if let (Some(source), Some(Input::Directory(directory))) = (mount.source(), input) {
                used.entry(directory).or_default().insert(&source.path);
            }
        }
    }
    used
}

impl FileFilter {
    /// Creates the filter for some paths, and the text of a `.dockerignore`.
    pub(crate) fn new(paths: &BTreeSet<&str>, patterns: &str) -> Self {
        let paths: BTreeSet<String> = paths.iter().map(|path| relative(path)).collect();
        let is_selective = paths.len() <= FOLLOW_PATHS_MAX && paths.iter().all(|path| can_be_followed(path));
        let lines = patterns.lines().filter(|line| !line.starts_with('#'));
        Self {
            exclude_patterns: lines.filter_map(exclude_pattern).collect(),
            follow_paths: if is_selective { paths.into_iter().collect() } else { Vec::new() },
        }
    }
}

fn relative(path: &str) -> String {
    join_path("/", path).trim_start_matches('/').to_owned()
}

/// Returns `true` if clients, which read a path as a line of `.dockerignore`, find the same files as `COPY`.
fn can_be_followed(path: &str) -> bool {
    let is_plain = |letter: char| letter.is_alphanumeric() || "/*?._-@".contains(letter);
    !path.is_empty() && !path.contains("**") && path.chars().all(is_plain)
}

fn exclude_pattern(line: &str) -> Option<String> {
    let line = line.trim();
    let (exception, pattern) = line.strip_prefix('!').map_or(("", line), |rest| ("!", rest.trim()));
    let pattern = relative(pattern);
    (!pattern.is_empty()).then(|| format!("{exception}{pattern}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::BuildRequest;
    use crate::plan::tests::plan;

    fn follow_paths(instructions: &str) -> Vec<String> {
        let plan = plan(&format!("FROM a AS p\n{instructions}"), &BuildRequest::default()).unwrap();
        FileFilter::new(&used_paths(&plan)[&Directory::Main], "").follow_paths
    }

    #[test]
    fn only_the_files_that_steps_read_are_requested() {
        assert_eq!(
            follow_paths("ARG D=src\nCOPY ./$D/ *.json /\nRUN --mount=src=lib x"),
            ["*.json", "lib", "src"]
        );
        assert_eq!(follow_paths("ONBUILD COPY a /\nFROM p\nCOPY --from=p b /\nADD http://h/c /"), ["a"]);
        for source in [".", "**/a", "!a", "[id].js"] {
            assert!(follow_paths(&format!("COPY b {source} /")).is_empty(), "{source}");
        }
    }

    #[test]
    fn patterns_are_relative_and_without_comments() {
        let filter = FileFilter::new(&BTreeSet::new(), "# x\r\n/a/\r\n\r\n! ./a/b \n.\n**/c");

        assert_eq!(filter.exclude_patterns, ["a", "!a/b", "**/c"]);
    }
}
