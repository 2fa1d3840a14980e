//! Tracks which assignments a node has applied.

use std::collections::VecDeque;

/// The assignments sent to a node and their acknowledgement.
#[derive(Debug, Clone, Default)]
pub(crate) struct AssignmentProgress {
    /// All changes up to this log index were sent.
    sent_index: u64,
    /// Unacknowledged assignments that affect networks, oldest first, each with the value of `sent_index` before
    /// it.
    unacknowledged: VecDeque<(u64, u64)>,
}

impl AssignmentProgress {
    /// Records that an assignment with this log index was sent, and that it affects networks.
    pub fn assignment_sent(&mut self, log_index: u64) {
        self.unacknowledged.push_back((log_index, self.sent_index));
    }

    /// Records that all changes up to this log index were sent.
    pub fn all_sent(&mut self, log_index: u64) {
        self.sent_index = log_index;
    }

    /// Records that the node has applied all assignments up to this log index.
    pub fn applied(&mut self, log_index: u64) {
        while self.unacknowledged.front().is_some_and(|(open, _)| *open <= log_index) {
            self.unacknowledged.pop_front();
        }
    }

    /// Returns the log index up to which the node has applied all changes that concern it.
    pub fn applied_index(&self) -> u64 {
        self.unacknowledged.front().map_or(self.sent_index, |(_, before)| *before)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sent_index_counts_once_it_is_applied() {
        let mut progress = AssignmentProgress::default();
        assert_eq!(progress.applied_index(), 0);

        progress.assignment_sent(5);
        progress.all_sent(5);
        assert_eq!(
            progress.applied_index(),
            0,
            "nothing is known of a node before it has its first set in force"
        );
        progress.applied(5);
        assert_eq!(progress.applied_index(), 5);

        progress.all_sent(8);
        assert_eq!(progress.applied_index(), 8, "nothing of it concerned the node");
        progress.assignment_sent(9);
        progress.assignment_sent(12);
        progress.all_sent(14);
        assert_eq!(progress.applied_index(), 8);
        progress.applied(9);
        assert_eq!(progress.applied_index(), 8);
        progress.applied(12);
        assert_eq!(progress.applied_index(), 14);
    }
}
