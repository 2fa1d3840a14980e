//! What the next deployment of a stack has to know about the earlier ones.

use std::path::Path;

/// The compose files, builds and variables of the deployments of a stack. In each list, the oldest is first.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DeploymentRecord {
    pub origins: Vec<StackOrigin>,
    /// One for each name.
    pub builds: Vec<StackBuild>,
    pub inputs: Vec<StackInput>,
    /// Earlier contents of a path stay, since a rollback may restore them.
    pub untracked_files: Vec<DeployedFile>,
    /// The names that `stack env unset` has removed, until a deployment has a value for them, or no use.
    pub removed_variables: Vec<String>,
}

/// A content that was deployed for a file that Git does not track.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeployedFile {
    /// Its path in the work tree.
    pub path: String,
    /// A salted digest.
    pub content: u64,
    /// Digests of the directories of the checkouts that have deployed this content.
    pub checkouts: Vec<u64>,
    /// The sequence of the release that has introduced it; 0 if no service has changed.
    pub release: u64,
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

/// Where a deployment had its variables from, and what it has said about its files.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StackInput {
    /// The services that it was the last to define.
    pub services: Vec<String>,
    /// [`Self::PROJECT_ENV_FILE`] and the files of `--env-file`, if they had variables.
    pub env_files: Vec<String>,
    /// A digest of each use of a variable that had no value.
    pub unset_variables: Vec<u64>,
    /// A digest of each of its warnings and notes.
    pub notes: Vec<u64>,
    /// Digests of the files that the checkout had for each host path of the project.
    pub host_files: Vec<u64>,
    /// The files of `--env-file` in their order, by their paths in the project. Later deployments read them too.
    pub named_env_files: Vec<String>,
}

impl StackInput {
    /// The env file beside the first compose file.
    pub const PROJECT_ENV_FILE: &str = ".env";
    /// The maximum length of each list of digests.
    pub const DIGESTS_MAX: usize = 2048;

    fn bytes(&self) -> usize {
        let texts = self.services.iter().chain(&self.env_files).chain(&self.named_env_files);
        let names: usize = texts.map(|text| text.len() + 1).sum();
        names + size_of::<u64>() * (self.unset_variables.len() + self.notes.len() + self.host_files.len())
    }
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

impl DeployedFile {
    pub const CHECKOUTS_MAX: usize = 16;

    /// The first checkout always stays, since it is the likely place of the next edit.
    pub fn add_checkout(&mut self, checkout: u64) {
        if !self.checkouts.contains(&checkout) {
            self.checkouts.push(checkout);
        }
        if self.checkouts.len() > Self::CHECKOUTS_MAX {
            self.checkouts.remove(1);
        }
    }
}

impl DeploymentRecord {
    /// The maximum size of each list.
    const BYTES_MAX: usize = 64 << 10;

    /// Adds a later deployment. Of the services that it does not define, only those in `known` stay recorded. Its
    /// untracked files and removed variables include the earlier ones.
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
        for new in &later.inputs {
            for input in &mut self.inputs {
                input.services.retain(|name| known.contains(&name) && !new.services.contains(name));
            }
            self.inputs.retain(|input| !input.services.is_empty());
            self.inputs.push(new.clone());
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
        keep_newest(&mut self.inputs, StackInput::bytes);
        self.removed_variables.clone_from(&later.removed_variables);
        self.untracked_files.clone_from(&later.untracked_files);
        keep_newest(&mut self.untracked_files, |it| {
            it.path.len() + size_of::<u64>() * (it.checkouts.len() + 2)
        });
    }

    pub fn add_removed_variables(&mut self, names: impl IntoIterator<Item = String>) {
        self.removed_variables.extend(names);
        keep_newest(&mut self.removed_variables, String::len);
    }

    /// Returns the input of the last deployment that has defined a service.
    pub fn input_of(&self, service: &str) -> Option<&StackInput> {
        self.inputs.iter().find(|input| input.services.iter().any(|name| name == service))
    }

    /// Returns `true` if the last deployment has read the `.env` of its project, and `None` if none is recorded.
    pub fn has_read_env_file(&self) -> Option<bool> {
        Some(self.inputs.last()?.env_files.iter().any(|file| file == StackInput::PROJECT_ENV_FILE))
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
        let later =
            DeploymentRecord { builds: ["a", "b", "c"].map(build).into(), ..DeploymentRecord::default() };
        let mut record = DeploymentRecord::default();

        record.add(&later, &[]);

        assert_eq!(record.builds, ["b", "c"].map(build));
    }

    #[test]
    fn untracked_files_and_their_checkouts_are_limited() {
        let path = "a".repeat(DeploymentRecord::BYTES_MAX / 3);
        let file = |content| DeployedFile { path: path.clone(), content, checkouts: vec![0], release: 1 };
        let (mut later, mut record) = (DeploymentRecord::default(), DeploymentRecord::default());
        later.untracked_files = [1, 2, 3].map(file).into();

        for checkout in 0..100 {
            later.untracked_files[2].add_checkout(checkout);
        }
        record.add(&later, &[]);

        assert_eq!(Vec::from_iter(record.untracked_files.iter().map(|it| it.content)), [2, 3]);
        assert_eq!(record.untracked_files[1].checkouts, Vec::from_iter([0].into_iter().chain(85..100)));
    }
}
