//! Orders the events of concurrent stages as if one had run after the other, for output as plain text. Pure.

use std::collections::{BTreeMap, HashMap};

use builder::{ClassicEvent, Event, Outcome, StepId};

/// A stage with more waiting output is printed before its turn.
const WAITING_BYTES_MAX: usize = 8 << 20;

/// Passes on the events of the first unfinished stage, and keeps those of later ones.
#[derive(Debug, Default)]
pub(crate) struct StageOrder {
    waiting: BTreeMap<usize, Vec<Event>>,
    waiting_bytes: usize,
    stages: HashMap<StepId, usize>,
}

impl StageOrder {
    /// Returns the events that can be printed after this one has happened.
    pub(crate) fn push(&mut self, event: Event) -> Vec<Event> {
        let stage = match &event {
            Event::Planned { stages, .. } => {
                self.waiting = stages.iter().map(|stage| (*stage, Vec::new())).collect();
                self.waiting_bytes = 0;
                None
            }
            Event::Classic { stage, event: ClassicEvent::Step(step) } => {
                self.stages.insert(*step, *stage);
                return Vec::new();
            }
            Event::Classic { stage, .. } => Some(*stage),
            Event::Log { step, .. } | Event::Finished { step, .. } => self.stages.get(step).copied(),
            Event::Parsed
            | Event::Started { .. }
            | Event::Pull { .. }
            | Event::Transferred { .. }
            | Event::Warning(_) => None,
        };
        let Some(waiting) = stage.and_then(|stage| self.waiting.get_mut(&stage)) else { return vec![event] };
        let mut ready = Vec::new();
        let has_failed = matches!(event, Event::Finished { outcome: Outcome::Failed(_), .. });
        let is_early = has_failed || (self.waiting_bytes > WAITING_BYTES_MAX && !is_end(&event));
        self.waiting_bytes += size_bytes(&event);
        waiting.push(event);
        if is_early {
            ready.append(waiting);
        }
        while let Some(mut first) = self.waiting.first_entry() {
            let has_ended = first.get().last().is_some_and(is_end);
            ready.append(first.get_mut());
            if !has_ended {
                break;
            }
            first.remove();
        }
        self.waiting_bytes -= ready.iter().map(size_bytes).sum::<usize>();
        ready
    }
}

fn is_end(event: &Event) -> bool {
    matches!(event, Event::Classic { event: ClassicEvent::StageFinished, .. })
}

fn size_bytes(event: &Event) -> usize {
    size_of::<Event>() + if let Event::Log { bytes, .. } = event { bytes.len() } else { 0 }
}

#[cfg(test)]
mod tests {
    use engine_json::Channel;

    use super::*;

    /// Returns an order in which each of three stages runs the step with its number.
    fn order() -> StageOrder {
        let mut order = StageOrder::default();
        order.push(Event::Planned { args: Vec::new(), stages: vec![0, 1, 2], instructions: 3 });
        for step in 0..3 {
            order.push(Event::Classic { stage: step as usize, event: ClassicEvent::Step(StepId(step)) });
        }
        order
    }

    fn log(step: u32, length: usize) -> Event {
        Event::Log { step: StepId(step), channel: Channel::Stdout, bytes: vec![0; length] }
    }

    #[test]
    fn later_stages_wait_for_their_turn() {
        let end = |stage| Event::Classic { stage, event: ClassicEvent::StageFinished };
        let mut order = order();

        let ready = [log(2, 1), log(1, 1), end(1), log(0, 1), end(0)].map(|event| order.push(event));

        assert_eq!(ready.concat(), [log(0, 1), end(0), log(1, 1), end(1), log(2, 1)]);
    }

    #[test]
    fn failures_and_long_output_do_not_wait() {
        let failed = Event::Finished { step: StepId(2), outcome: Outcome::Failed(String::new()) };
        let mut order = order();

        let events = [log(1, WAITING_BYTES_MAX), log(1, 1), log(2, 1), failed];

        assert_eq!(events.map(|event| order.push(event).len()), [0, 2, 0, 2]);
    }
}
