//! The frames on their way from one host to another.

use std::collections::VecDeque;
use std::time::Instant;

use rand::Rng;

use super::Delay;

/// Further frames are dropped, as by a router. At 300 ms, this allows 160 Mbit/s.
const FRAMES_MAX: usize = 4096;

#[derive(Default)]
pub(super) struct Queue(VecDeque<(Instant, Vec<u8>)>);

impl Queue {
    /// Adds a frame, unless it is lost.
    pub fn push(&mut self, frame: &[u8], delay: Delay, now: Instant, random: &mut impl Rng) {
        if self.0.len() < FRAMES_MAX && random.random::<f64>() * 100.0 >= delay.loss_percent {
            let time = delay.time.saturating_sub(delay.jitter) + (delay.jitter * 2).mul_f64(random.random());
            self.0.push_back((now + time, frame.to_vec()));
        }
    }

    pub fn next_due(&self) -> Option<Instant> {
        self.0.front().map(|(due, _)| *due)
    }

    /// Removes the first frame if it is due.
    pub fn pop(&mut self, now: Instant) -> Option<Vec<u8>> {
        self.next_due().filter(|due| *due <= now)?;
        self.0.pop_front().map(|(_, frame)| frame)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rand::SeedableRng;

    use super::*;

    #[test]
    fn frames_are_lost_or_arrive_in_order_within_the_jitter() {
        let millis = Duration::from_millis;
        for (count, loss_percent, expected) in
            [(1000_u16, 10.0, 860..=940), (9, 100.0, 0..=0), (5000, 0.0, 4096..=4096)]
        {
            let (mut queue, start) = (Queue::default(), Instant::now());
            let mut random = rand::rngs::StdRng::seed_from_u64(1);
            let delay = Delay { time: millis(300), jitter: millis(50), loss_percent };

            (0..count).for_each(|number| queue.push(&number.to_be_bytes(), delay, start, &mut random));

            assert_eq!(queue.pop(start + millis(249)), None);
            let frames: Vec<_> = std::iter::from_fn(|| queue.pop(start + millis(350))).collect();
            assert!(frames.is_sorted() && expected.contains(&frames.len()), "{}", frames.len());
        }
    }
}
