//! Profiles, which select the services of a project.

use std::collections::BTreeSet;

use crate::host::HostEnvironment;
use crate::request::{LoadRequest, Scope};
use crate::yaml::{Node, Tag};

/// The profile that enables all services.
const EVERY_PROFILE: &str = "*";

/// The active profiles.
#[derive(Default)]
pub(crate) struct Profiles(BTreeSet<String>);

impl Profiles {
    pub(crate) fn new(scope: &Scope, request: &LoadRequest, host: &dyn HostEnvironment) -> Self {
        let variable = scope.variable("COMPOSE_PROFILES", request, host).unwrap_or_default();
        Self(variable.split(',').map(|name| name.trim().to_owned()).chain(request.profiles.clone()).collect())
    }

    /// Returns `true` if a service has no profile, or an active one.
    pub(crate) fn is_enabled(&self, service: &Node) -> bool {
        let items = service.items_of("profiles").iter().filter(|item| item.tag != Tag::Reset);
        let mut names = items.filter_map(Node::as_text).peekable();
        names.peek().is_none() || self.0.contains(EVERY_PROFILE) || names.any(|name| self.0.contains(name))
    }
}
