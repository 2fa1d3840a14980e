//! Conversion of request checks.

use model::{RequestCheck, SpecVersion, Verdict};

use crate::Error;
use crate::field::Field;

messages! {
    Verdict { started_at, revision, version, baseline, state, fails_update, is_failing, new, old }
    RequestCheck { skipped_version, verdicts }
}

same!(RequestCounts { requests, errors });

impl Field<u32> for Option<SpecVersion> {
    fn encode(&self) -> u32 {
        self.map_or(0, |version| version.0)
    }

    fn decode(number: u32) -> Result<Self, Error> {
        Ok((number != 0).then_some(SpecVersion(number)))
    }
}
