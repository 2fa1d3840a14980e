//! The search for the image of a platform in an index, whose entries may be indexes or lack a platform.

use std::collections::{BTreeMap, BTreeSet};

use crate::Digest;
use crate::manifest::Descriptor;
use crate::platform::Platform;

/// Limit for the entries that are read, so that a search in a malicious index ends.
const READS_MAX: usize = 64;

/// A best-first search in an index. The caller reads each entry that the iterator returns: it [`add`](Self::add)s the
/// entries of an index, and ends with a manifest that the search [`accepts`](Self::accepts).
#[derive(Debug)]
pub struct ManifestSearch {
    platform: Platform,
    candidates: BTreeMap<Rank, Descriptor>,
    added: usize,
    returned: BTreeSet<(Digest, u64)>,
}

/// The order of candidates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// The distance of the platform; 0 while it is unknown, as it may be an exact match.
    distance: u64,
    is_unknown: bool,
    /// Among equals, the specification asks for the first.
    position: usize,
}

impl ManifestSearch {
    /// Starts a search for the best image for a platform.
    pub fn new(platform: &Platform, entries: Vec<Descriptor>) -> Self {
        let platform = platform.clone();
        let mut search = Self { platform, candidates: BTreeMap::new(), added: 0, returned: BTreeSet::new() };
        search.add(entries);
        search
    }

    /// Adds the entries of a nested index.
    pub fn add(&mut self, entries: Vec<Descriptor>) {
        for entry in entries.into_iter().filter(Descriptor::may_be_image) {
            let platform = entry.known_platform();
            if let Some(distance) =
                platform.as_ref().map_or(Some(0), |platform| self.platform.distance(platform))
            {
                self.insert(entry, distance, platform.is_none());
            }
        }
    }

    /// Returns `true` if a manifest is the best one. `actual` is the platform in its configuration, which counts if its
    /// entry has none. If it runs but others may be better, the iterator returns it again in its turn.
    pub fn accepts(&mut self, entry: &Descriptor, actual: &Platform) -> bool {
        if entry.known_platform().is_some() {
            return true;
        }
        // An image that names no platform anywhere is the last choice.
        let distance = if actual.is_known() { self.platform.distance(actual) } else { Some(u64::MAX) };
        let Some(distance) = distance else { return false };
        let is_best = self.candidates.keys().next().is_none_or(|next| distance <= next.distance);
        if !is_best {
            self.insert(entry.clone(), distance, false);
        }
        is_best
    }

    fn insert(&mut self, entry: Descriptor, distance: u64, is_unknown: bool) {
        self.candidates.insert(Rank { distance, is_unknown, position: self.added }, entry);
        self.added += 1;
    }
}

impl Iterator for ManifestSearch {
    type Item = Descriptor;

    fn next(&mut self) -> Option<Descriptor> {
        while self.returned.len() < READS_MAX {
            let (rank, entry) = self.candidates.pop_first()?;
            if self.returned.insert((entry.digest, rank.distance)) {
                return Some(entry);
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::OCI_MANIFEST;

    /// Returns an entry for a word: `linux/386` has that platform, and `?linux/386` only in its configuration.
    fn entry(word: &str) -> Descriptor {
        let platform = word.parse::<Platform>().ok().map(|platform| (&platform).into());
        Descriptor { platform, ..Descriptor::new(OCI_MANIFEST, Digest::of(word.as_bytes()), 1) }
    }

    /// Searches on amd64. The word `index` is a nested index with the entries `nested`.
    fn search<'a>(top: &'a str, nested: &'a str) -> Option<&'a str> {
        let entries = |words: &str| words.split_whitespace().map(entry).collect();
        let mut search = ManifestSearch::new(&"linux/amd64".parse().unwrap(), entries(top));
        while let Some(found) = search.next() {
            let mut words = top.split(' ').chain(nested.split(' '));
            let word = words.find(|word| entry(word).digest == found.digest).unwrap();
            let unknown = Platform { os: String::new(), architecture: String::new(), variant: None };
            if word == "index" {
                search.add(entries(nested));
            } else if search.accepts(&found, &word.trim_start_matches('?').parse().unwrap_or(unknown)) {
                return Some(word);
            }
        }
        None
    }

    #[test]
    fn best_image_is_found_wherever_its_platform_is_written() {
        for (top, nested, expected) in [
            ("?linux/amd64 linux/amd64", "", Some("linux/amd64")),
            ("?linux/arm64 ?linux/amd64", "", Some("?linux/amd64")),
            ("linux/386 index", "linux/arm64 linux/amd64", Some("linux/amd64")),
            ("index linux/386", "linux/arm64", Some("linux/386")),
            ("?linux/386 ?linux/arm64", "", Some("?linux/386")),
            ("?linux/386 ?linux/amd64", "", Some("?linux/amd64")),
            ("? linux/386", "", Some("linux/386")),
            ("? ?linux/arm64", "", Some("?")),
            ("?linux/arm64 unknown/unknown", "", None),
            ("index", "index", None),
        ] {
            assert_eq!(search(top, nested), expected, "{top} with {nested}");
        }
    }

    #[test]
    fn search_in_endless_indexes_ends() {
        let mut search = ManifestSearch::new(&Platform::host(), vec![entry("first")]);
        let mut reads = 0;

        while search.next().is_some() {
            reads += 1;
            search.add(vec![entry(&reads.to_string())]);
        }

        assert_eq!(reads, READS_MAX);
    }
}
