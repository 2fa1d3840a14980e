//! Decisions about a container's processes, made from its [`Spec`] before they are created.

use std::collections::HashSet;

use cgroup::Cgroups;
use libc::sock_filter;
use privilege::capability::CapabilitySet;

use crate::error::InvalidSpec;
use crate::namespaces::Namespaces;
use crate::spec::{MASKED_PATHS, READ_ONLY_PATHS};
use crate::user::User;
use crate::{MountKind, Propagation, Spec};

const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The capability sets of a process.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProcessCapabilities {
    /// The bounding set.
    pub bounding: CapabilitySet,
    /// The effective and permitted set; empty for other users than root, who can only gain capabilities by
    /// set-user-ID programs.
    pub effective: CapabilitySet,
}

/// The program of a process, and the restrictions under which it runs.
pub(crate) struct ProcessPlan<'a> {
    /// The spec, with the settings of an exec process applied to it.
    pub spec: &'a Spec,
    /// `NAME=value` pairs with unique names.
    pub env: Vec<String>,
    pub user: User,
    pub capabilities: ProcessCapabilities,
    pub seccomp_filter: Option<Vec<sock_filter>>,
}

/// The view that a container's processes have of the system.
pub(crate) struct ContainerPlan<'a> {
    pub namespaces: Namespaces,
    pub masked_paths: Vec<&'a str>,
    /// Masks the thermal throttling counters of all CPUs too, as Docker does: they reveal the load of the host.
    pub masks_thermal_counters: bool,
    pub read_only_paths: Vec<&'a str>,
    /// Makes the root mount shared, which mounts that propagate to the host expect.
    pub is_root_shared: bool,
}

impl ProcessPlan<'_> {
    pub(crate) fn new(spec: &Spec, user: User) -> Result<ProcessPlan<'_>, InvalidSpec> {
        let bounding =
            CapabilitySet::for_container(&spec.capabilities_add, &spec.capabilities_drop, spec.privileged)?;
        let effective = if user.uid == 0 { bounding } else { CapabilitySet::EMPTY };
        Ok(ProcessPlan {
            spec,
            env: environment(spec, &user.home),
            capabilities: ProcessCapabilities { bounding, effective },
            seccomp_filter: spec.seccomp_filter(bounding)?,
            user,
        })
    }

    /// Adds or replaces a variable, given as `NAME=value`.
    pub(crate) fn set_variable(&mut self, pair: &str) {
        self.env.retain(|other| other.split('=').next() != pair.split('=').next());
        self.env.push(pair.to_owned());
    }
}

impl ContainerPlan<'_> {
    pub(crate) fn new<'a>(spec: &'a Spec, cgroups: &Cgroups) -> ContainerPlan<'a> {
        ContainerPlan {
            namespaces: Namespaces::of(spec, cgroups),
            masked_paths: paths_or_default(spec.masked_paths.as_deref(), MASKED_PATHS, spec),
            masks_thermal_counters: spec.masked_paths.is_none() && !spec.privileged,
            read_only_paths: paths_or_default(spec.read_only_paths.as_deref(), READ_ONLY_PATHS, spec),
            is_root_shared: spec
                .mounts
                .iter()
                .any(|mount| matches!(mount.kind, MountKind::Bind { propagation: Propagation::Shared, .. })),
        }
    }
}

/// Returns the environment with Docker's defaults. Of several values of a variable the last one counts.
fn environment(spec: &Spec, home: &str) -> Vec<String> {
    let mut defaults = vec![format!("PATH={PATH}"), format!("HOME={home}")];
    if !spec.hostname.is_empty() {
        defaults.push(format!("HOSTNAME={}", spec.hostname));
    }
    if spec.tty {
        defaults.push("TERM=xterm".to_owned());
    }
    // A name without a value removes the variable. An empty `HOME` is replaced, as in runc.
    let spec_env = spec.env.iter().filter(|pair| pair.contains('=') && *pair != "HOME=");
    let mut names = HashSet::new();
    let pairs = defaults.iter().chain(spec_env).rev();
    let mut env: Vec<String> = pairs.filter(|pair| names.insert(pair.split('=').next())).cloned().collect();
    env.reverse();
    env
}

/// Returns the paths of the spec, by default Docker's; privileged containers have no default.
fn paths_or_default<'a>(configured: Option<&'a [String]>, default: &[&'a str], spec: &Spec) -> Vec<&'a str> {
    match configured {
        Some(paths) => paths.iter().map(String::as_str).collect(),
        None if spec.privileged => Vec::new(),
        None => default.to_vec(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_environment_never_overrides_set_variables() {
        let check = |env: &[&str], expected: &[&str]| {
            let env = env.iter().map(|pair| pair.to_string()).collect();
            let spec = Spec { hostname: "h".into(), env, ..Spec::default() };
            assert_eq!(environment(&spec, "/root"), expected);
        };

        check(&["PATH=/x", "GONE"], &["HOME=/root", "HOSTNAME=h", "PATH=/x"]);
        check(&["PATH=/x", "A=1=2", "HOME=", "PATH=/y"], &["HOME=/root", "HOSTNAME=h", "A=1=2", "PATH=/y"]);
        assert_eq!(environment(&Spec::default(), "/"), [format!("PATH={PATH}"), "HOME=/".to_owned()]);
    }

    #[test]
    fn path_lists_use_the_spec_or_docker_defaults() {
        let own = Some(vec!["/proc/own".to_owned()]);
        let check = |paths: &Option<Vec<String>>, privileged, expected: &[&str]| {
            let spec = Spec { privileged, ..Spec::default() };
            assert_eq!(paths_or_default(paths.as_deref(), READ_ONLY_PATHS, &spec), expected);
        };

        check(&None, false, READ_ONLY_PATHS);
        check(&None, true, &[]);
        check(&own, false, &["/proc/own"]);
        check(&own, true, &["/proc/own"]);
        check(&Some(Vec::new()), false, &[]);
    }
}
