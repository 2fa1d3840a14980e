//! The `yaml` blocks of the manual, deployed as the role `deploy`.

use std::fs;
use std::path::Path;

use super::runner::Runner;
use crate::support::{Lab, tests_dir};

pub const STACK_PREFIX: &str = "example-";
/// Texts of the examples that need a grant, and of their refusals.
const REFUSED: [(&str, &str); 2] =
    [("x-ship: false", "--grant-add path="), ("forward_auth:", "--grant-add auth=sso_authelia")];
const SERVICE: &str = "services:\n  web:\n    image: drover/whoami\n";

/// Submits each example as a stack of its own, and removes it without waiting for its tasks to start.
pub(super) fn deploy_all(lab: &Lab, runner: Runner<'_>) {
    let flags = format!("--role deploy --stack '{STACK_PREFIX}*' --bundle");
    lab.workstation("m1", runner.home, &format!("drover user create examples {flags} >examples.txt"))
        .success();
    let project = tempfile::tempdir().unwrap();
    let runner = Runner { project: project.path(), ..runner };
    for dir in ["init", "conf"] {
        fs::create_dir(project.path().join(dir)).unwrap();
    }
    let examples = examples(&tests_dir().join("../docs"));
    assert!(!examples.is_empty());
    let mut failures = Vec::new();
    for (number, example) in examples.iter().enumerate() {
        let stack = format!("{STACK_PREFIX}{number}");
        let file = complete(example).replace("shop_", &format!("{stack}_"));
        fs::write(project.path().join("compose.yaml"), file).unwrap();

        let result = runner.run("examples", &format!("drover stack deploy --detach -c compose.yaml {stack}"));

        // The examples share ports and host names.
        let removal = runner.run("examples", &format!("drover stack rm --detach=false {stack}"));
        assert!(removal.is_success() || !result.is_success(), "{example}{removal:?}");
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

/// Returns the examples of a page or directory, except for workflows and the tutorial's file, which the caller runs.
pub fn examples(path: &Path) -> Vec<String> {
    if path.is_dir() {
        return fs::read_dir(path).unwrap().flat_map(|entry| examples(&entry.unwrap().path())).collect();
    }
    if path.extension().is_none_or(|it| it != "md") {
        return Vec::new();
    }
    let tutorial = fs::read_to_string(tests_dir().join("../examples/notes/compose.yaml")).unwrap();
    let is_example =
        |block: &&str| *block != tutorial && !block.contains("steps:") && !block.contains("script:");
    let page = fs::read_to_string(path).unwrap();
    let blocks = page.split("```yaml\n").skip(1).filter_map(|rest| rest.split("```").next());
    blocks.filter(is_example).map(str::to_owned).collect()
}

/// Completes a fragment to a compose file, with an image that needs no registry.
pub fn complete(example: &str) -> String {
    let file = match example.lines().next().unwrap_or_default() {
        "services:" => example.to_owned(),
        "deploy:" => format!(
            "{SERVICE}    x-drover-routes: [https://shop.example.com]\n    {}",
            example.replace('\n', "\n    ")
        ),
        "networks:" => format!("{SERVICE}    networks:\n    {}\n{example}", example.lines().nth(1).unwrap()),
        _ => format!("{SERVICE}{example}"),
    };
    let is_image = |line: &str| line.starts_with("    image:") || line.starts_with("    build:");
    let lines = file.lines().map(|line| if is_image(line) { "    image: drover/whoami" } else { line });
    lines.collect::<Vec<_>>().join("\n")
}
