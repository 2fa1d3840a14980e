//! The suites into which the tests are divided.

/// The start of the names of the end-to-end tests that need no more than the demo.
const SMOKE: &str = "smoke::";
/// The starts of the names of the tests that need current releases of docker, buildx, compose or ntfy.
const CLIENTS: &[&str] = &["clients::", "problem-monitor/receivers"];
/// The starts of the names of the tests that need the previous release or dockerd 28.
const OTHER_RELEASES: &[&str] =
    &["previous_release::", "swarm::swarm_import::current_docker::", "swarm::differential::"];
/// The starts of the names of long tests. Their features have other end-to-end tests in `make test-all`.
const LONG: &[&str] = &[
    "simulation/long_runs",
    "storage::backup::thousand_services",
    "storage::backup_databases::",
    "storage::backup_volumes::backups_continue",
    "images::build_cache_property::",
    "containers::daemon_crashes::two_hundred_containers",
    "repair::elections::",
    "start::manual::whole_tutorial",
    "operate::node_drain::ten_rounds",
    "operate::upgrade::upgrade_and_rollback",
    "swarm::swarm_import::switch::database_survives_killed",
    "operate::planned_restart::single_manager",
    "storage::database_layouts::all_layouts",
    "storage::postgres_faults::",
    "storage::standbys::automatic_takeover",
    "storage::standbys::faults::",
    "storage::standbys::mariadb_survives",
    "storage::standbys::other_user",
    "storage::standbys::standby_starts_anew",
    "storage::standbys::takeover_is_refused",
    "operate::provisioning::host_settings::servers_with_firewalld",
    "operate::provisioning::lost_server",
    "operate::provisioning::servers_become",
    "deploy::plain_releases::",
    "deploy::release_series::thirty_judged",
    "deploy::release_series::twenty_releases",
];

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Suite {
    /// `make test`: the tests of `cargo test`, and a few end-to-end tests where labs work
    Basic,
    /// What `make test-all` adds: the tests that need root or outside programs
    System,
    /// `make test-clients`: the tests with current docker, buildx and compose
    Clients,
    /// `make test-release`: the long tests, and those with the previous release
    Release,
}

impl Suite {
    /// Returns the suite of an end-to-end test, or of a program that `cargo test` leaves out.
    pub fn of(test: &str) -> Self {
        if test.starts_with(SMOKE) {
            Self::Basic
        } else if starts_with_any(test, CLIENTS) {
            Self::Clients
        } else if starts_with_any(test, OTHER_RELEASES) || starts_with_any(test, LONG) {
            Self::Release
        } else {
            Self::System
        }
    }

    /// Returns `true` if a run of this suite includes an end-to-end test. With filters, its name must contain one of them.
    pub fn selects(self, test: &str, filters: &[String]) -> bool {
        if filters.is_empty() {
            return self == Self::of(test);
        }
        // Only the target of their suite provides the programs of these tests. For the others, the name suffices.
        let needs_its_suite = starts_with_any(test, CLIENTS) || starts_with_any(test, OTHER_RELEASES);
        let can_run = self == Self::of(test) || (self == Self::Basic && !needs_its_suite);
        can_run && filters.iter().any(|filter| test.contains(filter))
    }
}

fn starts_with_any(name: &str, starts: &[&str]) -> bool {
    starts.iter().any(|start| name.starts_with(start))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_test_is_in_one_suite_and_most_also_run_by_their_name() {
        use Suite::{Basic, Clients, Release, System};
        let long = "storage::postgres_faults::rows";

        for (test, filter, expected) in [
            ("smoke::scale", None, &[Basic][..]),
            ("smoke::application::contract", None, &[Basic]),
            ("application::contract", None, &[System]),
            ("networks::dns::names", None, &[System]),
            ("networks::dns::names", Some("dns"), &[Basic, System]),
            ("networks::dns::names", Some("secrets"), &[]),
            ("clients::build", None, &[Clients]),
            ("clients::build", Some("build"), &[Clients]),
            ("previous_release::upgrade", Some("upgrade"), &[Release]),
            (long, None, &[Release]),
            (long, Some("postgres"), &[Basic, Release]),
        ] {
            let filters = Vec::from_iter(filter.map(str::to_owned));

            let suites =
                [Basic, System, Clients, Release].into_iter().filter(|suite| suite.selects(test, &filters));

            assert_eq!(Vec::from_iter(suites), expected, "{test} {filter:?}");
        }
    }
}
