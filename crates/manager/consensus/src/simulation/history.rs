//! The state machine of the simulation.

use std::sync::Arc;

use crate::state_machine::StateMachine;

/// The applied writes, each with its index and its number.
pub(super) type Writes = Arc<Vec<(u64, u64)>>;

/// A state machine that records every applied write.
#[derive(Default)]
pub(super) struct History(Writes);

/// Returns the entry of a write: its number, and padding so that frames of the log span several sectors.
pub(super) fn encode_write(number: u64, padding_bytes: usize) -> Vec<u8> {
    [number.to_le_bytes().as_slice(), &vec![0; padding_bytes]].concat()
}

fn decode_number(bytes: &[u8]) -> u64 {
    u64::from_le_bytes(*bytes.first_chunk().expect("the simulation has encoded a number"))
}

impl StateMachine for History {
    type View = Writes;
    type RestoreError = std::convert::Infallible;

    fn apply(&mut self, index: u64, entry: &[u8]) -> Vec<u8> {
        Arc::make_mut(&mut self.0).push((index, decode_number(entry)));
        Vec::new()
    }

    fn view(&self) -> Writes {
        self.0.clone()
    }

    fn snapshot(&self) -> Box<dyn FnOnce() -> Vec<u8> + Send> {
        let writes = self.0.clone();
        Box::new(move || {
            let mut bytes = Vec::new();
            for (index, number) in writes.iter() {
                bytes.extend_from_slice(&index.to_le_bytes());
                bytes.extend_from_slice(&number.to_le_bytes());
            }
            bytes
        })
    }

    fn restore(&mut self, data: &[u8]) -> Result<(), Self::RestoreError> {
        self.0 =
            Arc::new(data.chunks(16).map(|pair| (decode_number(pair), decode_number(&pair[8..]))).collect());
        Ok(())
    }
}
