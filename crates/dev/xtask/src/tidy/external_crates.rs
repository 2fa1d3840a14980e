//! Restricts external crates that shape the code around them to few crates of ours.

use super::repository::Repository;
use super::{Rule, Violation};

pub const RULE: Rule = Rule {
    name: "external crates",
    description: "an external crate that shapes the code around it is used by few: prost and its generated code in `wire` and `buildkit-wire`, \
           raft and its protobuf in `consensus`, system calls in the crates for kernel features; others use our own types",
    check,
};

/// External crates, and the crates of ours that may use them.
const ALLOWED_USERS: &[(&[&str], &[&str])] = &[
    (&["prost", "tonic-prost", "tonic-prost-build", "protox"], &["wire", "buildkit-wire"]),
    (&["raft", "protobuf", "slog"], &["consensus"]),
    (
        &["nix"],
        &[
            "cgroup",
            "node-metrics",
            "disk-space",
            "daemon",
            "identity",
            "privilege",
            "shim",
            "container",
            "archive",
            "file-sync",
            "backup-repository",
            "volume",
            "netlink",
            "network",
            "ingress",
            "dataplane",
            "userspace-wireguard",
            "image",
            "builder",
            "lab",
            "bench",
            "task-runtime",
            "membership",
            "drover",
        ],
    ),
    // `image` uses it for errno values, `privilege` for system call numbers. Its functions are unsafe, which another
    // rule excludes.
    (
        &["libc"],
        &["cgroup", "privilege", "shim", "archive", "netlink", "network", "image", "daemon", "simulation"],
    ),
    (&["encoding_rs"], &["text-file"]),
    (&["rtnetlink"], &["netlink"]),
    (
        &["reqwest"],
        &[
            "http-client",
            "registry-client",
            "node-metrics",
            "acme",
            "ingress",
            "dns-provider",
            "backup-repository",
            "problem-monitor",
        ],
    ),
    (&["rustic_core", "rusty-s3"], &["backup-repository"]),
    (&["instant-acme"], &["acme"]),
    (&["gotatun"], &["userspace-wireguard"]),
    (
        &["rcgen"],
        &[
            "identity",
            "simulation",
            "server-certificate",
            "control",
            "acme",
            "ingress",
            "http-client",
            "image",
            "registry-client",
        ],
    ),
    (&["x509-parser"], &["identity", "server-certificate", "http-client"]),
    (&["axum"], &["docker-api", "node-client", "registry-server", "simulation", "testkit"]),
    (&["imbl"], &["store", "wire", "ingress", "router"]),
    (
        &["clap"],
        &[
            "flags",
            "build-cli",
            "container-cli",
            "service-cli",
            "provision-cli",
            "import-cli",
            "cli",
            "drover",
            "xtask",
            "bench",
            "simulation",
        ],
    ),
];

fn check(repository: &Repository) -> Vec<Violation> {
    let mut violations = Vec::new();
    for krate in &repository.crates {
        for dependency in &krate.dependencies {
            let owners =
                ALLOWED_USERS.iter().find(|(outside, _)| outside.contains(&dependency.name.as_str()));
            let Some((_, owners)) = owners else { continue };
            if !owners.contains(&krate.name.as_str()) {
                let message = format!(
                    "`{}` uses `{}`, which only {} may use",
                    krate.name,
                    dependency.name,
                    owners.join(", ")
                );
                violations.push(Violation { file: krate.manifest(), line: dependency.line, message });
            }
        }
    }
    violations
}
