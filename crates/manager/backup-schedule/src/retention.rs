//! The decision which manifests and snapshots are removed; pure.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use backup_repository::Snapshot;
use engine_json::Time;
use model::Retention;

use crate::Manifest;
use crate::handle::{Listing, MANIFEST_FILE};
use crate::passphrase::PASSPHRASE_FILE;
use crate::plan::HOUR;
use crate::tombstone::TOMBSTONE_FILE;

/// The age below which no backup expires, whatever the rules say: the next backups may already have damaged data.
const MINIMUM_AGE: Duration = HOUR.saturating_mul(48);
/// The age below which a snapshot may still get a manifest, also from a former leader.
pub(crate) const GARBAGE_AGE: Duration = HOUR.saturating_mul(48);

/// The ids of snapshots, by their repository.
pub(crate) type Snapshots = BTreeMap<String, BTreeSet<String>>;

/// The backups of a repository that stay, besides the newest.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Rule {
    /// The last ones of periods, in UTC. Only periods with a backup count.
    ///
    /// A former retention also applies until its last backup has expired, so that no deployment deletes backups. Only
    /// an administrator changes that of the target, which applies at once.
    Periods { current: Retention, of_target: Retention },
    /// The first with each content. The backups of a removed service must not displace its history.
    Distinct,
}

/// What is removed after a backup.
#[derive(Default)]
pub(crate) struct Removal {
    /// The snapshots of the expired manifests.
    pub manifests: Vec<String>,
    /// What any manifest names, if all are known. The data of expired backups thus stays until the next backup, for a
    /// restore that has begun.
    named: Option<Snapshots>,
    /// On a full target, the instant of the newest backup. Only the snapshots between it and the start of this job may
    /// become a newer backup, by a manifest that a former leader is still writing.
    awaited_from: Option<Time>,
}

impl Removal {
    /// Also gives up the data of all expired backups and of this job, if it has failed: a full target gets no next backup.
    /// The data of a manifest that the job has `sent` stays, because the next leader may list it and rely on it.
    pub fn include_unused(&mut self, listing: &Listing, newest: &Manifest, sent: Option<&Manifest>) {
        self.awaited_from = Some(newest.instant);
        let kept = listing.manifests.iter().filter(|(id, _)| !self.manifests.contains(*id));
        if let Some(needed) = &mut self.named {
            *needed = named(kept.map(|(_, it)| it).chain(sent));
        }
    }

    /// Returns the snapshots of data in a repository that are of no use.
    pub fn garbage(&self, repository: &str, snapshots: Vec<Snapshot>, started_at: Time) -> Vec<String> {
        let Some(named) = &self.named else { return Vec::new() };
        let is_garbage = |snapshot: &Snapshot| {
            let time: Time = snapshot.time.into();
            !snapshot.tags.contains(MANIFEST_FILE)
                && !snapshot.tags.contains(TOMBSTONE_FILE)
                && !snapshot.tags.contains(PASSPHRASE_FILE)
                && (started_at.since(time) > GARBAGE_AGE
                    || self.awaited_from.is_some_and(|from| !(from..started_at).contains(&time)))
                && named.get(repository).is_none_or(|ids| !ids.contains(&snapshot.id))
        };
        snapshots.into_iter().filter(is_garbage).map(|snapshot| snapshot.id).collect()
    }
}

/// Returns the tombstones that apply to no manifest, and are too old for one that is still being written.
pub(crate) fn expired_tombstones(listing: &Listing, snapshots: &[Snapshot], now: Time) -> Vec<String> {
    let expired = snapshots.iter().filter(|it| {
        it.tags.contains(TOMBSTONE_FILE)
            && now.since(Time::from(it.time)) > GARBAGE_AGE
            && listing.unreadable.is_empty()
            && !listing.needed_tombstones.contains(&it.id)
    });
    expired.map(|it| it.id.clone()).collect()
}

/// Returns the snapshots that backups need.
pub(crate) fn named<'a>(manifests: impl IntoIterator<Item = &'a Manifest>) -> Snapshots {
    let mut named = Snapshots::new();
    for (repository, snapshot) in manifests.into_iter().flat_map(Manifest::snapshots) {
        named.entry(repository.to_owned()).or_default().insert(snapshot.to_owned());
    }
    named
}

