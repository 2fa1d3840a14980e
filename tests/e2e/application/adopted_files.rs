//! The part of the model for a project without Git that begins on the server.
//!
//! No orchestrator knows whether the application has written the files that the server had before the stack. They count as
//! written, so that a deployment from another checkout has to be refused if it would replace one.

use std::collections::{BTreeMap, BTreeSet};

use super::model::Model;
use super::project::{Files, Project, Variables, Version};
use super::step::Step;

const CODE: &str = "./code";

/// The files of writable mounts that only the server's checkout has deployed.
#[derive(Debug, Clone, Default)]
pub struct AdoptedFiles {
    /// Their content before the stack.
    originals: Contents,
    /// Those that the team has edited on the server. A rollback or a restore may have brought the original back.
    edited: BTreeSet<&'static str>,
}

/// An adopted file that another checkout would replace.
pub struct Conflict {
    pub file: &'static str,
    /// Unset if an edit of the file was taken back. A user cannot know whether that edit had arrived.
    pub is_certain: bool,
}

pub type Contents = BTreeMap<&'static str, String>;

impl AdoptedFiles {
    pub fn new(project: &Project) -> Self {
        // A developer may not read the files of a node, and so uploads them as from any other computer.
        if !project.begins_on_server || project.has_git || project.has_deploy_role {
            return Self::default();
        }
        Self { originals: writable_files(project, &project.first_version()), edited: BTreeSet::new() }
    }

    /// Returns the state after a step that leads to `next`.
    pub fn after(&self, step: Step, next: &Model) -> Self {
        if next.checkout != next.project.first_version().origin {
            return Self::default();
        }
        let mut files = self.clone();
        files.edited.extend(self.differing(next));
        if matches!(step, Step::BadRelease(..)) {
            files.edited.insert(CODE);
        }
        files
    }

    /// Returns the conflicts of the step from `before` to `next`.
    pub fn conflicts(&self, before: &Model, next: &Model) -> Vec<Conflict> {
        if next.checkout == before.checkout {
            return Vec::new();
        }
        let replaced = &self.differing(next) - &self.differing(before);
        replaced.into_iter().map(|file| Conflict { file, is_certain: !self.edited.contains(file) }).collect()
    }

    fn differing(&self, model: &Model) -> BTreeSet<&'static str> {
        let mut files = writable_files(&model.project, &model.version);
        files.retain(|name, content| self.originals.get(name).is_some_and(|original| original != content));
        files.into_keys().collect()
    }
}

/// Returns the pages that may stay once the project lacks them.
pub fn pages(project: &Project) -> BTreeSet<u32> {
    if project.begins_on_server && !project.has_git {
        project.first_version().pages()
    } else {
        BTreeSet::new()
    }
}

/// Returns what decides the content of each file that steps edit in a writable mount. The compose files of a deployment are no data.
pub fn writable_files(project: &Project, version: &Version) -> Contents {
    let mut files = Contents::new();
    if project.can_write_configuration() {
        files.insert("./conf/site.conf", version.configuration.to_string());
    }
    if !project.mounts_code {
        return files;
    }
    files.insert(CODE, version.code.to_string());
    files.insert("./key.txt", version.secret.to_string());
    if project.variables == Variables::EnvFile {
        files.insert("./.env", version.variable.to_string());
    }
    if project.files == Files::Production {
        files.insert("./compose.override.yaml", version.web_name.to_owned());
    }
    files
}
