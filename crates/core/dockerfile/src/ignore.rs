//! `.dockerignore` files.

use std::collections::BTreeSet;

use regex_lite::Regex;

use crate::pattern::{self, Wildcard};

/// The patterns of a `.dockerignore` file, or of `COPY --exclude`.
#[derive(Debug, Clone, Default)]
pub struct IgnorePatterns {
    patterns: Vec<Pattern>,
}

#[derive(Debug, Clone)]
struct Pattern {
    /// Matches the ignored paths and everything below them.
    regex: Regex,
    /// Whether the pattern includes files again (`!`).
    is_exception: bool,
}

impl IgnorePatterns {
    /// Parses a `.dockerignore` file: a pattern per line, with comments and empty lines.
    pub fn parse(text: &str) -> Self {
        Self::new(pattern_lines(text))
    }

    /// Returns those of a few paths that a `.dockerignore` file ignores. Only one compiled pattern is in memory at a
    /// time: all of them can be a thousand times as large as the file.
    pub fn select_ignored<'p>(text: &str, paths: &[&'p str]) -> Vec<&'p str> {
        let mut ignored = BTreeSet::new();
        for pattern in pattern_lines(text).filter_map(parse_pattern) {
            for path in paths.iter().filter(|path| pattern.regex.is_match(path)) {
                if pattern.is_exception {
                    ignored.remove(path);
                } else {
                    ignored.insert(*path);
                }
            }
        }
        ignored.into_iter().collect()
    }

    pub fn new<'a>(patterns: impl IntoIterator<Item = &'a str>) -> Self {
        Self { patterns: patterns.into_iter().filter_map(parse_pattern).collect() }
    }

    /// Returns `true` if the last pattern that matches a path, or one of its parents, excludes it. The path is relative
    /// to the build context.
    pub fn is_ignored(&self, path: &str) -> bool {
        let last = self.patterns.iter().rev().find(|pattern| pattern.regex.is_match(path));
        last.is_some_and(|pattern| !pattern.is_exception)
    }

    /// Returns `true` if nothing below an ignored directory can be included again, so that it need not be read.
    pub fn is_pruned(&self, directory: &str) -> bool {
        self.is_ignored(directory) && !self.patterns.iter().any(|pattern| pattern.is_exception)
    }
}

fn pattern_lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter(|line| !line.starts_with('#'))
}

fn parse_pattern(line: &str) -> Option<Pattern> {
    let line = Some(line.trim()).filter(|line| line.len() <= pattern::PATH_BYTES_MAX)?;
    let (is_exception, text) = match line.strip_prefix('!') {
        Some(text) => (true, text.trim()),
        None => (false, line),
    };
    let mut segments: Vec<&str> = Vec::new();
    for segment in text.split('/') {
        match segment {
            "" | "." => {}
            ".." => {
                segments.pop();
            }
            segment => segments.push(segment),
        }
    }
    // `.` and `/` stand for the context itself, which is never ignored.
    let last = segments.pop()?;
    let mut regex = String::from("^");
    // Docker reads `**.log` as a suffix of the whole path.
    if text
        .strip_prefix("**")
        .is_some_and(|suffix| !suffix.starts_with('/') && !pattern::has_wildcard(suffix))
    {
        regex.push_str("(?:[^/]+/)*");
    }
    for segment in segments {
        match segment {
            "**" => regex.push_str("(?:[^/]+/)*"),
            segment => regex.extend([&pattern::to_regex(segment, Wildcard::Name, false), "/"]),
        }
    }
    match last {
        "**" => regex.push_str("(?s:.+)"),
        segment => regex.push_str(&pattern::to_regex(segment, Wildcard::Name, false)),
    }
    regex.push_str("(?:/(?s:.*))?$");
    Some(Pattern { regex: pattern::compile(&regex)?, is_exception })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(file: &str, ignored: &[&str], included: &[&str]) {
        let patterns = IgnorePatterns::parse(file);

        let selected = IgnorePatterns::select_ignored(file, &[ignored, included].concat());
        assert_eq!(BTreeSet::from_iter(&selected), BTreeSet::from_iter(ignored), "{file:?}");
        for path in ignored {
            assert!(patterns.is_ignored(path), "{path} with {file:?}");
        }
        for path in included {
            assert!(!patterns.is_ignored(path), "{path} with {file:?}");
        }
    }

    #[test]
    fn last_matching_pattern_decides() {
        check("node_modules\n", &["node_modules", "node_modules/a/b"], &["src/node_modules", "node"]);
        check("*.md\n!README.md", &["a.md"], &["README.md", "docs/a.md"]);
        check("!README.md\n*.md", &["README.md"], &[]);
        check("**/*.o\n/build/", &["x.o", "a/b/x.o", "build/x"], &["a/build/x"]);
        check("# comment\n\n  target  \r\n", &["target/x"], &["# comment"]);
        check("*\n!src/**", &["Makefile"], &["src/main.rs", "src/a/b"]);
        check("src/**/test?.[ch]", &["src/test1.c", "src/a/b/test2.h"], &["src/test10.c"]);
        check("**.env", &[".env", "a/b/x.env"], &["a/env"]);
        check("../a/./b", &["a/b"], &["b"]);
        check(".\n/\n[z-a]", &[], &["a"]);
        check("a+b\n[]x]", &["a+b", "]"], &["aab"]);
        check("line*", &["line\nbreak"], &[]);
        check(&"*".repeat(pattern::PATH_BYTES_MAX + 1), &[], &["a"]);
    }

    #[test]
    fn directories_are_read_if_something_in_them_can_be_included() {
        assert!(IgnorePatterns::parse("a").is_pruned("a"));
        assert!(!IgnorePatterns::parse("a\n!a/b").is_pruned("a"));
        assert!(!IgnorePatterns::parse("a").is_pruned("b"));
    }

    #[test]
    fn many_wildcards_take_linear_time() {
        let patterns = IgnorePatterns::parse("*a*a*a*a*a*a*a*a*a*a*b");
        assert!(!patterns.is_ignored(&"a".repeat(5_000)));
    }
}
