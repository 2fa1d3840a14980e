//! Which manifests are garbage.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use image_reference::{Digest, RepositoryName};
use registry_client::manifest::{DOCKER_MANIFEST, OCI_MANIFEST};

use crate::manifest::References;
use crate::tags::ManifestRecord;

/// How long manifests are kept that have no tag, and that nothing uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retention {
    /// For those that have lost their tag.
    pub replaced: Duration,
    /// For those that were pushed by their digest, or replaced in an earlier release.
    pub others: Duration,
}

impl Retention {
    /// A deployment may have resolved a tag just before it moved.
    pub const AUTOMATIC: Self = Self { replaced: Duration::from_secs(60 * 60), others: Duration::MAX };
    pub const PRUNE: Self = Self { replaced: Duration::ZERO, others: Duration::MAX };
    /// Builds for several platforms push their manifests by digest, and the index after the slowest one.
    pub const PRUNE_ALL: Self = Self { replaced: Duration::ZERO, others: Duration::from_secs(24 * 60 * 60) };

    /// Returns the retention that also keeps everything below an age.
    pub fn at_least(self, age: Duration) -> Self {
        Self { replaced: self.replaced.max(age), others: self.others.max(age) }
    }

    fn has_expired(self, manifest: &ManifestState, now: SystemTime) -> bool {
        let age = now.duration_since(manifest.changed_at).unwrap_or_default();
        age >= if manifest.is_replaced { self.replaced } else { self.others }
    }
}

/// All manifests of a registry.
#[derive(Debug, Default)]
pub struct Catalog {
    pub repositories: Vec<RepositoryState>,
    /// The manifests that are kept in every repository, such as those of services.
    pub pinned: BTreeSet<Digest>,
}

impl Catalog {
    pub(crate) fn digests(&self) -> Vec<Digest> {
        self.repositories.iter().flat_map(|repository| repository.manifests.keys()).copied().collect()
    }
}

/// The manifests of a repository at one time.
#[derive(Debug)]
pub struct RepositoryState {
    pub name: RepositoryName,
    /// A number by which a deletion detects later changes.
    pub version: u64,
    pub manifests: BTreeMap<Digest, ManifestState>,
}

/// A manifest with its history.
#[derive(Debug)]
pub struct ManifestState {
    pub record: ManifestRecord,
    pub is_tagged: bool,
    /// `true` if it has lost a tag since it was last pushed.
    pub is_replaced: bool,
    pub created_at: SystemTime,
    /// The last time that it or an index with it was pushed, or that it lost a tag.
    pub changed_at: SystemTime,
}

/// The manifests of a repository, with edges from indexes to their manifests and from subjects to their referrers.
pub(crate) struct Graph<'a> {
    manifests: &'a BTreeMap<Digest, ManifestState>,
    contents: &'a BTreeMap<Digest, References>,
    referrers: BTreeMap<Digest, Vec<Digest>>,
}

impl<'a> Graph<'a> {
    /// `contents` lacks the manifests that no reachable node has.
    pub(crate) fn new(repository: &'a RepositoryState, contents: &'a BTreeMap<Digest, References>) -> Self {
        let mut referrers: BTreeMap<Digest, Vec<Digest>> = BTreeMap::new();
        for (digest, manifest) in &repository.manifests {
            if let Some(subject) = manifest.record.subject {
                referrers.entry(subject).or_default().push(*digest);
            }
        }
        Self { manifests: &repository.manifests, contents, referrers }
    }

    /// Returns the manifests to delete. Indexes come first, so that an interrupted deletion leaves none incomplete.
    pub(crate) fn garbage(
        &self,
        pinned: &BTreeSet<Digest>,
        retention: Retention,
        now: SystemTime,
    ) -> Vec<Digest> {
        let is_named = |digest, manifest: &ManifestState| manifest.is_tagged || pinned.contains(&digest);
        let expired = self
            .select(|digest, manifest| !is_named(digest, manifest) && retention.has_expired(manifest, now));
        let obsolete = closure(expired, |digest| self.parts(digest));
        let roots = self.select(|digest, manifest| is_named(digest, manifest) || !obsolete.contains(&digest));
        let mut needed = closure(roots, |digest| self.successors(digest));
        // An index that cannot be read may list any manifest that existed when it was pushed.
        if let Some(time) = needed.iter().filter_map(|digest| self.time_of_missing_index(*digest)).max() {
            let older = self.select(|_, manifest| manifest.created_at <= time);
            needed.extend(closure(older, |digest| self.successors(digest)));
        }
        let mut garbage = self.select(|digest, _| !needed.contains(&digest));
        garbage.sort_by_key(|digest| self.children(*digest).next().is_none());
        garbage
    }

    fn select(&self, is_selected: impl Fn(Digest, &ManifestState) -> bool) -> Vec<Digest> {
        let selected = self.manifests.iter().filter(|(digest, manifest)| is_selected(**digest, manifest));
        selected.map(|(digest, _)| *digest).collect()
    }

    fn children(&self, digest: Digest) -> impl Iterator<Item = Digest> {
        self.contents.get(&digest).into_iter().flat_map(|references| &references.manifests).copied()
    }

