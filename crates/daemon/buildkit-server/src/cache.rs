//! Disk usage and pruning of the whole build cache: steps, cache mounts and copies of contexts.

use std::sync::{Arc, PoisonError};

use crate::{Error, Server, clock};

/// A part of the build cache.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CacheKind {
    Steps,
    Mount,
    Context,
}

impl CacheKind {
    pub const ALL: [Self; 3] = [Self::Steps, Self::Mount, Self::Context];

    /// Returns the type of BuildKit's records.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Steps => "regular",
            Self::Mount => "exec.cachemount",
            Self::Context => "source.local",
        }
    }

    /// Returns the kinds that match any of BuildKit's filters, each of which is a comma-separated list of conditions.
    pub(crate) fn matching(filters: &[String]) -> Result<Vec<Self>, Error> {
        let mut matching = if filters.is_empty() { Self::ALL.to_vec() } else { Vec::new() };
        for filter in filters {
            let mut kinds = Self::ALL.to_vec();
            for condition in filter.split(',').filter(|condition| !condition.is_empty()) {
                match condition.split_at_checked("type==".len()) {
                    Some(("type==", name)) => kinds.retain(|kind| kind.as_str() == name),
                    Some(("type!=", name)) => kinds.retain(|kind| kind.as_str() != name),
                    _ => {
                        return Err(Error::unsupported(
                            format!("the filter {condition:?}"),
                            "use until or type",
                        ));
                    }
                }
            }
            matching.extend(kinds);
        }
        Ok(matching)
    }
}

/// An entry of the build cache. All steps are one record, because they share layers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CacheRecord {
    pub id: String,
    pub kind: CacheKind,
    pub description: String,
    pub size_bytes: u64,
    /// The last use in milliseconds since 1970; `None` for the steps.
    pub used_ms: Option<u64>,
    pub usage_count: u64,
    pub is_in_use: bool,
}

/// The selection of what is removed from the build cache.
#[derive(Debug, Clone)]
pub struct PruneOptions {
    pub kinds: Vec<CacheKind>,
    /// What was used since this time stays, in milliseconds since 1970.
    pub used_ms_min: u64,
    /// The most recently used entries stay, up to this size.
    pub kept_bytes: u64,
}

impl Server {
    /// Returns the entries of the build cache.
    pub async fn cache_records(&self) -> Result<Vec<CacheRecord>, Error> {
        let usage = self.images.build_cache_usage();
        let steps = steps_record(usage.steps, usage.size_bytes);
        Ok(steps.into_iter().chain(self.mount_records().await?).chain(self.contexts.records()).collect())
    }

    /// Removes entries that no build uses, and returns them.
    pub async fn prune(&self, options: PruneOptions) -> Result<Vec<CacheRecord>, Error> {
        let PruneOptions { kinds, mut used_ms_min, kept_bytes } = options;
        let mounts = self.mount_records().await?;
        if kept_bytes > 0 {
            let contexts = self.contexts.records();
            let others = mounts
                .iter()
                .chain(&contexts)
                .filter_map(|record| Some((record.used_ms?, record.size_bytes)));
            used_ms_min = used_ms_min
                .min(cutoff(others.collect(), kept_bytes, |bytes| self.images.build_cache_cutoff(bytes)));
        }
        let mut removed = Vec::new();
        if kinds.contains(&CacheKind::Context) {
            removed.extend(self.contexts.prune(used_ms_min).await?);
        }
        if kinds.contains(&CacheKind::Mount) {
            self.builder.prune_cache_mounts(used_ms_min).await?;
            let kept: std::collections::BTreeSet<_> =
                self.mount_records().await?.into_iter().map(|mount| mount.id).collect();
            removed.extend(mounts.into_iter().filter(|mount| !kept.contains(&mount.id)));
        }
        // Last, since it writes a file, for which the others make room.
        if kinds.contains(&CacheKind::Steps) {
            let count = self.images.build_cache_usage().steps;
            let size_bytes = self.images.prune_build_cache(used_ms_min).await?;
            removed.extend(steps_record(
                count.saturating_sub(self.images.build_cache_usage().steps),
                size_bytes,
            ));
        }
        Ok(removed)
    }

    /// Returns the start of the oldest running build, in milliseconds since 1970.
    pub fn running_since_ms(&self) -> Option<u64> {
        let starts = self.starts_ms.lock().unwrap_or_else(PoisonError::into_inner);
        starts.iter().filter_map(|start| Some(*start.upgrade()?)).min()
    }

    /// Counts a build as running until the result is dropped.
    pub(crate) fn record_start(&self) -> Arc<u64> {
        let start = Arc::new(clock::now_ms());
        let mut starts = self.starts_ms.lock().unwrap_or_else(PoisonError::into_inner);
        starts.retain(|other| other.strong_count() > 0);
        starts.push(Arc::downgrade(&start));
        start
    }

    async fn mount_records(&self) -> Result<Vec<CacheRecord>, Error> {
        let records = self.builder.cache_mounts().await?.into_iter().map(|mount| CacheRecord {
            id: mount.id,
            kind: CacheKind::Mount,
            description: "cache mount".to_owned(),
            size_bytes: mount.size_bytes,
            used_ms: Some(mount.used_ms),
            usage_count: 1,
            is_in_use: mount.is_in_use,
        });
        Ok(records.collect())
    }
}

fn steps_record(count: usize, size_bytes: u64) -> Option<CacheRecord> {
    (count > 0).then(|| CacheRecord {
        id: "build-cache".to_owned(),
        kind: CacheKind::Steps,
        description: "all build steps".to_owned(),
        size_bytes,
        used_ms: None,
        usage_count: count as u64,
        is_in_use: false,
    })
}

/// Returns the earliest time of last use from which the cache has at most `kept_bytes`. `others` has time and size of the
/// entries besides the steps, and `steps_cutoff` answers the same question for the steps alone.
fn cutoff(mut others: Vec<(u64, u64)>, kept_bytes: u64, steps_cutoff: impl Fn(u64) -> u64) -> u64 {
    others.sort_unstable();
    let mut free_bytes = kept_bytes;
    for (used_ms, size_bytes) in others.into_iter().rev() {
        match free_bytes.checked_sub(size_bytes) {
            Some(rest) if steps_cutoff(rest) <= used_ms => free_bytes = rest,
            Some(_) | None => return steps_cutoff(free_bytes).max(used_ms.saturating_add(1)),
        }
    }
    steps_cutoff(free_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kept_space_counts_all_kinds() {
        let step_of_10_bytes_at_20 = |bytes| if bytes >= 10 { 0 } else { 21 };

        let cutoffs =
            [9, 10, 20, 30].map(|kept| cutoff(vec![(10, 10), (30, 10)], kept, step_of_10_bytes_at_20));

        assert_eq!(cutoffs, [31, 21, 11, 0]);
    }

    #[test]
    fn filters_select_kinds_or_are_refused() {
        let matching = |filter: &str| CacheKind::matching(&[filter.to_owned()]).ok();

        assert_eq!(matching("").unwrap(), CacheKind::ALL);
        assert_eq!(matching("type==exec.cachemount").unwrap(), [CacheKind::Mount]);
        assert_eq!(matching("type!=regular,type!=exec.cachemount").unwrap(), [CacheKind::Context]);
        assert_eq!(matching("type==frontend").unwrap(), []);
        assert_eq!((matching("id~=a"), matching("type=ü")), (None, None));
    }
}
