//! The limits of what a build keeps in memory. Those of the expansion of instructions are in the crate `dockerfile`.
//!
//! A stage copies the configuration and the history of its base, and each entry of the history repeats the author and
//! the arguments. A short Dockerfile can therefore multiply a long value.

use std::collections::BTreeMap;

use crate::Error;
use crate::stage::StageState;

/// The maximum size of the configuration of an image. A pull accepts no larger one.
const CONFIG_BYTES_MAX: usize = 8 << 20;
/// The maximum size of the configurations and arguments of all stages.
const STAGES_BYTES_MAX: usize = 128 << 20;
/// The maximum number of stages that wait for each other because of `ONBUILD` triggers. Each takes space on the stack.
const NESTED_STAGES_MAX: usize = 16;

/// The finished stages of a build, by their index.
#[derive(Default)]
pub(crate) struct Stages {
    pub(crate) states: BTreeMap<usize, StageState>,
    size_bytes: usize,
    /// The number of stages that wait for another one.
    waiting: usize,
}

impl Stages {
    /// Adds a finished stage.
    pub(crate) fn insert(&mut self, index: usize, state: StageState) -> Result<(), Error> {
        let args = state.args.iter().map(|(name, value)| 2 * size_of::<String>() + name.len() + value.len());
        self.size_bytes += encode_config(&state)?.len() + args.sum::<usize>();
        if self.size_bytes > STAGES_BYTES_MAX {
            return Err(Error::StagesTooLarge { mebibytes: STAGES_BYTES_MAX >> 20 });
        }
        self.states.insert(index, state);
        Ok(())
    }

    /// Notes that a stage waits for one that its trigger needs.
    pub(crate) fn begin_wait(&mut self) -> Result<(), Error> {
        self.waiting += 1;
        if self.waiting > NESTED_STAGES_MAX { Err(Error::NestedTriggers(NESTED_STAGES_MAX)) } else { Ok(()) }
    }

    pub(crate) fn end_wait(&mut self) {
        self.waiting -= 1;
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
    use image::Platform;

    use super::*;

    #[test]
    fn a_history_that_repeats_a_long_author_is_refused() {
        let mut state = StageState::scratch(Platform::host());
        state.set_author(&"x".repeat(3 << 20));

        state.add_config_step("USER a");
        let first = encode_config(&state).map(drop);
        state.add_config_step("USER b");
        let second = encode_config(&state).map(drop);

        assert!(first.is_ok() && matches!(second, Err(Error::ConfigTooLarge { mebibytes: 8 })));
    }

    #[test]
    fn stages_are_limited_in_size_and_nesting() {
        let mut state = StageState::scratch(Platform::host());
        state.args.insert("A".into(), "x".repeat(8 << 20));
        let mut stages = Stages::default();

        let inserted = (0..20).take_while(|index| stages.insert(*index, state.derive()).is_ok()).count();
        let nested = (0..20).take_while(|_| stages.begin_wait().is_ok()).count();

        assert_eq!((inserted, nested), (15, NESTED_STAGES_MAX));
    }
}
