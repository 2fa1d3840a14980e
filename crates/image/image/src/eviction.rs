//! Which rebuildable content is evicted from a nearly full disk. Pure.

use std::collections::{BTreeMap, BTreeSet};

use registry_client::Digest;

/// A kind of content that can be built or fetched again, in the order of eviction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum EvictionClass {
    /// The copy of a client's directory.
    BuildContext,
    BuildStep,
    CacheMount,
    /// An image that no revision has.
    UnusedImage,
    /// An image or a project archive that only old revisions have.
    OldRevision,
}

/// Content that may be evicted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Candidate {
    pub(crate) class: EvictionClass,
    pub(crate) used_ms: u64,
    pub(crate) id: Digest,
    /// The sizes of its layers, without those that stay in any case. A directory counts as one layer.
    pub(crate) layers: BTreeMap<Digest, u64>,
}

/// Selects candidates until `excess_bytes` are freed: class by class, and least recently used first. A layer frees space
/// only with the last candidate that has it. A candidate without layers frees none, and stays.
pub(crate) fn select(mut candidates: Vec<Candidate>, mut excess_bytes: u64) -> Vec<Candidate> {
    candidates.retain(|candidate| !candidate.layers.is_empty());
    candidates.sort_by_key(|candidate| (candidate.class, candidate.used_ms, candidate.id));
    let mut last_users = BTreeMap::new();
    for (position, candidate) in candidates.iter().enumerate() {
        last_users.extend(candidate.layers.keys().map(|layer| (*layer, position)));
    }
    let (mut selected, mut freed) = (Vec::new(), BTreeSet::new());
    for (position, candidate) in candidates.into_iter().enumerate() {
        if excess_bytes == 0 {
            break;
        }
        for (layer, size) in candidate.layers.iter().filter(|(layer, _)| last_users[*layer] == position) {
            excess_bytes = excess_bytes.saturating_sub(*size);
            freed.insert(*layer);
        }
        selected.push(candidate);
    }
    selected.retain(|candidate| candidate.layers.keys().any(|layer| freed.contains(layer)));
    selected
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Candidates are written as `name@last use: layer=size layer=size`. The first letter of a name is its class.
    fn check(text: &str, excess_bytes: u64, expected: &str) {
        let digest = |name: &str| Digest::of(name.as_bytes());
        let (mut candidates, mut names) = (Vec::new(), BTreeMap::new());
        for item in text.split('|').map(str::trim) {
            let (head, layers) = item.split_once(':').unwrap();
            let (name, used) = head.split_once('@').unwrap();
            let class = match &name[..1] {
                "c" => EvictionClass::BuildContext,
                "s" => EvictionClass::BuildStep,
                "m" => EvictionClass::CacheMount,
                "i" => EvictionClass::UnusedImage,
                _ => EvictionClass::OldRevision,
            };
            let layers = layers.split_whitespace().map(|layer| layer.split_once('=').unwrap());
            let layers = layers.map(|(layer, size)| (digest(layer), size.parse().unwrap())).collect();
            candidates.push(Candidate { class, used_ms: used.parse().unwrap(), id: digest(name), layers });
            names.insert(digest(name), name);
        }

        let selected = select(candidates, excess_bytes);

        let selected: Vec<&str> = selected.iter().map(|candidate| names[&candidate.id]).collect();
        assert_eq!(selected.join(" "), expected, "{text} with an excess of {excess_bytes}");
    }

    #[test]
    fn build_cache_is_evicted_before_cache_mounts_and_old_revisions() {
        let all = "r@1: a=10 | i@2: b=10 | m@3: c=10 | s@4: d=10 | c@5: e=10";
        for (excess_bytes, expected) in
            [(0, ""), (10, "c"), (11, "c s"), (30, "c s m"), (40, "c s m i"), (999, "c s m i r")]
        {
            check(all, excess_bytes, expected);
        }
    }

    #[test]
    fn least_recently_used_content_of_a_class_is_evicted_first() {
        check("i1@2: a=100 | i2@1: b=100", 100, "i2");
        check("i1@2: a=100 | i2@1: b=99", 100, "i2 i1");
    }

    #[test]
    fn shared_layer_is_freed_with_its_last_user() {
        check("i1@1: base=90 x=10 | i2@2: base=90 y=10 | i3@3: z=100", 100, "i1 i2");
        check("s@9: a=100 | r1@1: a=100 | r2@2: b=100", 100, "s r1");
    }

    #[test]
    fn content_that_frees_nothing_stays() {
        check("s1@1: | s2@2: a=10", 999, "s2");
        check("s1@1: a=100 | s2@2: b=100 | r@1: a=100", 100, "s2");
    }
}
