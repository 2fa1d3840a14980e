//! The warning about absolute host paths that Compose would create.
//!
//! A cluster does not create them: a database that moved to another node would start with an empty directory.

use std::collections::BTreeSet;
use std::path::Path;

use crate::location::Problem;
use crate::project::Project;
use crate::project_mounts::mounts_of;
use crate::yaml::Node;

/// Directories whose content the operating system provides.
const SYSTEM_DIRECTORIES: [&str; 9] =
    ["/dev", "/etc", "/lib", "/proc", "/run", "/sys", "/usr", "/var/log", "/var/run"];
/// The maximum number of paths in the warning.
const LISTED_MAX: usize = 10;

impl Project {
    /// Returns one warning for all host paths that Compose would create, and nodes do not.
    pub(crate) fn host_path_warning(&self) -> Option<Problem> {
        let mounts =
            mounts_of(&self.node).map(|(_, mount)| mount).filter(|mount| !self.sources.contains(mount));
        let sources: Vec<&Node> = mounts.filter_map(implicitly_created_source).collect();
        let paths: BTreeSet<&str> = sources.iter().filter_map(|source| source.as_text()).collect();
        let mut listed = paths.iter().copied().take(LISTED_MAX).collect::<Vec<_>>().join(", ");
        if paths.len() > LISTED_MAX {
            listed.push_str(&format!(" and {} more", paths.len() - LISTED_MAX));
        }
        Some(sources.first()?.problem(format!(
            "absolute host paths are neither uploaded nor created, and a task fails on a node that lacks one: {listed}. \
             Use a relative path for files of the project, and a named volume for new data; \
             `bind: {{create_host_path: false}}` confirms that the nodes have the path"
        )))
    }
}

/// In Compose, `create_host_path` is the default of the `bind` section, which the short syntax implies.
fn implicitly_created_source(mount: &Node) -> Option<&Node> {
    let source = mount.get("source")?;
    let path = Path::new(source.as_text()?);
    (mount.get("bind")?.get("create_host_path").is_none() && !is_of_system(path)).then_some(source)
}

pub(crate) fn is_of_system(path: &Path) -> bool {
    path.parent().is_none() || SYSTEM_DIRECTORIES.iter().any(|dir| path.starts_with(dir))
}
