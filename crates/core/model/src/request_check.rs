//! Request checks: whether the version of an update answers HTTP requests worse than the one before.

use crate::{Service, SpecVersion, Timestamp, UpdateState};

/// Each write of a service copies its verdicts.
const VERDICTS_MAX: usize = 10;
const PROBES_MAX: usize = 8;
const PROBE_BYTES_MAX: usize = 1024;

/// The request checks of a service. They belong to updates, of which a revision can have several.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RequestCheck {
    /// The version whose update no verdict fails. Written by: `control`.
    pub skipped_version: Option<SpecVersion>,
    /// Those of the latest updates, newest first. Written by: `request-check`; `orchestrator` makes one due.
    pub verdicts: Vec<Verdict>,
}

/// The comparison of the responses of two versions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Verdict {
    /// The start of its update.
    pub started_at: Timestamp,
    pub revision: u32,
    pub version: SpecVersion,
    /// The version with which it is compared.
    pub baseline: SpecVersion,
    pub state: VerdictState,
    /// Set if the update fails because of it.
    pub fails_update: bool,
    /// Set while requests to the version fail, also if that has begun after the update.
    pub is_failing: bool,
    pub new: RequestCounts,
    pub old: RequestCounts,
}

/// The progress or the result of a request check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum VerdictState {
    #[default]
    Collecting,
    /// The update has been monitored, and waits for the result.
    Due,
    /// Requests after the update may still lead to another result.
    TooLittleEvidence,
    Passed,
    Worse,
}

impl VerdictState {
    /// Returns `true` until there is a result.
    pub fn is_pending(self) -> bool {
        matches!(self, Self::Collecting | Self::Due)
    }
}

/// The requests and probes that a version has received.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct RequestCounts {
    pub requests: u64,
    pub errors: u64,
}

impl RequestCounts {
    /// Describes the counts of a new version beside those of the old one.
    pub fn compared_with(self, old: Self) -> String {
        format!(
            "{} of {} requests failed, and {} of {} on the previous version",
            self.errors, self.requests, old.errors, old.requests
        )
    }
}

impl RequestCheck {
    /// Adds a verdict, or replaces that of the same update.
    pub fn record(&mut self, verdict: Verdict) {
        self.verdicts.retain(|it| (it.version, it.started_at) != (verdict.version, verdict.started_at));
        self.verdicts.insert(0, verdict);
        self.verdicts.truncate(VERDICTS_MAX);
    }

    /// Returns the verdict of the latest update to a version.
    pub fn of_version(&self, version: SpecVersion) -> Option<&Verdict> {
        self.verdicts.iter().find(|verdict| verdict.version == version)
    }
}

impl Service {
    /// Lets the update to the requested spec proceed whatever its verdict.
    pub fn skip_request_check(&mut self) {
        self.request_check.skipped_version = Some(self.requested_version());
    }

    /// Returns `true` while an update that is no rollback replaces tasks.
    pub fn is_updating(&self) -> bool {
        self.update_status.as_ref().is_some_and(|status| status.state == UpdateState::Updating)
    }

    /// Returns the verdict of the update that `update_status` describes.
    pub fn current_verdict(&self) -> Option<&Verdict> {
        let started_at = self.update_status.as_ref()?.started_at?;
        self.request_check.of_version(self.spec_version).filter(|verdict| verdict.started_at == started_at)
    }

    /// Returns `true` if a verdict has failed the update to a version, and no user has asked for it again.
    pub fn is_version_rejected(&self, version: SpecVersion) -> bool {
        let verdict = match version == self.spec_version {
            true => self.current_verdict(),
            false => self.request_check.of_version(version),
        };
        verdict.is_some_and(|verdict| verdict.fails_update)
    }
}

pub(crate) fn parse_probes(text: &str) -> Option<Vec<String>> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~!$&'()*+;=:@/?%[]".contains(&byte);
    let is_path = |path: &String| {
        path.starts_with('/') && path.len() <= PROBE_BYTES_MAX && path.bytes().all(is_allowed)
    };
    let paths: Vec<String> = text.split(',').map(|path| path.trim().to_owned()).collect();
    (paths.len() <= PROBES_MAX && paths.iter().all(is_path)).then_some(paths)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probes_are_a_few_paths() {
        assert_eq!(parse_probes("/, /a?b=%20").unwrap(), ["/", "/a?b=%20"]);
        for text in
            ["", "a", "/a,", "/a b", "/a\r\nb", "http://a.test/", &["/"; 9].join(","), &"/".repeat(1025)]
        {
            assert_eq!(parse_probes(text), None, "{text}");
        }
    }
}
