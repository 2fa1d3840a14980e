//! Load balancing: power of two choices (P2C). Of two random backends the one with fewer active connections is
//! picked.

/// Up to this number all backends are scanned for each choice. Above it a random pair is tried first, and the scan is
/// the fallback.
const SCANNED_MAX: usize = 16;

/// The load balancer's view of a backend.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Candidate {
    /// The backend may be used; the number is its active connections.
    Available(usize),
    /// The backend failed a moment ago and is used only if no other is left.
    Ejected(usize),
    /// The backend was already tried for this client, or is at its limit.
    Excluded,
}

/// The limit of attempts for one client.
const TRIED_MAX: usize = 8;

/// The ids of the backends that were tried for one client, without a heap allocation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct TriedBackends {
    /// 0 is not a valid id.
    ids: [u64; TRIED_MAX],
    count: usize,
}

impl TriedBackends {
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    pub fn is_full(&self) -> bool {
        self.count == TRIED_MAX
    }

    pub fn count(&self) -> usize {
        self.count
    }

    pub fn contains(&self, id: u64) -> bool {
        self.ids[..self.count].contains(&id)
    }

    pub fn add(&mut self, id: u64) {
        if let Some(slot) = self.ids.get_mut(self.count) {
            *slot = id;
            self.count += 1;
        }
    }

    /// Allows another attempt with a backend.
    pub fn forget(&mut self, id: u64) {
        if let Some(index) = self.ids[..self.count].iter().position(|tried| *tried == id) {
            self.count -= 1;
            self.ids.swap(index, self.count);
        }
    }
}

/// Returns the index of the backend to use, below `count`, or `None` if all are excluded.
///
/// `random` returns a number below its argument. Two choices keep the load nearly even without a global view. Unlike
/// "least connections" they do not send a burst of clients to a single new backend.
pub(crate) fn choose(
    count: usize,
    state: impl Fn(usize) -> Candidate,
    mut random: impl FnMut(usize) -> usize,
) -> Option<usize> {
    if count > SCANNED_MAX
        && let Some(quick) = two_at_once(count, &state, &mut random)
    {
        return Some(quick);
    }
    let if_available = |index: usize| match state(index) {
        Candidate::Available(active) => Some(active),
        Candidate::Ejected(_) | Candidate::Excluded => None,
    };
    let if_ejected = |index: usize| match state(index) {
        Candidate::Ejected(active) => Some(active),
        Candidate::Available(_) | Candidate::Excluded => None,
    };
    two_of(count, if_available, &mut random).or_else(|| two_of(count, if_ejected, &mut random))
}

/// Samples one random pair, which is nearly always enough among many healthy backends.
fn two_at_once(
    count: usize,
    state: &impl Fn(usize) -> Candidate,
    random: &mut impl FnMut(usize) -> usize,
) -> Option<usize> {
    let (first, second) = two_different(count, random);
    match (state(first), state(second)) {
        (Candidate::Available(one), Candidate::Available(other)) => {
            Some(if other < one { second } else { first })
        }
        (Candidate::Available(_) | Candidate::Ejected(_) | Candidate::Excluded, _) => None,
    }
}

/// Returns two different numbers below `count`, which is at least 2. All pairs are equally likely.
fn two_different(count: usize, random: &mut impl FnMut(usize) -> usize) -> (usize, usize) {
    let first = random(count);
    let second = random(count - 1);
    (first, if second >= first { second + 1 } else { second })
}

