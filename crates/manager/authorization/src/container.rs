//! The settings of a container that give access to its node.

use model::{
    AppArmor, ContainerExtensions, ContainerLabels, ContainerSpec, Mount, MountKind, Privileges, Seccomp,
    Ulimit, VolumeOptions,
};

use crate::scope::Scope;
use crate::{Denied, grants, refuse};

/// The capabilities that a container has by default, which it may add after it has dropped all.
const DEFAULT_CAPABILITIES: [&str; 14] = [
    "AUDIT_WRITE",
    "CHOWN",
    "DAC_OVERRIDE",
    "FOWNER",
    "FSETID",
    "KILL",
    "MKNOD",
    "NET_BIND_SERVICE",
    "NET_RAW",
    "SETFCAP",
    "SETGID",
    "SETPCAP",
    "SETUID",
    "SYS_CHROOT",
];

/// The limits whose effect stays within the container and its cgroup.
const CONTAINED_ULIMITS: [&str; 14] = [
    "as",
    "core",
    "cpu",
    "data",
    "fsize",
    "locks",
    "memlock",
    "msgqueue",
    "nofile",
    "nproc",
    "rss",
    "rttime",
    "sigpending",
    "stack",
];
/// The value of the limit `nice` that allows no more than the default priority.
const NICE_DEFAULT: i64 = 20;

/// Refuses a container with which a user could get access to its node, or take precedence over its daemons.
pub(crate) fn check(scope: Scope<'_>, container: &ContainerSpec) -> Result<(), Denied> {
    let ContainerSpec {
        labels,
        privileges,
        mounts,
        capability_add,
        ulimits,
        oom_score_adj,
        // Images belong to no stack. Project archives do, and are checked with the service.
        image: _,
        // These depend on the stack, and are checked with the service. The host name is a DNS name too.
        secrets: _,
        hostname: _,
        // Nodes accept only those of the container's own namespaces.
        sysctls: _,
        // These take effect inside of the container.
        command: _,
        args: _,
        env: _,
        dir: _,
        user: _,
        groups: _,
        init: _,
        stop_signal: _,
        tty: _,
        open_stdin: _,
        read_only: _,
        stop_grace_period: _,
        healthcheck: _,
        hosts: _,
        dns: _,
        isolation: _,
        capability_drop: _,
    } = container;
    mounts.iter().try_for_each(|mount| check_mount(scope, mount))?;
    check_labels(labels)?;
    if !capability_add.iter().all(|name| is_default_capability(name)) {
        return refuse("adds capabilities beyond the default ones");
    }
    if privileges.as_ref().is_some_and(is_weakened) {
        return refuse("weakens the security profile");
    }
    if *oom_score_adj < 0 {
        return refuse("lowers the OOM score, so that other processes of the node are killed first");
    }
    ulimits.iter().try_for_each(check_ulimit)
}

fn is_default_capability(name: &str) -> bool {
    let name = name.to_ascii_uppercase();
    DEFAULT_CAPABILITIES.contains(&name.strip_prefix("CAP_").unwrap_or(&name))
}

fn check_mount(scope: Scope<'_>, mount: &Mount) -> Result<(), Denied> {
    let Mount { kind, source: _, target: _, read_only: _, consistency: _ } = mount;
    let is_contained = match kind {
        MountKind::Bind(options) => return grants::check_bind(scope, mount, options),
        // Options can name a path of the host. Nodes confine the subpath to the volume.
        MountKind::Volume(VolumeOptions { no_copy: _, labels: _, subpath: _, driver }) => driver
            .as_ref()
            .is_none_or(|(name, options)| options.is_empty() && matches!(name.as_str(), "" | "local")),
        MountKind::Tmpfs(_) | MountKind::Image { subpath: _ } => true,
    };
    if is_contained { Ok(()) } else { refuse("mounts files of the host, or a volume with options") }
}

fn check_labels(labels: &ContainerLabels) -> Result<(), Denied> {
    let ContainerExtensions { is_privileged, host_devices, cdi_devices, umask: _ } = labels.extensions();
    // A node of another release may understand a value that is invalid here.
    if *is_privileged || !host_devices.is_empty() || !cdi_devices.is_empty() || labels.validate().is_err() {
        return refuse("has a privileged container or devices");
    }
    match label::warnings(label::Object::Container, labels).next() {
        Some(label::Warning { name, .. }) => refuse(format!(
            "has the unknown container label {name}; in a compose file, labels of the service are under deploy.labels"
        )),
        None => Ok(()),
    }
}

fn is_weakened(privileges: &Privileges) -> bool {
    let Privileges { seccomp, app_armor, no_new_privileges: _ } = privileges;
    !matches!(seccomp, None | Some(Seccomp::Default)) || !matches!(app_armor, None | Some(AppArmor::Default))
}

pub(crate) fn check_ulimit(Ulimit { name, soft, hard }: &Ulimit) -> Result<(), Denied> {
    // A negative value means no limit.
    let is_at_most = |max: i64| [soft, hard].iter().all(|value| (0..=max).contains(*value));
    let is_allowed = match name.as_str() {
        "rtprio" => is_at_most(0),
        "nice" => is_at_most(NICE_DEFAULT),
        name => CONTAINED_ULIMITS.contains(&name),
    };
    if is_allowed { Ok(()) } else { refuse(format!("raises the ulimit {name}")) }
}
