//! Checks the links between the documents: Markdown's inline links and images, outside of code.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

use super::repository::Repository;
use super::{Rule, Violation};

pub const RULE: Rule = Rule {
    name: "links",
    description: "each relative link of a document leads to a file or directory, and its anchor to a heading",
    check,
};

fn check(repository: &Repository) -> Vec<Violation> {
    let pages = repository.texts.iter().filter(|(path, _)| path.extension().is_some_and(|end| end == "md"));
    let headings: BTreeMap<_, _> = pages.clone().map(|(page, text)| (page, anchors(text))).collect();
    let exists = |page: &Path, target: &str| match target.split_once('#') {
        Some((file, anchor)) => headings.get(&resolve(page, file)).is_some_and(|all| all.contains(anchor)),
        None => {
            let file = resolve(page, target);
            repository.paths.iter().any(|path| path.starts_with(&file))
        }
    };
    let mut violations = Vec::new();
    for (page, text) in pages {
        for (line, content) in prose(text) {
            for target in relative_targets(content).filter(|target| !exists(page, target)) {
                violations.push(Violation {
                    file: page.clone(),
                    line,
                    message: format!("{target} does not exist"),
                });
            }
        }
    }
    violations
}

/// Returns the lines outside of code blocks, with their numbers.
fn prose(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut is_code = false;
    (1..).zip(text.lines()).filter(move |(_, line)| {
        is_code ^= line.trim_start().starts_with("```");
        !is_code
    })
}

fn relative_targets(line: &str) -> impl Iterator<Item = &str> {
    // A line with an odd number of backticks has code that continues on another line, and is read as a whole.
    let step = if line.matches('`').count().is_multiple_of(2) { 2 } else { 1 };
    let links = line.split('`').step_by(step).flat_map(|text| text.split("](").skip(1));
    links.filter_map(|rest| rest.split([')', ' ']).next()).filter(|target| !target.contains(':'))
}

/// Returns the anchors of the headings, as GitHub forms them. A repeated heading gets a number.
fn anchors(text: &str) -> BTreeSet<String> {
    let mut anchors = BTreeSet::new();
    let headings = prose(text).filter_map(|(_, line)| line.strip_prefix('#')?.split_once(' '));
    for (_, heading) in headings {
        let mut parts = heading.trim().split("](");
        let mut name = parts.next().unwrap_or_default().to_owned();
        name.extend(parts.filter_map(|part| Some(part.split_once(')')?.1)));
        name.retain(|c| c.is_alphanumeric() || " -_".contains(c));
        let name = name.to_lowercase().replace(' ', "-");
        let (mut anchor, mut number) = (name.clone(), 0);
        while !anchors.insert(anchor) {
            number += 1;
            anchor = format!("{name}-{number}");
        }
    }
    anchors
}

/// Returns the path in the repository of a file that a page links to.
fn resolve(page: &Path, file: &str) -> PathBuf {
    if file.is_empty() {
        return page.to_owned();
    }
    let mut path = PathBuf::new();
    for component in page.with_file_name(file).components().filter(|part| *part != Component::CurDir) {
        if component == Component::ParentDir && path.file_name().is_some() {
            path.pop();
        } else {
            path.push(component);
        }
    }
    path
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_links_without_a_file_or_heading_are_reported() {
        let readme = "# Docker's `daemon.json`\n## Result\n## Result\n## [A](docs) b\n```\n# comment\n```\n";
        for (text, broken) in [
            ("[a](../README.md), [`b`](./a.md), ![c](pictures/c.png), [d](pictures)", 0),
            ("[a](README.md), [`b`](b.md), ![c](c.png), [d](pict), [e](../../../README.md)", 5),
            ("[a](../README.md#dockers-daemonjson), [b](../README.md#result-1), [c](../README.md#a-b)", 0),
            ("[a](../README.md#comment), [b](../README.md#result-2), [c](#result), [d](b.md#result)", 4),
            ("# Own\n[a](#own), [b](https://example.com/#c)", 0),
            ("`[a](b)`\n```\n[a](b)\n```", 0),
            ("`swarm\njoin` [a](b)", 1),
        ] {
            let files = [("README.md", readme), ("docs/a.md", text), ("docs/pictures/c.png", "")];
            let repository = Repository::of(files.map(|(path, text)| (path.into(), text.to_owned())).into());

            assert_eq!(check(&repository).len(), broken, "{text}");
        }
    }
}
