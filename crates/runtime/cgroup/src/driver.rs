//! The cgroup driver, which decides where the cgroups of containers are.

use std::path::{Path, PathBuf};

use crate::{Hierarchies, Scope, systemd};

/// The way in which the cgroups of containers are created.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum Driver {
    /// Directly in the cgroup file system.
    #[default]
    Cgroupfs,
    /// In a [`Scope`] of systemd. Requires cgroup version 2.
    Systemd,
}

impl Driver {
    /// Returns the driver that this host expects.
    pub fn detect() -> Driver {
        let is_unified = Hierarchies::read().is_ok_and(|hierarchies| hierarchies.is_unified());
        if is_unified && systemd::is_init() { Driver::Systemd } else { Driver::Cgroupfs }
    }

    /// Returns the name that Docker uses.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Returns the parent of containers' cgroups if none is configured.
    pub fn default_parent(self) -> &'static str {
        match self {
            Driver::Cgroupfs => "drover",
            Driver::Systemd => "system.slice",
        }
    }

    /// Returns the path of a container's cgroup. A parent that is not a slice is a path with either driver.
    pub fn cgroup(self, parent: &str, id: &str) -> PathBuf {
        match self {
            Driver::Systemd if is_slice(parent) => Scope::container_cgroup(parent, id),
            Driver::Systemd | Driver::Cgroupfs => Path::new("/").join(parent).join(id),
        }
    }
}

/// Returns `true` if a cgroup parent is the name of a systemd slice.
pub fn is_slice(parent: &str) -> bool {
    parent.ends_with(".slice") && !parent.contains('/')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_slices_of_the_systemd_driver_get_scopes() {
        for (driver, parent, expected, has_scope) in [
            (Driver::Cgroupfs, "drover", "/drover/c1", false),
            (Driver::Cgroupfs, "a-b.slice", "/a-b.slice/c1", false),
            (Driver::Systemd, "/docker/buildx", "/docker/buildx/c1", false),
            (Driver::Systemd, "system.slice", "/system.slice/drover-c1.scope/container", true),
            (Driver::Systemd, "a-b.slice", "/a.slice/a-b.slice/drover-c1.scope/container", true),
            (Driver::Systemd, "-.slice", "/drover-c1.scope/container", true),
        ] {
            let cgroup = driver.cgroup(parent, "c1");

            assert_eq!((cgroup.to_str().unwrap(), Scope::of(&cgroup).is_some()), (expected, has_scope));
        }
    }
}
