//! Conversion of request checks.

use model::{RequestCheck, SpecVersion, Timestamp, Verdict};

use crate::field::{convert_enum, convert_list, required, to_messages};
use crate::{Error, pb};

same!(RequestCounts { requests, errors });

impl From<&RequestCheck> for pb::RequestCheck {
    fn from(check: &RequestCheck) -> Self {
        let RequestCheck { skipped_version, verdicts } = check;
        Self {
            skipped_version: skipped_version.map_or(0, |version| version.0),
            verdicts: to_messages(verdicts),
        }
    }
}

impl TryFrom<pb::RequestCheck> for RequestCheck {
    type Error = Error;

    fn try_from(check: pb::RequestCheck) -> Result<Self, Error> {
        let pb::RequestCheck { skipped_version, verdicts } = check;
        Ok(Self {
            skipped_version: (skipped_version != 0).then_some(SpecVersion(skipped_version)),
            verdicts: convert_list(verdicts, "verdicts")?,
        })
    }
}

impl From<&Verdict> for pb::Verdict {
    fn from(verdict: &Verdict) -> Self {
        let Verdict { started_at, revision, version, baseline, state, fails_update, is_failing, new, old } =
            *verdict;
        Self {
            started_at: started_at.0,
            revision,
            version: version.0,
            baseline: baseline.0,
            state: pb::VerdictState::from(state).into(),
            fails_update,
            is_failing,
            new: Some((&new).into()),
            old: Some((&old).into()),
        }
    }
}

impl TryFrom<pb::Verdict> for Verdict {
    type Error = Error;

    fn try_from(verdict: pb::Verdict) -> Result<Self, Error> {
        let pb::Verdict {
            started_at,
            revision,
            version,
            baseline,
            state,
            fails_update,
            is_failing,
            new,
            old,
        } = verdict;
        Ok(Self {
            started_at: Timestamp(started_at),
            revision,
            version: SpecVersion(version),
            baseline: SpecVersion(baseline),
            state: convert_enum(state, "state")?,
            fails_update,
            is_failing,
            new: required(new, "new")?.into(),
            old: required(old, "old")?.into(),
        })
    }
}
