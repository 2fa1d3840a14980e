//! Whether the program of a task can be verified before its start; pure.

use std::path::Path;

use container::Spec;
use container_config::mounts::{Mount, MountSource};

/// Returns `true` if the program may be in a volume or a bind mount, where a dependency can still install it.
pub(crate) fn may_be_mounted(spec: &Spec, mounts: &[Mount]) -> bool {
    let name = spec.args.first().map_or("", String::as_str);
    let search_path = spec.env.iter().find_map(|pair| pair.strip_prefix("PATH="));
    let directories = search_path.filter(|_| !name.contains('/')).unwrap_or_default().split(':');
    directories.map(|directory| Path::new("/").join(&spec.cwd).join(directory).join(name)).any(|program| {
        mounts.iter().any(|mount| {
            matches!(mount.source, MountSource::Volume { .. } | MountSource::Bind { .. })
                && program.starts_with(&mount.target)
        })
    })
}
