//! The filters of the list of containers.

use std::ops::RangeInclusive;

use crate::backend::ApiError;
use engine_json as json;
use engine_json::container::{Inspect, Summary};
use image_reference::familiar_name;

use crate::list_filter::NamePatterns;

/// The names of the filters.
pub const CONTAINER_FILTERS: [&str; 15] = [
    "ancestor",
    "before",
    "exited",
    "expose",
    "health",
    "id",
    "is-task",
    "isolation",
    "label",
    "name",
    "network",
    "publish",
    "since",
    "status",
    "volume",
];
const STATES: [&str; 7] = ["created", "running", "paused", "restarting", "removing", "exited", "dead"];
const HEALTHS: [&str; 4] = ["none", "starting", "healthy", "unhealthy"];
/// Filters that need more than the summary of a container.
const DETAIL_FILTERS: [&str; 3] = ["exited", "expose", "health"];

/// The filters of a list.
pub struct ContainerFilter {
    include_exited: bool,
    tasks: Option<bool>,
    /// Ids of the images that `ancestor` names.
    images: Vec<String>,
    names: NamePatterns,
    filters: json::Filters,
}

impl ContainerFilter {
    /// Validates the filters. `images` are the ids of the images that `ancestor` names.
    pub fn new(filters: json::Filters, images: Vec<String>, include_exited: bool) -> Result<Self, ApiError> {
        check(&filters, "status", |state| STATES.contains(&state))?;
        check(&filters, "health", |health| HEALTHS.contains(&health))?;
        check(&filters, "exited", |code| code.parse::<i64>().is_ok())?;
        for key in ["expose", "publish"] {
            check(&filters, key, |ports| parse_ports(ports).is_some())?;
        }
        Ok(Self {
            // A filter for a state includes exited containers, as `docker ps --filter status=exited` shows.
            include_exited: include_exited || filters.has("status"),
            tasks: filters.flag("is-task")?,
            images,
            names: NamePatterns::regexes(&filters, "name")?,
            filters,
        })
    }

    /// Returns the containers that were created before one and after another; the list has the latest first.
    pub fn between(&self, containers: Vec<Summary>) -> Result<Vec<Summary>, ApiError> {
        let position = |key: &str| {
            let Some(name) = self.filters.values(key).first() else { return Ok(None) };
            // A name such as `db` takes precedence over the beginning of an id.
            let by_name = containers.iter().position(|container| is_named(container, name));
            let index =
                by_name.or_else(|| containers.iter().position(|container| container.id.starts_with(name)));
            index.map(Some).ok_or_else(|| ApiError::not_found(format!("No such container: {name}")))
        };
        let (before, since) = (position("before")?, position("since")?);
        let is_selected = |index: usize| {
            before.is_none_or(|before| index > before) && since.is_none_or(|since| index < since)
        };
        Ok(containers
            .into_iter()
            .enumerate()
            .filter(|(index, _)| is_selected(*index))
            .map(|(_, container)| container)
            .collect())
    }

    pub fn matches(&self, container: &Summary) -> bool {
        let is_alive = matches!(container.state.as_str(), "running" | "paused" | "restarting");
        (self.include_exited || is_alive)
            && self.tasks.is_none_or(|expected| {
                expected == container.labels.contains_key(engine_json::container::TASK_LABEL)
            })
            && self.filters.is_prefix("id", &container.id)
            && self.filters.is_exactly("status", &container.state)
            && self.filters.is_any("isolation", |value| matches!(value, "" | "default"))
            && self.filters.has_labels("label", &container.labels)
            && self.filters.is_any("ancestor", |image| self.comes_from(container, image))
            && self.has_name(container)
            && self.filters.is_any("network", |network| is_on_network(container, network))
            && self.filters.is_any("volume", |volume| mounts(container, volume))
            && self.filters.is_any("publish", |ports| publishes(container, ports))
    }

    /// Matches a name with and without its leading slash, since users write both.
    fn has_name(&self, container: &Summary) -> bool {
        let mut all_forms = container.names.iter().map(String::as_str).chain(names(container));
        self.names.is_empty() || all_forms.any(|name| self.names.is_match(name))
    }

    fn comes_from(&self, container: &Summary, image: &str) -> bool {
        image == container.image
            || image == familiar_name(&container.image)
            || self.images.contains(&container.image_id)
    }

    /// Returns `true` if [`Self::matches_inspect`] has anything to check.
    pub fn needs_inspect(&self) -> bool {
        DETAIL_FILTERS.iter().any(|key| self.filters.has(key))
    }

    pub fn matches_inspect(&self, container: &Inspect) -> bool {
        let state = &container.state;
        let has_run = !state.started_at.is_zero();
        let health = state.health.as_ref().map_or("none", |health| health.status.as_str());
        let exposed = || container.config.exposed_ports.keys().map(String::as_str);
        self.filters.is_any("exited", |code| !state.running && has_run && state.exit_code.to_string() == code)
            && self.filters.is_exactly("health", health)
            && self.filters.is_any("expose", |ports| exposed().any(|port| is_port_in_range(ports, port)))
    }
}

fn check(filters: &json::Filters, key: &str, is_valid: impl Fn(&str) -> bool) -> Result<(), ApiError> {
    match filters.values(key).iter().find(|value| !is_valid(value)) {
        Some(value) => Err(ApiError::bad_request(format!("invalid filter '{key}={value}'"))),
        None => Ok(()),
    }
}

fn names(container: &Summary) -> impl Iterator<Item = &str> {
    container.names.iter().map(|name| name.trim_start_matches('/'))
}

fn is_named(container: &Summary, name: &str) -> bool {
    names(container).any(|candidate| candidate == name.trim_start_matches('/'))
}

fn is_on_network(container: &Summary, network: &str) -> bool {
    let mut networks = container.network_settings.networks.iter();
    networks.any(|(name, endpoint)| name == network || endpoint.network_id.starts_with(network))
}

fn mounts(container: &Summary, volume: &str) -> bool {
    container.mounts.iter().any(|mount| {
        let name_or_path = if mount.name.is_empty() { &mount.source } else { &mount.name };
        name_or_path == volume || mount.destination == volume
    })
}

fn publishes(container: &Summary, ports: &str) -> bool {
    let mut published = container.ports.iter().filter(|port| port.public_port != 0);
    published.any(|port| is_port_in_range(ports, &format!("{}/{}", port.public_port, port.kind)))
}

/// Returns `true` if a port such as `80/tcp` matches `80`, `80/tcp` or a range such as `80-90/tcp`.
fn is_port_in_range(ports: &str, port: &str) -> bool {
    parse_ports(ports).zip(parse_ports(port)).is_some_and(|((range, protocol), (port, port_protocol))| {
        port_protocol.eq_ignore_ascii_case(protocol) && range.contains(port.start())
    })
}

/// Parses a port or a range of ports, with their protocol.
fn parse_ports(ports: &str) -> Option<(RangeInclusive<u16>, &str)> {
    let (range, protocol) = ports.split_once('/').unwrap_or((ports, "tcp"));
    let (first, last) = range.split_once('-').unwrap_or((range, range));
    Some((first.parse().ok()?..=last.parse().ok()?, protocol))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_single_or_ranges() {
        for (ports, port, expected) in [
            ("80", "80/tcp", true),
            ("80/tcp", "80/tcp", true),
            ("80/udp", "80/tcp", false),
            ("80-90", "85/tcp", true),
            ("80-90/udp", "91/udp", false),
            ("x", "80/tcp", false),
        ] {
            assert_eq!(is_port_in_range(ports, port), expected, "{ports} {port}");
        }
    }
}
