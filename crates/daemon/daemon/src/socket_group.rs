//! The group that may use the Unix sockets of the Engine API.

use crate::api_config::ApiConfig;
use crate::docker_socket;

/// Returns the id of the group; `None` leaves the sockets to root.
pub fn resolve(api: &ApiConfig) -> Option<u32> {
    // A static binary cannot load the modules of NSS.
    let groups = std::fs::read_to_string("/etc/group").unwrap_or_default();
    match api.group.as_deref() {
        None if api.docker_socket => find(&groups, docker_socket::GROUP),
        None | Some("") => None,
        Some(group) => find(&groups, group).or_else(|| {
            tracing::warn!(
                group,
                "the group of the sockets is not in /etc/group: create it, or set its number"
            );
            None
        }),
    }
}

fn find(groups: &str, group: &str) -> Option<u32> {
    let id = |line: &str| line.strip_prefix(group)?.strip_prefix(':')?.split(':').nth(1)?.parse().ok();
    groups.lines().find_map(id).or_else(|| group.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_are_found_by_name_or_number() {
        let groups = "root:x:0:\ndocker-users:x:5:\ndocker:x:998:app,ci\n";

        assert_eq!(["docker", "7", "dock"].map(|group| find(groups, group)), [Some(998), Some(7), None]);
    }
}
