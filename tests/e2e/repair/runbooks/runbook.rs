//! Follows a page of `docs` in a lab.

use std::collections::{BTreeMap, BTreeSet};

use super::start_daemons;
use crate::support::transcript::{self, Step};
use crate::support::{Lab, eventually, tests_dir};

/// The words of commands that change nothing. These are repeated until they print what the page shows.
const QUERIES: [&str; 7] = ["info", "ls", "ps", "inspect", "df", "journalctl", "curl"];

/// A page, with the sections that were not followed yet. None may be left when it is dropped.
pub struct Runbook<'a> {
    lab: &'a Lab,
    sections: BTreeMap<String, Vec<Step>>,
    untested: BTreeSet<String>,
    placeholders: BTreeMap<&'static str, String>,
}

impl<'a> Runbook<'a> {
    pub fn open(lab: &'a Lab, page: &str) -> Self {
        let text = std::fs::read_to_string(tests_dir().join(format!("../docs/{page}.md"))).unwrap();
        let sections = transcript::parse(&text);
        Self { lab, untested: sections.keys().cloned().collect(), sections, placeholders: BTreeMap::new() }
    }

    /// Sets the value of a placeholder, in commands and in their output.
    pub fn set(&mut self, placeholder: &'static str, value: impl ToString) {
        self.placeholders.insert(placeholder, value.to_string());
    }

    /// Runs the commands of a section, and checks their output.
    pub fn follow(&mut self, heading: &str) {
        self.untested.remove(heading);
        let steps = self.sections.get(heading).unwrap_or_else(|| panic!("no commands in {heading:?}"));
        for step in steps {
            let title = format!("{heading}: {}$ {}", step.host, step.command);
            if step.command == "systemctl start drover" {
                start_daemons(self.lab, &[&step.host]);
            } else if shows_error(step) || step.command.split(' ').any(|word| QUERIES.contains(&word)) {
                eventually(&title, || self.run(step));
            } else if let Err(error) = self.run(step) {
                panic!("{title}: {error}");
            }
        }
    }

    fn run(&self, step: &Step) -> Result<(), String> {
        let result = self.lab.sh(&step.host, &self.translate(&step.host, &step.command));
        let output = format!("{}\n{}", result.stdout, result.stderr);
        if result.is_success() == shows_error(step) {
            return Err(format!("exit code {:?}:\n{output}", result.code));
        }
        let mut expected = step.output.iter().map(|line| self.translate(&step.host, line));
        match expected.find(|line| !transcript::occurs_in(line, &output)) {
            Some(missing) => Err(format!("{missing:?} is not in:\n{output}")),
            None => Ok(()),
        }
    }

    /// Replaces placeholders, and what differs on the hosts of a lab: they have no systemd, and another data root.
    fn translate(&self, host: &str, text: &str) -> String {
        let dir = self.lab.host_dir(host).display().to_string();
        let text = text.replace("/var/lib/drover", &format!("{dir}/data"));
        let text = text.replace("journalctl -u drover", &format!("cat {dir}/daemon.log"));
        self.placeholders.iter().fold(text, |text, (placeholder, value)| text.replace(placeholder, value))
    }
}

impl Drop for Runbook<'_> {
    fn drop(&mut self) {
        let untested = &self.untested;
        assert!(untested.is_empty() || std::thread::panicking(), "no test follows {untested:?}");
    }
}

/// Returns `true` if the page shows that the command fails.
fn shows_error(step: &Step) -> bool {
    step.output.iter().any(|line| line.contains("Error response from daemon"))
}
