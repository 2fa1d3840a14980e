//! The commands of a page and their expected output, from its code blocks of the type `console`.
//!
//! A line `HOST$ COMMAND` is a command. The lines below it occur in its output, with any amount of space between words
//! and any text in place of `…`.

use std::collections::BTreeMap;

/// A command on a host, with lines of its output.
#[derive(Debug, PartialEq, Eq)]
pub struct Step {
    pub host: String,
    pub command: String,
    pub output: Vec<String>,
}

/// Returns the steps of a page by the headings of their sections.
pub fn parse(page: &str) -> BTreeMap<String, Vec<Step>> {
    let mut sections = BTreeMap::<String, Vec<Step>>::new();
    let (mut heading, mut is_in_block) = ("", false);
    for line in page.lines() {
        if let Some(language) = line.strip_prefix("```") {
            assert!(is_in_block || language == "console", "a code block in {heading:?} would not be run");
            is_in_block = !is_in_block;
        } else if !is_in_block {
            heading = line.strip_prefix("## ").unwrap_or(heading);
        } else {
            add_line(sections.entry(heading.to_owned()).or_default(), line);
        }
    }
    sections
}

/// Returns the steps in the lines of a code block.
pub fn steps(block: &str) -> Vec<Step> {
    let mut steps = Vec::new();
    for line in block.lines() {
        add_line(&mut steps, line);
    }
    steps
}

fn add_line(steps: &mut Vec<Step>, line: &str) {
    if let Some((host, command)) = line.split_once("$ ") {
        steps.push(Step { host: host.to_owned(), command: command.to_owned(), output: Vec::new() });
    } else {
        steps.last_mut().expect("output follows a command").output.push(line.to_owned());
    }
}

/// Returns `true` if a line of `output` contains the parts of `expected` in their order.
pub fn occurs_in(expected: &str, output: &str) -> bool {
    let normalize = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    output.lines().map(normalize).any(|line| {
        let mut parts = expected.split('…').map(normalize);
        parts.try_fold(line.as_str(), |rest, part| Some(rest.split_once(&part)?.1)).is_some()
    })
}

#[test]
fn expected_output_matches_within_one_line_and_in_order() {
    let output = "abc   m1   Ready   Leader\ndef   m2   Down";
    let cases = [
        ("… m1 Ready", true),
        ("abc … Leader", true),
        ("m1   Down", false),
        ("m1 … Down", false),
        ("Leader … m1", false),
    ];

    for (expected, occurs) in cases {
        assert_eq!(occurs_in(expected, output), occurs, "{expected}");
    }
}
