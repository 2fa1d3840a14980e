//! Samples of several competitors, measured in interleaved rounds, and their ratios. Pure.

/// Which of two values is better.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// Higher is better, as for requests per second.
    HigherIsBetter,
    /// Lower is better, as for latency.
    LowerIsBetter,
}

/// The samples of one competitor, one per round.
#[derive(Debug, Clone, Default)]
pub struct Series(Vec<f64>);

impl Series {
    /// Adds the sample of the next round.
    pub fn add(&mut self, value: f64) {
        self.0.push(value);
    }

    /// Returns the median.
    pub fn median(&self) -> f64 {
        median_of(self.0.clone())
    }

    /// Returns the median of the ratios to another series, round by round: a disturbance within a round affects both.
    pub fn ratio(&self, other: &Self) -> f64 {
        median_of(self.0.iter().zip(&other.0).map(|(own, other)| own / other).collect())
    }

    /// Returns the ratio to the best of several series, or `None` if there is none.
    pub fn ratio_to_best<'s>(
        &self,
        rivals: impl Iterator<Item = &'s Self>,
        direction: Direction,
    ) -> Option<f64> {
        let best = rivals.reduce(|best, next| {
            let is_better = match direction {
                Direction::HigherIsBetter => next.median() > best.median(),
                Direction::LowerIsBetter => next.median() < best.median(),
            };
            if is_better { next } else { best }
        });
        best.map(|best| self.ratio(best))
    }
}

fn median_of(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    let at = |index: usize| values.get(index).copied().unwrap_or(f64::NAN);
    // With an even number of values, the mean of the two in the middle.
    (at((values.len().max(1) - 1) / 2) + at(values.len() / 2)) / 2.0
}

/// Returns the order in which `count` competitors are measured in a round. It is rotated each round and reversed
/// every other round, so that no competitor is always first or always follows the same one.
pub fn interleaved_order(count: usize, round: usize) -> Vec<usize> {
    let mut order: Vec<usize> = (0..count).map(|index| (index + round) % count).collect();
    if round % 2 == 1 {
        order.reverse();
    }
    order
}

#[cfg(test)]
mod tests {
    use super::*;

    fn series(values: &[f64]) -> Series {
        Series(values.to_vec())
    }

    #[test]
    fn ratio_compares_matching_rounds_with_the_best_series() {
        let own = series(&[10.0, 100.0, 30.0]);
        let (slow, fast) = (series(&[5.0, 40.0, 10.0]), series(&[20.0, 100.0, 30.0]));

        assert_eq!(own.median(), 30.0);
        assert_eq!(series(&[1.0, 4.0, 2.0, 9.0]).median(), 3.0);
        assert_eq!(own.ratio(&slow), 2.5);
        assert_eq!(own.ratio_to_best([&slow, &fast].into_iter(), Direction::HigherIsBetter), Some(1.0));
        assert_eq!(own.ratio_to_best([&slow, &fast].into_iter(), Direction::LowerIsBetter), Some(2.5));
        assert_eq!(own.ratio_to_best([].into_iter(), Direction::LowerIsBetter), None);
    }

    #[test]
    fn each_competitor_is_measured_once_per_round() {
        for round in 0..9 {
            let mut order = interleaved_order(4, round);
            order.sort_unstable();
            assert_eq!(order, [0, 1, 2, 3]);
        }
        assert_ne!(interleaved_order(4, 0)[0], interleaved_order(4, 2)[0]);
    }
}
