//! The warning about host paths that Compose would create.
//!
//! A cluster does not create them: a database that moved to another node would start with an empty directory.

use std::collections::BTreeSet;
use std::path::Path;

use crate::location::Problem;
use crate::project::Project;
use crate::yaml::Node;

/// Directories whose content the operating system provides.
const SYSTEM_DIRECTORIES: [&str; 9] =
    ["/dev", "/etc", "/lib", "/proc", "/run", "/sys", "/usr", "/var/log", "/var/run"];
/// The maximum number of paths in the warning.
const LISTED_MAX: usize = 10;

impl Project {
    /// Returns one warning for all host paths that Compose would create, and nodes do not.
    pub fn host_path_warning(&self) -> Option<Problem> {
        let services = self.node.get("services")?.fields()?.values();
        let mounts = services.flat_map(|service| service.node.items_of("volumes"));
        let sources: Vec<&Node> = mounts.filter_map(implicitly_created_source).collect();
        let paths: BTreeSet<&str> = sources.iter().filter_map(|source| source.as_text()).collect();
        let mut listed = paths.iter().copied().take(LISTED_MAX).collect::<Vec<_>>().join(", ");
        if paths.len() > LISTED_MAX {
            listed.push_str(&format!(" and {} more", paths.len() - LISTED_MAX));
        }
        Some(sources.first()?.problem(format!(
"host paths are not created, and a task fails on a node that lacks one: {listed}. Use a named volume, or \
             `bind: {{create_host_path: true}}` with a placement constraint for one node; `false` confirms that the path exists")))
    }
}

/// In Compose, `create_host_path` is the default of the `bind` section, which the short syntax implies.
fn implicitly_created_source(mount: &Node) -> Option<&Node> {
    let source = mount.get("source")?;
    let path = Path::new(source.as_text()?);
    let is_of_system = path.parent().is_none() || SYSTEM_DIRECTORIES.iter().any(|dir| path.starts_with(dir));
    (mount.get("bind")?.get("create_host_path").is_none() && !is_of_system).then_some(source)
}
