//! A bounded table of UDP flows with approximate LRU eviction. Pure: time is an argument.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};

/// The key of a flow: the client's address, and the local address that it sent to, from which replies have to come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct FlowKey {
    pub(crate) client: SocketAddr,
    pub(crate) local: Option<IpAddr>,
}

/// The number of flows that are sampled for an eviction. The most idle one of eight is among the oldest third in 96
/// of 100 cases, and finding it takes the same time at any size.
const SAMPLE: usize = 8;

/// A table of at most `limit` flows.
#[derive(Debug)]
pub(crate) struct FlowTable<T> {
    limit: usize,
    flows: Vec<(FlowKey, T)>,
    index: HashMap<FlowKey, usize>,
}

impl<T> FlowTable<T> {
    pub(crate) fn new(limit: usize) -> FlowTable<T> {
        FlowTable { limit: limit.max(1), flows: Vec::new(), index: HashMap::new() }
    }

    pub(crate) fn get(&self, key: &FlowKey) -> Option<&T> {
        self.index.get(key).map(|index| &self.flows[*index].1)
    }

    /// Inserts a flow. Returns the one that it replaces: that with the same key, or else an evicted one if the table
    /// is full.
    ///
    /// `age` returns the idle time of a flow; `random` returns a number below its argument.
    pub(crate) fn insert(
        &mut self,
        key: FlowKey,
        flow: T,
        age: impl Fn(&T) -> u64,
        mut random: impl FnMut(usize) -> usize,
    ) -> Option<T> {
        if let Some(index) = self.index.get(&key) {
            return Some(std::mem::replace(&mut self.flows[*index].1, flow));
        }
        let mut evicted = None;
        if self.flows.len() >= self.limit {
            let sample = (0..SAMPLE).map(|_| random(self.flows.len()));
            let oldest = sample.max_by_key(|index| age(&self.flows[*index].1));
            evicted = oldest.map(|index| self.flows[index].0).and_then(|key| self.remove(&key));
        }
        self.index.insert(key, self.flows.len());
        self.flows.push((key, flow));
        evicted
    }

    pub(crate) fn remove(&mut self, key: &FlowKey) -> Option<T> {
        let index = self.index.remove(key)?;
        let (_, flow) = self.flows.swap_remove(index);
        if let Some((moved, _)) = self.flows.get(index) {
            self.index.insert(*moved, index);
        }
        Some(flow)
    }

    /// Removes and returns all flows that match.
    pub(crate) fn take_if(&mut self, predicate: impl Fn(&T) -> bool) -> Vec<(FlowKey, T)> {
        let keys = self.flows.iter().filter(|(_, flow)| predicate(flow)).map(|(key, _)| *key);
        let keys: Vec<_> = keys.collect();
        keys.into_iter().filter_map(|key| Some((key, self.remove(&key)?))).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    fn key(port: u16) -> FlowKey {
        FlowKey { client: ([127, 0, 0, 1], port).into(), local: None }
    }

    #[test]
    fn full_table_evicts_a_long_idle_flow() {
        let mut flows = FlowTable::new(3);
        for port in 1..=3 {
            flows.insert(key(port), u64::from(port), |age| *age, |_| 0);
        }
        let mut next = 0..;

        let evicted = flows.insert(key(4), 0, |age| *age, |below| next.next().unwrap() % below);

        assert_eq!(evicted, Some(3));
        assert_eq!((flows.get(&key(3)), flows.get(&key(4)), flows.get(&key(1))), (None, Some(&0), Some(&1)));
    }

    #[derive(Debug, Clone)]
    enum Step {
        Insert(u16, u64),
        Remove(u16),
        TakeAbove(u64),
    }

    fn step() -> impl Strategy<Value = Step> {
        prop_oneof![
            4 => (0..20u16, 0..100u64).prop_map(|(port, value)| Step::Insert(port, value)),
            2 => (0..20u16).prop_map(Step::Remove),
            1 => (0..100u64).prop_map(Step::TakeAbove),
        ]
    }

    proptest! {
        #[test]
        fn flow_table_behaves_as_a_bounded_map(steps in proptest::collection::vec(step(), 0..200)) {
            let mut flows = FlowTable::new(8);
            let mut model = BTreeMap::new();
            for (round, step) in steps.into_iter().enumerate() {
                match step {
                    Step::Insert(port, value) => {
                        let previous = model.insert(port, value);
                        let evicted = flows.insert(key(port), value, |age| *age, |below| round % below);
                        match (previous, evicted) {
                            (Some(previous), evicted) => prop_assert_eq!(evicted, Some(previous)),
                            (None, Some(_)) => model.retain(|port, _| flows.get(&key(*port)).is_some()),
                            (None, None) => {}
                        }
                    }
                    Step::Remove(port) => prop_assert_eq!(flows.remove(&key(port)), model.remove(&port)),
                    Step::TakeAbove(limit) => {
                        let removed_count = flows.take_if(|value| *value > limit).len();
                        let before = model.len();
                        model.retain(|_, value| *value <= limit);
                        prop_assert_eq!(removed_count, before - model.len());
                    }
                }
                prop_assert!(flows.flows.len() <= 8 && flows.flows.len() == model.len());
                for (port, value) in &model {
                    prop_assert_eq!(flows.get(&key(*port)), Some(value));
                }
            }
        }
    }
}
