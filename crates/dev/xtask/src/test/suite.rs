//! The suites into which the tests are divided.

/// The start of the names of the jobs that need current releases of docker, buildx and compose.
const CLIENTS: &str = "tests/clients::";
/// The job that needs ntfy, which is installed with them.
const RECEIVERS: &str = "problem-monitor/receivers";
/// The start of the names of the jobs that need the previous release.
const PREVIOUS_RELEASE: &str = "tests/previous_release::";
/// The start of the names of the jobs that import from dockerd 28 with the classic image store.
const CLASSIC_STORE: &str = "tests/swarm::swarm_import::current_docker::";
/// The start of the names of the jobs that compare many sequences of requests with dockerd 28.
const DIFFERENTIAL: &str = "tests/swarm::differential::";
/// The starts of the names of long jobs. Their features have other end-to-end tests in the default suite.
const LONG: &[&str] = &[
    "tests/storage::backup::thousand_services",
    "tests/storage::backup_databases::",
    "tests/storage::backup_volumes::backups_continue",
    "tests/images::build_cache_property::",
    "tests/containers::daemon_crashes::two_hundred_containers",
    "tests/repair::leader_failure::repeated_elections",
    "tests/start::manual::whole_tutorial",
    "tests/operate::node_drain::ten_rounds",
    "tests/operate::planned_restart::single_manager",
    "tests/storage::postgres_faults::",
    "tests/operate::provisioning::lost_server",
    "tests/operate::provisioning::servers_become",
    "tests/deploy::release_series::thirty_judged",
    "tests/deploy::release_series::twenty_releases",
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Suite {
    /// `make test`
    Default,
    /// `make test-clients`
    Clients,
    /// `make test-release`
    Release,
}

impl Suite {
    /// Returns `true` if a run of this suite includes a job. With filters, its name must contain one of them.
    pub fn selects(self, job: &str, filters: &[String]) -> bool {
        if !filters.is_empty() && !filters.iter().any(|filter| job.contains(filter)) {
            return false;
        }
        if job.starts_with(CLIENTS) || job.starts_with(RECEIVERS) {
            self == Self::Clients
        } else if [PREVIOUS_RELEASE, CLASSIC_STORE, DIFFERENTIAL].iter().any(|start| job.starts_with(start)) {
            self == Self::Release
        } else if LONG.iter().any(|long| job.starts_with(long)) {
            // It needs nothing that the default suite lacks, so that its name suffices.
            self == Self::Release || (self == Self::Default && !filters.is_empty())
        } else {
            self == Self::Default
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_job_is_in_one_suite_and_a_long_one_also_runs_by_its_name() {
        use Suite::{Clients, Default, Release};
        let long = "tests/storage::postgres_faults::rows";

        for (job, filter, expected) in [
            ("dns/server", None, &[Default][..]),
            ("dns/server", Some("dns"), &[Default]),
            ("dns/server", Some("secrets"), &[]),
            ("tests/clients::build", None, &[Clients]),
            ("tests/clients::build", Some("build"), &[Clients]),
            ("tests/previous_release::upgrade", Some("upgrade"), &[Release]),
            (long, None, &[Release]),
            (long, Some("postgres"), &[Default, Release]),
        ] {
            let filters = Vec::from_iter(filter.map(str::to_owned));

            let suites = [Default, Clients, Release].into_iter().filter(|suite| suite.selects(job, &filters));

            assert_eq!(Vec::from_iter(suites), expected, "{job} {filter:?}");
        }
    }
}
