//! Requires documentation at the top of each crate.

use super::repository::Repository;
use super::{Rule, Violation};

pub const RULE: Rule = Rule {
    name: "crate docs",
    description: "every lib.rs and main.rs starts with what the crate does, its main types, and what it does not do, \
           in at most 25 lines",
    check,
};

const LINES_MAX: usize = 25;

fn check(repository: &Repository) -> Vec<Violation> {
    let mut violations = Vec::new();
    for krate in &repository.crates {
        let roots = ["src/lib.rs", "src/main.rs"].map(|root| krate.directory.join(root));
        for source in krate.sources.iter().filter(|source| roots.contains(&source.path)) {
            match source.text.lines().take_while(|line| line.starts_with("//!")).count() {
                0 => violations.push(Violation {
                    file: source.path.clone(),
                    line: 1,
                    message: "no `//!` at the top".into(),
                }),
                lines if lines > LINES_MAX => {
                    let message = format!("{lines} lines of docs at the top");
                    violations.push(Violation { file: source.path.clone(), line: lines, message });
                }
                _few => {}
            }
        }
    }
    violations
}
