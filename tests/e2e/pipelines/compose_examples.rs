//! The `yaml` blocks of the manual, planned as the role `deploy`. A plan is authorized as its deployment is.

use std::fs;

use super::code_blocks;
use super::runner::Runner;
use crate::support::tests_dir;

/// Texts of the examples that need a grant, and of their refusals.
const REFUSED: [(&str, &str); 2] =
    [("x-ship: false", "--grant-add path="), ("forward_auth:", "--grant-add auth=sso_authelia")];
const SERVICE: &str = "services:\n  web:\n    image: drover/whoami\n";

/// Plans each example as the stack of production, which must not exist yet.
pub fn plan_all(runner: Runner<'_>) {
    let project = tempfile::tempdir().unwrap();
    let runner = Runner { project: project.path(), ..runner };
    for dir in ["init", "conf"] {
        fs::create_dir(project.path().join(dir)).unwrap();
    }
    let contents = fs::read_to_string(tests_dir().join("../docs/SUMMARY.md")).unwrap();
    let names = contents.lines().filter_map(|line| line.split_once("](")?.1.strip_suffix(')'));
    // The file of the tutorial is deployed.
    let pages = names.filter(|name| *name != "start/tutorial.md");
    let mut failures = Vec::new();
    for example in pages.flat_map(|page| code_blocks(page, "yaml")) {
        fs::write(project.path().join("compose.yaml"), complete(&example)).unwrap();

        let result = runner.run("production", "drover stack plan -c compose.yaml notes");

        let is_expected = match REFUSED.iter().find(|(text, _)| example.contains(text)) {
            Some((_, reason)) => !result.is_success() && result.stderr.contains(reason),
            None => result.is_success(),
        };
        if !is_expected {
            failures.push(format!("{example}{result:?}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

/// Completes a fragment to a compose file, with an image that needs no registry.
fn complete(example: &str) -> String {
    let file = match example.lines().next().unwrap_or_default() {
        "services:" => example.to_owned(),
        "deploy:" => format!(
            "{SERVICE}    routes: [https://shop.example.com]\n    {}",
            example.replace('\n', "\n    ")
        ),
        "networks:" => format!("{SERVICE}    networks:\n    {}\n{example}", example.lines().nth(1).unwrap()),
        _ => format!("{SERVICE}{example}"),
    };
    let is_image = |line: &str| line.starts_with("    image:") || line.starts_with("    build:");
    let lines = file.lines().map(|line| if is_image(line) { "    image: drover/whoami" } else { line });
    lines.collect::<Vec<_>>().join("\n").replace("shop_", "notes_")
}
