//! The section `jobs`. A job is loaded as a service with `triggers`, since both have the same keys and one namespace.

use std::collections::BTreeMap;

use crate::location::Problem;
use crate::yaml::{Map, Node, Tag, Value};

/// The section in which the files of a project define each name.
#[derive(Default)]
pub(crate) struct SectionByName(BTreeMap<String, &'static str>);

impl SectionByName {
    /// Moves the jobs of a file to its services.
    pub(crate) fn move_jobs(&mut self, file: &mut Node) -> Result<(), Problem> {
        for section in ["services", "jobs"] {
            for (name, entry) in file.get(section).and_then(Node::fields).into_iter().flatten() {
                if self.0.insert(name.clone(), section).is_some_and(|earlier| earlier != section) {
                    return Err(entry
                        .at
                        .problem(format!("`{name}` names both a service and a job: rename one")));
                }
            }
        }
        let Some(Node { value, at, tag }) = file.take("jobs") else { return Ok(()) };
        let mut jobs = match value {
            Value::Map(jobs) if tag == Tag::None => jobs,
            Value::Null if tag == Tag::None => return Ok(()),
            _ => {
                return Err(
                    at.problem("expected a mapping of jobs; a tag such as `!reset` belongs to each job")
                );
            }
        };
        for job in jobs.values_mut().map(|entry| &mut entry.node) {
            // Another file may have its triggers. If none has, the job must not become a service.
            if job.get("triggers").is_none_or(|triggers| triggers.tag == Tag::Reset) {
                job.set("triggers", Node::map([], &job.at));
            }
        }
        if file.get("services").is_none() {
            file.set("services", Node::map([], &at));
        }
        if let Some(Value::Map(services)) = file.field_mut("services").map(|node| &mut node.value) {
            services.extend(jobs);
        }
        Ok(())
    }
}

/// Moves the jobs of a project back to their section.
pub(crate) fn restore_section(project: &mut Node) {
    let Some(Value::Map(services)) = project.field_mut("services").map(|node| &mut node.value) else {
        return;
    };
    let jobs: Map = services.extract_if(.., |_, entry| is_job(&entry.node)).collect();
    if !jobs.is_empty() {
        project.set("jobs", Node::new(Value::Map(jobs), &project.at));
    }
}

pub(crate) fn is_job(service: &Node) -> bool {
    service.get("triggers").is_some()
}
