//! Conversion of the progress of rebalancing.

use model::{Rebalance, RebalanceState, TaskMove};

use crate::Error;
use crate::field::Field;

messages! {
    Rebalance {
        state as has_succeeded, started_at, resume_at, nodes_hash, moving, moved, moved_count, message,
    }
    TaskMove { slot, old, new, from, to, ready_at }
}

impl Field<Option<bool>> for RebalanceState {
    fn encode(&self) -> Option<bool> {
        match self {
            Self::Running => None,
            Self::Completed => Some(true),
            Self::Failed => Some(false),
        }
    }

    fn decode(has_succeeded: Option<bool>) -> Result<Self, Error> {
        Ok(match has_succeeded {
            None => Self::Running,
            Some(true) => Self::Completed,
            Some(false) => Self::Failed,
        })
    }
}