/// Returns the newest backup of a cluster in any of the repositories.
pub(crate) fn newest<'a>(
    listing: &'a Listing,
    cluster: &str,
    rules: &BTreeMap<String, Rule>,
) -> Option<&'a Manifest> {
    let own = listing.manifests.values().filter(|it| it.cluster == cluster && !it.is_foreign);
    own.filter(|it| it.subjects().iter().any(|(name, _)| rules.contains_key(*name)))
        .max_by_key(|it| it.instant)
}

/// Returns what a new backup makes unnecessary, by the rules of its repositories. Backups stay if they are recent, are of
/// another cluster, or have a volume that the new one lacks. A listing without the new backup is not trusted.
pub(crate) fn plan(
    listing: &Listing,
    newest: &Manifest,
    rules: &BTreeMap<String, Rule>,
    now: Time,
) -> Removal {
    if !listing.manifests.values().any(|manifest| manifest.id == newest.id) {
        return Removal::default();
    }
    let mut own: Vec<_> = listing.manifests.iter().collect();
    own.retain(|(_, it)| it.cluster == newest.cluster && !it.is_foreign && it.instant <= newest.instant);
    own.sort_by_key(|(_, it)| Reverse(it.instant));
    let mut kept = BTreeSet::from([newest.id.as_str()]);
    let is_complete = |it: &&Manifest| it.state().is_some_and(|state| state.missing_images.is_empty());
    kept.extend(own.iter().map(|(_, it)| *it).find(is_complete).map(|it| it.id.as_str()));
    for (repository, rule) in rules {
        let series = own.iter().filter_map(|(_, manifest)| {
            let (_, snapshot) =
                manifest.subjects().into_iter().find(|(name, _)| *name == repository.as_str())?;
            Some((snapshot, *manifest))
        });
        let chosen = match rule {
            Rule::Periods { current, of_target } => {
                let series: Vec<&Manifest> = series.map(|(_, it)| it).collect();
                let recorded = series.iter().flat_map(|it| it.volumes()).map(|volume| {
                    volume.keep.as_ref().and_then(|text| text.parse::<Retention>().ok()).unwrap_or(*of_target)
                });
                last_of_periods(&series, recorded.fold(*current, Retention::union))
            }
            Rule::Distinct => {
                let mut seen = BTreeSet::new();
                series.rev().filter(|(snapshot, _)| seen.insert(*snapshot)).map(|(_, it)| it).collect()
            }
        };
        kept.extend(chosen.into_iter().map(|it| it.id.as_str()));
    }
    own.retain(|(_, it)| {
        now.since(it.instant) >= MINIMUM_AGE
            && !kept.contains(it.id.as_str())
            && it.subjects().iter().all(|(name, _)| rules.contains_key(*name))
    });
    Removal {
        manifests: own.into_iter().map(|(snapshot, _)| snapshot.clone()).collect(),
        named: listing.unreadable.is_empty().then(|| named(listing.manifests.values())),
        ..Removal::default()
    }
}

/// Returns the backups that stay of a series, which starts with the newest.
fn last_of_periods<'a>(series: &[&'a Manifest], retention: Retention) -> Vec<&'a Manifest> {
    let Retention { last, hourly, daily, weekly, monthly, yearly } = retention;
    let mut kept: Vec<_> = series.iter().copied().take(last as usize).collect();
    for (unit, count) in [hourly, daily, weekly, monthly, yearly].into_iter().enumerate() {
        let mut lasts = series.to_vec();
        lasts.dedup_by_key(|it| periods(it.instant)[unit].clone());
        kept.extend(lasts.into_iter().take(count as usize));
    }
    kept
}

