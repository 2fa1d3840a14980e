//! The problems that the commands on networks and routes show.

use crate::{ObjectKind, Problem};

impl Problem {
    /// Returns `true` if it is about networks, firewalls or names.
    pub fn is_about_networks(&self) -> bool {
        self.objects().any(|object| object.kind == ObjectKind::Network)
            || matches!(self.kind.as_str(), "firewall-drop" | "name-unresolved" | "port-unavailable")
    }

    /// Returns `true` if it is about routes, their certificates or ports.
    pub fn is_about_routes(&self) -> bool {
        self.object.kind == ObjectKind::Route
            || self.kind.starts_with("route-")
            || (self.object.kind == ObjectKind::Cluster && self.kind == "port-unavailable")
    }

    /// Returns `true` if it keeps requests from tasks that run.
    pub fn blocks_requests(&self) -> bool {
        matches!(
            self.kind.as_str(),
            "data-path-blocked" | "firewall-drop" | "mtu-too-large" | "not-listening"
        )
    }
}
