//! The features of the kernel that Drover uses, each with what fails without it.

use std::collections::BTreeSet;

use crate::kernel_check::Kernel;

/// Names of features, and the consequence if one of them is missing.
type Requirement = (&'static [&'static str], &'static str);

const MODULES: &[Requirement] = &[
    (&["overlay"], "no container can start"),
    (&["bridge", "veth"], "containers have no network"),
    (
        &["nf_tables", "nf_conntrack", "nft_ct", "nft_nat", "nft_chain_nat", "nft_masq"],
        "containers have no network",
    ),
    (&["vxlan"], "overlay networks and published ports of services do not work"),
    (&["nft_numgen", "nft_reject_ipv4"], "virtual IPs of services do not work"),
    (&["nf_conntrack_netlink"], "connections to containers that have stopped are not reset"),
];

const CONTROLLERS: &[Requirement] = &[
    (&["memory"], "memory limits do not work"),
    (&["cpu"], "CPU limits do not work"),
    (&["cpuset"], "--cpuset-cpus does not work"),
    (&["pids"], "limits of processes do not work"),
];

const NAMESPACES: &[Requirement] = &[(&["ipc", "mnt", "net", "pid", "uts"], "no container can start")];

/// File systems that cannot hold the writable layers of overlayfs.
const UNSUITABLE_FILE_SYSTEMS: &[&str] =
    &["overlay", "nfs", "nfs4", "cifs", "ecryptfs", "vfat", "exfat", "9p"];

/// Returns a warning for each missing feature.
pub(crate) fn missing(kernel: &Kernel) -> Vec<String> {
    let mut warnings = Vec::new();
    if let Some(modules) = &kernel.modules {
        let remedy = "install the package with the additional modules of this kernel";
        warnings.extend(unmet(MODULES, modules, "kernel modules", remedy));
    }
    let remedy = "enable them on the kernel's command line, as with cgroup_enable=memory";
    warnings.extend(unmet(CONTROLLERS, &kernel.controllers, "cgroup controllers", remedy));
    warnings.extend(unmet(NAMESPACES, &kernel.namespaces, "namespaces", "use another kernel"));
    if !kernel.has_seccomp {
        warnings.push(
            "the kernel has no seccomp, so that containers start only with seccomp=unconfined".to_owned(),
        );
    }
    let file_system = kernel.data_file_system.as_str();
    if UNSUITABLE_FILE_SYSTEMS.contains(&file_system) {
        warnings.push(format!(
            "the data root is on {file_system}, so that no container can start; set data-root to a directory on ext4, \
             XFS or Btrfs"
        ));
    }
    warnings
}

fn unmet(requirements: &[Requirement], present: &BTreeSet<String>, kind: &str, remedy: &str) -> Vec<String> {
    let warning = |(names, consequence): &Requirement| {
        let missing: Vec<&str> = names.iter().copied().filter(|name| !present.contains(*name)).collect();
        let names = missing.join(", ");
        (!missing.is_empty()).then(|| format!("missing {kind} ({names}), so that {consequence}; {remedy}"))
    };
    requirements.iter().filter_map(warning).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kernel_without(missing: &[&str]) -> Kernel {
        let names = |requirements: &[Requirement]| {
            let all = requirements.iter().flat_map(|(names, _)| names.iter());
            all.filter(|name| !missing.contains(name)).map(|name| (*name).to_owned()).collect()
        };
        Kernel {
            modules: Some(names(MODULES)),
            controllers: names(CONTROLLERS),
            namespaces: names(NAMESPACES),
            has_seccomp: true,
            ..Kernel::default()
        }
    }

    #[test]
    fn missing_features_are_named_with_their_consequence() {
        let warnings = missing(&kernel_without(&["vxlan", "memory"]));

        assert_eq!(missing(&kernel_without(&[])), [""; 0]);
        assert_eq!(warnings.len(), 2, "{warnings:?}");
        assert!(warnings[0].starts_with("missing kernel modules (vxlan), so that overlay networks"));
        assert!(warnings[1].starts_with("missing cgroup controllers (memory), so that memory limits"));
    }

    #[test]
    fn modules_are_not_reported_without_a_list_of_them() {
        assert_eq!(missing(&Kernel { modules: None, ..kernel_without(&[]) }), [""; 0]);
    }

    #[test]
    fn data_root_on_overlayfs_is_reported() {
        let warnings = missing(&Kernel { data_file_system: "overlay".to_owned(), ..kernel_without(&[]) });

        assert!(
            matches!(&warnings[..], [one] if one.starts_with("the data root is on overlay")),
            "{warnings:?}"
        );
    }
}