fn two_of(
    count: usize,
    active: impl Fn(usize) -> Option<usize>,
    random: &mut impl FnMut(usize) -> usize,
) -> Option<usize> {
    let eligible = || (0..count).filter_map(|index| Some((index, active(index)?)));
    let total = eligible().count();
    if total <= 1 {
        return eligible().next().map(|(index, _)| index);
    }
    let (first, second) = two_different(total, random);
    // A backend may change its state between two reads; the last eligible one takes the place of one that is gone.
    let nth_eligible = |position: usize| eligible().nth(position).or_else(|| eligible().last());
    match (nth_eligible(first), nth_eligible(second)) {
        (Some(first), Some(second)) => Some(if second.1 < first.1 { second.0 } else { first.0 }),
        (Some(only), None) | (None, Some(only)) => Some(only.0),
        (None, None) => None,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::Candidate::{Available, Ejected, Excluded};
    use super::*;

    /// Picks among `states` with the given random numbers.
    fn check(states: &[Candidate], numbers: &[usize], expected: Option<usize>) {
        let mut numbers = numbers.iter().copied();
        let chosen = choose(states.len(), |index| states[index], |below| numbers.next().unwrap() % below);
        assert_eq!(chosen, expected, "{states:?}");
    }

    #[test]
    fn less_loaded_of_the_two_is_chosen() {
        check(&[Available(3), Available(1), Available(0)], &[0, 0], Some(1));
        check(&[Available(3), Available(1), Available(0)], &[1, 0], Some(1));
        check(&[Available(3), Available(1), Available(0)], &[0, 1], Some(2));
        check(&[Available(2), Available(2)], &[1, 0], Some(1));
    }

    #[test]
    fn failed_backend_is_used_only_as_the_last_resort() {
        check(&[Ejected(0), Available(9)], &[], Some(1));
        check(&[Ejected(0), Excluded], &[], Some(0));
        check(&[Ejected(5), Ejected(2), Excluded], &[0, 0], Some(1));
        check(&[Excluded, Excluded], &[], None);
        check(&[], &[], None);
    }

    #[test]
    fn only_two_of_many_backends_are_sampled() {
        let lookups = std::cell::Cell::new(0);
        let state = |index: usize| {
            lookups.set(lookups.get() + 1);
            Available(index)
        };

        assert_eq!(choose(1000, state, |below| below - 1), Some(998));

        assert_eq!(lookups.get(), 2);
        assert_eq!(choose(1000, |index| if index == 7 { Available(1) } else { Excluded }, |_| 0), Some(7));
    }

    #[test]
    fn set_of_tried_backends_is_bounded() {
        let mut tried = super::TriedBackends::default();
        (1..=9).for_each(|id| tried.add(id));
        assert!(tried.is_full() && tried.contains(8) && !tried.contains(9) && !tried.contains(0));

        tried.forget(3);
        tried.forget(99);

        assert!(!tried.is_full() && !tried.contains(3) && tried.contains(8));
        assert_eq!(tried.count(), 7);
    }

    fn states() -> impl Strategy<Value = Vec<Candidate>> {
        let state =
            prop_oneof![(0..20usize).prop_map(Available), (0..20usize).prop_map(Ejected), Just(Excluded),];
        proptest::collection::vec(state, 0..24)
    }

    proptest! {
        #[test]
        fn choice_avoids_the_most_loaded_ejected_and_tried_backends(states in states(), one: usize, two: usize) {
            let mut numbers = [one, two].into_iter().cycle();

            let chosen = choose(states.len(), |index| states[index], |below| numbers.next().unwrap() % below);

            let available_count = states.iter().filter(|state| matches!(state, Available(_))).count();
            let avoided = states.iter().filter(|state| matches!(state, Ejected(_))).count();
            match chosen.map(|index| states[index]) {
                Some(Available(active)) => {
                    // Of two different backends the less loaded is picked, so that the most loaded one never is.
                    let worse_count = states.iter().filter(|state| matches!(state, Available(other) if *other >= active));
                    prop_assert!(available_count == 1 || worse_count.count() >= 2);
                }
                Some(Ejected(_)) => prop_assert_eq!(available_count, 0),
                Some(Excluded) => prop_assert!(false, "a tried backend was chosen again"),
                None => prop_assert_eq!(available_count + avoided, 0),
            }
        }

        #[test]
        fn load_stays_even(backends in 2..10usize, seed: u64) {
            let mut load = vec![0usize; backends];
            let mut random = seed;
            for _ in 0..backends * 100 {
                let chosen = choose(backends, |index| Available(load[index]), |below| {
                    random = random.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
                    (random >> 33) as usize % below
                });
                load[chosen.unwrap()] += 1;
            }
            let (least, most) = (load.iter().min().unwrap(), load.iter().max().unwrap());
            prop_assert!(most - least <= 10, "{load:?}");
        }
    }
}