/// Returns the names of the hour, day, week, month and year of a time.
fn periods(time: Time) -> [String; 5] {
    let text = time.to_fixed_width();
    let prefix = |pattern: &str| text[..pattern.len()].to_owned();
    // Weeks start on Monday, and 1970 did on a Thursday.
    let week = (time.nanoseconds() / 1_000_000_000 / 86_400 + 3) / 7;
    [prefix("YYYY-MM-DDTHH"), prefix("YYYY-MM-DD"), week.to_string(), prefix("YYYY-MM"), prefix("YYYY")]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::{manifest, time, tombstone};

    fn listing(text: &str) -> Listing {
        let manifests = text.split(", ").map(manifest).map(|it| (it.id.clone(), it)).collect();
        Listing { manifests, ..Listing::default() }
    }

    const LATER: &str = "12-31T00";

    /// Returns the removal long after the backup `n`, for the repository `r`.
    fn removal(listing: &Listing, keep: &str) -> Removal {
        removal_at(listing, keep, LATER)
    }

    fn removal_at(listing: &Listing, keep: &str, now: &str) -> Removal {
        let rule = if keep == "removed" {
            Rule::Distinct
        } else {
            let current: Retention = keep.parse().expect("it is valid");
            Rule::Periods { current, of_target: current }
        };
        plan(listing, &manifest("n 03-10T12 r/9"), &[("r".to_owned(), rule)].into(), time(now))
    }

    #[test]
    fn no_backup_expires_in_its_first_48_hours() {
        let listing =
            listing("a 03-08T11 r/9, b 03-08T12 r/9, c 03-08T13 r/9, d 03-10T11 r/9, n 03-10T12 r/9");

        for (keep, expired) in [("1", "b a"), ("48h 30d", ""), ("2d", "b a"), ("removed", "b")] {
            assert_eq!(removal_at(&listing, keep, "03-10T12").manifests.join(" "), expired, "{keep}");
        }
    }

    #[test]
    fn periods_with_a_backup_count_and_removed_services_keep_their_history() {
        for (keep, older, expired) in [
            ("2", "a 03-10T10 r/1, b 03-10T11 r/2", "a"),
            ("2d", "a 01-01T01 r/1, b 01-01T02 r/2, c 03-10T11 r/3", "c a"),
            ("2w", "a 03-07T00 r/1, b 03-08T23 r/2, c 03-09T00 r/3", "c a"),
            ("2h 2m", "a 02-01T00 r/1, b 02-28T00 r/2, c 03-01T00 r/3, d 03-02T00 r/4", "c a"),
            ("1", "a 01-01T00 other/1, b 01-02T00 r/1 other/2, c 12-01T00 r/2", ""),
            ("removed", "a 03-01T00 r/1, b 03-02T00 r/9, c 03-03T00 r/9", "c"),
        ] {
            let listing = listing(&format!("{older}, n 03-10T12 r/9"));

            assert_eq!(removal(&listing, keep).manifests.join(" "), expired, "{keep}: {older}");
        }
    }

    #[test]
    fn shorter_retention_of_a_volume_applies_once_the_earlier_backups_have_expired() {
        for (of_oldest, of_target, expired) in [
            (Some("3d"), "1", ""),
            (None, "3d", ""),
            (Some("2d"), "1", "a"),
            (Some("1"), "3d", "b a"),
            (None, "1", "b a"),
        ] {
            let mut listing = listing("a 03-08T00 r/1, b 03-09T00 r/2, n 03-10T12 r/9");
            for (manifest, keep) in listing.manifests.values_mut().zip([of_oldest, Some("1"), Some("1")]) {
                let crate::Content::Volumes(volumes) = &mut manifest.content else { continue };
                volumes[0].keep = keep.map(str::to_owned);
            }
            let rule = Rule::Periods { current: "1".parse().unwrap(), of_target: of_target.parse().unwrap() };

            let removal =
                plan(&listing, &listing.manifests["n"], &[("r".to_owned(), rule)].into(), time(LATER));

            assert_eq!(removal.manifests.join(" "), expired, "{of_oldest:?} {of_target}");
        }
    }

    #[test]
    fn full_target_keeps_the_newest_backup_of_its_own_cluster() {
        let mut listing = listing("a 01-01T00 r/1, b 01-02T00 r/2, c 01-03T00 r/3, d 01-04T00 other/1");
        listing.manifests.get_mut("c").unwrap().cluster = "other".into();
        let current: Retention = "1".parse().unwrap();
        let rules = BTreeMap::from([("r".to_owned(), Rule::Periods { current, of_target: current })]);

        let last = newest(&listing, "", &rules).unwrap();

        assert_eq!(last.id, "b");
        assert_eq!(plan(&listing, last, &rules, time(LATER)).manifests, ["a"]);
    }

    #[test]
    fn full_target_keeps_only_snapshots_that_are_named_or_may_become_the_newest_backup() {
        let listing = listing("n 03-10T12 r/9");
        let snapshots =
            [("expired", "03-10T11"), ("9", "03-10T11"), ("awaited", "03-10T13"), ("failed", "03-10T15")];
        let snapshots = snapshots.map(|(id, at)| Snapshot {
            id: id.into(),
            time: time(at).into(),
            tags: BTreeSet::new(),
            size_bytes: 0,
            added_bytes: 0,
        });
        let mut removal = removal(&listing, "1");
        assert!(removal.garbage("r", snapshots.to_vec(), time("03-10T14")).is_empty());

        removal.include_unused(&listing, &listing.manifests["n"], None);

        assert_eq!(removal.garbage("r", snapshots.to_vec(), time("03-10T14")), ["expired", "failed"]);
        removal.include_unused(&listing, &listing.manifests["n"], Some(&manifest("late 03-10T15 r/failed")));
        assert_eq!(removal.garbage("r", snapshots.to_vec(), time("03-10T14")), ["expired"]);
    }

    #[test]
    fn tombstone_stays_while_a_manifest_may_name_its_snapshots() {
        let snapshots = [
            tombstone("old", "01-01T00", "unused:1"),
            tombstone("needed", "01-01T00", "requested:2"),
            tombstone("recent", "03-10T00", "unused:3"),
        ];
        let (mut listing, now) = (listing("n 03-10T12 r/9 other/2"), time("03-10T14"));
        listing.apply(&crate::Tombstones::new(&snapshots));
        let mut full = removal(&listing, "1");
        full.include_unused(&listing, &listing.manifests["n"], None);

        assert!(full.garbage("cluster", snapshots.to_vec(), now).is_empty());
        assert_eq!(expired_tombstones(&listing, &snapshots, now), ["old"]);
        listing.unreadable.push(crate::Unreadable { snapshot: "x".into(), time: None });
        assert!(expired_tombstones(&listing, &snapshots, now).is_empty());
    }

    #[test]
    fn backups_of_another_cluster_stay() {
        let mut listing = listing("a 01-01T00 r/1, b 01-02T00 r/2, n 03-10T12 r/9");
        listing.manifests.get_mut("a").unwrap().cluster = "other".into();

        assert_eq!(removal(&listing, "1").manifests, ["b"]);
        listing.manifests.get_mut("b").unwrap().is_foreign = true;
        assert!(removal(&listing, "1").manifests.is_empty());
    }

    #[test]
    fn only_old_snapshots_that_a_complete_listing_does_not_name_are_garbage() {
        let snapshots =
            [("1", "01-01T00"), ("2", "01-01T00"), ("3", "03-10T00"), ("9", "01-01T00")].map(|(id, at)| {
                Snapshot {
                    id: id.into(),
                    time: time(at).into(),
                    tags: BTreeSet::new(),
                    size_bytes: 0,
                    added_bytes: 0,
                }
            });
        let garbage = |listing| removal(&listing, "1").garbage("r", snapshots.to_vec(), time("03-10T12"));
        let complete = "a 01-01T00 r/1, n 03-10T12 r/9";

        assert_eq!(garbage(listing(complete)), ["2"]);
        let full = listing("a 03-10T00 r/3, b 03-10T01 r/9, c 03-10T02 r/1 other/1, n 03-10T12 r/9");
        let mut urgent = removal(&full, "1");
        urgent.include_unused(&full, &full.manifests["n"], None);
        assert_eq!(urgent.garbage("r", snapshots.to_vec(), time("03-10T12")), ["2", "3"]);
        assert!(garbage(listing("a 01-01T00 r/1")).is_empty());
        let unreadable = vec![crate::Unreadable { snapshot: "x".into(), time: None }];
        assert!(garbage(Listing { unreadable, ..listing(complete) }).is_empty());
    }
}
