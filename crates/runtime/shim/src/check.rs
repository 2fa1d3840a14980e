//! Validation of a spec before anything is created, with Docker's error messages where it has one.

use cgroup::DeviceRule;
use privilege::Seccomp;
use privilege::apparmor::{self, is_confining};
use privilege::capability::{CapabilitySet, check_capability_names};

use crate::error::InvalidSpec;
use crate::prepared_mount::tmpfs_options;
use crate::{IpcNamespace, MountKind, Spec, Ulimit, UtsNamespace, rlimit};

/// Kernel parameters of System V IPC, which belong to the IPC namespace.
const OF_IPC: &[&str] = &[
    "kernel.msgmax",
    "kernel.msgmnb",
    "kernel.msgmni",
    "kernel.sem",
    "kernel.shmall",
    "kernel.shmmax",
    "kernel.shmmni",
    "kernel.shm_rmid_forced",
];

/// Validates the privileges, limits and options of a spec, but neither its paths nor its image.
pub fn check(spec: &Spec) -> Result<(), InvalidSpec> {
    check_capability_names(spec.capabilities_add.iter().chain(&spec.capabilities_drop))?;
    spec.resources.check()?;
    spec.ulimits.iter().try_for_each(check_ulimit)?;
    spec.sysctls.keys().try_for_each(|name| check_sysctl(name, spec))?;
    spec.device_rules.iter().try_for_each(|rule| rule.parse::<DeviceRule>().map(drop))?;
    for mount in &spec.mounts {
        if let MountKind::Tmpfs { size_bytes, mode, options } = &mount.kind {
            tmpfs_options(*size_bytes, *mode, options)?;
        }
    }
    if let Some(adjust) = spec.oom_score_adj.filter(|adjust| !(-1000..=1000).contains(adjust)) {
        return Err(InvalidSpec::OomScoreAdj(adjust));
    }
    if let Some(profile) =
        spec.apparmor.as_deref().filter(|name| is_confining(name) && !apparmor::is_enabled())
    {
        return Err(InvalidSpec::NoAppArmor { profile: profile.to_owned() });
    }
    let capabilities =
        CapabilitySet::for_container(&spec.capabilities_add, &spec.capabilities_drop, spec.privileged)?;
    // Only a custom profile can fail to compile.
    if let Seccomp::Profile(_) = spec.seccomp {
        spec.seccomp_filter(capabilities)?;
    }
    Ok(())
}

fn check_ulimit(limit: &Ulimit) -> Result<(), InvalidSpec> {
    let Ulimit { name, soft, hard } = limit;
    if rlimit::resource(limit).is_none() {
        return Err(InvalidSpec::UnknownUlimit(name.clone()));
    }
    if soft > hard {
        return Err(InvalidSpec::SoftAboveHard { soft: *soft, hard: *hard });
    }
    Ok(())
}

