//! Conversion of the progress of rebalancing.

use model::{Rebalance, RebalanceState, TaskMove, Timestamp};

use crate::field::{convert_list, convert_required, to_messages};
use crate::{Error, pb};

impl From<&Rebalance> for pb::Rebalance {
    fn from(rebalance: &Rebalance) -> Self {
        let Rebalance { state, started_at, resume_at, nodes_hash, moving, moved, moved_count, message } =
            rebalance;
        Self {
            has_succeeded: match state {
                RebalanceState::Running => None,
                RebalanceState::Completed => Some(true),
                RebalanceState::Failed => Some(false),
            },
            started_at: started_at.0,
            resume_at: resume_at.0,
            nodes_hash: *nodes_hash,
            moving: to_messages(moving),
            moved: to_messages(moved),
            moved_count: *moved_count,
            message: message.clone(),
        }
    }
}

impl TryFrom<pb::Rebalance> for Rebalance {
    type Error = Error;

    fn try_from(rebalance: pb::Rebalance) -> Result<Self, Error> {
        let pb::Rebalance {
            has_succeeded,
            started_at,
            resume_at,
            nodes_hash,
            moving,
            moved,
            moved_count,
            message,
        } = rebalance;
        Ok(Self {
            state: match has_succeeded {
                None => RebalanceState::Running,
                Some(true) => RebalanceState::Completed,
                Some(false) => RebalanceState::Failed,
            },
            started_at: Timestamp(started_at),
            resume_at: Timestamp(resume_at),
            nodes_hash,
            moving: convert_list(moving, "moving")?,
            moved: convert_list(moved, "moved")?,
            moved_count,
            message,
        })
    }
}

impl From<&TaskMove> for pb::TaskMove {
    fn from(task_move: &TaskMove) -> Self {
        let TaskMove { slot, old, new, from, to, ready_at } = *task_move;
        Self {
            slot,
            old: Some(old.into()),
            new: Some(new.into()),
            from: Some(from.into()),
            to: Some(to.into()),
            ready_at: ready_at.map(|time| time.0),
        }
    }
}

impl TryFrom<pb::TaskMove> for TaskMove {
    type Error = Error;

    fn try_from(task_move: pb::TaskMove) -> Result<Self, Error> {
        let pb::TaskMove { slot, old, new, from, to, ready_at } = task_move;
        Ok(Self {
            slot,
            old: convert_required(old, "old")?,
            new: convert_required(new, "new")?,
            from: convert_required(from, "from")?,
            to: convert_required(to, "to")?,
            ready_at: ready_at.map(Timestamp),
        })
    }
}
