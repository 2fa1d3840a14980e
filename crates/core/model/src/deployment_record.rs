//! What the next deployment of a stack has to know about the earlier ones.

use std::path::Path;

/// The compose files and the builds of the deployments of a stack. In each list, the oldest is first.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DeploymentRecord {
    pub origins: Vec<StackOrigin>,
    /// One for each name.
    pub builds: Vec<StackBuild>,
}

/// Compose files that were deployed together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StackOrigin {
    /// The Git remote of their project, or else its directory.
    pub project: String,
    /// Their paths in the project.
    pub files: Vec<String>,
    /// The services that these files were the last to define.
    pub services: Vec<String>,
}

/// An image that a deployment has built.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StackBuild {
    /// The name in the files, in its short form.
    pub name: String,
    /// The result, with its digest.
    pub image: String,
    /// The digest of the committed sources of all builds of that deployment; empty if they were not committed.
    pub sources: String,
    /// Identifies the copy of the project, and the build cache.
    pub checkout: String,
}

impl StackOrigin {
    pub fn has_same_files(&self, other: &Self) -> bool {
        let paths = |it: &Self| Vec::from_iter(it.files.iter().map(|file| Path::new(&it.project).join(file)));
        paths(self) == paths(other)
    }

    fn bytes(&self) -> usize {
        self.files.iter().chain(&self.services).chain([&self.project]).map(|text| text.len() + 1).sum()
    }
}

impl StackBuild {
    fn bytes(&self) -> usize {
        self.name.len() + self.image.len() + self.sources.len() + self.checkout.len() + 1
    }
}

impl DeploymentRecord {
    /// The maximum size of each list.
    const BYTES_MAX: usize = 64 << 10;

    /// Adds a later deployment. Of the services that it does not define, only those in `known` stay recorded.
    pub fn add(&mut self, later: &Self, known: &[&String]) {
        for mut new in later.origins.iter().cloned() {
            for origin in &mut self.origins {
                origin.services.retain(|name| known.contains(&name) && !new.services.contains(name));
                if origin.has_same_files(&new) {
                    new.services.append(&mut origin.services);
                }
            }
            self.origins.retain(|origin| !origin.services.is_empty());
            self.origins.push(new);
        }
        for new in &later.builds {
            // A checkout that has reused an image has not built it.
            let is_same = |old: &StackBuild| {
                old.name == new.name && old.image == new.image && old.sources == new.sources
            };
            if !self.builds.iter().any(is_same) {
                self.builds.retain(|old| old.name != new.name);
                self.builds.push(new.clone());
                keep_newest(&mut self.builds, StackBuild::bytes);
            }
        }
        keep_newest(&mut self.origins, StackOrigin::bytes);
    }
}

fn keep_newest<T>(items: &mut Vec<T>, bytes_of: fn(&T) -> usize) {
    let mut bytes: usize = items.iter().map(bytes_of).sum();
    while bytes > DeploymentRecord::BYTES_MAX {
        bytes -= bytes_of(&items.remove(0));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_record_drops_its_oldest_builds() {
        let build = |name: &str| StackBuild {
            name: name.to_owned(),
            image: "a".repeat(DeploymentRecord::BYTES_MAX / 3),
            sources: String::new(),
            checkout: String::new(),
        };
        let later = DeploymentRecord { origins: Vec::new(), builds: ["a", "b", "c"].map(build).into() };
        let mut record = DeploymentRecord::default();

        record.add(&later, &[]);

        assert_eq!(record.builds, ["b", "c"].map(build));
    }
}