/// Validates a sysctl: only those of the container's own namespaces may be set.
fn check_sysctl(name: &str, spec: &Spec) -> Result<(), InvalidSpec> {
    let dotted = name.replace('/', ".");
    if OF_IPC.contains(&dotted.as_str()) || dotted.starts_with("fs.mqueue.") {
        return match spec.ipc {
            IpcNamespace::Host => Err(InvalidSpec::HostIpcSysctl(dotted)),
            IpcNamespace::Private
            | IpcNamespace::Shareable
            | IpcNamespace::WithoutShm
            | IpcNamespace::Joined(_) => Ok(()),
        };
    }
    if dotted.starts_with("net.") {
        return match spec.network_namespace {
            None => Err(InvalidSpec::HostNetworkSysctl(dotted)),
            Some(_) => Ok(()),
        };
    }
    match (dotted.as_str(), spec.uts) {
        ("kernel.domainname", UtsNamespace::Private) => Ok(()),
        ("kernel.hostname", UtsNamespace::Private) => Err(InvalidSpec::HostnameSysctl(dotted)),
        _ => Err(InvalidSpec::GlobalSysctl(dotted)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Resources, Seccomp};

    fn assert_refused(spec: Spec, expected: &str) {
        let error = check(&spec).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }

    fn sysctl(name: &str, change: impl Fn(&mut Spec), expected: Result<(), &str>) {
        let mut spec = Spec { network_namespace: Some("/net".into()), ..Spec::default() };
        spec.sysctls = [(name.to_owned(), "1".to_owned())].into();
        change(&mut spec);
        assert_eq!(
            check(&spec).map_err(|error| error.to_string()),
            expected.map_err(str::to_owned),
            "{name}"
        );
    }

    #[test]
    fn only_sysctls_of_private_namespaces_can_be_set() {
        sysctl("net.core.somaxconn", |_| (), Ok(()));
        sysctl("net/core/somaxconn", |_| (), Ok(()));
        sysctl("kernel.shmmax", |_| (), Ok(()));
        sysctl("fs.mqueue.msg_max", |_| (), Ok(()));
        sysctl("kernel.domainname", |_| (), Ok(()));
        sysctl(
            "net.core.somaxconn",
            |spec| spec.network_namespace = None,
            Err("sysctl \"net.core.somaxconn\" not allowed in host network namespace"),
        );
        sysctl(
            "kernel.shmmax",
            |spec| spec.ipc = IpcNamespace::Host,
            Err("sysctl \"kernel.shmmax\" is not allowed in the hosts ipc namespace"),
        );
        sysctl(
            "kernel.hostname",
            |_| (),
            Err("sysctl \"kernel.hostname\" is not allowed as it conflicts with the OCI \"hostname\" field"),
        );
        sysctl(
            "kernel.domainname",
            |spec| spec.uts = UtsNamespace::Host,
            Err("sysctl \"kernel.domainname\" is not in a separate kernel namespace"),
        );
        sysctl(
            "vm.swappiness",
            |_| (),
            Err("sysctl \"vm.swappiness\" is not in a separate kernel namespace"),
        );
    }

    #[test]
    fn invalid_resource_limits_are_refused() {
        let limited = |resources| Spec { resources, ..Spec::default() };
        let memory = Some(1 << 20);
        assert_refused(
            limited(Resources { memory_swap_bytes: Some(1), ..Resources::default() }),
            "always set the Memory",
        );
        let less = Resources { memory_bytes: memory, memory_swap_bytes: Some(1), ..Resources::default() };
        assert_refused(limited(less), "Minimum memoryswap");
        assert_refused(limited(Resources { memory_swappiness: Some(101), ..Resources::default() }), "0-100");
        assert_refused(limited(Resources { blkio_weight: Some(9), ..Resources::default() }), "10 to 1000");
        let unlimited =
            Resources { memory_bytes: memory, memory_swap_bytes: Some(-1), ..Resources::default() };
        check(&limited(unlimited)).unwrap();
        assert_refused(Spec { oom_score_adj: Some(1001), ..Spec::default() }, "[-1000, 1000]");
    }

    #[test]
    fn names_and_options_must_be_known() {
        let limit = |name: &str, soft, hard| Ulimit { name: name.into(), soft, hard };
        let limits = |limit| Spec { ulimits: vec![limit], ..Spec::default() };
        assert_refused(limits(limit("nofiles", 1, 1)), "invalid ulimit type: nofiles");
        assert_refused(limits(limit("nofile", 2, 1)), "less than or equal to hard limit: 2 > 1");
        check(&limits(limit("rttime", 1, 2))).unwrap();
        assert_refused(Spec { device_rules: vec!["c 1".into()], ..Spec::default() }, "device cgroup rule");
        assert_refused(Spec { capabilities_add: vec!["FLY".into()], ..Spec::default() }, "FLY");
        assert_refused(Spec { seccomp: Seccomp::Profile("{".into()), ..Spec::default() }, "seccomp profile");
        let apparmor = |name: &str| Spec { apparmor: Some(name.into()), ..Spec::default() };
        check(&apparmor("unconfined")).unwrap();
        if !apparmor::is_enabled() {
            assert_refused(apparmor("own"), "own");
        }
    }
}