    fn referrers(&self, digest: Digest) -> impl Iterator<Item = Digest> {
        self.referrers.get(&digest).into_iter().flatten().copied()
    }

    fn successors(&self, digest: Digest) -> Vec<Digest> {
        self.children(digest).chain(self.referrers(digest)).collect()
    }

    /// Returns the manifests that expire with another one. One that was pushed again later has a retention of its own.
    fn parts(&self, digest: Digest) -> Vec<Digest> {
        let changed_at = |digest| self.manifests.get(&digest).map(|manifest| manifest.changed_at);
        let children = self.children(digest).filter(|child| changed_at(*child) <= changed_at(digest));
        children.chain(self.referrers(digest)).collect()
    }

    fn time_of_missing_index(&self, digest: Digest) -> Option<SystemTime> {
        let manifest = self.manifests.get(&digest).filter(|_| !self.contents.contains_key(&digest))?;
        let is_image = matches!(manifest.record.media_type.as_str(), OCI_MANIFEST | DOCKER_MANIFEST);
        (!is_image).then_some(manifest.changed_at)
    }
}

/// Returns the transitive closure of a relation.
pub(crate) fn closure(
    mut pending: Vec<Digest>,
    successors: impl Fn(Digest) -> Vec<Digest>,
) -> BTreeSet<Digest> {
    let mut visited = BTreeSet::new();
    while let Some(digest) = pending.pop() {
        if visited.insert(digest) {
            pending.extend(successors(digest));
        }
    }
    visited
}

#[cfg(test)]
mod tests {
    use registry_client::manifest::OCI_INDEX;

    use super::*;

    /// Manifests are `NAME AGE_IN_HOURS` with the words `tag`, `old`, `used`, `lost`, `>CHILD` and `^SUBJECT`.
    #[track_caller]
    fn check(retention: Retention, manifests: &str, expected: &str) {
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(1 << 30);
        let digest = |name: &str| Digest::of(name.as_bytes());
        let mut repository =
            RepositoryState { name: "shop".parse().unwrap(), version: 0, manifests: BTreeMap::new() };
        let (mut contents, mut pinned, mut names) = (BTreeMap::new(), BTreeSet::new(), Vec::new());
        for manifest in manifests.split('|') {
            let words: Vec<&str> = manifest.split_whitespace().collect();
            let linked =
                |prefix: char| words.iter().filter_map(move |word| word.strip_prefix(prefix)).map(digest);
            let media_type = linked('>').next().map_or(OCI_MANIFEST, |_| OCI_INDEX).to_owned();
            let record = ManifestRecord { media_type, subject: linked('^').next() };
            let time = now - Duration::from_secs(3600 * words[1].parse::<u64>().unwrap());
            let [is_tagged, is_replaced, is_used, is_lost] =
                ["tag", "old", "used", "lost"].map(|word| words.contains(&word));
            let own = digest(words[0]);
            repository.manifests.insert(
                own,
                ManifestState { record, is_tagged, is_replaced, created_at: time, changed_at: time },
            );
            if !is_lost {
                contents
                    .insert(own, References { manifests: linked('>').collect(), ..References::default() });
            }
            pinned.extend(is_used.then_some(own));
            names.push(words[0]);
        }

        let garbage = Graph::new(&repository, &contents).garbage(&pinned, retention, now);

        names.retain(|name| garbage.contains(&digest(name)));
        assert_eq!(names.join(" "), expected, "{manifests}");
    }

    #[test]
    fn only_manifests_without_tag_and_user_expire() {
        let manifests = "a 2 old | b 0 old | c 99 old tag | d 99 old used | e 99 | f 2 | g 99 used";

        check(Retention::AUTOMATIC, manifests, "a");
        check(Retention::PRUNE, manifests, "a b");
        check(Retention::PRUNE_ALL, manifests, "a b e");
        check(Retention::PRUNE_ALL.at_least(Duration::from_secs(3 * 3600)), manifests, "e");
    }

    #[test]
    fn manifests_of_indexes_and_referrers_stay_and_expire_with_them() {
        for (manifests, expected) in [
            ("i 2 old >a >b | a 3 | b 3 | s 0 ^a | t 0 ^s", "i a b s t"),
            ("i 2 old used >j | j 99 >a | a 99 old | s 99 ^a", ""),
            ("i 2 old >a >b | j 1 tag >b | a 3 | b 3", "i a"),
            ("i 2 old >a >b | a 3 used | b 3 tag | s 99 ^a", "i"),
            ("i 2 old >a | a 0", "i"),
            ("i 0 >a | a 9 old", ""),
            ("s 0 ^later", ""),
        ] {
            check(Retention::PRUNE_ALL, manifests, expected);
        }
    }

    #[test]
    fn lost_manifest_protects_only_what_it_may_list() {
        check(Retention::PRUNE, "a 5 tag lost | b 9 old | c 9 old lost", "b c");
        check(Retention::PRUNE, "i 5 tag lost >a | a 9 old | b 2 old", "b");
    }
}
