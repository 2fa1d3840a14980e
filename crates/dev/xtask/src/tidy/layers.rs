//! Restricts dependencies between our crates: they point downwards, and each is listed.

use super::repository::{Kind, Repository};
use super::{Rule, Severity, Violation};

pub const RULE: Rule = Rule {
    name: "layers",
    description: "a crate depends on crates below it, and only on those that the table in tidy/layers.rs lists; \
           a new dependency is a separate commit with the reason",
    severity: Severity::Error,
    check,
};

/// All crates from bottom to top, with the crates of ours that they may depend on.
const TABLE: &[(&str, &[&str])] = &[
    ("mutant", &[]),
    ("image-reference", &[]),
    ("file-system", &[]),
    ("atomic-file", &["file-system"]),
    ("prometheus-text", &[]),
    ("format-version", &[]),
    ("route", &[]),
    ("server-certificate", &[]),
    ("model", &["format-version", "image-reference", "route"]),
    ("store", &["image-reference", "model"]),
    ("format", &[]),
    ("placeholder", &["model", "format"]),
    ("orchestrator", &["mutant", "model", "store"]),
    ("allocator", &["mutant", "model", "store"]),
    ("scheduler", &["mutant", "model", "store", "placeholder"]),
    ("explanation", &["model", "store", "orchestrator", "scheduler"]),
    ("authorization", &["image-reference", "route", "model", "store", "placeholder"]),
    ("wire", &["format-version", "image-reference", "model", "store"]),
    ("buildkit-wire", &[]),
    ("identity", &["format-version", "mutant", "file-system", "atomic-file", "wire"]),
    ("dockerfile", &["format"]),
    ("engine-json", &["model", "format"]),
    ("container-json", &["engine-json"]),
    ("monitoring-json", &[]),
    ("upgrade-json", &[]),
    ("backup", &["atomic-file", "model", "store", "wire", "engine-json"]),
    ("consensus", &["mutant", "file-system", "prometheus-text", "model", "store", "wire", "identity"]),
    (
        "control",
        &[
            "authorization",
            "route",
            "server-certificate",
            "mutant",
            "image-reference",
            "model",
            "store",
            "allocator",
            "wire",
            "identity",
            "placeholder",
            "consensus",
        ],
    ),
    ("dispatcher", &["mutant", "model", "store", "wire", "identity", "placeholder", "consensus"]),
    ("acme", &["route", "server-certificate", "model", "store", "consensus"]),
    ("content-tracker", &["image-reference", "model", "store", "wire", "identity", "consensus"]),
    ("leader", &["prometheus-text", "model", "store", "orchestrator", "allocator", "scheduler", "consensus"]),
    (
        "cluster-monitoring",
        &[
            "control",
            "prometheus-text",
            "model",
            "store",
            "engine-json",
            "monitoring-json",
            "consensus",
            "leader",
        ],
    ),
    ("agent", &["mutant", "file-system", "atomic-file", "model", "wire", "identity"]),
    ("http-client", &[]),
    ("registry", &["image-reference", "dockerfile", "http-client"]),
    ("registry-server", &["image-reference", "atomic-file", "model", "wire", "identity", "registry"]),
    ("path-resolution", &[]),
    ("kernel-check", &[]),
    ("self-update", &["image-reference", "upgrade-json"]),
    ("archive", &["path-resolution"]),
    ("image", &["format-version", "atomic-file", "registry", "path-resolution", "archive"]),
    ("content-exchange", &["wire", "identity", "image"]),
    ("file-sync", &["buildkit-wire", "dockerfile", "path-resolution", "archive"]),
    ("git-checkout", &["format", "dockerfile"]),
    ("cgroup", &[]),
    ("privilege", &[]),
    ("cdi", &[]),
    ("container-log", &[]),
    ("log-driver", &["format", "http-client", "container-log"]),
    (
        "shim",
        &["format-version", "atomic-file", "path-resolution", "cgroup", "privilege", "cdi", "container-log"],
    ),
    ("container", &["path-resolution", "cgroup", "container-log", "shim"]),
    ("volume", &["format-version", "model", "atomic-file", "archive"]),
    ("netlink", &[]),
    ("packet-filter", &["netlink"]),
    ("network", &["atomic-file", "netlink", "packet-filter"]),
    ("local-network", &["format-version", "atomic-file", "model", "engine-json", "network"]),
    ("dns", &[]),
    ("http1", &[]),
    ("router", &["http1", "route", "server-certificate"]),
    ("ingress", &["route", "router", "prometheus-text", "http1"]),
    ("dataplane", &["ingress"]),
    (
        "container-config",
        &[
            "model",
            "format",
            "engine-json",
            "container-json",
            "image",
            "cdi",
            "log-driver",
            "container",
            "network",
        ],
    ),
    (
        "engine",
        &[
            "format-version",
            "atomic-file",
            "engine-json",
            "container-json",
            "image",
            "cdi",
            "container",
            "archive",
            "volume",
            "network",
            "local-network",
            "container-config",
        ],
    ),
    ("builder", &["dockerfile", "engine-json", "container-json", "image", "archive", "engine"]),
    (
        "task-runtime",
        &[
            "route",
            "atomic-file",
            "model",
            "engine-json",
            "container-json",
            "placeholder",
            "agent",
            "image",
            "container",
            "container-config",
            "volume",
            "network",
            "dns",
            "ingress",
            "dataplane",
            "engine",
        ],
    ),
    (
        "node-metrics",
        &[
            "prometheus-text",
            "engine-json",
            "container-json",
            "monitoring-json",
            "ingress",
            "dataplane",
            "engine",
        ],
    ),
    ("trace-export", &["http-client", "ingress", "dataplane"]),
    ("terminal-screen", &[]),
    ("web-ui", &[]),
    ("openapi", &[]),
    (
        "docker-api",
        &[
            "authorization",
            "route",
            "prometheus-text",
            "monitoring-json",
            "consensus",
            "cluster-monitoring",
            "node-metrics",
            "terminal-screen",
            "web-ui",
            "upgrade-json",
            "openapi",
            "backup",
            "image-reference",
            "model",
            "store",
            "explanation",
            "engine-json",
            "container-json",
            "control",
            "leader",
            "engine",
            "builder",
        ],
    ),
    (
        "node",
        &[
            "format-version",
            "mutant",
            "file-system",
            "atomic-file",
            "model",
            "store",
            "identity",
            "engine-json",
            "consensus",
            "content-tracker",
            "control",
            "dispatcher",
            "leader",
            "agent",
            "image",
            "content-exchange",
            "network",
            "dataplane",
            "engine",
            "task-runtime",
            "docker-api",
        ],
    ),
    ("flags", &["route", "image-reference", "engine-json", "container-json", "format"]),
    ("compose-syntax", &["format"]),
    (
        "compose",
        &["route", "image-reference", "model", "placeholder", "engine-json", "flags", "compose-syntax"],
    ),
    ("client", &["image-reference", "atomic-file", "engine-json", "format"]),
    (
        "container-cli",
        &[
            "image-reference",
            "engine-json",
            "container-json",
            "dockerfile",
            "archive",
            "format",
            "flags",
            "client",
        ],
    ),
    ("ui-proxy", &["engine-json", "client"]),
    ("top", &["engine-json", "monitoring-json", "client"]),
    (
        "cli",
        &[
            "route",
            "ui-proxy",
            "top",
            "upgrade-json",
            "backup",
            "image-reference",
            "engine-json",
            "container-json",
            "format",
            "flags",
            "compose",
            "client",
            "container-cli",
        ],
    ),
    ("lab", &["atomic-file", "cgroup", "netlink"]),
    ("testkit", &["model", "store"]),
    ("harness", &[]),
    (
        "simulation",
        &[
            "mutant",
            "file-system",
            "model",
            "store",
            "wire",
            "identity",
            "engine-json",
            "consensus",
            "control",
            "dispatcher",
            "agent",
            "docker-api",
            "node",
            "testkit",
        ],
    ),
    ("xtask", &[]),
    ("drover", ALL),
    ("tests", &[]),
];
/// The binary may use all crates that it contains.
const ALL: &[&str] = &[
    "format-version",
    "file-system",
    "atomic-file",
    "prometheus-text",
    "monitoring-json",
    "cluster-monitoring",
    "node-metrics",
    "trace-export",
    "model",
    "store",
    "identity",
    "engine-json",
    "container-json",
    "backup",
    "consensus",
    "control",
    "dispatcher",
    "leader",
    "acme",
    "agent",
    "http-client",
    "registry",
    "registry-server",
    "image",
    "git-checkout",
    "content-exchange",
    "cdi",
    "log-driver",
    "shim",
    "container",
    "archive",
    "volume",
    "network",
    "local-network",
    "dns",
    "ingress",
    "dataplane",
    "engine",
    "builder",
    "task-runtime",
    "docker-api",
    "node",
    "kernel-check",
    "self-update",
    "upgrade-json",
    "container-config",
    "format",
    "flags",
    "cli",
    "lab",
];
fn check(repository: &Repository) -> Vec<Violation> {
    let mut violations = Vec::new();
    for krate in &repository.crates {
        let Some((_, allowed)) = TABLE.iter().find(|(name, _)| *name == krate.name) else {
            let message = format!("crate `{}` is not in the table of layers", krate.name);
            violations.push(Violation::of_file(&krate.manifest(), message));
            continue;
        };
        let is_known = |name: &str| TABLE.iter().any(|(known, _)| *known == name);
        for dependency in
            krate.dependencies.iter().filter(|dependency| repository.has_crate(&dependency.name))
        {
            let name = dependency.name.as_str();
            // Tests may depend on any crate; cargo excludes cycles.
            let is_for_tests = dependency.kind == Kind::Dev && is_known(name);
            if !allowed.contains(&name) && !is_for_tests {
                let message = format!("`{}` may not depend on `{name}`", krate.name);
                violations.push(Violation { file: krate.manifest(), line: dependency.line, message });
            }
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_points_downwards() {
        for (index, (name, allowed)) in TABLE.iter().enumerate() {
            for used in *allowed {
                let below = TABLE[..index].iter().any(|(below, _)| below == used);
                assert!(below, "`{name}` uses `{used}`, which is not below it");
            }
        }
    }
}
