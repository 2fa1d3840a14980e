//! The settings of a host that apply to all its containers.

use std::path::PathBuf;

use cgroup::{Driver, Hierarchies};
use shim::apparmor::{DEFAULT_PROFILE, DOCKER_DEFAULT_PROFILE, UNCONFINED};

use crate::{CgroupNamespace, Spec};

/// The cgroup driver of a host, and its defaults for the isolation of containers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RuntimeOptions {
    pub cgroup_driver: Driver,
    /// The cgroup namespace of containers that do not choose one.
    pub cgroup_namespace: CgroupNamespace,
    /// Confines containers with the default AppArmor profile, which must have been loaded.
    pub has_apparmor: bool,
    /// The directories of CDI specifications; later ones take precedence.
    pub cdi_spec_dirs: Vec<PathBuf>,
}

impl RuntimeOptions {
    /// Returns `true` if containers that do not choose a cgroup namespace get one of their own.
    pub fn has_private_cgroup_namespaces(&self) -> bool {
        match self.cgroup_namespace {
            CgroupNamespace::Default => has_only_cgroup_v2(),
            CgroupNamespace::Private => true,
            CgroupNamespace::Host => false,
        }
    }

    /// Fills in what the spec leaves to the host.
    pub(crate) fn apply(&self, mut spec: Spec) -> Spec {
        if spec.cgroup_namespace == CgroupNamespace::Default {
            spec.cgroup_namespace = self.cgroup_namespace;
        }
        let if_available = |profile: &str| self.has_apparmor.then(|| profile.to_owned());
        spec.apparmor = match spec.apparmor.as_deref() {
            None | Some("") if spec.privileged => if_available(UNCONFINED),
            None | Some("" | DEFAULT_PROFILE | DOCKER_DEFAULT_PROFILE) => if_available(DEFAULT_PROFILE),
            Some(profile) => Some(profile.to_owned()),
        };
        spec
    }
}

/// Returns `true` if the host has no hierarchy of cgroup version 1.
pub fn has_only_cgroup_v2() -> bool {
    Hierarchies::read().is_ok_and(|hierarchies| hierarchies.is_unified())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_profile_confines_unprivileged_containers_where_it_is_loaded() {
        for (has_apparmor, privileged, requested, expected) in [
            (true, false, None, Some("drover-default")),
            (true, false, Some("docker-default"), Some("drover-default")),
            (true, false, Some("unconfined"), Some("unconfined")),
            (true, true, None, Some("unconfined")),
            (true, true, Some("docker-default"), Some("drover-default")),
            (false, false, None, None),
            (false, false, Some("docker-default"), None),
            (false, false, Some("mine"), Some("mine")),
        ] {
            let options = RuntimeOptions { has_apparmor, ..RuntimeOptions::default() };
            let spec = Spec { privileged, apparmor: requested.map(String::from), ..Spec::default() };

            assert_eq!(options.apply(spec).apparmor.as_deref(), expected, "{requested:?} with {options:?}");
        }
    }

    #[test]
    fn cgroup_namespace_of_a_container_overrides_that_of_the_host() {
        let options = RuntimeOptions { cgroup_namespace: CgroupNamespace::Host, ..RuntimeOptions::default() };
        let applied =
            |cgroup_namespace| options.apply(Spec { cgroup_namespace, ..Spec::default() }).cgroup_namespace;

        assert_eq!(applied(CgroupNamespace::Default), CgroupNamespace::Host);
        assert_eq!(applied(CgroupNamespace::Private), CgroupNamespace::Private);
    }
}
