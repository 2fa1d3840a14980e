//! The queue of proposals, which forms the batches of the group commit. Pure.
//!
//! Each batch costs a sync on every manager and a round of messages, whatever its size. So while many proposals are
//! outstanding, the next batch waits until it has a share of that number, or until an interval since the previous batch has
//! passed. Proposals of few writers, and those after a pause, are not delayed.

use std::time::{Duration, Instant};

/// The number of proposals that may wait. Further ones are rejected.
const QUEUE_MAX: usize = 4096;
/// The number of outstanding proposals from which batches wait.
const CONCURRENCY_MIN: usize = 8;
/// The largest size that a batch waits for, before scaling.
const TARGET_MAX: usize = 128;
const INTERVAL_PER_PROPOSAL: Duration = Duration::from_micros(300);
const INTERVAL_MAX: Duration = Duration::from_millis(10);
/// The size and the interval grow with each multiple of this number of outstanding proposals. With this many writers,
/// queueing takes longer than the interval.
const CONCURRENCY_PER_SCALE: usize = 2 * TARGET_MAX;
const SCALE_MAX: usize = 4;

pub(crate) struct Batcher<P> {
    queued: Vec<P>,
    /// The size at which the batch is due.
    target: usize,
    /// The time at which a smaller batch is due.
    deadline: Option<Instant>,
    /// The highest number of outstanding proposals since the previous batch.
    concurrency: usize,
}

/// The result of adding a proposal.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum PushResult {
    Queued,
    /// The proposal has made the batch due.
    BatchDue,
    QueueFull,
}

impl<P> Batcher<P> {
    pub fn new() -> Self {
        Self { queued: Vec::new(), target: 1, deadline: None, concurrency: 0 }
    }

    pub fn push(&mut self, proposal: P) -> PushResult {
        if self.queued.len() >= QUEUE_MAX {
            return PushResult::QueueFull;
        }
        self.queued.push(proposal);
        if self.queued.len() == self.target { PushResult::BatchDue } else { PushResult::Queued }
    }

    /// Returns the time at which [`take_due`](Self::take_due) must be called, even if nothing is queued yet.
    pub fn deadline(&self) -> Option<Instant> {
        self.deadline
    }

    /// Returns the batch if it is due. `in_flight` is the number of earlier proposals that are not applied yet.
    pub fn take_due(&mut self, in_flight: usize, now: Instant) -> Vec<P> {
        self.concurrency = self.concurrency.max(in_flight + self.queued.len());
        if self.queued.len() < self.target && self.deadline.is_some_and(|deadline| now < deadline) {
            return Vec::new();
        }
        let Self { queued, concurrency, .. } = std::mem::replace(self, Self::new());
        if concurrency >= CONCURRENCY_MIN && !queued.is_empty() {
            // The remaining third keeps the processors busy during the commit.
            let target = (concurrency * 2 / 3).min(TARGET_MAX);
            let interval = (INTERVAL_PER_PROPOSAL * target as u32).min(INTERVAL_MAX);
            let scale = (concurrency / CONCURRENCY_PER_SCALE).clamp(1, SCALE_MAX);
            self.target = target * scale;
            self.deadline = Some(now + interval * scale as u32);
        }
        queued
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after_batch(size: usize, now: Instant) -> Batcher<usize> {
        let mut batcher = Batcher::new();
        (0..size).for_each(|proposal| _ = batcher.push(proposal));
        assert_eq!(batcher.take_due(0, now).len(), size);
        batcher
    }

    #[test]
    fn proposals_of_few_writers_are_due_at_once() {
        let now = Instant::now();
        let mut batcher = after_batch(CONCURRENCY_MIN - 1, now);

        assert_eq!(batcher.push(1), PushResult::BatchDue);
        assert_eq!(batcher.take_due(0, now), [1]);
    }

    #[test]
    fn batch_waits_for_two_thirds_of_many_writers() {
        let now = Instant::now();
        let mut batcher = after_batch(9, now);

        for proposal in 1..6 {
            assert_eq!(batcher.push(proposal), PushResult::Queued);
            assert!(batcher.take_due(0, now).is_empty());
        }

        assert_eq!(batcher.push(6), PushResult::BatchDue);
        assert_eq!(batcher.take_due(0, now), [1, 2, 3, 4, 5, 6]);
    }

    #[test]
    fn deadline_releases_a_smaller_batch_and_ends_the_waiting() {
        for size in [0, 2] {
            let now = Instant::now();
            let mut batcher = after_batch(500, now);
            (0..size).for_each(|proposal| _ = batcher.push(proposal));

            assert_eq!(batcher.deadline(), Some(now + INTERVAL_MAX));
            assert_eq!(batcher.take_due(0, now + INTERVAL_MAX).len(), size);
            assert_eq!((batcher.deadline(), batcher.push(1)), (None, PushResult::BatchDue));
        }
    }

    #[test]
    fn size_and_interval_grow_with_hundreds_of_writers() {
        for (writers, size, milliseconds) in
            [(64, 42, 10), (511, 128, 10), (512, 256, 20), (QUEUE_MAX, 512, 40)]
        {
            let now = Instant::now();
            let mut batcher = after_batch(writers, now);

            let due_at = (1..=writers).find(|proposal| batcher.push(*proposal) == PushResult::BatchDue);

            assert_eq!(due_at, Some(size));
            assert_eq!(batcher.deadline(), Some(now + Duration::from_millis(milliseconds)));
        }
    }

    #[test]
    fn full_queue_rejects_proposals() {
        let mut batcher = Batcher::new();

        let rejected = (0..=QUEUE_MAX).find(|proposal| batcher.push(*proposal) == PushResult::QueueFull);

        assert_eq!(rejected, Some(QUEUE_MAX));
    }
}
