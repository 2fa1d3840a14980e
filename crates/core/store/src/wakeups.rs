//! Wakeups: the times at which the planner has to run again although nothing changed.

use std::collections::BTreeMap;

use model::Timestamp;

use crate::Touched;

/// Scheduled planning passes by time, each with the objects to plan.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Wakeups(BTreeMap<Timestamp, Touched>);

impl Wakeups {
    /// Schedules a pass over these objects.
    pub fn add(&mut self, time: Timestamp, at: Touched) {
        self.0.entry(time).or_default().merge(at);
    }

    /// Returns the time of the next wakeup, if there is one.
    pub fn next_at(&self) -> Option<Timestamp> {
        self.0.keys().next().copied()
    }

    /// Returns the objects whose wakeups are due.
    pub fn due(&self, now: Timestamp) -> Touched {
        let mut due = Touched::empty();
        self.0.range(..=now).for_each(|(_, at)| due.merge(at.clone()));
        due
    }

    /// Removes the wakeups that were due at `now` and adds those that the pass requested.
    pub fn advance(&mut self, now: Timestamp, requested: Self) {
        while self.0.first_entry().is_some_and(|first| *first.key() <= now) {
            self.0.pop_first();
        }
        requested.0.into_iter().for_each(|(time, at)| self.add(time, at));
    }
}

#[cfg(test)]
mod tests {
    use model::ServiceId;

    use super::*;
    use crate::ServiceExtent;

    fn service(id: u128) -> Touched {
        Touched::for_service(ServiceId::from_bits(id), ServiceExtent::Whole)
    }

    #[test]
    fn due_wakeups_are_merged_and_fire_once() {
        let mut wakeups = Wakeups::default();
        for (time, id) in [(3, 1), (5, 2), (9, 3)] {
            wakeups.add(Timestamp(time), service(id));
        }
        let mut first_two = service(1);
        first_two.merge(service(2));

        assert_eq!(wakeups.next_at(), Some(Timestamp(3)));
        assert!(wakeups.due(Timestamp(2)).is_empty());
        assert_eq!(wakeups.due(Timestamp(5)), first_two);

        let mut requested = Wakeups::default();
        requested.add(Timestamp(9), service(4));
        wakeups.advance(Timestamp(5), requested);

        let mut last_slots = service(3);
        last_slots.merge(service(4));
        assert_eq!((wakeups.next_at(), wakeups.due(Timestamp(9))), (Some(Timestamp(9)), last_slots));
        wakeups.advance(Timestamp(9), Wakeups::default());
        assert_eq!(wakeups, Wakeups::default());
    }
}
