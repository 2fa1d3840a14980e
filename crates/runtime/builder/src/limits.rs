//! The limits of what a build keeps in memory. Those of the expansion of instructions are in the crate `dockerfile`.
//!
//! A stage copies the configuration and the history of its base, and each entry of the history repeats the author and
//! the arguments. A short Dockerfile can therefore multiply a long value.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::Error;
use crate::stage::StageState;

/// The maximum size of the configuration of an image. A pull accepts no larger one.
const CONFIG_BYTES_MAX: usize = 8 << 20;
/// The maximum size of the configurations and arguments of all stages.
const STAGES_BYTES_MAX: usize = 128 << 20;

/// The bytes that the stages of a build keep.
#[derive(Debug, Default)]
pub(crate) struct StageBudget(AtomicUsize);

impl StageBudget {
    pub(crate) fn deduct(&self, bytes: usize) -> Result<(), Error> {
        if self.0.fetch_add(bytes, Ordering::Relaxed) + bytes > STAGES_BYTES_MAX {
            return Err(Error::StagesTooLarge { mebibytes: STAGES_BYTES_MAX >> 20 });
        }
        Ok(())
    }

    pub(crate) fn deduct_texts<'a>(&self, texts: impl IntoIterator<Item = &'a String>) -> Result<(), Error> {
        self.deduct(texts.into_iter().map(|text| size_of::<String>() + text.len()).sum())
    }

    pub(crate) fn deduct_args(&self, args: &BTreeMap<String, String>) -> Result<(), Error> {
        self.deduct_texts(args.keys().chain(args.values()))
    }
}

/// Returns the configuration of a stage as it is stored, or an error if it is too large.
pub(crate) fn encode_config(state: &StageState) -> Result<Vec<u8>, Error> {
    let encoded = state.content().encode();
    if encoded.len() > CONFIG_BYTES_MAX {
        return Err(Error::ConfigTooLarge { mebibytes: CONFIG_BYTES_MAX >> 20 });
    }
    Ok(encoded)
}

#[cfg(test)]
mod tests {
    use image::{Digest, Platform};

    use super::*;

    #[test]
    fn history_that_repeats_a_long_author_is_refused() {
        let mut state = StageState::scratch(Platform::host());
        state.set_author(&"x".repeat(3 << 20));

        state.add_config_step("USER a", Digest::of(b"a"), 0);
        let first = encode_config(&state).map(drop);
        state.add_config_step("USER b", Digest::of(b"b"), 0);
        let second = encode_config(&state).map(drop);

        assert!(first.is_ok() && matches!(second, Err(Error::ConfigTooLarge { mebibytes: 8 })));
    }
}
