//! Checks the table of contents of the manual. The rule `links` reports entries without a page.

use std::path::Path;

use super::repository::Repository;
use super::{Rule, Violation};

pub const RULE: Rule = Rule {
    name: "summary",
    description: "each page of the manual is listed once in docs/SUMMARY.md, because the site has only those pages",
    check,
};

pub const PAGE: &str = "docs/SUMMARY.md";

fn check(repository: &Repository) -> Vec<Violation> {
    let summary = repository.texts.iter().find(|(path, _)| path.as_path() == Path::new(PAGE));
    let summary = summary.map_or("", |(_, text)| text.as_str());
    let is_page = |path: &Path| path.extension().is_some_and(|end| end == "md") && path != Path::new(PAGE);
    let pages = repository.paths.iter().filter(|path| is_page(path));
    let violations = pages.filter_map(|page| {
        let link = format!("]({})", page.strip_prefix("docs").ok()?.display());
        let count = summary.matches(&link).count();
        (count != 1).then(|| Violation::of_file(page, format!("{PAGE} lists the page {count} times")))
    });
    violations.collect()
}
